"""Reads the titles of the chapters and the texts of their questions, for pages that name them.

They come from the generated notebooks, which are read ten times faster than the chapters' sources.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from functools import cache

import yaml

from labhelpers.common.i18n import Language
from labhelpers.course.authoring.find_chapters import chapter_files

PREDICT = "%%predict "


@dataclass(frozen=True, slots=True)
class Titles:
    """The course's titles and questions in one language.

    Attributes:
        chapters: The title of each chapter, by its number.
        questions: The text of each question, by the chapter's number and the question's name.
    """

    chapters: dict[str, str]
    questions: dict[tuple[str, str], str]


@cache
def titles(language: Language) -> Titles:
    """Read all titles and questions, once for each language.

    Args:
        language: The language of the notebooks to read.

    Returns:
        The texts of all chapters.

    Raises:
        NotebooksMissingError: The package is not in a clone with notebooks.
    """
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
