"""Starts and stops the processes that outlive a cell: the automatic undo, the watchdog devices, and the helpers.

Each process holds a lock while it runs. The lock identifies it, so no other process is ever signalled.
"""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

from labhelpers.common.environment import start_detached
from labhelpers.common.locks import holder_of, is_locked
from labhelpers.common.waiting import wait_until
from labhelpers.lab.nodes.host import as_root

_children: list[subprocess.Popen[bytes]] = []
"""The processes that this one started. They are polled now and then, so that none stays a zombie."""


def start(log: Path, *arguments: str) -> None:
    """Start ``python -m labhelpers.incidents``, whose output is appended to a log."""
    process = start_detached("labhelpers.incidents", *arguments, log=log)
    _children[:] = [child for child in (*_children, process) if child.poll() is None]


def pid(lock: Path) -> int | None:
    """Return the id of the process that holds a lock.

    Returns:
        The id; None if there is no such process, or it can't be identified for certain.
    """
    holder = holder_of(lock)
    return holder.process.pid if holder is not None and holder.process.alive else None


def stop(lock: Path, goal: str, timeout: float = 10, by: signal.Signals = signal.SIGTERM) -> bool:
    """Terminate the process that holds a lock, and wait until the lock is free.

    Args:
        goal: The end of the process in words, for the error message.
        timeout: Seconds to wait.

    Returns:
        False if there is no such process, or it can't be identified for certain.

    Raises:
        WaitTimeoutError: The process still holds the lock after ``timeout``.
    """
    process_id = pid(lock)
    if process_id is None:
        return False
    try:
        os.kill(process_id, by)
    except ProcessLookupError:
        return False
    except PermissionError:  # another user's process
        as_root(["kill", f"-{by.value}", str(process_id)], check=False)
    wait_until(lambda: not is_locked(lock), goal=goal, timeout=timeout)
    return True
