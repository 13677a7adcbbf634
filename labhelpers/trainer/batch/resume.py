"""Keeps what was asked of a batch and how far it is, in its directory, for ``workshop run --resume``.

``order.json`` is written before anything runs, and ``report.json`` after each chapter. Both are synced to the disk, so
a power cut loses one chapter's work at most. A chapter that passed is never run again; an interrupted one starts again
from its beginning.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TypeVar

from labhelpers.common.errors import BusyError
from labhelpers.common.i18n import Language, tr
from labhelpers.common.locks import take
from labhelpers.common.state_files import StateFileDamagedError, read, report_once, write
from labhelpers.course.authoring.errors import NothingToResumeError
from labhelpers.course.execution.results import RunRecord

T = TypeVar("T")

REQUEST = "order.json"
REPORT = "report.json"
LOCK = ".lock"


@dataclass(frozen=True, slots=True)
class RunRequest:
    """What was asked of a batch."""

    lab: str
    language: Language
    chapters: tuple[str, ...]
    """Their files' names, in order."""
    parameters: dict[str, Any] = field(default_factory=dict)
    repeat: int = 1

    def directories(self, directory: Path) -> list[Path]:
        """Where the report of each run of this request goes."""
        if self.repeat == 1:
            return [directory]
        return [directory / f"run-{number:0{len(str(self.repeat))}d}" for number in range(1, self.repeat + 1)]


def begin(request: RunRequest, directory: Path) -> None:
    """Write the request into its directory, and remove the records of an earlier request there."""
    for each in request.directories(directory):
        (each / REPORT).unlink(missing_ok=True)
    write(directory / REQUEST, request)


def read_request(directory: Path) -> RunRequest:
    """The request of that directory. Raises :class:`NothingToResumeError`."""
    request = _read(directory / REQUEST, RunRequest)
    if request is None:
        raise NothingToResumeError(directory, tr("no run was started there"))
    return request


def read_record(directory: Path) -> RunRecord | None:
    """The record of a run; None if it has no report yet. Raises :class:`NothingToResumeError`."""
    return _read(directory / REPORT, RunRecord)


def _read(path: Path, kind: type[T]) -> T | None:
    """Read the file; None if it does not exist. A damaged one stays, because a person may be able to repair it."""
    try:
        return read(path, kind)
    except (FileNotFoundError, NotADirectoryError):
        return None
    except (StateFileDamagedError, PermissionError) as error:
        reason = error.why if isinstance(error, StateFileDamagedError) else error.strerror
        why = tr("{path} can't be read ({reason})", path=path.name, reason=reason)
        raise NothingToResumeError(path.parent, why) from None


def is_cut_off(request: RunRequest, record: RunRecord | None) -> bool:
    """Whether a chapter of the run has no result yet."""
    if record is None:
        return True
    settled = [chapter.name for chapter in record.chapters if chapter.outcome not in ("interrupted", "not run")]
    return set(request.chapters) != set(settled)


def is_unfinished(request: RunRequest, directory: Path) -> bool:
    """Whether a run of the request has not finished, according to its reports. Raises :class:`NothingToResumeError`."""
    return any(is_cut_off(request, read_record(each)) for each in request.directories(directory))


def last_cut_off(runs: Path) -> Path:
    """The latest unfinished run in that directory; one with a damaged file is reported and skipped.

    Raises :class:`NothingToResumeError`.
    """
    begun = sorted(runs.glob(f"*/{REQUEST}"), key=lambda path: path.stat().st_mtime, reverse=True)
    for path in begun:
        try:
            if is_unfinished(read_request(path.parent), path.parent):
                return path.parent
        except NothingToResumeError as damaged:
            report_once(damaged)
    raise NothingToResumeError(runs, tr("every run there has finished"))


def require_something_to_do(request: RunRequest, directory: Path) -> None:
    """Raises :class:`NothingToResumeError` if every chapter of every run has passed."""
    records = [read_record(each) for each in request.directories(directory)]
    if not any(record is None or not record.passed or is_cut_off(request, record) for record in records):
        raise NothingToResumeError(directory, tr("every chapter passed"))


@contextmanager
def held(directory: Path) -> Iterator[None]:
    """Lock the run for this process. The kernel releases the lock when the process ends.

    Raises :class:`BusyError`.
    """
    lock = take(directory / LOCK, "run")
    if lock is None:
        raise BusyError(
            tr(
                "The run in {directory} is still under way. Wait for its end, or stop it with Ctrl-C.",
                directory=directory,
            )
        )
    with lock:
        yield
