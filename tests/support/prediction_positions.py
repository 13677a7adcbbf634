"""Finds out from executed notebooks whether a trainee could score by always choosing the last answer."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from labhelpers.course.quiz import parse_question

DEVIATIONS = 2.0


@dataclass(frozen=True)
class RightPosition:
    question: str
    answer_count: int
    is_last: bool


def right_positions(notebook: Any) -> Iterator[RightPosition]:
    """Yield one entry for each outcome that has a right answer."""
    quizzes = {}
    for cell in notebook.cells:
        first_line, _, body = cell.source.partition("\n")
        if first_line.startswith("%%predict "):
            key = first_line.split()[1]
            quizzes[key] = parse_question(key, body)
        for output in cell.get("outputs", ()):
            report = output.get("metadata", {}).get("workshop")
            if isinstance(report, dict) and report.get("kind") == "outcome" and report["right"]:
                quiz = quizzes[report["name"]]
                yield RightPosition(quiz.text, len(quiz.answers), quiz.answers[-1].label in report["right"])


def is_usually_last(positions: Sequence[RightPosition]) -> bool:
    """Whether the last answer is right more than half of the time, and more often than chance explains.

    A shard has few predictions, and a measurement may fall on either side of a threshold: hence the second condition.
    """
    chances = [1 / position.answer_count for position in positions]
    by_chance = sum(chances) + DEVIATIONS * math.sqrt(sum(chance * (1 - chance) for chance in chances))
    return sum(position.is_last for position in positions) > max(len(positions) / 2, by_chance)
