"""What is on a chapter's slides, in one language.

The chapter's source has the text of each slide. What its code put out comes from the executed notebook, and the
prose up to the next slide is the speaker's notes.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from html import escape
from typing import Any

from labhelpers.common.i18n import Language
from labhelpers.common.typography import french
from labhelpers.course.authoring.source import Cell, Chapter
from labhelpers.trainer.book.chapter import make_inert

INVERSION = re.compile(r"(?<=[a-zéè])-(?=(?:t-)?(?:ils?|elles?|on|ce|vous|la|le|en)\b)")


@dataclass(frozen=True, slots=True)
class Slide:
    """The parts of a slide, as HTML."""

    text: str
    shown: str | None
    """A question, a chart or a table; None: the slide has only text, or the chapter was not executed."""
    notes: str
    is_title: bool
    lacks_output: bool


def slides_of(chapter: Chapter, language: Language, notebook: Mapping[str, Any]) -> Iterator[Slide]:
    """The chapter's slides in order; none if its source has none. ``notebook`` is the chapter's, executed or not."""
    outputs = {cell["id"]: cell.get("outputs", []) for cell in notebook["cells"]}
    slides = [slide for slide in chapter.slides if slide.lang == language]
    ends = [*(slide.line for slide in slides[1:]), math.inf]
    for slide, end in zip(slides, ends, strict=False):
        kind = slide.metadata["slide"]
        below = [cell for cell in chapter.cells_in(language) if cell.line > slide.line]
        shown = None
        if kind != "text":
            code = next(cell for cell in below if cell.kind == "code")
            shown = _question(code, language) if kind == "question" else _picture(outputs.get(code.id, []))
        yield Slide(
            text=_html(_typeset(slide.text, language)),
            shown=shown,
            notes=_notes([cell.text for cell in below if cell.kind == "markdown" and cell.line < end], language),
            is_title=slide.heading_level == 1,
            lacks_output=kind == "output" and shown is None,
        )


def _html(markdown: str) -> str:
    from nbconvert.filters import markdown2html

    return str(markdown2html(markdown))


def _typeset(text: str, language: Language) -> str:
    """The text with its French spaces, and with hyphens in ``existe-t-elle`` that no line ends at."""
    return INVERSION.sub("\N{NON-BREAKING HYPHEN}", french(text)) if language == "fr" else text


def _notes(prose: Iterable[str], language: Language) -> str:
    """The prose without its links to notebooks, which the speaker's window could not follow."""
    from bs4 import BeautifulSoup

    text = "\n\n".join(prose)
    soup = BeautifulSoup(_html(french(text) if language == "fr" else text), "html.parser")
    for link in soup.select("a[href*='.ipynb']"):
        link.unwrap()
    return str(soup)


def _question(cell: Cell, language: Language) -> str:
    """The question of a ``%%predict`` cell, and its answers."""
    import yaml

    asked = yaml.load(cell.text.partition("\n")[2], Loader=yaml.BaseLoader)
    answers = [next(iter(answer)) if isinstance(answer, dict) else answer for answer in asked["answers"]]
    question, *items = (escape(_typeset(text, language)) for text in (asked["question"], *answers))
    listed = "".join(f"<li>{item}</li>" for item in items)
    return f'<div class="question"><p>{question}</p><ol>{listed}</ol></div>'


def _picture(outputs: Sequence[Mapping[str, Any]]) -> str | None:
    """The last chart among a cell's outputs, or else the last table."""
    from bs4 import BeautifulSoup

    table = None
    for output in reversed(outputs):
        forms = output.get("data", {})
        soup = BeautifulSoup("".join(forms.get("text/html", "")), "html.parser")
        make_inert(soup)
        if chart := soup.select_one(".still svg"):
            chart["aria-label"] = "".join(forms.get("text/plain", ""))
            return f'<div class="chart">{chart}</div>'
        table = table or soup.select_one("table")
    return f'<div class="table">{table}</div>' if table else None
