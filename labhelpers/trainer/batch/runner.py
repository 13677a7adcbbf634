"""Runs several chapters in order on one lab.

A chapter that builds on a failed one would fail for the same reason and show nothing about itself. So it starts from a
checkpoint, the state that those chapters left when they last passed. Without a checkpoint it is skipped.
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
from types import FrameType
from typing import Any, Protocol, TypeVar

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import Language, tr
from labhelpers.course.authoring.chapter_index import ChapterFile
from labhelpers.course.authoring.source import Chapter
from labhelpers.course.execution.execute import CellStarted, execute_notebook, one_sentence
from labhelpers.course.execution.kernels import ensure_kernels, sweep_sockets
from labhelpers.course.execution.results import ChapterRecord, Outcome, RunRecord
from labhelpers.trainer.batch.parameters import parameters_of, require_known
from labhelpers.trainer.batch.versions import packages, versions

T = TypeVar("T")


class Watcher(Protocol):
    """Shows the progress of a batch."""

    def chapter_started(self, chapter: Chapter, position: int, total: int) -> None: ...

    def note(self, chapter: Chapter, text: str) -> None:
        """Show what is done to the lab before or after the chapter."""

    def cell_started(self, chapter: Chapter, cell: CellStarted) -> None: ...

    def chapter_ended(self, record: ChapterRecord) -> None: ...


class Checkpoints(Protocol):
    """Puts the lab into the state that a chapter starts from, and keeps the state after it; ``say`` gets each step."""

    def prepare(self, chapter: Chapter, say: Callable[[str], None]) -> str | None:
        """How the lab got there; None if it was already there."""

    def has_checkpoint(self, chapter: Chapter) -> bool: ...

    def remember(self, chapter: Chapter, say: Callable[[str], None]) -> None: ...

    def versions(self) -> dict[str, str]: ...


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
    after_each: Callable[[RunRecord], None] = lambda so_far: None,
    earlier: RunRecord | None = None,
) -> RunRecord:
    """Runs those chapters and returns what happened; executed notebooks and logs are in ``output``.

    ``after_each`` gets the record so far after each chapter, so that there is always a report.
    ``earlier`` is the record of this run before it was interrupted: chapters that passed are not run again.
    Ctrl-C (or SIGTERM) stops the running chapter cleanly; the rest is recorded as not run.

    Raises:
        UsageError: no chosen chapter has a parameter of that name; nothing was run.
        NotebooksMissingError: a chapter's notebook was not generated; nothing was run.
    """
    given = dict(parameters or {})
    require_known(given, [file.notebook(language) for file, _ in chosen])
    ensure_kernels()
    sweep_sockets()
    output.mkdir(parents=True, exist_ok=True)
    with _terminate_is_interrupt():
        batch = _Batch(foundations, lab, language, output, given, watcher, checkpoints, time.monotonic())
        return batch.run(chosen, after_each, earlier)


@dataclass(frozen=True, slots=True)
class _Batch:
    """One call of :func:`run_batch`."""

    foundations: Mapping[str, frozenset[str]]
    lab: str
    language: Language
    output: Path
    parameters: Mapping[str, Any]
    watcher: Watcher
    checkpoints: Checkpoints
    begun: float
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
        passed = (
            {chapter.name: chapter for chapter in earlier.chapters if chapter.outcome == "passed"} if earlier else {}
        )
        records: list[ChapterRecord] = []
        record = base
        for position, (file, chapter) in enumerate(chosen, start=1):
            if file.name in passed:
                records.append(passed[file.name])
                continue
            done = self._one(file, chapter, position, len(chosen), records)
            records.append(done)
            # Keep the record of every chapter that passed before the interruption, whatever happens now.
            later = [passed[other.name] for other, _ in chosen[position:] if other.name in passed]
            record = self._so_far(base, [*records, *later])
            self.watcher.chapter_ended(done)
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

    def _so_far(self, base: RunRecord, records: Sequence[ChapterRecord]) -> RunRecord:
        return dataclasses.replace(
            base,
            chapters=tuple(records),
            seconds=base.seconds + time.monotonic() - self.begun,
            lab_versions=self._noting_interrupt(self.checkpoints.versions) or base.lab_versions,
            interrupted=self.interrupted.is_set(),
        )

    def _noting_interrupt(self, call: Callable[[], T]) -> T | None:
        """Delay a Ctrl-C that comes after a chapter until the chapter's result is recorded."""
        try:
            return call()
        except KeyboardInterrupt:
            self.interrupted.set()
            return None

    def _one(
        self, file: ChapterFile, chapter: Chapter, position: int, total: int, before: Sequence[ChapterRecord]
    ) -> ChapterRecord:
        """Run a chapter, unless the batch was interrupted or there is no state to start from."""
        if self.interrupted.is_set():
            return self._not_started(chapter, "not run", tr("the batch was interrupted before it"))
        unusable = {record.number for record in before if record.outcome != "passed"}
        broken = sorted(self.foundations.get(chapter.number, frozenset()) & unusable)
        if broken and not self.checkpoints.has_checkpoint(chapter):
            listed = ", ".join(broken)
            reason = tr(
                "it builds on {listed}, which did not pass, and there is no checkpoint to start from", listed=listed
            )
            return self._not_started(chapter, "skipped", reason)
        self.watcher.chapter_started(chapter, position, total)
        begun = time.monotonic()
        done = self._run(file, chapter)
        if done.outcome == "interrupted":
            self.interrupted.set()
        # The whole time: preparing the lab, the notebook, and keeping the state afterwards.
        return dataclasses.replace(done, seconds=time.monotonic() - begun)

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
        notebook = file.notebook(self.language)
        mine = parameters_of(notebook) if self.parameters else frozenset()
        done = execute_notebook(
            notebook,
            executed,
            lab=self.lab,
            language=self.language,
            number=chapter.number,
            title=chapter.title[self.language],
            parameters={name: value for name, value in self.parameters.items() if name in mine},
            on_cell=lambda cell: self.watcher.cell_started(chapter, cell),
            log=log,
        )
        if done.outcome == "passed":
            try:
                self._noting_interrupt(lambda: self.checkpoints.remember(chapter, say))
            except LabError as error:
                # The chapter itself passed; only a later return to its end will take longer.
                say(str(error))
        return dataclasses.replace(
            done,
            checkpoint=checkpoint,
            notebook=executed.name if executed.exists() else None,
            log=log.name if log.exists() else None,
        )

    def _not_started(self, chapter: Chapter, outcome: Outcome, reason: str) -> ChapterRecord:
        return ChapterRecord(
            number=chapter.number,
            name=chapter.name,
            title=chapter.title[self.language],
            language=self.language,
            outcome=outcome,
            seconds=0.0,
            started_at=None,
            reason=reason,
        )


@contextmanager
def _terminate_is_interrupt() -> Iterator[None]:
    """A SIGTERM ends a batch as Ctrl-C does, with the kernel stopped and the report written."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return

    def interrupt(number: int, frame: FrameType | None) -> None:
        raise KeyboardInterrupt

    before = signal.signal(signal.SIGTERM, interrupt)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)
