"""Renders the book's pages and its search index."""

from __future__ import annotations

import functools
import json
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from labhelpers.common import html_pages
from labhelpers.common.i18n import Language
from labhelpers.course.authoring.generate import other
from labhelpers.course.authoring.kernelspecs import KERNELS
from labhelpers.recording.charts.palette import ON_BACKGROUND
from labhelpers.simulation.patroni_settings import TIMES
from labhelpers.trainer.book import simulator
from labhelpers.trainer.book.chapter import ChapterHtml
from labhelpers.trainer.book.executed import Edition

if TYPE_CHECKING:
    from jinja2 import Environment


def chapter_page(edition: Edition, chapter: ChapterHtml, editions: Sequence[Edition], *, has_simulator: bool) -> str:
    """The page of a chapter; ``editions`` are all of its language, in order."""
    here = editions.index(edition)
    return _page(
        "chapter.html.j2",
        edition.language,
        page=edition.page,
        editions=editions,
        edition=edition,
        previous=editions[here - 1] if here else None,
        next=editions[here + 1] if here + 1 < len(editions) else None,
        sections=chapter.sections,
        has_charts=chapter.has_charts,
        html=chapter.html,
        has_simulator=has_simulator,
        experiment=simulator.link_of(edition.chapter.number),
        colours=ON_BACKGROUND,
    )


def contents_page(editions: Sequence[Edition], *, has_simulator: bool) -> str:
    """The first page of a language."""
    return _page(
        "contents.html.j2",
        editions[0].language,
        page="index.html",
        editions=editions,
        sections=(),
        has_simulator=has_simulator,
    )


def simulator_page(editions: Sequence[Edition], *, has_pyodide: bool) -> str:
    """The simulator, in the language of these chapters."""
    language = editions[0].language
    return _page(
        "simulator.html.j2", language, page=simulator.PAGE, editions=editions, has_simulator=True, times=TIMES,
        has_pyodide=has_pyodide, controls=simulator.controls(language),
    )  # fmt: skip


def first_page() -> str:
    """The page that asks for the language."""
    return _page("choose.html.j2", "en")


def search_index(chapters: Sequence[tuple[Edition, ChapterHtml]]) -> str:
    """A script that sets ``bookIndex``: a page from ``file://`` may load scripts but not fetch data."""
    entries = [
        {
            "page": edition.page,
            "anchor": section.anchor,
            "chapter": f"{edition.chapter.number} {edition.title}",
            "title": section.title,
            "text": section.text,
        }
        for edition, chapter in chapters
        for section in chapter.sections
    ]
    return f"window.bookIndex = {json.dumps(entries, ensure_ascii=False, separators=(',', ':'))};\n"


def _page(template: str, language: Language, **values: Any) -> str:
    return _environment(language).get_template(template).render(there=other(language), kernels=KERNELS, **values)


@functools.cache
def _environment(language: Language) -> Environment:
    return html_pages.environment(language, "labhelpers.trainer.book")
