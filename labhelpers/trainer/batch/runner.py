"""Runs several chapters in order on one lab.

A chapter that builds on a failed one would fail for the same reason and show nothing about itself. So it starts from a
checkpoint, the state that its prerequisites left when they last passed. Without a checkpoint it is skipped.
"""

from __future__ import annotations

import dataclasses
import datetime
import signal
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import Language, tr
from labhelpers.common.state_files import write_text
from labhelpers.course.authoring.catalogue import ChapterFile
from labhelpers.course.authoring.generator import notebook_json
from labhelpers.course.authoring.parameters import parameters_of
from labhelpers.course.authoring.source import Chapter
from labhelpers.course.chapters.loader import load_chapter
from labhelpers.course.execution.executor import CellStarted, execute_notebook, one_sentence
from labhelpers.course.execution.kernels import sweep_sockets
from labhelpers.course.execution.results import ChapterRecord, Outcome, RunRecord
from labhelpers.trainer.batch.parameters import require_known
from labhelpers.trainer.batch.versions import packages, versions


class Watcher(Protocol):
    """The interface of a display that shows the progress of a batch."""

    def chapter_started(self, chapter: Chapter, position: int, total: int) -> None:
        """Show that a chapter begins.

        Args:
            position: Its position in the batch, from 1.
        """

    def note(self, chapter: Chapter, text: str) -> None:
        """Show a step that is done to the lab before or after a chapter."""

    def cell_started(self, chapter: Chapter, cell: CellStarted) -> None:
        """Show that a cell begins."""

    def chapter_ended(self, record: ChapterRecord) -> None:
        """Show the result of a chapter.

        Args:
            record: The chapter's result, also if it was skipped.
        """


class Checkpoints(Protocol):
    """The interface through which a batch restores and keeps the lab's states."""

    def prepare(self, chapter: Chapter, say: Callable[[str], None]) -> str | None:
        """Put the lab into the state that a chapter starts from.

        Returns:
            A description of how the lab got there, or None if it was already in that state.
        """

    def has_checkpoint(self, chapter: Chapter) -> bool:
        """Return whether a chapter can start although one that it builds on has just failed.

        Returns:
            True if its start state was kept, or if it needs none.
        """

    def remember(self, chapter: Chapter, say: Callable[[str], None]) -> None:
        """Keep the state that a chapter leaves."""

    def versions(self) -> dict[str, str]:
        """Return the versions of the software on the nodes, by name."""


def run_batch(
    chosen: Sequence[tuple[ChapterFile, Chapter]],
    *,
    foundations: Mapping[str, frozenset[str]],
    lab: str,
    language: Language,
    output: Path,
    watcher: Watcher,
    checkpoints: Checkpoints,
    parameters: Mapping[str, Any] | None = None,
    after_each: Callable[[RunRecord], None] = lambda record: None,
    earlier: RunRecord | None = None,
) -> RunRecord:
    """Run chapters in order on one lab, as their sources define them: edits of the notebooks are ignored.

    Ctrl-C (or SIGTERM) stops the running chapter cleanly, and the remaining chapters are recorded as not run.

    Args:
        chosen: The file and the source of each chapter to run.
        foundations: For each chapter's number, the numbers of the chapters that it builds on.
        parameters: The values of notebook parameters, by name.
        after_each: Called with the record so far after each chapter, so that there is always a report.
        earlier: The record of this run before it was interrupted. Chapters that passed are not run again.

    Raises:
        UsageError: No chosen chapter has a parameter of a given name, or a value is invalid. Nothing was run.
    """
    values = dict(parameters or {})
    require_known([values], [chapter for _, chapter in chosen])
    sweep_sockets()
    output.mkdir(parents=True, exist_ok=True)
    with _terminate_is_interrupt():
        chapters = [chapter for _, chapter in chosen]
        batch = _Batch(chapters, foundations, lab, language, output, values, watcher, checkpoints, time.monotonic())
        return batch.run(chosen, after_each, earlier)


@dataclass(frozen=True, slots=True)
class _Batch:
    """One call of :func:`run_batch`."""

    chapters: Sequence[Chapter]
    foundations: Mapping[str, frozenset[str]]
    lab: str
    language: Language
    output: Path
    parameters: Mapping[str, Any]
    watcher: Watcher
    checkpoints: Checkpoints
    started_at: float
    interrupted: threading.Event = field(default_factory=threading.Event)
    """Set by Ctrl-C: no other chapter begins."""

    def run(
        self,
        chosen: Sequence[tuple[ChapterFile, Chapter]],
        after_each: Callable[[RunRecord], None],
        earlier: RunRecord | None,
    ) -> RunRecord:
        base = dataclasses.replace(earlier, chapters=(), resumed=earlier.resumed + 1) if earlier else self._empty()
        base = dataclasses.replace(base, planned=len(chosen), interrupted=False)
        earlier_chapters = earlier.chapters if earlier else ()
        passed = {chapter.name: chapter for chapter in earlier_chapters if chapter.outcome == "passed"}
        records: list[ChapterRecord] = []
        record = base
        for position, (file, chapter) in enumerate(chosen, start=1):
            if file.name in passed:
                records.append(passed[file.name])
                continue
            result = self._run_or_skip(file, chapter, position, len(chosen), records)
            records.append(result)
            # Keep the record of every chapter that passed before the interruption, whatever happens now.
            later = [passed[other.name] for other, _ in chosen[position:] if other.name in passed]
            record = self._current_record(base, [*records, *later])
            self.watcher.chapter_ended(result)
            try:
                after_each(record)
            except KeyboardInterrupt:  # without its report, the chapter would be run again
                self.interrupted.set()
                record = dataclasses.replace(record, interrupted=True)
                after_each(record)
        return record if record.chapters else dataclasses.replace(base, chapters=tuple(records))

    def _empty(self) -> RunRecord:
        return RunRecord(
            lab=self.lab,
            language=self.language,
            started_at=datetime.datetime.now().astimezone().isoformat(timespec="seconds"),
            seconds=0.0,
            chapters=(),
            parameters=dict(self.parameters),
            versions=versions(),
            packages=packages(),
        )

    def _current_record(self, base: RunRecord, records: Sequence[ChapterRecord]) -> RunRecord:
        return dataclasses.replace(
            base,
            chapters=tuple(records),
            seconds=base.seconds + time.monotonic() - self.started_at,
            lab_versions=self._defer_interrupt(self.checkpoints.versions) or base.lab_versions,
            interrupted=self.interrupted.is_set(),
        )

    def _defer_interrupt[T](self, call: Callable[[], T]) -> T | None:
        """Delay a Ctrl-C that comes after a chapter until the chapter's result is recorded."""
        try:
            return call()
        except KeyboardInterrupt:
            self.interrupted.set()
            return None

    def _run_or_skip(
        self, file: ChapterFile, chapter: Chapter, position: int, total: int, earlier_records: Sequence[ChapterRecord]
    ) -> ChapterRecord:
        """Run a chapter, unless the batch was interrupted, the lab is too old, or there is no state to start from."""
        if self.interrupted.is_set():
            return self._not_started(chapter, "not run", tr("the batch was interrupted before this chapter"))
        if reason := load_chapter(chapter.number).why_unavailable(chapter.edition):
            return self._not_started(chapter, "skipped", reason)
        unusable = {record.number for record in earlier_records if record.outcome != "passed"}
        broken = sorted(self.foundations.get(chapter.number, frozenset()) & unusable)
        if broken and not self.checkpoints.has_checkpoint(chapter):
            listed = ", ".join(broken)
            reason = tr(
                "it builds on {listed}, which did not pass, and there is no checkpoint to start from", listed=listed
            )
            return self._not_started(chapter, "skipped", reason)
        self.watcher.chapter_started(chapter, position, total)
        started_at = time.monotonic()
        result = self._run(file, chapter)
        if result.outcome == "interrupted":
            self.interrupted.set()
        # The whole time: preparing the lab, the notebook, and keeping the state afterwards.
        return dataclasses.replace(result, seconds=time.monotonic() - started_at)

    def _run(self, file: ChapterFile, chapter: Chapter) -> ChapterRecord:
        def say(text: str) -> None:
            self.watcher.note(chapter, text)

        try:
            checkpoint = self.checkpoints.prepare(chapter, say)
        except LabError as error:
            return self._not_started(chapter, "failed", str(error))
        except KeyboardInterrupt as error:
            return self._not_started(chapter, "interrupted", one_sentence(error))
        executed = self.output / f"{file.name}.ipynb"
        log = self.output / f"{file.name}.log"
        log.unlink(missing_ok=True)
        # Generated afresh: the file in notebooks/ also holds whatever a trainee has typed into it.
        write_text(executed, notebook_json(chapter, self.language, self.chapters, for_batch=True))
        declared = parameters_of(chapter) if self.parameters else {}
        result = execute_notebook(
            executed,
            executed,
            lab=self.lab,
            language=self.language,
            number=chapter.number,
            title=chapter.title[self.language],
            parameters={name: value for name, value in self.parameters.items() if name in declared},
            on_cell=lambda cell: self.watcher.cell_started(chapter, cell),
            log=log,
            cwd=file.working_directory(self.language),
        )
        if result.outcome == "passed":
            try:
                self._defer_interrupt(lambda: self.checkpoints.remember(chapter, say))
            except LabError as error:
                # The chapter itself passed; only a later return to its end will take longer.
                say(str(error))
        notebook_name, log_name = (path.name if path.exists() else None for path in (executed, log))
        unused = tuple(name for name in self.parameters if name not in declared)
        return dataclasses.replace(
            result, checkpoint=checkpoint, notebook=notebook_name, log=log_name, unused_parameters=unused
        )

    def _not_started(self, chapter: Chapter, outcome: Outcome, reason: str) -> ChapterRecord:
        title = chapter.title[self.language]
        return ChapterRecord(
            chapter.number, chapter.name, title, self.language, outcome, seconds=0.0, started_at=None, reason=reason
        )


@contextmanager
def _terminate_is_interrupt() -> Iterator[None]:
    """Make SIGTERM end a batch as Ctrl-C does, with the kernel stopped and the report written."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return

    previous_handler = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, previous_handler)
