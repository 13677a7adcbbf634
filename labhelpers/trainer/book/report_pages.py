"""Writes the executed notebooks of a batch as pages, to which its report links."""

from __future__ import annotations

from pathlib import Path

import nbformat

from labhelpers.common.state_files import write_text
from labhelpers.course.execution.results import RunRecord
from labhelpers.trainer.batch.report import chapter_page
from labhelpers.trainer.book.pages import report_page


def ensure_chapter_pages(record: RunRecord, directory: Path) -> None:
    """Write each page that is not up to date. A batch calls this after every chapter."""
    titles = {directory / chapter.notebook: chapter.title for chapter in record.chapters if chapter.notebook}
    changed = {notebook: notebook.stat().st_mtime_ns for notebook in titles if notebook.exists()}
    neighbours = {f"{notebook.stem}.html": chapter_page(notebook.name) for notebook in changed}
    for notebook in changed:
        page, text = directory / chapter_page(notebook.name), notebook.read_text(encoding="utf-8")
        # A link to a later chapter is only text until that chapter has a page too.
        newest = max(time for other, time in changed.items() if other == notebook or other.name in text)
        if not page.exists() or page.stat().st_mtime_ns <= newest:
            write_text(page, report_page(nbformat.reads(text, as_version=4), titles[notebook], neighbours))
