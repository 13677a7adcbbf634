"""Destroys a lab: its nodes, its network and its files."""

from __future__ import annotations

from collections.abc import Callable

from labhelpers import incidents
from labhelpers.common.paths import STATE, LabPaths
from labhelpers.incidents import auto_undo
from labhelpers.lab.lab import Lab
from labhelpers.lab.lock import is_held, locked
from labhelpers.lab.nodes.host import as_root, bridge_is_ours, bridge_is_unfinished
from labhelpers.lab.nodes.topology import Topology, load_topology
from labhelpers.lifecycle.ownership import hand_over, is_mine
from labhelpers.lifecycle.playbook import ProgressCallback, no_progress, play
from labhelpers.recording.lock import end_recording

PURGE = """
[ ! -s "$1/id-range" ] || sed -i "/^$(cat "$1/id-range")\\$/d" /etc/subuid /etc/subgid
for name in images log ansible labs locks id-range; do rm -rf --one-file-system "$1/$name"; done
rm -rf --one-file-system "$1"/.workshop-trial-*  # of a trial of the kernel that was killed
mountpoint -q "$1" || rmdir "$1"  # a container's volume stays
"""
"""Removes the workshop's directory, which is its argument, and our range of user ids."""


def destroy(
    lab: str, report: ProgressCallback = no_progress, waiting: Callable[[], None] = lambda: None, *, purge: bool = False
) -> bool:
    """Remove a lab, except for its named snapshots and its recordings.

    Args:
        waiting: Called once if another command holds the lab's lock.
        purge: Also remove the snapshots and the recordings, and the image if no other lab is left.

    Returns:
        False if there was no such lab.

    Raises:
        HostError: The playbook or another command on this machine failed.
        UsageError: The lab's name or the inventory is not valid.
    """
    paths = LabPaths(lab)
    with locked(lab, waiting):
        topology = load_topology(lab)
        existed = paths.root.exists() or bridge_is_ours(topology) or bridge_is_unfinished(topology)
        if existed:
            _end_watching(topology)
            play("teardown.yml", topology, report)
        if purge and existed:
            as_root(["rm", "-rf", "--one-file-system", str(paths.root)], timeout=600)  # snapshots can have gigabytes
            _purge_machine(lab)
        as_root(["rm", "-f", str(paths.lock)])
    return existed


def _end_watching(topology: Topology) -> None:
    """End the lab's automatic undo and its recording before it is removed."""
    if not LabPaths(topology.lab).exists:
        return
    lab = Lab(topology)
    if not is_mine(topology):
        hand_over(topology)
    end_recording(lab.paths.recordings, "down")
    auto_undo.stop(lab)
    incidents.engine(lab).forget(keep_data=False)
    lab.close()


def _purge_machine(lab: str) -> None:
    """Remove the images and our range of user ids, if no lab is left or being built on this machine.

    The caller holds ``lab``.
    """
    labs, locks = STATE / "labs", STATE / "locks"
    if labs.is_dir() and any(labs.iterdir()):
        return
    if any(is_held(path.name) for path in locks.glob("[!.]*") if path.name != lab):
        return
    as_root(["sh", "-c", PURGE, "purge", str(STATE)], timeout=120)
