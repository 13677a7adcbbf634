"""Locks a lab, so that only one command at a time builds, restores, stops or destroys it."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import IO

from labhelpers.common import locks
from labhelpers.common.i18n import tr
from labhelpers.common.paths import LabPaths
from labhelpers.lab.nodes.host import as_root

RETRY_SECONDS = 0.05

OWN_LOCK = """
[ "$(stat -c %u:%a "$1" 2>/dev/null)" = 0:755 ] || { rm -rf --one-file-system "$1"; install -d -m 755 "$1"; }
(umask 077; set -C; : >"$1/$2") 2>/dev/null
chown "$3" "$1/$2"
"""
"""Creates a lock in root's own directory and gives it to a user. A directory in which others could write is replaced,
because they may hold its locks."""


@contextmanager
def locked(lab: str, waiting: Callable[[], None] = lambda: None) -> Iterator[None]:
    """Hold a lab's lock for the duration of a ``with`` block, waiting for it if necessary.

    Args:
        waiting: Called once, before the wait, if another command holds the lock.
    """
    lock = _take(lab)
    if lock is None:
        waiting()
    while lock is None:
        time.sleep(RETRY_SECONDS)
        lock = _take(lab)
    with lock:
        yield


def _take(lab: str) -> IO[bytes] | None:
    """Return the lab's lock, newly taken, or None if another process holds it.

    The lock file is first taken over from another user if necessary, because any user who can become root may take over
    a lab. The present holder keeps the lock.
    """
    path = LabPaths(lab).lock
    while True:
        if locks.is_closed(path.parent):
            with suppress(PermissionError):
                return locks.take(path, "lab")
        as_root(["sh", "-c", OWN_LOCK, "lock", str(path.parent), path.name, f"{os.getuid()}:{os.getgid()}"])


def is_held(lab: str) -> bool:
    """Check whether a command is working on a lab.

    Returns:
        True if the lock is held, or if it is another user's and can't be checked.
    """
    try:
        return locks.is_locked(LabPaths(lab).lock)
    except PermissionError:
        return True


def say_waiting() -> None:
    """Print on stderr that this command waits for another one that holds the lab."""
    print(tr("Another command is using this lab: waiting for it to finish."), file=sys.stderr, flush=True)
