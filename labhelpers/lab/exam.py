"""Tracks whether an on-call shift runs on a lab, and notes or refuses the commands that solve it for the trainee.

This prevents mistakes, not cheating: the lab's user can become root.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass

from labhelpers.common import state_files
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import Holder, held, holder_of
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint

LOCK, EXAM = "shift.lock", "exam"
_HEAL_FILES = "shift-heal-*.json"


@dataclass(slots=True)
class Heal:
    """A ``heal`` that somebody ran during a shift. Times are in seconds since 1970.

    Attributes:
        began: When it began.
        ended: When it ended; None while it runs.
        is_repair: False once it is known that it changed nothing.
    """

    began: float
    ended: float | None = None
    is_repair: bool = True


def serving(paths: LabPaths, *, exam: bool) -> AbstractContextManager[None]:
    """Mark this process as running the lab's shift, for the duration of a ``with`` block.

    Args:
        exam: Whether the shift is an exam.

    Returns:
        A context manager that holds the shift's lock.

    Raises:
        LockHeldError: On entering the block, if another shift holds the lock.
    """
    return held(paths.root / LOCK, EXAM if exam else "shift", timeout=1)


def holder(paths: LabPaths) -> Holder | None:
    """Find the process that runs the lab's shift.

    Returns:
        The holder of the shift's lock, or None if no shift runs.
    """
    return holder_of(paths.root / LOCK)


@contextmanager
def noting_heal(paths: LabPaths) -> Iterator[Heal]:
    """Note a ``heal`` for the shift that another process runs, if there is one.

    Yields:
        The note, which is written before the block and again after it.
    """
    heal, shift = Heal(time.time()), holder(paths)
    if shift is None or shift.process.pid == os.getpid():
        yield heal
        return
    path = paths.root / _HEAL_FILES.replace("*", str(time.time_ns()))
    state_files.write(path, heal)
    try:
        yield heal
    finally:
        heal.ended = time.time()
        state_files.write(path, heal)


def heals(paths: LabPaths, since: float) -> list[Heal]:
    """Return the noted heals that began after ``since``, in seconds since 1970, oldest first."""
    notes = (state_files.try_read(path, Heal) for path in sorted(paths.root.glob(_HEAL_FILES)))
    return [heal for heal in notes if heal and heal.began > since]


def forget_heals(paths: LabPaths) -> None:
    """Delete the notes of an earlier shift."""
    for path in paths.root.glob(_HEAL_FILES):
        path.unlink()


def reminder() -> str:
    """Return the message that says that a shift runs, and how to return to it or give it up."""
    return tr(
        "A shift is in progress. Return to it: {on}. Give it up: {end}",
        on=command_hint("shift"),
        end=command_hint("shift --give-up"),
    )


def refuse_in_exam(paths: LabPaths) -> None:
    """Refuse to continue during an exam, except in the shift's own process.

    Raises:
        LabError: Another process runs an exam on this lab.
    """
    shift = holder(paths)
    if shift and shift.doing == EXAM and shift.process.pid != os.getpid():
        raise LabError(tr("This is not allowed in an exam. To give it up: {end}", end=command_hint("shift --give-up")))
