"""Records what a trainee has done in a lab, as JSON lines in ``ledger.jsonl`` in the lab's own directory.

It holds answers to questions of the course, checks, hints, solutions, challenges and measured outages. It never holds
what is typed: no command, no cell, no key. It is for the trainee (``workshop progress``) and the trainer. It survives
``goto`` and ``stop``, and is removed by ``down``.

Only what a person does is recorded. So nothing is written until :func:`begin` is called, by a notebook in JupyterLab or
by a command in a terminal. Batches (``workshop run``, papermill, nbval), tests and scripts have their own reports.

Each line has ``kind`` (a class below, in small letters), ``at`` (UTC) and ``chapter``. Several processes may write at
once. Unreadable lines are skipped.

>>> begin("05")
>>> write(lab.paths, CheckEntry("05.leader", passed=True))
"""

from __future__ import annotations

import datetime
import os
import stat
from pathlib import Path
from typing import Any, cast

import msgspec

from labhelpers.common import locks, state_files
from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import plural, tr
from labhelpers.common.paths import LabPaths

LARGEST_BYTES = 1 << 20
"""The limit of the file, some 7,000 lines. It is then renamed and replaces the previous older file."""
LONGEST_TEXT = 200
"""Characters of an answer, a measured value, or a name."""

_APPEND = os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW | os.O_NONBLOCK


def _now() -> datetime.datetime:
    return datetime.datetime.now(datetime.UTC).replace(microsecond=0)


def _kind_of(class_name: str) -> str:
    """The ``kind`` of an entry in the file: ``check`` for :class:`CheckEntry`."""
    return class_name.removesuffix("Entry").lower()


class Entry(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind", tag=_kind_of):
    """The fields of every line. ``chapter`` None: the chapter that is open in the notebook, if any."""

    at: datetime.datetime = msgspec.field(default_factory=_now)
    chapter: str | None = None


class AnswerEntry(Entry, frozen=True):
    """A prediction that somebody made, once its outcome was known.

    ``off``: how far the measured value was from the answer, in ``unit``; None if the answer is not a number.
    """

    name: str
    said: str
    measured: str
    right: bool
    off: float | None = None
    unit: str = ""


class CheckEntry(Entry, frozen=True):
    """A check that was asked for. ``wrong``: the kinds of mistake that it found."""

    name: str
    passed: bool
    wrong: tuple[str, ...] = ()


class HintEntry(Entry, frozen=True):
    """A hint on a check that failed: 1, where to look; 2, what to do; 3, the command."""

    name: str
    level: int


class SolutionEntry(Entry, frozen=True):
    """The solution of an exercise was run."""

    name: str


class OutageEntry(Entry, frozen=True):
    """A fault in a recording with a client. ``seconds``: how long clients waited; None: they were still waiting at its
    end."""

    name: str
    fault: str
    seconds: float | None
    lost: int | None = None


class ChallengeEntry(Entry, frozen=True):
    """A challenge that ended. ``outage_seconds`` and ``lost``: what the trainee's actions cost; None: not measured."""

    name: str
    solved: bool
    seconds: float | None = None
    hints: int = 0
    outage_seconds: float | None = None
    lost: int | None = None


class ShiftEntry(Entry, frozen=True):
    """A shift on call that ended, with ``points`` of ``most``."""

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
    """Start recording: a person uses this process, in that chapter."""
    global _person_is_here, _chapter
    _person_is_here, _chapter = True, chapter


def end() -> None:
    """Stop recording."""
    global _person_is_here, _chapter
    _person_is_here, _chapter = False, None


def is_kept() -> bool:
    """Whether this process records to the ledger."""
    return _person_is_here


def write(paths: LabPaths, line: Line) -> None:
    """Record the entry if a person uses this process. Never raises: a cell must not fail because of the ledger."""
    if not _person_is_here or not paths.exists:
        return
    if line.chapter is None and _chapter is not None:
        line = msgspec.structs.replace(line, chapter=_chapter)
    try:
        _append(paths.ledger, msgspec.json.encode(_short(line)) + b"\n")
    except FileNotFoundError:  # the lab is being removed, with its ledger
        return
    except (OSError, LabError) as problem:
        progress = command_hint("progress", paths.lab)
        state_files.report_once(
            LabError(
                tr(
                    "{path} can't be written ({why}): `{progress}` will not show this.",
                    path=paths.ledger,
                    why=getattr(problem, "strerror", None) or str(problem),
                    progress=progress,
                )
            )
        )


def _short(line: Line) -> Line:
    """The entry with its texts shortened and valid for JSON, because a node may answer with any bytes."""
    texts = {
        name: value[:LONGEST_TEXT].encode(errors="replace").decode()
        for name in line.__struct_fields__
        if isinstance(value := getattr(line, name), str)
    }
    return msgspec.structs.replace(line, **texts)


def _append(path: Path, line: bytes) -> None:
    """One call writes the whole line, so that those of several processes never mix."""
    handle = os.open(path, _APPEND, 0o600)
    try:
        seen = os.fstat(handle)
        if not stat.S_ISREG(seen.st_mode) or seen.st_nlink > 1:  # root must not write through a link
            raise LabError(tr("not a regular file"))
        if os.geteuid() == 0:  # the lab's user must be able to write it too
            home = path.parent.stat()
            os.fchown(handle, home.st_uid, home.st_gid)
        if seen.st_size and os.pread(handle, 1, seen.st_size - 1) != b"\n":  # a full disk has truncated the last line
            line = b"\n" + line
        os.write(handle, line)
    finally:
        os.close(handle)
    if seen.st_size + len(line) > LARGEST_BYTES:
        _turn_over(path)


def _turn_over(path: Path) -> None:
    lock = locks.take(path.with_suffix(".lock"), "ledger")
    if lock is None:  # another process is doing it
        return
    with lock:
        if path.stat().st_size > LARGEST_BYTES:
            path.replace(_older(path))


def _older(path: Path) -> Path:
    return path.with_suffix(".old.jsonl")


def read(paths: LabPaths) -> list[Line]:
    """All entries in order; unreadable lines are skipped, and their number is reported on stderr.

    Raises ``PermissionError`` where the lab is another user's.
    """
    lines: list[Line] = []
    unreadable = 0
    for path in (_older(paths.ledger), paths.ledger):
        for each in _content(path).splitlines():
            try:
                lines.append(state_files.decode(each, cast(type[Any], Line)))
            except ValueError:
                unreadable += bool(each.strip())
    if unreadable:
        passed_over = plural(
            "{count} unreadable line is skipped",
            "{count} unreadable lines are skipped",
            unreadable,
        )
        state_files.report_once(LabError(tr("{ledger}: {passed_over}.", ledger=paths.ledger, passed_over=passed_over)))
    return lines


def _content(path: Path) -> bytes:
    try:
        return state_files.read_bytes(path, largest=2 * LARGEST_BYTES)[0]
    except (FileNotFoundError, NotADirectoryError):
        return b""
    except state_files.StateFileDamagedError as problem:
        state_files.report_once(state_files.set_aside(problem))
        return b""
