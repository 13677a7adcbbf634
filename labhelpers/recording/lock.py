"""Allows one recording of a lab at a time, and ends it before the lab is restored, restarted, stopped or removed.

The command that changes the lab announces it in a file and waits until the recording has ended. So commits are counted
while they still exist; after the change they would wrongly count as lost.
"""

from __future__ import annotations

import os
import sys
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO, Literal

from labhelpers.common import state_files
from labhelpers.common.errors import BusyError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import holder_of, is_locked, take
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import wait_until

LOCK = ".lock"
END_TIMEOUT_SECONDS = 20.0
"""Seconds to wait for a recording to end: clients and sampler stop within 10 s, then the nodes' logs are read."""

type Command = Literal["goto", "snapshot", "down", "stop", "sites"]


@dataclass(frozen=True, slots=True)
class LabChange:
    """The announcement of a command that changes the recorded lab.

    Attributes:
        command: The name of the command.
        done: Whether the lab is no longer the one that was recorded.
    """

    command: Command
    done: bool = False

    def __str__(self) -> str:
        if self.command == "down":
            return tr("The recording ended when the lab was taken down (down).")
        if self.command == "stop":
            return tr("The recording ended when the lab's nodes were stopped (stop).")
        if self.command == "sites":
            return tr("The recording ended when the lab's sites were changed.")
        if self.command == "snapshot":
            return tr("The recording ended when the lab's nodes were restarted for a snapshot (snapshot).")
        return tr("The recording ended when the lab was put into another state (goto).")


def take_lock(directory: Path, lab: str, name: str = "recording") -> IO[bytes]:
    """Take the lock for recording a lab.

    Args:
        name: The recording's name, which ``other_recording`` gives to other processes.

    Returns:
        The lock file. The lock is held until this file is closed or the process exits.

    Raises:
        BusyError: Another recording holds the lock.
    """
    lock = take(directory / LOCK, name)
    if lock is None:
        raise BusyError(
            tr(
                "A recording of the lab {lab!r} is in progress. Finish that experiment, or restart the kernel of its "
                "notebook, then try again.",
                lab=lab,
            )
        )
    return lock


def other_recording(directory: Path) -> str | None:
    """Return the name of the recording that another process is making of a lab, or None if there is none."""
    holder = holder_of(directory / LOCK)
    return holder.doing if holder is not None and holder.process.pid != os.getpid() else None


def end_recording(directory: Path, command: Command) -> None:
    """End a lab's running recording, if any, and report that on stderr.

    A recording that does not end in time is ignored.

    Args:
        command: The command that is about to change the lab.
    """
    if not directory.is_dir():
        return
    change = LabChange(command)
    if is_locked(directory / LOCK):
        print(tr("Stopping the recording that is in progress on this lab."), file=sys.stderr, flush=True)
        state_files.write(_file(directory), change)
        with suppress_and_log(WaitTimeoutError):
            goal = tr("the recording's end")
            wait_until(lambda: not is_locked(directory / LOCK), goal=goal, timeout=END_TIMEOUT_SECONDS, every=0.1)
    state_files.write(_file(directory), replace(change, done=True))


class LabChangeWatch:
    """A detector of commands that change the lab after a recording has begun."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._initial_version = self._file_version()

    def change(self) -> LabChange | None:
        """Return the command that is changing or has changed the lab, or None. The check is cheap."""
        if self._file_version() == self._initial_version:
            return None
        return state_files.try_read(_file(self._directory), LabChange) or LabChange("down", done=True)

    def _file_version(self) -> tuple[int, int] | None:
        try:
            stat = os.stat(_file(self._directory))  # noqa: PTH116 - twenty times a second
        except OSError:
            return None if self._directory.is_dir() else (0, 0)
        return stat.st_ino, stat.st_mtime_ns


def _file(directory: Path) -> Path:
    return directory / "moved.json"
