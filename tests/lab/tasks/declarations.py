"""Reads the attempts at a chapter's tasks from ``attempts/NN.yml``, where they are listed under each check's name.

A file may use the variables of a chapter's source, such as ``${{ instance }}``.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path

import yaml

from labhelpers.course.authoring.template import render
from tests.support.instance import EDITION

FOLDER = Path(__file__).with_name("attempts")


@dataclass(frozen=True, slots=True)
class Attempt:
    """What a trainee might do at a task, and what the card must then say.

    Attributes:
        name: The mistake, or the other right way.
        do: Notebook cells, each from a line that begins with ``%%``. They must succeed.
        answer: The answer to a question.
        shows: Words that the card must show. None if the attempt is right, and must be accepted.
        undo: The cells that undo the attempt, unless the next attempt or the solution overwrites it.
        solved: Make the attempt after the solution, instead of before it.
        seconds: How long the attempt may need to take effect.
    """

    name: str
    shows: str | None
    do: str = ""
    answer: str = ""
    undo: str = ""
    solved: bool = False
    seconds: float = 20.0


def read_attempts(chapter: str) -> dict[str, list[Attempt]]:
    """Return a chapter's attempts in their order, by the name of the check."""
    path = FOLDER / f"{chapter}.yml"
    if not path.exists():
        return {}
    document = yaml.safe_load(render(path, path.read_text(encoding="utf-8"), EDITION).text)
    return {check: [Attempt(**entry) for entry in entries] for check, entries in document.items()}


def split_cells(text: str) -> list[str]:
    return [cell for cell in re.split(r"(?m)^(?=%%)", text) if cell.strip()]
