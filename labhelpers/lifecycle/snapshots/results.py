"""Reports the result of a ``goto`` or a ``snapshot``, also after a failure: where the lab is, and how to return."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import in_seconds, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint, program
from labhelpers.lab.lock import is_held
from labhelpers.lifecycle.snapshots.generations import current
from labhelpers.lifecycle.snapshots.records import FRESH, Snapshot, read_position, record_path


@dataclass(frozen=True, slots=True)
class RestoreResult:
    """The result of a ``goto`` or a ``snapshot``.

    Attributes:
        snapshot: The snapshot that the lab is at now; None if the lab was left alone because the chapter starts from
            any state.
        automatic: The automatic snapshot of the former state; None if none was taken, as for an unchanged lab.
        ready_seconds: The time from the call until the lab was as healthy as in the snapshot.
        parts: The seconds of each phase: look, build, stop, start, etcd, streaming, listed.
    """

    snapshot: Snapshot | None
    automatic: Snapshot | None
    ready_seconds: float
    parts: dict[str, float]

    def __str__(self) -> str:
        return self.describe()

    def describe(self) -> str:
        """Return the message that says where the lab is and how to return."""
        if self.snapshot is None:
            return tr("This chapter needs no particular state, so the lab was not changed.")
        duration = in_seconds(self.ready_seconds)
        message = tr("The lab is at {snapshot!r} ({took}).", snapshot=self.snapshot.name, took=duration)
        return f"{message} {_kept_text(self.automatic)}" if self.automatic else message


def _kept_text(automatic: Snapshot, lab: str | None = None) -> str:
    goto_hint = command_hint(f"goto {automatic.name}", lab)
    return tr("The earlier state is kept as {kept!r}; return to it: {back}", kept=automatic.name, back=goto_hint)


def notify(sentence: str) -> None:
    """Print a message to stderr, where the next progress line does not overwrite it.

    Args:
        sentence: The message, already translated.
    """
    print(sentence, file=sys.stderr, flush=True)


@contextmanager
def naming_kept_snapshot(paths: LabPaths, automatic: Snapshot | None) -> Iterator[None]:
    """Print the name of the automatic snapshot if the ``with`` block fails or is interrupted after taking it.

    Args:
        automatic: The automatic snapshot that the ``goto`` takes, if any.
    """
    try:
        yield
    except BaseException:
        if automatic and record_path(paths, automatic).exists() and automatic.id != current(paths.root):
            notify(_kept_text(automatic, paths.lab))
        raise


@contextmanager
def naming_left_state(paths: LabPaths) -> Iterator[None]:
    """Print the name of the previous snapshot if the ``with`` block fails after the lab has left it."""
    before = read_position(paths)
    try:
        yield
    except LabError:
        after = read_position(paths)
        name = before.name if before else FRESH
        if after and after.snapshot_id != (before.snapshot_id if before else FRESH):
            goto_hint = command_hint(f"goto {name}", paths.lab)
            notify(tr("The lab was at {name!r} before; return to it: {back}", name=name, back=goto_hint))
        raise


def is_interrupted(paths: LabPaths) -> bool:
    """Return whether an interrupted command has left something to resume.

    Returns:
        True if nobody has awaited the start of the nodes.
    """
    position = read_position(paths)
    return position is not None and not position.settled


def unfinished_text(lab: str) -> str | None:
    """Return the message about a running or interrupted ``goto`` or ``snapshot``, with what to do.

    Returns:
        The message, or None if there is no such command.
    """
    position = read_position(LabPaths(lab))
    if position is None or position.settled:
        return None
    command, up = f"{program()} {position.command}", command_hint("up", lab)
    if is_held(lab):
        return tr("In progress: {what}.", what=command)
    if position.leaving:
        return tr("Interrupted: {what}. No disk was replaced. Start the nodes again: {up}", what=command, up=up)
    name = position.name
    return tr("The lab was restored to {name!r} and is not healthy yet. Wait for it: {up}", name=name, up=up)
