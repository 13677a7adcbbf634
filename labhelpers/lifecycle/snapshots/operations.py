"""Saves and restores the whole lab in seconds, with disks, DCS and data.

    operations.save(lab, "before-my-idea")         # a clean stop, the disks become layers, and the nodes start again
    operations.goto(lab, "before-my-idea")         # return; the present state becomes an automatic save

Nothing is copied (:mod:`labhelpers.lifecycle.snapshots.disks`). After an interruption at any moment, the lab is in the
old state or in the new one. Every function first calls :func:`resume`, which starts the nodes again. How a lab goes
from one state to another is in :mod:`labhelpers.lifecycle.snapshots.restore`.
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from labhelpers.common.paths import LabPaths
from labhelpers.lab.lock import locked, say_waiting
from labhelpers.lifecycle.provision import ProgressCallback, is_up, no_progress
from labhelpers.lifecycle.snapshots.compatibility import FreeBytes, free_bytes, fresh
from labhelpers.lifecycle.snapshots.disks import call
from labhelpers.lifecycle.snapshots.errors import UnknownSnapshotError
from labhelpers.lifecycle.snapshots.inspection import is_kept
from labhelpers.lifecycle.snapshots.records import (
    FRESH,
    Snapshot,
    automatic_name,
    checked_name,
    free_name,
    read_position,
    read_snapshots,
    record_path,
)
from labhelpers.lifecycle.snapshots.restore import LONGEST_CHAIN, Transition
from labhelpers.lifecycle.snapshots.restore_result import RestoreResult

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab


def goto(
    lab: Lab, target: str, *, progress: ProgressCallback = no_progress, free: FreeBytes = free_bytes, keep: bool = True
) -> RestoreResult:
    """Put the lab into a save's state.

    The present state becomes an automatic save first, unless it is unchanged (``keep=False``: never). Only the last
    five automatic saves are kept. Raises :class:`UnknownSnapshotError`, :class:`LabError` if it can't be used or lacks
    room, and :class:`WaitTimeoutError` if the nodes do not become healthy.
    """
    return Transition(lab, progress, free).goto(find(lab, target), keep=keep)


def save(
    lab: Lab,
    name: str,
    *,
    replace: bool = False,
    progress: ProgressCallback = no_progress,
    free: FreeBytes = free_bytes,
    longest_chain: int = LONGEST_CHAIN,
) -> RestoreResult:
    """Keep the present state under a name, and continue. This ends running incidents.

    With ``replace``, an existing save of that name is deleted after the new one is made. The same call after an
    interruption finishes the interrupted save.

    Raises :class:`UsageError`, and :class:`LabError` without room on the disk.
    """
    checked_name(name, ())  # before anything that takes time
    began = time.monotonic()
    with locked(lab.name, say_waiting):
        finished = _finish(lab, name, progress)
        if finished is None:
            checked_name(name, read_snapshots(lab.paths), replace=replace)
    arrival = (
        RestoreResult(finished, None, time.monotonic() - began, {})
        if finished
        else Transition(lab, progress, free, longest_chain).save(name, "named")
    )
    for replaced in _all_named(lab.paths, name)[:-1]:
        _delete(lab.paths, replaced)
    return arrival


def _finish(lab: Lab, name: str, progress: ProgressCallback) -> Snapshot | None:
    """Finish what an interrupted command left; returns its save if it was making the one of that name and the lab is up
    again."""
    left = read_position(lab.paths)
    if (
        not resume(lab, progress)
        or left is None
        or left.leaving
        or left.command not in (f"snapshot {name}", f"save {name}")  # earlier versions wrote the latter
        or not is_up(lab.topology)
    ):
        return None
    return next(reversed(_all_named(lab.paths, name)), None)


def keep_to_return(lab: Lab, name: str | None = None, *, progress: ProgressCallback = no_progress) -> Snapshot:
    """A save to which the lab can return: the one at which it is, or a new automatic one.

    With ``name``, one that stays until somebody deletes it; a new one has that name, with a number where it is taken.

    Raises :class:`LabError`.
    """
    with locked(lab.name, say_waiting):
        resume(lab, progress)
        where = read_position(lab.paths)
        if where and is_kept(lab) and (name is None or find(lab, where.save).kind != "automatic"):
            return find(lab, where.save)
        taken = {save.name for save in read_snapshots(lab.paths)}
        new = free_name(name, taken) if name else automatic_name(taken)
    kept = Transition(lab, progress).save(new, "named" if name else "automatic").save
    assert kept is not None
    return kept


def delete(lab_name: str, name: str) -> Snapshot:
    """Delete all saves of that name, and the layers that nothing else needs; returns the newest.

    Raises :class:`UnknownSnapshotError`.
    """
    paths = LabPaths(lab_name)
    found = find_in(paths, name)
    for save in _all_named(paths, name):
        _delete(paths, save)
    return found


def _delete(paths: LabPaths, save: Snapshot) -> None:
    with locked(paths.lab, say_waiting):
        record_path(paths, save).unlink(missing_ok=True)
        call(paths, "collect", {})


def resume(lab: Lab, progress: ProgressCallback = no_progress) -> str | None:
    """Finish what an interrupted command left; returns the message, or None if nothing was left. After a reboot of this
    machine, the lab's network is brought up first.

    The caller holds the lab's lock.
    """
    return Transition(lab, progress).resume()


def find(lab: Lab, name: str) -> Snapshot:
    """The save of that name or id; ``fresh`` always exists. Raises :class:`UnknownSnapshotError`."""
    return fresh(lab) if name == FRESH else find_in(lab.paths, name)


def find_in(paths: LabPaths, name: str) -> Snapshot:
    """The same, for a lab that may be down. Raises :class:`UnknownSnapshotError`."""
    found = _all_named(paths, name)
    if not found:
        raise UnknownSnapshotError(name, [save.name for save in read_snapshots(paths)])
    return found[-1]


def _all_named(paths: LabPaths, name: str) -> list[Snapshot]:
    """The saves of that name or id, the newest last: an interrupted replacement leaves two of one name."""
    return [save for save in read_snapshots(paths) if name in (save.name, save.id)]


def sizes(paths: LabPaths) -> dict[str, int]:
    """The size of each layer in bytes."""
    return {layer: int(size) for layer, size in call(paths, "sizes", {}).items()} if paths.root.is_dir() else {}
