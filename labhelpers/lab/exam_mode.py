"""Whether a shift runs on a lab, for the commands that would do an exam for the trainee.

It keeps an honest person from a slip. It is no guard against the lab's user, who can be root.
"""

from __future__ import annotations

import os
from contextlib import AbstractContextManager

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import Holder, held, holder_of
from labhelpers.common.paths import LabPaths

LOCK, EXAM = "shift.lock", "exam"


def serving(paths: LabPaths, *, exam: bool) -> AbstractContextManager[None]:
    """This process runs the lab's shift during the block. Raises :class:`LockHeldError`."""
    return held(paths.root / LOCK, EXAM if exam else "shift", timeout=1)


def holder(paths: LabPaths) -> Holder | None:
    """The process that runs the shift; None: there is none."""
    return holder_of(paths.root / LOCK)


def reminder() -> str:
    """For a person who looks at the lab during a shift."""
    return tr(
        "A shift is under way. Return to it: {on}. Give it up: {end}",
        on=command_hint("shift"),
        end=command_hint("shift --give-up"),
    )


def refuse_in_exam(paths: LabPaths) -> None:
    """Raises :class:`LabError` during an exam, except in the shift's own process."""
    found = holder(paths)
    if found and found.doing == EXAM and found.process.pid != os.getpid():
        raise LabError(tr("This is not allowed in an exam. To give it up: {end}", end=command_hint("shift --give-up")))
