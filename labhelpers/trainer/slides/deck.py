"""Renders the slides of a chapter, in one language.

``lesson`` gives their order. Their outputs and answers come from a run, and the prose up to the next slide becomes the
speaker's notes.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from markupsafe import Markup

from labhelpers.common.i18n import Language, speaking, tr
from labhelpers.common.typography import french
from labhelpers.course.authoring.errors import SourceError
from labhelpers.course.authoring.figures import REFERENCE, with_figures
from labhelpers.course.authoring.source import SLIDE_FILTERS, Cell
from labhelpers.course.authoring.tasks import ChapterTask
from labhelpers.course.checks import find_check
from labhelpers.course.toolkit.questions import QuestionCheck
from labhelpers.recording.charts.embedding import PLOTLY_MIME
from labhelpers.trainer.predictions import Outcome, Predictions, has_failed
from labhelpers.trainer.selection import Translation
from labhelpers.trainer.slides.exhibits import exhibit
from labhelpers.trainer.slides.lesson import Entry, lesson_of, section_at
from labhelpers.trainer.slides.notes import notes_of
from labhelpers.trainer.titles import Question

INVERSION = re.compile(r"(?<=[a-zéè])-(?=(?:t-)?(?:ils?|elles?|on|ce|vous|la|le|en)\b)")
BODY_PIXELS = 570
"""The height below the heading of a slide that shows an output, as in ``deck.css``."""
TEXT_LINE_PIXELS, TEXT_CHARACTERS = 50, 62


@dataclass(frozen=True, slots=True)
class Slide:
    """The parts of a slide. Its texts are HTML.

    Attributes:
        style: Its CSS classes: ``title``, or its kind in the lesson.
        text: Its heading and its text.
        notes: The speaker's notes.
        shown: The output that it shows.
        question: The question that it asks or answers, as plain text.
        outcome: The result of that question.
        lacks_run: True if it should show an output or a result that the run does not have.
        error: Why it shows nothing although its cell has run.
    """

    style: str
    text: str
    notes: str
    shown: str | None = None
    question: Question | None = None
    outcome: Outcome | None = None
    lacks_run: bool = False
    error: SourceError | None = None


def slides_of(translation: Translation) -> list[Slide]:
    """Return a chapter's slides, in order."""
    lesson = lesson_of(translation.chapter, translation.language)
    with speaking(translation.language):
        notes = notes_of(translation.chapter, translation.language)
        return [_slide(translation, lesson, index, notes) for index in range(len(lesson))]


def _slide(translation: Translation, lesson: Sequence[Entry], index: int, notes_by_line: Mapping[int, str]) -> Slide:
    entry = lesson[index]
    chapter = translation.chapter
    language = translation.language
    end = min((other.line for other in lesson if other.line > entry.line), default=math.inf)
    prose = [text for line, text in notes_by_line.items() if entry.line <= line < end]
    notes = _html(REFERENCE.sub("", "\n\n".join([entry.trainer_notes, *prose])), language)
    if entry.kind == "turn":
        return Slide("turn", _turn(translation, lesson, index), notes)
    if entry.source is None:
        text = f"## {section_at(chapter, language, entry.line) or translation.title}"
    else:
        text = with_figures(typeset(entry.source.text, language), entry.source, chapter)
    slide = Slide("title" if text.startswith("# ") else entry.kind, _html(text, language), notes)
    if entry.code and entry.source:
        lines = sum(math.ceil(len(line) / TEXT_CHARACTERS) for line in text.splitlines()[1:])
        return _with_output(slide, translation, entry.source, entry.code, BODY_PIXELS - lines * TEXT_LINE_PIXELS)
    if entry.kind == "answer" and entry.question:
        outcome = Predictions(translation.notebook.cells).outcome_of(entry.question)
        is_repeated = any(other.kind == "question" and other.question == entry.question for other in lesson)
        heading = _html(text.partition("\n")[0], language) if is_repeated else slide.text
        question = outcome.question if outcome else entry.question  # an outdated run has its own
        return replace(slide, text=heading, question=question, outcome=outcome, lacks_run=outcome is None)
    return replace(slide, question=entry.question)


def _with_output(slide: Slide, translation: Translation, source: Cell, code: Cell, height: int) -> Slide:
    cell = next((cell for cell in translation.notebook.cells if cell.get("id") == code.id), None)
    if cell and (shown := exhibit(cell, height, source.metadata)):
        return replace(slide, shown=shown)
    if cell is None or cell.execution_count is None or has_failed(cell) or translation.is_outdated:
        return replace(slide, lacks_run=True)
    filters = " and ".join(f'"{name}": "{source.metadata[name]}"' for name in SLIDE_FILTERS if name in source.metadata)
    reason = f"nothing in the next cell's output matches {filters}" if filters else "the next cell printed nothing"
    if any(PLOTLY_MIME in output.get("data", ()) for output in cell.outputs):
        reason = "of Plotly figures, a slide shows only the course's charts: show a table or a picture instead"
    return replace(slide, error=SourceError(translation.chapter.path, source.line, reason))


def _turn(translation: Translation, lesson: Sequence[Entry], index: int) -> str:
    """Return the HTML that tells the trainees where to start, what to do and where to stop."""
    entry = lesson[index]
    chapter = translation.chapter
    language = translation.language
    section = section_at(chapter, language, entry.line) or translation.title
    place = tr("**Chapter {number}**, “{section}”", number=chapter.number, section=section)
    if entry.tasks:
        goals = Markup().join(Markup("<li>{}</li>").format(_goal(task, language)) for task in entry.tasks)
        steps = str(Markup('<ol start="{}">{}</ol>').format(entry.tasks[0].number, goals))
    elif lesson[index - 1].kind == "question":
        steps = _html(tr("Give your prediction, and run the steps below it."), language)
    else:
        steps = _html(tr("Run the next steps."), language)
    ending = _ending(entry, lesson[index + 1 :])
    return _html(f"## {tr('Your turn')}\n\n{place}", language) + steps + _html(ending, language)


def _goal(task: ChapterTask, language: Language) -> str:
    """Return the title of a task's card. Unless it asks for an answer, it is a state, which needs a label."""
    check = find_check(task.check)
    title = typeset(str(check.title), language)
    if isinstance(check, QuestionCheck):
        return title
    return Markup("<strong>{}</strong> {}").format(typeset(tr("Done when:"), language), title)


def _ending(turn: Entry, later: Sequence[Entry]) -> str:
    if all(entry.kind in ("text", "output") for entry in later):
        return tr("Then finish the chapter.")
    if later[0].kind == "answer":
        return tr("Stop at the result of your prediction.")
    if later[0].kind == "question":
        return tr("Stop at the next question.")
    if later[0].kind == "turn":
        return tr("Then go on to the next task.")
    return tr("Stop after task {number}.", number=turn.tasks[-1].number)


def _html(markdown: str, language: Language) -> str:
    """Render Markdown without the links to notebooks and runbooks, which a speaker could not follow."""
    from bs4 import BeautifulSoup
    from nbconvert.filters import markdown2html

    soup = BeautifulSoup(markdown2html(french(markdown) if language == "fr" else markdown), "html.parser")
    for anchor in soup.select("a.anchor-link"):
        anchor.decompose()
    for link in soup.select("a:not([href^='http'])"):
        link.unwrap()
    return str(soup)


def typeset(text: str, language: Language) -> str:
    """In French, add the typographic spaces, and non-breaking hyphens in inversions such as ``existe-t-elle``."""
    return INVERSION.sub("\N{NON-BREAKING HYPHEN}", french(text)) if language == "fr" else text
