"""Reads the titles of the chapters and the texts of their questions, for pages that name them.

They come from the generated notebooks, which are read ten times faster than the chapters' sources.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from functools import cache

from labhelpers.common.i18n import Language
from labhelpers.course.authoring.catalogue import chapter_files
from labhelpers.course.authoring.own_chapters import is_own
from labhelpers.course.quiz import read_quiz
from labhelpers.course.validation import usable_own_chapters


@dataclass(frozen=True, slots=True)
class Question:
    """The texts of a ``%%predict`` cell.

    Attributes:
        key: The name by which ``%outcome`` refers to the question.
        text: The question.
        answers: The label of each answer, in order.
    """

    key: str
    text: str
    answers: tuple[str, ...]


def read_question(source: str) -> Question | None:
    """Return the question in a ``%%predict`` cell; None if the cell is of another kind."""
    quiz = read_quiz(source)
    return Question(quiz.key, quiz.text, tuple(answer.label for answer in quiz.answers)) if quiz else None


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
    """Read all titles and questions, once for each language."""
    chapters: dict[str, str] = {}
    questions: dict[tuple[str, str], str] = {}
    for file in chapter_files():
        if is_own(file.source) or not file.notebook(language).exists():  # the latter is a draft
            continue
        notebook = json.loads(file.notebook(language).read_text(encoding="utf-8"))
        chapters[file.number] = notebook["metadata"]["workshop"]["title"]
        for cell in notebook["cells"]:
            if question := read_question("".join(cell["source"])):
                questions[file.number, question.key] = question.text
    for chapter in usable_own_chapters()[0]:
        chapters[chapter.number] = chapter.title[language]
        own_questions = filter(None, (read_question(cell.text) for cell in chapter.cells_in(language)))
        questions |= {(chapter.number, question.key): question.text for question in own_questions}
    return Titles(chapters, questions)
