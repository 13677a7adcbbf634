"""Converts the runbooks and the tutorial to HTML for the book, where their pages lie beside the chapters'."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

from labhelpers.common.i18n import Language
from labhelpers.course.authoring.catalogue import TUTORIAL
from labhelpers.course.authoring.runbook_pages import RUNBOOKS, course_pages
from labhelpers.lab.edition import Edition
from labhelpers.trainer.book.chapter import ChapterHtml, render_chapter

FIRST_PAGES = ("runbook-index.html", "tutorial-experiment.html")
"""The pages that the contents name. They link to the others."""
SECTION_START = re.compile(r"(?<=\n\n)(?=###? )")
LINK_TO_NEIGHBOUR = re.compile(r"\]\((?=[\w-]+\.md\b)")


def render_appendices(notebooks: Path, edition: Edition, language: Language) -> dict[str, ChapterHtml]:
    """Return each page in one language, by its file name. The tutorial exists only in English."""
    from nbformat.v4 import new_markdown_cell, new_notebook

    pages = {}
    for page, text in _texts(notebooks, edition, language):
        sections = enumerate(SECTION_START.split(text))
        notebook = new_notebook(cells=[new_markdown_cell(section, id=f"part-{number}") for number, section in sections])
        pages[page] = render_chapter(notebook, language, page, terms={}, glossary="")
    return pages


def _texts(notebooks: Path, edition: Edition, language: Language) -> Iterator[tuple[str, str]]:
    """Yield each page's name and its Markdown, with the links that a chapter would have."""
    for path, text in course_pages(notebooks, edition).items():
        if path.parts[0] == language:
            yield f"runbook-{path.stem}.html", LINK_TO_NEIGHBOUR.sub(f"]({RUNBOOKS}/", text).replace("](../", "](")
    for path in sorted((notebooks / TUTORIAL.name).glob("*.md")):
        text = LINK_TO_NEIGHBOUR.sub(f"](../{TUTORIAL.name}/", path.read_text(encoding="utf-8"))
        yield f"tutorial-{path.stem}.html", text.replace("](../en/", "](")
