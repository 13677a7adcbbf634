"""Takes, restores, finds and deletes snapshots of the whole lab, with disks, DCS and data.

    operations.take(lab, "before-my-idea")  # a clean stop, the disks become layers, and the nodes start again
    operations.goto(lab, "before-my-idea")  # return; the present state becomes an automatic snapshot

The disks are overlays, so a snapshot does not copy them (see ``disks``). After an interruption at any moment, the lab
is in the old state or in the new one. Taking or restoring a snapshot first finishes an interrupted command
(``resume``), which starts the nodes again. The module ``steps`` has the steps from one state to another.
"""

from __future__ import annotations

import time

from labhelpers.common.paths import LabPaths
from labhelpers.lab.lab import Lab
from labhelpers.lab.lock import locked, say_waiting
from labhelpers.lifecycle.playbook import ProgressCallback, is_up, no_progress
from labhelpers.lifecycle.snapshots import records
from labhelpers.lifecycle.snapshots.changes import is_kept
from labhelpers.lifecycle.snapshots.compatibility import FreeBytes, free_bytes, fresh
from labhelpers.lifecycle.snapshots.disks import call
from labhelpers.lifecycle.snapshots.errors import UnknownSnapshotError
from labhelpers.lifecycle.snapshots.records import FRESH, Snapshot, checked_name, read_position, read_snapshots
from labhelpers.lifecycle.snapshots.results import RestoreResult
from labhelpers.lifecycle.snapshots.steps import LONGEST_CHAIN, Transition


def goto(
    lab: Lab, target: str, *, progress: ProgressCallback = no_progress, free: FreeBytes = free_bytes, keep: bool = True
) -> RestoreResult:
    """Restore a snapshot.

    The present state becomes an automatic snapshot first, unless it is unchanged. Only the last five automatic
    snapshots are kept.

    Args:
        free: Returns the free bytes for a directory.
        keep: False to discard the present state without an automatic snapshot.

    Returns:
        The restored snapshot, the automatic one, and the durations.

    Raises:
        UnknownSnapshotError: There is no such snapshot.
        LabError: The snapshot can't be used here, or the disk is nearly full.
        WaitTimeoutError: The nodes do not become healthy.
    """
    return Transition(lab, progress, free).goto(find(lab, target), keep=keep)


def take(
    lab: Lab,
    name: str,
    *,
    replace: bool = False,
    progress: ProgressCallback = no_progress,
    free: FreeBytes = free_bytes,
    longest_chain: int = LONGEST_CHAIN,
) -> RestoreResult:
    """Take a named snapshot of the present state, and start the nodes again. This ends incidents and a recording.

    The same call after an interruption finishes the interrupted snapshot.

    Args:
        replace: If true, an existing snapshot of that name is deleted after the new one is taken.
        free: Returns the free bytes for a directory.
        longest_chain: The number of layers above which they are merged.

    Returns:
        The new snapshot, and the durations.

    Raises:
        UsageError: The name is invalid or taken.
        LabError: The disk is nearly full.
    """
    checked_name(name, ())  # before anything that takes time
    started_at = time.monotonic()
    with locked(lab.name, say_waiting):
        finished = _finish(lab, name, progress)
        if finished is None:
            checked_name(name, read_snapshots(lab.paths), replace=replace)
    if finished:
        result = RestoreResult(finished, None, time.monotonic() - started_at, {})
    else:
        result = Transition(lab, progress, free, longest_chain).take(name, "named")
    for replaced in _all_named(lab.paths, name)[:-1]:
        _delete(lab.paths, replaced)
    return result


def _finish(lab: Lab, name: str, progress: ProgressCallback) -> Snapshot | None:
    """Resume an interrupted command; return its snapshot if it was taking ``name`` and the lab is up again."""
    position = read_position(lab.paths)
    was_taken = position is not None and not position.leaving and position.command == f"snapshot {name}"
    if resume(lab, progress) and was_taken and is_up(lab.topology):
        return next(reversed(_all_named(lab.paths, name)), None)
    return None


def present_snapshot(lab: Lab) -> Snapshot | None:
    """Return the snapshot that has the lab's present state, or None if the lab has changed since."""
    position = read_position(lab.paths)
    return find(lab, position.snapshot_id if position else FRESH) if is_kept(lab) else None


def keep_to_return(lab: Lab, *, progress: ProgressCallback = no_progress) -> Snapshot:
    """Return a snapshot of the present state, taking one only if necessary.

    Returns:
        The snapshot that the lab is at, or a new automatic one.

    Raises:
        LabError: The snapshot could not be taken.
    """
    with locked(lab.name, say_waiting):
        resume(lab, progress)
        if snapshot := present_snapshot(lab):
            return snapshot
        name = records.automatic_name(snapshot.name for snapshot in read_snapshots(lab.paths))
    new_snapshot = Transition(lab, progress).take(name, "automatic").snapshot
    assert new_snapshot is not None
    return new_snapshot


def delete(lab_name: str, name: str) -> Snapshot:
    """Delete all snapshots of a name, and the layers that nothing else needs.

    Returns:
        The newest of the deleted snapshots.

    Raises:
        UnknownSnapshotError: There is no such snapshot.
    """
    paths = LabPaths(lab_name)
    newest = find_in(paths, name)
    for snapshot in _all_named(paths, name):
        _delete(paths, snapshot)
    return newest


def _delete(paths: LabPaths, snapshot: Snapshot) -> None:
    with locked(paths.lab, say_waiting):
        records.record_path(paths, snapshot).unlink(missing_ok=True)
        call(paths, "collect", {})


def resume(lab: Lab, progress: ProgressCallback = no_progress) -> str | None:
    """Finish what an interrupted command left. The caller holds the lab's lock.

    After a reboot of this machine, the lab's network is brought up first.

    Returns:
        The message that was printed, or None if nothing was left.
    """
    return Transition(lab, progress).resume()


def find(lab: Lab, name: str) -> Snapshot:
    """Look a snapshot up.

    Args:
        name: The snapshot's name or id; ``fresh`` always exists.

    Returns:
        The newest snapshot of that name.

    Raises:
        UnknownSnapshotError: There is no such snapshot.
    """
    return fresh(lab) if name == FRESH else find_in(lab.paths, name)


def find_in(paths: LabPaths, name: str) -> Snapshot:
    """Look a snapshot up in a lab that may be down.

    Args:
        name: The snapshot's name or id, other than ``fresh``.

    Returns:
        The newest snapshot of that name.

    Raises:
        UnknownSnapshotError: There is no such snapshot.
    """
    matches = _all_named(paths, name)
    if not matches:
        raise UnknownSnapshotError(name, [snapshot.name for snapshot in read_snapshots(paths)])
    return matches[-1]


def _all_named(paths: LabPaths, name: str) -> list[Snapshot]:
    """Return the snapshots of that name or id, the newest last: an interrupted replacement leaves two."""
    return [snapshot for snapshot in read_snapshots(paths) if name in (snapshot.name, snapshot.id)]


def sizes(paths: LabPaths) -> dict[str, int]:
    """Return the size of each layer.

    Returns:
        Bytes by layer id; empty if the lab has no directory.
    """
    return {layer: int(size) for layer, size in call(paths, "sizes", {}).items()} if paths.root.is_dir() else {}
