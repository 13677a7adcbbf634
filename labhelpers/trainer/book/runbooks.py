"""Converts the runbooks to HTML for the book, where their pages lie beside the chapters'."""

from __future__ import annotations

import re
from pathlib import Path

from labhelpers.common.i18n import Language
from labhelpers.course.authoring.runbook_pages import RUNBOOKS, course_pages
from labhelpers.lab.edition import Edition
from labhelpers.trainer.book.chapter import RUNBOOK_PAGE, ChapterHtml, render_chapter

SECTION_START = re.compile(r"(?<=\n\n)(?=###? )")
LINK_TO_RUNBOOK = re.compile(r"\]\((?=[\w-]+\.md\b)")


def render_runbooks(notebooks: Path, edition: Edition, language: Language) -> dict[str, ChapterHtml]:
    """Return each runbook and their index in one language, by the file name of its page."""
    from nbformat.v4 import new_markdown_cell, new_notebook

    runbooks = {}
    for path, text in course_pages(notebooks, edition).items():
        if path.parts[0] != language:
            continue
        with_links_of_a_chapter = LINK_TO_RUNBOOK.sub(f"]({RUNBOOKS}/", text).replace("](../", "](")
        sections = enumerate(SECTION_START.split(with_links_of_a_chapter))
        notebook = new_notebook(cells=[new_markdown_cell(section, id=f"part-{number}") for number, section in sections])
        page = RUNBOOK_PAGE.format(name=path.stem)
        runbooks[page] = render_chapter(notebook, language, page, terms={}, glossary="")
    return runbooks
