"""Build a lab, or bring it back with its data."""

from __future__ import annotations

from collections.abc import Callable

from labhelpers.common.i18n import tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.state_files import report_once, set_aside
from labhelpers.incidents import auto_undo
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lab.lock import locked
from labhelpers.lab.nodes.host import network_is_up
from labhelpers.lab.nodes.topology import LabConfigDamagedError, Topology, load_topology, read_lab_config
from labhelpers.lifecycle.ownership import hand_over, is_mine
from labhelpers.lifecycle.provision import ProgressCallback, image_is_there, is_up, no_progress, play, warm_up
from labhelpers.lifecycle.snapshots.interrupted import is_cut_off
from labhelpers.lifecycle.snapshots.operations import resume


def ensure_up(lab: str, report: ProgressCallback = no_progress, waiting: Callable[[], None] = lambda: None) -> bool:
    """Build the lab or bring it back with its data; ``False`` if it was already up.

    Done when systemd runs and SSH answers on every node. Raises :class:`HostError` and :class:`UsageError`.
    """
    with locked(lab, waiting):
        finished = _describe_again(lab, report)
        topology = load_topology(lab)
        if LabPaths(lab).exists:
            _take_over(topology)
            finished = _finish_what_was_interrupted(lab, report) or finished
        if is_up(topology):
            return finished
        if not image_is_there():
            play("setup.yml", topology, report, only="look")
            warm_up(report)
        play("setup.yml", topology, report)
        hand_over(load_topology(lab))
    return True


def ensure_up_after_reboot(lab: Lab, progress: Callable[[str], None]) -> None:
    """Bring the lab up if this machine was rebooted: without its network, no node can be repaired."""
    if not network_is_up(lab.topology):
        progress(tr("this machine was rebooted: starting the lab"))
        ensure_up(lab.name)


def _describe_again(lab: str, report: ProgressCallback) -> bool:
    """Let the set-up write a damaged ``lab.json`` again, without touching existing nodes; whether this was necessary.

    The lab exists, so the search for conflicts on this machine is skipped.
    """
    try:
        read_lab_config(lab)
    except LabConfigDamagedError as problem:
        report_once(set_aside(problem.damaged))
        play("setup.yml", load_topology(lab), report, without="look,start")
        return True
    return False


def _finish_what_was_interrupted(lab: str, report: ProgressCallback) -> bool:
    """Finish an interrupted ``goto`` or ``snapshot`` before the nodes are touched; whether there was one.

    It decides in which order the nodes start: a replica that became leader first would lose commits.
    """
    opened = open_lab(lab)
    try:
        if not is_cut_off(opened.paths):
            return False
        resume(opened, report)
        return True
    finally:
        opened.close()


def _take_over(topology: Topology) -> None:
    """Take over a lab that was built by hand or belongs to another user. Its automatic undo restarts as this user,
    because the other can no longer write the journal."""
    if is_mine(topology):
        return
    opened = open_lab(topology.lab)
    hand_over(topology)  # with its locks: this user can then see who holds them
    watched = auto_undo.is_running(opened)
    auto_undo.stop(opened)
    if watched:
        auto_undo.ensure(opened)
    opened.close()
