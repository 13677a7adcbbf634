"""Records what a trainee has done in a lab, as JSON lines in ``progress.jsonl`` in the lab's own directory.

It holds answers to questions of the course, checks, hints, solutions, challenges and measured outages. Apart from those
answers, it holds no typed input, such as commands or cells. It is for the trainee (``workshop progress``) and the
trainer. It survives ``goto`` and ``stop``, and is removed by ``down``.

Only what a person does is recorded. So nothing is written until ``begin`` is called, by a notebook in JupyterLab or
by a command in a terminal. Batches (``workshop run``, papermill, nbval), tests and scripts have their own reports.

Each line has ``kind`` (the name of a class below, in lower case and without ``Entry``), ``at`` (UTC), ``chapter`` and
``format``. Several processes may write at once. Unreadable lines are skipped; a log with a line of a later format is
refused.

Example::

    begin("05")
    write(lab.paths, CheckEntry("05.leader", passed=True))
"""

from __future__ import annotations

import datetime
import os
import stat
from pathlib import Path
from typing import Any, cast

import msgspec

from labhelpers.common import locks, state_files
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import LazyText, plural, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint

LARGEST_BYTES = 1 << 20
"""The size, some 7,000 lines, above which the log is rotated. Only one older file is kept."""
LONGEST_TEXT = 200
"""The most characters that are kept of an answer, a measured value, or a name."""

_NOT_WRITTEN = LazyText("{path} can't be written ({why}), so `{progress}` will not show this step.")
_APPEND = os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW | os.O_NONBLOCK


def _now() -> datetime.datetime:
    return datetime.datetime.now(datetime.UTC).replace(microsecond=0)


def _kind_of(class_name: str) -> str:
    """Return the ``kind`` of an entry in the file: ``check`` for ``CheckEntry``."""
    return class_name.removesuffix("Entry").lower()


class Entry(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind", tag=_kind_of):
    """The fields that every line of the log has.

    Attributes:
        at: The time of the entry, in UTC.
        chapter: The chapter's number. If None, ``write`` fills in the chapter that is open in the notebook, if any.
        format: The format's number.
    """

    at: datetime.datetime = msgspec.field(default_factory=_now)
    chapter: str | None = None
    format: int = 1

    def __post_init__(self) -> None:
        at = self.at if self.at.tzinfo else self.at.replace(tzinfo=datetime.UTC)
        msgspec.structs.force_setattr(self, "at", state_files.valid_time(at))


class AnswerEntry(Entry, frozen=True):
    """A trainee's prediction, recorded once its outcome was known.

    Attributes:
        name: The question's key.
        said: The trainee's answer.
        measured: The measured outcome, as text.
        right: Whether the answer was right.
        off: The distance between the measured value and the answer, in ``unit``; None if the answer is not a number.
        unit: The unit of the measured value.
    """

    name: str
    said: str
    measured: str
    right: bool
    off: float | None = None
    unit: str = ""


class CheckEntry(Entry, frozen=True):
    """A check that the trainee ran.

    Attributes:
        name: The check's name.
        passed: Whether it passed.
        wrong: The kinds of mistake that it found.
    """

    name: str
    passed: bool
    wrong: tuple[str, ...] = ()


class HintEntry(Entry, frozen=True):
    """A hint that was shown for a failed check.

    Attributes:
        name: The check's name.
        level: 1 for where to look, 2 for what to do, 3 for the command.
    """

    name: str
    level: int


class SolutionEntry(Entry, frozen=True):
    """An exercise whose solution was run.

    Attributes:
        name: The exercise's name.
    """

    name: str


class OutageEntry(Entry, frozen=True):
    """An outage that was measured in a recording with a client.

    Attributes:
        name: The recording's name.
        fault: The description of its cause.
        seconds: The time that clients waited; None if they were still waiting when the recording ended.
        lost: The number of lost commits, or None if not measured.
    """

    name: str
    fault: str
    seconds: float | None
    lost: int | None = None


class ChallengeEntry(Entry, frozen=True):
    """A challenge that ended.

    Attributes:
        name: The challenge's name.
        solved: Whether the trainee solved it.
        seconds: Its duration, or None if not measured.
        hints: The number of hints used.
        outage_seconds: The outage that the trainee's actions caused, or None if not measured.
        lost: The number of commits that those actions lost, or None if not measured.
    """

    name: str
    solved: bool
    seconds: float | None = None
    hints: int = 0
    outage_seconds: float | None = None
    lost: int | None = None


class ShiftEntry(Entry, frozen=True):
    """An on-call shift that ended.

    Attributes:
        seed: The shift's random seed.
        exam: Whether it was an exam.
        points: The points that the trainee scored.
        most: The highest possible score.
        outage_seconds: The duration of its outages.
        name: A name such as all other entries have; ``shift`` by default.
    """

    seed: int
    exam: bool
    points: int
    most: int
    outage_seconds: float
    name: str = "shift"


Line = AnswerEntry | CheckEntry | HintEntry | SolutionEntry | OutageEntry | ChallengeEntry | ShiftEntry

_person_is_here = False
_chapter: str | None = None


def begin(chapter: str | None = None) -> None:
    """Start recording, because a person uses this process."""
    global _person_is_here, _chapter
    _person_is_here, _chapter = True, chapter


def end() -> None:
    """Stop recording."""
    global _person_is_here, _chapter
    _person_is_here, _chapter = False, None


def is_kept() -> bool:
    """Return whether this process writes to the progress log."""
    return _person_is_here


def write(paths: LabPaths, line: Line) -> None:
    """Append an entry to the log, if a person uses this process.

    This never raises, because a cell must not fail on account of the log. Write errors are reported once on stderr.

    Args:
        line: The entry. Its texts are shortened to ``LONGEST_TEXT`` characters.
    """
    if not _person_is_here or not paths.exists:
        return
    if line.chapter is None and _chapter is not None:
        line = msgspec.structs.replace(line, chapter=_chapter)
    try:
        _append(paths.progress_log, msgspec.json.encode(_short(line)) + b"\n")
    except FileNotFoundError:  # the lab is being removed, with its progress log
        return
    except (OSError, LabError) as problem:
        reason, progress = getattr(problem, "strerror", None) or str(problem), command_hint("progress", paths.lab)
        message = _NOT_WRITTEN.translate(path=paths.progress_log, why=reason, progress=progress)
        state_files.report_once(LabError(message))


def _short(line: Line) -> Line:
    """Return the entry with its texts shortened and valid for JSON, because a node may answer with any bytes."""
    texts = {
        name: value[:LONGEST_TEXT].encode(errors="replace").decode()
        for name in line.__struct_fields__
        if isinstance(value := getattr(line, name), str)
    }
    return msgspec.structs.replace(line, **texts)


def _append(path: Path, line: bytes) -> None:
    """Append the line with one system call, so that the lines of several processes never mix."""
    handle = os.open(path, _APPEND, 0o600)
    try:
        file_stat = os.fstat(handle)
        if not stat.S_ISREG(file_stat.st_mode) or file_stat.st_nlink > 1:  # root must not write through a link
            raise LabError(tr("not a regular file"))
        if os.geteuid() == 0:  # the lab's user must be able to write it too
            directory_stat = path.parent.stat()
            os.fchown(handle, directory_stat.st_uid, directory_stat.st_gid)
        content = os.pread(handle, 2 * LARGEST_BYTES, 0)
        state_files.require_format(path, state_files.format_in(content.rstrip().rpartition(b"\n")[2]))
        if content and not content.endswith(b"\n"):  # a full disk has truncated the last line
            line = b"\n" + line
        os.write(handle, line)
    finally:
        os.close(handle)
    if file_stat.st_size + len(line) > LARGEST_BYTES:
        _rotate(path)


def _rotate(path: Path) -> None:
    lock = locks.take(path.with_suffix(".lock"), "progress log")
    if lock is None:  # another process is doing it
        return
    with lock:
        if path.stat().st_size > LARGEST_BYTES:
            path.replace(_older(path))


def _older(path: Path) -> Path:
    return path.with_suffix(".old.jsonl")


def read(paths: LabPaths) -> list[Line]:
    """Read a lab's progress log.

    Unreadable lines are skipped, and their number is reported on stderr.

    Returns:
        All entries, the oldest first.

    Raises:
        PermissionError: The lab is another user's.
        StateFileTooNewError: A later version has written to the log.
    """
    lines: list[Line] = []
    unreadable = 0
    for path in (_older(paths.progress_log), paths.progress_log):
        for raw_line in _content(path).splitlines():
            state_files.require_format(path, state_files.format_in(raw_line))
            try:
                lines.append(state_files.decode(raw_line, cast(type[Any], Line)))
            except ValueError:
                unreadable += bool(raw_line.strip())
    if unreadable:
        skipped = plural("{count} unreadable line is skipped", "{count} unreadable lines are skipped", unreadable)
        message = tr("{path}: {passed_over}.", path=paths.progress_log, passed_over=skipped)
        state_files.report_once(LabError(message))
    return lines


def _content(path: Path) -> bytes:
    try:
        return state_files.read_bytes(path, largest=2 * LARGEST_BYTES)[0]
    except (FileNotFoundError, NotADirectoryError):
        return b""
    except state_files.StateFileDamagedError as problem:
        state_files.report_once(state_files.set_aside(problem))
        return b""
