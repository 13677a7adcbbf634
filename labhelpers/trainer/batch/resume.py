"""Stores a batch's request and reads its progress from its directory, for ``workshop run --resume``.

``order.json`` is written before anything runs, and ``report.json`` after each chapter. Both are synced to the disk, so
a power cut loses one chapter's work at most. A chapter that passed is never run again; an interrupted one starts again
from its beginning.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from labhelpers.common.errors import BusyError, UsageError
from labhelpers.common.i18n import Language, tr
from labhelpers.common.locks import take
from labhelpers.common.state_files import StateFileDamagedError, read, report_once, require_replaceable, write
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.authoring.errors import ForeignFileError, NothingToResumeError
from labhelpers.course.authoring.provenance import has_work
from labhelpers.course.execution.results import RunRecord
from labhelpers.lab.edition import DEFAULT_EDITION

REQUEST = "order.json"
REPORT = "report.json"
SUMMARY_PAGE = "summary.html"
SUMMARY_JSON = "summary.json"
SUMMARY_CSV = "summary.csv"
LOCK = ".lock"


class UnreadableBatchError(UsageError):
    """The request of a batch, or the report of one of its runs, can't be read."""

    def __init__(self, path: Path, reason: str | None) -> None:
        if path.name == REPORT:
            remedy = tr("Move that file away and resume: only this run is then executed again.")
        else:
            remedy = tr("Without it, the batch can't be resumed. Start a run: {run}", run=command_hint("run"))
        super().__init__(tr("{path} can't be read ({reason})", path=path, reason=reason) + f". {remedy}")


@dataclass(frozen=True, slots=True)
class RunRequest:
    """The request for a batch.

    Attributes:
        lab: The lab's name.
        language: The language of the notebooks.
        chapters: The names of the chapters' files, in order.
        parameters: The values of the notebook parameters that are the same in all runs, by name.
        repeat: The number of runs of each combination of values.
        edition: The name of the lab's edition.
        sweep: The values of the parameters that have several, by name.
    """

    lab: str
    language: Language
    chapters: tuple[str, ...]
    parameters: dict[str, Any] = field(default_factory=dict)
    repeat: int = 1
    edition: str = DEFAULT_EDITION.name
    sweep: dict[str, list[Any]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        if self.repeat < 1 or not all(self.sweep.values()):
            raise ValueError(tr("it asks for no run"))

    @property
    def runs(self) -> list[dict[str, Any]]:
        """The parameters of each run, in order.

        Every combination runs once before any is repeated, so that a period of high load does not affect only one.
        """
        combinations = (
            dict(zip(self.sweep, values, strict=True)) for values in itertools.product(*self.sweep.values())
        )
        return [combination | self.parameters for combination in combinations] * self.repeat

    def directories(self, directory: Path) -> list[Path]:
        """Return the directory for the report of each run.

        Returns:
            That directory for a single run, otherwise a numbered subdirectory for each run.
        """
        count = len(self.runs)
        if count == 1:
            return [directory]
        return [directory / f"run-{number:0{len(str(count))}d}" for number in range(1, count + 1)]


def begin(request: RunRequest, directory: Path) -> None:
    """Write a request into its directory, and remove the records of an earlier request there.

    Raises:
        ForeignFileError: The batch would replace a file that no batch has written.
        StateFileTooNewError: It would replace a later version's batch.
    """
    if path := next(_foreign_files(request, directory), None):
        raise ForeignFileError(path)
    for run_directory in request.directories(directory):
        require_replaceable(run_directory / REPORT)
        (run_directory / REPORT).unlink(missing_ok=True)
    for name in (SUMMARY_PAGE, SUMMARY_JSON, SUMMARY_CSV):
        (directory / name).unlink(missing_ok=True)
    write(directory / REQUEST, request)


def _foreign_files(request: RunRequest, directory: Path) -> Iterator[Path]:
    """Yield the user's files that have the name of one of a request's results."""
    paths = [directory / name for name in (REQUEST, SUMMARY_PAGE, SUMMARY_JSON, SUMMARY_CSV)]
    for run_directory in request.directories(directory):
        paths += [run_directory / name for name in (REPORT, "report.html")]
        for chapter in request.chapters:
            notebook = run_directory / f"{chapter}.ipynb"
            paths += [notebook, run_directory / f"{chapter}.log"]
            if notebook.exists() and has_work(notebook) and b'"papermill": {' not in notebook.read_bytes():
                yield notebook
    if not _has_request(directory):
        yield from filter(Path.exists, paths)


def _has_request(directory: Path) -> bool:
    try:
        return {"lab", "chapters"} <= read(directory / REQUEST, dict).keys()
    except (FileNotFoundError, StateFileDamagedError):
        return False


def read_request(directory: Path) -> RunRequest:
    """Read the request of a batch.

    Returns:
        The request that ``begin`` wrote.

    Raises:
        NothingToResumeError: There is no request.
        UnreadableBatchError: It cannot be read.
    """
    request = _read(directory / REQUEST, RunRequest)
    if request is None:
        raise NothingToResumeError(directory, tr("no run was started there"))
    return request


def read_record(directory: Path) -> RunRecord | None:
    """Read the record of a run.

    Returns:
        The record, or None if the run has no report yet.

    Raises:
        UnreadableBatchError: The report cannot be read.
    """
    return _read(directory / REPORT, RunRecord)


def _read[T](path: Path, kind: type[T]) -> T | None:
    """Read the file; None if it does not exist. A damaged one stays, because a person may be able to repair it."""
    try:
        return read(path, kind)
    except (FileNotFoundError, NotADirectoryError):
        return None
    except (StateFileDamagedError, PermissionError) as error:
        reason = error.why if isinstance(error, StateFileDamagedError) else error.strerror
        raise UnreadableBatchError(path, reason) from None


def is_interrupted(request: RunRequest, record: RunRecord | None) -> bool:
    """Return whether a run is incomplete.

    Args:
        record: The run's record; None if it has no report.

    Returns:
        True if a requested chapter has no result yet.
    """
    if record is None:
        return True
    settled = [chapter.name for chapter in record.chapters if chapter.outcome not in ("interrupted", "not run")]
    return set(request.chapters) != set(settled)


def is_unfinished(request: RunRequest, directory: Path) -> bool:
    """Return whether any run of a batch is incomplete, according to the reports.

    Returns:
        True if a chapter of some run has no result yet.

    Raises:
        UnreadableBatchError: A report cannot be read.
    """
    return any(is_interrupted(request, read_record(run_directory)) for run_directory in request.directories(directory))


def last_unfinished(runs: Path) -> Path:
    """Find the latest unfinished batch.

    Raises:
        NothingToResumeError: No batch is unfinished.
        UnreadableBatchError: That may be a batch with a damaged file.
    """
    request_files = sorted(runs.glob(f"*/{REQUEST}"), key=lambda path: path.stat().st_mtime, reverse=True)
    damaged: list[UnreadableBatchError] = []
    for path in request_files:
        try:
            if is_unfinished(read_request(path.parent), path.parent):
                for skipped in damaged:
                    report_once(skipped)
                return path.parent
        except UnreadableBatchError as error:
            damaged.append(error)
    if damaged:
        raise damaged[0]
    raise NothingToResumeError(runs, tr("every run there has finished"))


def require_something_to_do(request: RunRequest, directory: Path) -> None:
    """Require that a batch has a chapter that has not passed.

    Raises:
        NothingToResumeError: Every chapter of every run has passed.
        UnreadableBatchError: A report cannot be read.
    """
    records = [read_record(run_directory) for run_directory in request.directories(directory)]
    if not any(record is None or not record.passed or is_interrupted(request, record) for record in records):
        raise NothingToResumeError(directory, tr("every chapter passed"))


@contextmanager
def held(directory: Path) -> Iterator[None]:
    """Lock a batch for this process during the block. The kernel releases the lock when the process ends.

    Raises:
        BusyError: Another process is running the batch.
    """
    lock = take(directory / LOCK, "run")
    if lock is None:
        message = tr(
            "The run in {directory} is still in progress. Wait until it ends, or stop it with Ctrl-C.",
            directory=directory,
        )
        raise BusyError(message)
    with lock:
        yield
