"""Builds a lab, or starts it again with its data."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing

from labhelpers import incidents
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import duration, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.paths import LabPaths
from labhelpers.common.state_files import report_once, set_aside
from labhelpers.common.suggested_commands import command_hint
from labhelpers.incidents import auto_undo
from labhelpers.incidents.catalogue import label_of
from labhelpers.incidents.healing.ordered_start import held_back
from labhelpers.lab.diagnosis.problem import joined
from labhelpers.lab.edition import Edition, lab_edition
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lab.lock import is_held, locked
from labhelpers.lab.nodes.firewall import ensure_rules
from labhelpers.lab.nodes.host import network_is_up
from labhelpers.lab.nodes.topology import LabConfigDamagedError, Topology, load_topology, read_lab_config
from labhelpers.lifecycle.boot import boot
from labhelpers.lifecycle.ownership import hand_over, is_mine
from labhelpers.lifecycle.playbook import ProgressCallback, image_is_there, is_up, no_progress, play, warm_up
from labhelpers.lifecycle.snapshots.operations import resume
from labhelpers.lifecycle.snapshots.results import is_interrupted


def ensure_up(
    lab: str,
    report: ProgressCallback = no_progress,
    waiting: Callable[[], None] = lambda: None,
    *,
    edition: Edition | None = None,
) -> bool:
    """Build a lab, or start it again with its data.

    This returns once systemd runs and SSH answers on every node, and the members of a cluster were started in order.
    Incidents that slow the nodes are undone first.

    Args:
        waiting: Called once if another command holds the lab's lock.
        edition: The versions for a new lab. An existing lab must have them.

    Returns:
        False if the lab was already up and needed no repair.

    Raises:
        HostError: The playbook or another command on this machine failed.
        WrongLeaderError: A member without the newest data has become the leader.
        UsageError: The lab's name or the inventory is not valid, or the lab has other versions.
    """
    with locked(lab, waiting):
        edition = lab_edition(lab, edition)
        has_changed = _rewrite_damaged_config(lab, report)
        topology = load_topology(lab, edition=edition)
        if existed := LabPaths(lab).exists:
            _take_over(topology)
            has_changed = _end_slowdowns(topology, report) or has_changed
            has_changed = _finish_what_was_interrupted(lab, report) or has_changed
        if not is_up(topology):
            if not image_is_there():
                play("setup.yml", topology, report, only="look")
                warm_up(report, edition)
            play("setup.yml", topology, report, without="start" if existed else "")
            hand_over(load_topology(lab))
        elif not without_patroni(lab):
            return ensure_rules(topology) or has_changed
        if existed:  # new nodes have no data, so the playbook has started them together
            with closing(open_lab(lab)) as existing_lab:
                boot(existing_lab, report)
    return True


def is_ready(lab: str) -> bool:
    """Return whether a lab is up and this user's. Where that can't be read, ``ensure_up`` repairs or reports it."""
    with suppress_and_log(LabError, PermissionError):
        topology = load_topology(lab)
        return LabPaths(lab).exists and is_mine(topology) and is_up(topology) and not without_patroni(lab)
    return False


def without_patroni(lab: str) -> list[str]:
    """Return the nodes whose Patroni the last start has left stopped or isolated: it was refused or interrupted."""
    return held_back(LabPaths(lab).journal)


def up_text(lab: str, seconds: float) -> str:
    """Return the message that a lab was built or restarted in that time."""
    if nodes := without_patroni(lab):
        return tr(
            "The lab {lab!r} is up, but Patroni is stopped or cut off from etcd on {nodes} ({took}). See why: {status}",
            lab=lab,
            nodes=joined(nodes),
            took=duration(seconds),
            status=command_hint("status", lab),
        )
    return tr("The lab {lab!r} is up: SSH answers on every node ({took}).", lab=lab, took=duration(seconds))


def restart_auto_undo(lab: str) -> None:
    """Restart the automatic undo if the journal has incidents, which outlive a killed machine or container."""
    if any(LabPaths(lab).journal.glob("*.json")):
        auto_undo.start(lab, LabPaths(lab).log)


def ensure_up_after_reboot(lab: Lab, progress: Callable[[str], None]) -> None:
    """Bring a lab up if this machine was rebooted: without the lab's network, no node can be repaired.

    An interrupted ``goto`` or ``snapshot`` is finished too, which the next ``up`` would do to the repaired lab.
    """
    if not network_is_up(lab.topology):
        progress(tr("this machine was rebooted: starting the lab"))
        ensure_up(lab.name)
    elif is_interrupted(lab.paths) and not is_held(lab.name):
        ensure_up(lab.name)


def _rewrite_damaged_config(lab: str, report: ProgressCallback) -> bool:
    """Rewrite ``lab.json`` if it is damaged, without touching existing nodes.

    The lab exists, so the search for conflicts on this machine is skipped.

    Returns:
        Whether it was damaged.
    """
    try:
        read_lab_config(lab)
    except LabConfigDamagedError as problem:
        report_once(set_aside(problem.damaged))
        play("setup.yml", load_topology(lab), report, without="look,start")
        return True
    return False


def _end_slowdowns(topology: Topology, report: ProgressCallback) -> bool:
    """Undo the incidents that would pass for a slow machine, and return whether there were any."""
    if not network_is_up(topology):
        return False
    with closing(open_lab(topology.lab)) as lab:
        ended = incidents.engine(lab).end_slowdowns()
    for incident in ended:
        report(tr("Undone: {what}", what=label_of(incident)), {})
    return bool(ended)


def _finish_what_was_interrupted(lab: str, report: ProgressCallback) -> bool:
    """Finish an interrupted ``goto`` or ``snapshot`` before the nodes are touched.

    That operation decides in which order the nodes start: a replica that became leader first would lose commits.

    Returns:
        Whether there was such an operation.
    """
    with closing(open_lab(lab)) as existing_lab:
        if was_interrupted := is_interrupted(existing_lab.paths):
            resume(existing_lab, report)
    return was_interrupted


def _take_over(topology: Topology) -> None:
    """Take over a lab that was built by hand or belongs to another user.

    Its automatic undo restarts as this user, because the other user can no longer write the journal.
    """
    if is_mine(topology):
        return
    lab = open_lab(topology.lab)
    hand_over(topology)  # with its locks: this user can then see who holds them
    had_auto_undo = auto_undo.is_running(lab)
    auto_undo.stop(lab)
    if had_auto_undo:
        auto_undo.ensure(lab)
    lab.close()
