"""File locks (flock) that end with the process that holds them. Only a lab's user and root can take them.

Whoever can open a lock's file can hold it. So only its owner and root can open it, it belongs to the owner of its
directory even if root made it, and others may not write into a directory with locks. The file names its holder, by
more than the process number, because others may be told to end that process.

>>> with held(journal / "journal.lock", "healing", timeout=30):
...     ...
"""

from __future__ import annotations

import fcntl
import json
import os
import stat
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import IO

from labhelpers.common import state_files
from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.process_identity import Owner
from labhelpers.common.waiting import wait_until

LOOK_AGAIN_SECONDS = 0.05
LONGEST_NOTE_BYTES = 4096
OTHERS_WRITE = stat.S_IWGRP | stat.S_IWOTH


@dataclass(frozen=True, slots=True)
class Holder:
    """Who holds a lock, and what for."""

    doing: str
    process: Owner

    def __str__(self) -> str:
        return f"{self.doing}, pid {self.process.pid}"


class LockHeldError(LabError):
    """Another process holds the lock. ``holder`` is None if the lock does not name it."""

    def __init__(self, path: Path, holder: Holder | None) -> None:
        self.path, self.holder = path, holder
        who = holder or tr("another process")
        super().__init__(tr("{path} is locked: {who}. Try again when that has finished.", path=path, who=who))


def take(path: Path, doing: str = "") -> IO[bytes] | None:
    """Take the lock, and hold it until the returned file is closed or this process ends. None: another process has it.

    Raises ``PermissionError`` where the lock is another user's.
    """
    for pause in (LOOK_AGAIN_SECONDS, 0.0):  # :func:`is_locked` holds it for a moment
        lock = _open(path)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            lock.close()
            time.sleep(pause)
            continue
        if _is_there(path, lock.fileno()):
            _note(lock.fileno(), doing)
            return lock
        lock.close()  # its holder removed the file: the lock is a new file now
    return None


@contextmanager
def held(path: Path, doing: str = "", *, timeout: float = 0.0) -> Iterator[None]:
    """Hold the lock, or raise :class:`LockHeldError` after ``timeout`` seconds."""
    try:
        lock = wait_until(lambda: take(path, doing), what=str(path), timeout=timeout, every=LOOK_AGAIN_SECONDS)
    except WaitTimeoutError as problem:
        raise LockHeldError(path, holder_of(path)) from problem
    with lock:
        yield


def is_closed(directory: Path) -> bool:
    """Whether the directory exists, and only root and this user can create files in it."""
    try:
        seen = directory.lstat()
    except FileNotFoundError:
        return False
    return stat.S_ISDIR(seen.st_mode) and seen.st_uid in (0, os.geteuid()) and not seen.st_mode & OTHERS_WRITE


def is_locked(path: Path) -> bool:
    """Whether any process holds the lock. Taking it for a moment is the only sure way to know.

    Raises ``PermissionError`` where the lock is another user's.
    """
    try:
        with suppress(FileNotFoundError, NotADirectoryError), path.open("rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    return False


def holder_of(path: Path) -> Holder | None:
    """Who holds the lock. None: nobody, or the lock does not name its holder."""
    with suppress_and_log(LabError, OSError):
        holder = state_files.read(path, Holder, largest=LONGEST_NOTE_BYTES)
        return holder if is_locked(path) else None
    return None


def _open(path: Path) -> IO[bytes]:
    """Open the lock's file and create it if necessary."""
    if path.is_symlink():  # the note would overwrite another file
        path.unlink()
    while True:
        with suppress(FileNotFoundError):
            return path.open("r+b", buffering=0)
        _make(path)


def _make(path: Path) -> None:
    """Create the file with its final owner in one step: the user must be able to open what root creates here."""
    path.parent.mkdir(parents=True, exist_ok=True)
    with NamedTemporaryFile(dir=path.parent, prefix=f".{path.name}.") as new:  # only its owner can open it
        if os.geteuid() == 0:
            home = path.parent.stat()
            os.fchown(new.fileno(), home.st_uid, home.st_gid)
        with suppress(FileExistsError):  # another process was faster
            os.link(new.name, path)


def _is_there(path: Path, handle: int) -> bool:
    try:
        return os.path.samestat(path.lstat(), os.fstat(handle))
    except FileNotFoundError:
        return False


def _note(handle: int, doing: str) -> None:
    holder = Owner.of()
    with suppress_and_log(OSError):  # a full disk: the lock holds without its note
        os.ftruncate(handle, 0)
        if holder is not None:
            os.pwrite(handle, json.dumps(asdict(Holder(doing, holder))).encode(), 0)
