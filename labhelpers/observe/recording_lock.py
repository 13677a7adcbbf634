"""Ensures that a lab has only one recording at a time, in all processes. The lock ends with its process."""

from __future__ import annotations

from pathlib import Path
from typing import IO

from labhelpers.support.errors import Busy
from labhelpers.support.i18n import tr
from labhelpers.support.locks import take


def lock_of(directory: Path) -> Path:
    """The lock file for recordings in that directory."""
    return directory / ".lock"


def take_lock(directory: Path, lab: str) -> IO[bytes]:
    """Take the lock for recording this lab, until the returned file is closed or the process ends.

    Raises :class:`Busy` if another recording has it.
    """
    lock = take(lock_of(directory), "recording")
    if lock is None:
        raise Busy(
            tr("A recording of the lab {lab!r} is under way. End it first: rec.stop(), or close its notebook.", lab=lab)
        )
    return lock
