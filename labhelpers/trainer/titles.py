"""The titles of the chapters and the texts of their questions, for pages that name them.

They come from the generated notebooks, which are read ten times faster than the chapters' sources.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from functools import cache

import yaml

from labhelpers.common.i18n import Language
from labhelpers.course.authoring.chapter_index import chapter_files

PREDICT = "%%predict "


@dataclass(frozen=True, slots=True)
class Titles:
    """``chapters`` by number; ``questions`` by the chapter's number and the question's name."""

    chapters: dict[str, str]
    questions: dict[tuple[str, str], str]


@cache
def titles(language: Language) -> Titles:
    """All titles in that language. Raises ``NotebooksMissingError`` if the package has no clone."""
    chapters: dict[str, str] = {}
    questions: dict[tuple[str, str], str] = {}
    for file in chapter_files():
        notebook = json.loads(file.notebook(language).read_text(encoding="utf-8"))
        chapters[file.number] = notebook["metadata"]["workshop"]["title"]
        for cell in notebook["cells"]:
            head, _, body = "".join(cell["source"]).partition("\n")
            if head.startswith(PREDICT):
                questions[file.number, head.split()[1]] = yaml.safe_load(body)["question"]
    return Titles(chapters, questions)
