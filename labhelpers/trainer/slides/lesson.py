"""Puts a chapter's slides into the lesson's order: explain, predict, your turn, result.

The source has the slides that explain. Those that ask a question, set the tasks and give an answer follow from its
cells, and stand where those cells do. So a deck reveals nothing earlier than the notebook.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Literal

from labhelpers.common.i18n import Language
from labhelpers.course.authoring.source import Cell, Chapter
from labhelpers.course.authoring.tasks import ChapterTask, tasks_of
from labhelpers.trainer.titles import Question, read_question

OUTCOME = re.compile(r"^ *%outcome (\S+)", re.M)
SECTION = re.compile(r"^###? (.+)", re.M)
TASKS_PER_SLIDE = 2
"""Two titles fit a slide even if each takes three lines."""


@dataclass(slots=True)
class Entry:
    """One slide of the lesson.

    Attributes:
        kind: ``turn`` hands over to the trainees, and ``answer`` repeats a question with its result.
        line: Its position in the source.
        source: Its own text in the source; for an answer, that of its question. None if it is generated.
        code: The cell whose output it shows.
        question: The question that it asks or answers.
        tasks: The tasks that it sets.
        trainer_notes: The source's lines for the trainer.
    """

    kind: Literal["text", "output", "question", "turn", "answer"]
    line: int
    source: Cell | None = None
    code: Cell | None = None
    question: Question | None = None
    tasks: list[ChapterTask] = field(default_factory=list)
    trainer_notes: str = ""


def lesson_of(chapter: Chapter, language: Language) -> list[Entry]:
    """Return the slides of a chapter, in order."""
    cells = list(chapter.cells_in(language))
    entries = [*_written(chapter, language, cells)]
    asked = {entry.question.key: entry for entry in entries if entry.question}
    for cell in cells:
        if (question := read_question(cell.text)) and question.key not in asked:
            entries.append(asked.setdefault(question.key, Entry("question", cell.line, question=question)))
    for cell in (cell for cell in cells if cell.kind == "code"):
        for asking in filter(None, (asked.pop(key, None) for key in OUTCOME.findall(cell.text))):
            entries.append(Entry("answer", cell.line, asking.source, question=asking.question))
    entries += [Entry("turn", task.card.line, tasks=[task]) for task in tasks_of(chapter, language)]
    lesson: list[Entry] = []
    for entry in _answers_first(sorted(entries, key=lambda entry: entry.line)):
        _add(lesson, entry, cells)
    return lesson


def _answers_first(entries: Sequence[Entry]) -> Iterator[Entry]:
    """Yield each answer before the outputs just above it, which would give it away."""
    outputs: list[Entry] = []
    for entry in entries:
        if entry.kind == "output":
            outputs.append(entry)
            continue
        yield from [entry, *outputs] if entry.kind == "answer" else [*outputs, entry]
        outputs = []
    yield from outputs


def _written(chapter: Chapter, language: Language, cells: Sequence[Cell]) -> list[Entry]:
    entries: list[Entry] = []
    for slide in (slide for slide in chapter.slides if slide.lang == language):
        kind = slide.metadata["slide"]
        if kind == "notes":
            entries[-1].trainer_notes = slide.text
            continue
        code = next((cell for cell in cells if cell.kind == "code" and cell.line > slide.line), None)
        question = read_question(code.text) if code and kind == "question" else None
        entries.append(Entry(kind, slide.line, slide, code if kind == "output" else None, question))
    return entries


def _add(lesson: list[Entry], entry: Entry, cells: Sequence[Cell]) -> None:
    """Add a slide: join tasks that follow each other, and let the trainees work between a question and its answer."""
    last = lesson[-1] if lesson else Entry("text", 0)
    if entry.kind == "turn" == last.kind and len(last.tasks) < TASKS_PER_SLIDE:
        last.tasks += entry.tasks
        return
    if entry.kind == "answer" and last.kind != "turn":
        steps = list(_steps_between(cells, max((slide.line for slide in lesson), default=0), entry.line))
        if steps:
            lesson.append(Entry("turn", steps[0].line))
        elif last.kind == "question" and last.question == entry.question:
            entry.line, entry.trainer_notes = last.line, lesson.pop().trainer_notes  # one slide asks and answers
    lesson.append(entry)


def _steps_between(cells: Sequence[Cell], begin: int, end: int) -> Iterator[Cell]:
    """Yield the cells that a trainee runs, or starts with a button, between two lines."""
    for cell in cells:
        if cell.kind == "code" and begin < cell.line <= end and (not cell.is_automatic or "button" in cell.metadata):
            yield cell


def section_at(chapter: Chapter, language: Language, line: int) -> str:
    """Return the heading, in Markdown, of the notebook's section that has this line; empty in the introduction."""
    prose = (cell.text for cell in chapter.cells_in(language) if cell.kind == "markdown" and cell.line <= line)
    return ["", *SECTION.findall("\n".join(prose))][-1]
