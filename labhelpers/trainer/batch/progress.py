"""Shows a batch's progress: in place on a terminal, elsewhere as plain lines with the time."""

from __future__ import annotations

import datetime
import sys
from collections.abc import Iterator
from contextlib import contextmanager

from rich.progress import BarColumn, MofNCompleteColumn, Progress, TaskID, TextColumn, TimeElapsedColumn

from labhelpers.common.i18n import duration, language, time_of_day, tr
from labhelpers.course.authoring.source import Chapter
from labhelpers.course.execution.executor import CellStarted
from labhelpers.course.execution.results import MARKS, OUTCOMES, ChapterRecord


def outcome_line(record: ChapterRecord) -> str:
    """Describe a chapter's result in one line.

    Returns:
        A text such as ``✓ 05 Switchover: passed (48 s)``, followed by the reason if there is one.
    """
    line = f"{MARKS[record.outcome]} {record.number} {record.title}: {OUTCOMES[record.outcome]}"
    if record.started_at:
        line += f" ({duration(record.seconds)})"
    if record.failed_cell:
        line += tr(", cell {index}", index=record.failed_cell.index)
    return f"{line}: {record.reason}" if record.reason else line


class Lines:
    """A ``Watcher`` that prints one line for each event, for a log file or a pipe."""

    def __init__(self) -> None:
        self._last = ""

    def _print(self, text: str) -> None:
        print(f"{time_of_day(datetime.datetime.now())} {text}", flush=True)

    def chapter_started(self, chapter: Chapter, position: int, total: int) -> None:
        """Print the chapter's position and title."""
        self._print(f"[{position}/{total}] {chapter.number} {chapter.title[language()]}")

    def note(self, chapter: Chapter, text: str) -> None:
        """Print the step, unless it repeats the previous one."""
        if text != self._last:
            self._print(f"    {chapter.number} ({text})")
        self._last = text

    def cell_started(self, chapter: Chapter, cell: CellStarted) -> None:
        """Print the cell's position and first line."""
        self._print(f"    {chapter.number} {cell.index}/{cell.total} {cell.first_line}")

    def chapter_ended(self, record: ChapterRecord) -> None:
        """Print the chapter's result."""
        self._print(outcome_line(record))


class Display:
    """A ``Watcher`` with two progress bars, for chapters and for cells. Results are printed above them."""

    def __init__(self, progress: Progress) -> None:
        self._progress = progress
        self._course: TaskID | None = None
        self._chapter: TaskID | None = None

    def chapter_started(self, chapter: Chapter, position: int, total: int) -> None:
        """Update the course's bar, and add a bar for the chapter."""
        if self._course is None:
            self._course = self._progress.add_task(tr("course"), total=total, detail="")
        self._progress.update(self._course, completed=position - 1, detail=chapter.title[language()])
        self._chapter = self._progress.add_task(f"  {chapter.number}", total=None, detail="")

    def note(self, chapter: Chapter, text: str) -> None:
        """Show the step beside the chapter's bar."""
        if self._chapter is not None:
            self._progress.update(self._chapter, detail=text[:60])

    def cell_started(self, chapter: Chapter, cell: CellStarted) -> None:
        """Advance the chapter's bar, and show the cell's first line."""
        if self._chapter is not None:
            detail = cell.first_line[:60]
            self._progress.update(self._chapter, total=cell.total, completed=cell.index - 1, detail=detail)

    def chapter_ended(self, record: ChapterRecord) -> None:
        """Remove the chapter's bar, and print its result."""
        if self._chapter is not None:
            self._progress.remove_task(self._chapter)
            self._chapter = None
        if self._course is not None:
            self._progress.advance(self._course)
        style = {"passed": "green", "failed": "red", "interrupted": "red"}.get(record.outcome, "yellow")
        self._progress.console.print(outcome_line(record), style=style, markup=False, highlight=False)


@contextmanager
def watcher() -> Iterator[Lines | Display]:
    """Open the progress display that suits the standard output.

    Yields:
        A ``Display`` on a terminal, otherwise ``Lines``.
    """
    if not sys.stdout.isatty():
        yield Lines()
        return
    columns = (TextColumn("{task.description}"), BarColumn(bar_width=24), MofNCompleteColumn(), TimeElapsedColumn())
    with Progress(*columns, TextColumn("{task.fields[detail]}", markup=False)) as progress:
        yield Display(progress)
