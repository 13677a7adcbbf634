"""A lab has one recording at a time, and it ends before the lab is put into another state or removed.

The command that changes the lab announces it in a file and waits until the recording has ended. So commits are counted
while they still exist; after the change they would wrongly count as lost.
"""

from __future__ import annotations

import os
import sys
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO, Literal, TypeAlias

from labhelpers.common import state_files
from labhelpers.common.errors import BusyError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import is_locked, take
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import wait_until

LOCK = ".lock"
ENDS_WITHIN_SECONDS = 20.0
"""Clients and sampler end within 10 s; then the nodes' logs are read."""

Command: TypeAlias = Literal["goto", "down", "stop"]


@dataclass(frozen=True, slots=True)
class LabChange:
    """A command that changes the recorded lab. ``done``: the lab is no longer the one that was recorded."""

    command: Command
    done: bool = False

    def __str__(self) -> str:
        if self.command == "down":
            return tr("The recording ended when the lab was taken down (down).")
        if self.command == "stop":
            return tr("The recording ended when the lab's nodes were stopped (stop).")
        return tr("The recording ended when the lab was put into another state (goto).")


def take_lock(directory: Path, lab: str) -> IO[bytes]:
    """Take the lock for recording this lab, until the returned file is closed or the process ends.

    Raises :class:`BusyError` if another recording has it.
    """
    lock = take(directory / LOCK, "recording")
    if lock is None:
        raise BusyError(
            tr("A recording of the lab {lab!r} is under way. End it first: rec.stop(), or close its notebook.", lab=lab)
        )
    return lock


def end_recording(directory: Path, command: Command) -> None:
    """End the running recording of the lab with this directory, because the command is about to change the lab. This is
    reported on stderr. A recording that does not end in time is ignored."""
    if not directory.is_dir():
        return
    change = LabChange(command)
    if is_locked(directory / LOCK):
        print(tr("A recording of this lab is under way: it ends now."), file=sys.stderr, flush=True)
        state_files.write(_file(directory), change)
        with suppress_and_log(WaitTimeoutError):
            wait_until(
                lambda: not is_locked(directory / LOCK),
                what=tr("the recording's end"),
                timeout=ENDS_WITHIN_SECONDS,
                every=0.1,
            )
    state_files.write(_file(directory), replace(change, done=True))


class LabChangeWatch:
    """Tells whether the lab has been changed by a command since a recording began."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._began_with = self._seen()

    def change(self) -> LabChange | None:
        """The command that is changing the lab or has changed it; None: there is none. Asking is cheap."""
        seen = self._seen()
        if seen == self._began_with:
            return None
        return state_files.try_read(_file(self._directory), LabChange) or LabChange("down", done=True)

    def _seen(self) -> tuple[int, int] | None:
        try:
            seen = os.stat(_file(self._directory))  # noqa: PTH116 - twenty times a second
        except OSError:
            return None if self._directory.is_dir() else (0, 0)
        return seen.st_ino, seen.st_mtime_ns


def _file(directory: Path) -> Path:
    return directory / "moved.json"
