"""Tracks whether an on-call shift runs on a lab, and refuses commands that would solve an exam for the trainee.

This prevents mistakes, not cheating: the lab's user can become root.
"""

from __future__ import annotations

import os
from contextlib import AbstractContextManager

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import Holder, held, holder_of
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint

LOCK, EXAM = "shift.lock", "exam"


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
