"""File locks (flock) that are released when their process ends. Only a lab's user and root can take them.

Any user who can open a lock file can hold the lock. Therefore only the file's owner and root can open it, it belongs to
the owner of its directory even if root created it, and other users may not write into a directory with locks. The file
identifies its holder by more than the pid, because a user may be told to end that process.

For example::

    with held(journal / "journal.lock", "healing", timeout=30):
        ...
"""

from __future__ import annotations

import fcntl
import json
import os
import stat
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import IO

from labhelpers.common import state_files
from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.processes import Owner
from labhelpers.common.waiting import wait_until

RETRY_SECONDS = 0.05
LONGEST_NOTE_BYTES = 4096
OTHERS_WRITE = stat.S_IWGRP | stat.S_IWOTH


@dataclass(frozen=True, slots=True)
class Holder:
    """The process that holds a lock, as recorded in the lock file.

    Attributes:
        doing: The operation for which it took the lock, such as ``healing``.
        process: The identity of the process.
    """

    doing: str
    process: Owner

    def __str__(self) -> str:
        return f"{self.doing}, pid {self.process.pid}"


class LockHeldError(LabError):
    """Another process holds the lock.

    Attributes:
        path: The lock file.
        holder: The process that holds the lock, or None if the file does not name it.
    """

    def __init__(self, path: Path, holder: Holder | None) -> None:
        self.path, self.holder = path, holder
        holder_label = holder or tr("another process")
        super().__init__(tr("{path} is locked: {who}. Try again when that has finished.", path=path, who=holder_label))


def take(path: Path, doing: str = "") -> IO[bytes] | None:
    """Take a lock without waiting for its holder.

    Args:
        path: The lock file, which is created if necessary.
        doing: The operation to record in the file, for other processes' error messages.

    Returns:
        The open file, which holds the lock until it is closed or this process ends. None if another process holds the
        lock.

    Raises:
        PermissionError: The lock belongs to another user.
    """
    for pause in (RETRY_SECONDS, 0.0):  # is_locked() holds it for a moment
        lock = _open(path)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            lock.close()
            time.sleep(pause)
            continue
        if _is_same_file(path, lock.fileno()):
            _record_holder(lock.fileno(), doing)
            return lock
        lock.close()  # its holder removed the file: the lock is a new file now
    return None


@contextmanager
def held(path: Path, doing: str = "", *, timeout: float = 0.0) -> Iterator[None]:
    """Hold a lock for the duration of a ``with`` block.

    Args:
        path: The lock file, which is created if necessary.
        doing: The operation to record in the file, for other processes' error messages.
        timeout: Seconds to wait for the lock.

    Raises:
        LockHeldError: Another process still holds the lock after ``timeout``.
    """
    try:
        lock = wait_until(lambda: take(path, doing), goal=str(path), timeout=timeout, every=RETRY_SECONDS)
    except WaitTimeoutError as problem:
        raise LockHeldError(path, holder_of(path)) from problem
    with lock:
        yield


def is_closed(directory: Path) -> bool:
    """Return whether a directory is protected from other users.

    Returns:
        True if it exists, and only root and this user can create files in it.
    """
    try:
        status = directory.lstat()
    except FileNotFoundError:
        return False
    return stat.S_ISDIR(status.st_mode) and status.st_uid in (0, os.geteuid()) and not status.st_mode & OTHERS_WRITE


def is_locked(path: Path) -> bool:
    """Return whether any process holds a lock.

    The lock is taken for a moment, which is the only reliable test.

    Returns:
        True if the lock is held; False if it is free or the file does not exist.

    Raises:
        PermissionError: The lock belongs to another user.
    """
    try:
        with suppress(FileNotFoundError, NotADirectoryError), path.open("rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    return False


def await_release(path: Path, waiting: Callable[[], None]) -> None:
    """If a lock is held, call ``waiting`` and wait until it is free. Its holder must have a time limit of its own."""
    if os.access(path, os.R_OK) and is_locked(path):  # only its owner can test a lock
        waiting()
        while is_locked(path):
            time.sleep(RETRY_SECONDS)


def holder_of(path: Path) -> Holder | None:
    """Return the process that holds a lock.

    Returns:
        The holder, or None if the lock is free or the file does not name its holder.
    """
    with suppress_and_log(LabError, OSError):
        holder = state_files.read(path, Holder, largest=LONGEST_NOTE_BYTES)
        return holder if is_locked(path) else None
    return None


def _open(path: Path) -> IO[bytes]:
    """Open the lock's file and create it if necessary."""
    if path.is_symlink():  # recording the holder would overwrite another file
        path.unlink()
    while True:
        with suppress(FileNotFoundError):
            return path.open("r+b", buffering=0)
        _create(path)


def _create(path: Path) -> None:
    """Create the file with its final owner in one step: the user must be able to open what root creates here."""
    path.parent.mkdir(parents=True, exist_ok=True)
    with NamedTemporaryFile(dir=path.parent, prefix=f".{path.name}.") as temporary:  # only its owner can open it
        if os.geteuid() == 0:
            directory_stat = path.parent.stat()
            os.fchown(temporary.fileno(), directory_stat.st_uid, directory_stat.st_gid)
        with suppress(FileExistsError):  # another process was faster
            os.link(temporary.name, path)


def _is_same_file(path: Path, handle: int) -> bool:
    try:
        return os.path.samestat(path.lstat(), os.fstat(handle))
    except FileNotFoundError:
        return False


def _record_holder(handle: int, doing: str) -> None:
    holder = Owner.of()
    with suppress_and_log(OSError):  # a full disk: the lock still works, without naming its holder
        os.ftruncate(handle, 0)
        if holder is not None:
            os.pwrite(handle, json.dumps(asdict(Holder(doing, holder))).encode(), 0)
