"""Writes the executed notebooks of a batch as pages, to which its report links."""

from __future__ import annotations

from pathlib import Path

import nbformat

from labhelpers.common.state_files import write_text
from labhelpers.course.execution.results import RunRecord
from labhelpers.trainer.batch.report import chapter_page
from labhelpers.trainer.book.pages import standalone_page


def ensure_chapter_pages(record: RunRecord, directory: Path) -> None:
    """Write each page that is not up to date. A batch calls this after every chapter."""
    for chapter in record.chapters:
        if chapter.notebook and (notebook := directory / chapter.notebook).exists():
            page = directory / chapter_page(chapter.notebook)
            if not page.exists() or page.stat().st_mtime_ns <= notebook.stat().st_mtime_ns:
                write_text(page, standalone_page(nbformat.read(notebook, as_version=4), chapter.title))
