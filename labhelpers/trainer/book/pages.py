"""Renders the HTML pages and the search index of the book, the course's static website (``workshop book``).

The pages are the chapters, the runbooks, the tutorial, the handout, the front page, and the choice of language.
Each comes from a Jinja template. The functions return text and write no files.
"""

from __future__ import annotations

import functools
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labhelpers.common import html_templates
from labhelpers.common.i18n import Language
from labhelpers.course.authoring.catalogue import linked_files
from labhelpers.course.authoring.generator import other
from labhelpers.course.authoring.kernelspecs import KERNELS
from labhelpers.recording.charts.palette import ON_BACKGROUND
from labhelpers.trainer.batch.charts import plotly_js
from labhelpers.trainer.book.appendices import FIRST_PAGES
from labhelpers.trainer.book.chapter import ChapterHtml, local_links, render_standalone
from labhelpers.trainer.book.handout import for_print
from labhelpers.trainer.book.outputs import PLAIN_FIGURE
from labhelpers.trainer.policy import POLICY, digest, without_navigation
from labhelpers.trainer.selection import Selection, Translation

if TYPE_CHECKING:
    from jinja2 import Environment

ASSETS = Path(__file__).parent / "assets"
HANDOUT = "handout.html"


@dataclass(frozen=True, slots=True)
class Pages:
    """The pages of the book in one language. Each method returns HTML.

    Attributes:
        selection: The book's title and languages.
        translations: Its chapters in this language, in order.
        appendices: The titles of the runbooks and of the tutorial's pages, by file name.
    """

    selection: Selection
    translations: Sequence[Translation]
    appendices: Mapping[str, str]

    @property
    def language(self) -> Language:
        """The language of the pages."""
        return self.translations[0].language

    def chapter(self, translation: Translation, chapter: ChapterHtml) -> str:
        """Render the page of a chapter."""
        position = self.translations.index(translation)
        return self._render(
            "chapter.html.j2",
            translation.page,
            translation=translation,
            previous=self.translations[position - 1] if position else None,
            next=next(iter(self.translations[position + 1 :]), None),
            sections=chapter.sections,
            has_charts=chapter.has_charts,
            html=chapter.html,
            colours=ON_BACKGROUND,
        )

    def appendix(self, page: str, appendix: ChapterHtml) -> str:
        """Render the page of a runbook, or one of the tutorial."""
        return self._render("appendix.html.j2", page, title=self.appendices[page], html=appendix.html)

    def front(self) -> str:
        """Render the front page, which has the table of contents."""
        return self._render("front.html.j2", "index.html", handout=HANDOUT)

    def handout(self, chapters: Mapping[Translation, ChapterHtml]) -> str:
        """Render all chapters on one page, which needs no other file."""
        parts = [(run, chapter.sections, for_print(run, chapter)) for run, chapter in chapters.items()]
        draws = any(PLAIN_FIGURE in chapter.html for chapter in chapters.values())
        return self._render("handout.html.j2", HANDOUT, parts=parts, draws=draws)

    def without_broken_links(self, chapter: ChapterHtml) -> ChapterHtml:
        """Turn the links to files that the book lacks into text, and remove those to a language that it lacks."""
        from bs4 import BeautifulSoup

        pages = {*(run.page for run in self.translations), *self.appendices}
        files = pages | {f"../{language}/{page}" for language in self.selection.languages for page in pages}
        files |= {f"../{name}" for name in linked_files()}
        soup = BeautifulSoup(chapter.html, "html.parser")
        for link in [link for link, path in local_links(soup) if path not in files]:
            if "place" in link.get_attribute_list("class"):
                link.decompose()
            else:
                link.unwrap()
        return replace(chapter, html=str(soup))

    def _render(self, template: str, page: str, **values: Any) -> str:
        values |= {"selection": self.selection, "translations": self.translations}
        values["appendices"] = {name: self.appendices[name] for name in FIRST_PAGES if name in self.appendices}
        return _render_with_nonce(self.language, template, page=page, **values)


def standalone_page(notebook: Any, name: str) -> str:
    """Render a trainee's notebook as a page that needs no other file, and runs no script. Its charts are pictures.

    Args:
        notebook: The notebook, which anybody may have written.
    """
    language = _language_of(notebook)
    template = _environment(language).get_template("standalone.html.j2")
    return template.render(name=name, html=render_standalone(notebook, language, {}), has_report=False, draws=False)


def report_page(notebook: Any, name: str, neighbours: Mapping[str, str]) -> str:
    """Render an executed chapter as a page beside a batch's report.

    Args:
        neighbours: The file names of the other chapters' pages, by their names in the book.
    """
    language = _language_of(notebook)
    html = render_standalone(notebook, language, neighbours)
    values = {"name": name, "html": html, "has_report": True, "draws": PLAIN_FIGURE in html}
    return _render_with_nonce(language, "standalone.html.j2", **values)


def _language_of(notebook: Any) -> Language:
    return "fr" if notebook.metadata.get("workshop", {}).get("language") == "fr" else "en"


def first_page(selection: Selection) -> str:
    """Return the HTML of the page that opens the front page in the browser's language, or else asks for one."""
    return _render_with_nonce("en", "choose.html.j2", selection=selection)


def search_index(pages: Sequence[tuple[str, str, ChapterHtml]]) -> str:
    """Build the search index as a script, because a page from ``file://`` may load scripts but not fetch data.

    Args:
        pages: The file name, the title and the contents of each page in one language.

    Returns:
        JavaScript that sets ``window.bookIndex``.
    """
    entries = [
        {
            "page": page,
            "anchor": section.anchor,
            "chapter": title,
            "title": section.title,
            "text": section.text,
        }
        for page, title, contents in pages
        for section in contents.sections
    ]
    return f"window.bookIndex = {json.dumps(entries, ensure_ascii=False, separators=(',', ':'))};\n"


def _render_with_nonce(language: Language, template: str, **values: Any) -> str:
    """Render a page whose nonce is its own hash: no output in it can contain that, and a build stays reproducible."""
    render = functools.partial(_environment(language).get_template(template).render, values)
    return render(nonce=digest(render(nonce="")))


def _asset(name: str) -> str:
    return (ASSETS / name).read_text(encoding="utf-8")


@functools.cache
def _environment(language: Language) -> Environment:
    jinja = html_templates.environment(
        language, "labhelpers.trainer.book", there=other(language), kernels=KERNELS, policy=POLICY, asset=_asset
    )
    jinja.globals["plotly_js"] = plotly_js
    jinja.filters["without_navigation"] = without_navigation
    return jinja
