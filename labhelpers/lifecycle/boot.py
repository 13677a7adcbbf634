"""Boots the nodes for ``up``, ``snapshot`` and ``goto``, and leaves the start of Patroni to ``OrderedStart``.

A node that boots starts its Patroni, and the first member that reaches etcd may lead without another one's commits. So
the PostgreSQL nodes boot without Patroni. Afterwards it is started only where the boot would have started it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import nullcontext
from dataclasses import replace

from labhelpers import incidents
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import LabPaths
from labhelpers.incidents.cluster import LiveCluster
from labhelpers.incidents.driver import LabDriver
from labhelpers.incidents.healing.ordered_start import OrderedStart
from labhelpers.incidents.healing.report import old_data_note
from labhelpers.lab.diagnosis.restore import restore_probe, restores_in
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.playbook import ProgressCallback
from labhelpers.lifecycle.starter import start_nodes
from labhelpers.lifecycle.warnings import warn

_UNFINISHED = "booting"
"""A file in the lab's directory, which exists while Patroni is held back."""


def is_unfinished(paths: LabPaths) -> bool:
    """Return whether a boot was interrupted, so that nodes may be running without their Patroni."""
    return (paths.root / _UNFINISHED).exists()


def boot(lab: Lab, report: ProgressCallback, former_leader: str | None = None) -> bool:
    """Start or thaw all nodes, and wait until SSH answers on each. The caller holds the lab's lock.

    If no order of starting is safe, Patroni stays stopped, with a warning.

    Args:
        former_leader: The leader when the nodes were stopped, if it is known.

    Returns:
        False if the members were to be started in order, and none of them leads.

    Raises:
        WaitTimeoutError: A node does not come up.
        NodesRefusedError: A node can't start.
    """
    engine, states, is_resumed = incidents.engine(lab), lab.containers.states(), is_unfinished(lab.paths)
    driver = replace(engine.driver, nodes=lab.nodes, cluster=LiveCluster(lab, lab.nodes))  # one set of connections
    awake = [node for node in lab.topology.postgres if states[node] != "stopped"]
    needs_order = not awake or driver.needs_start_order()
    report(tr("Waiting for the nodes"), states)
    if not needs_order and not is_resumed:
        start_nodes(lab)
        return True

    running = [node for node in awake if states[node] == "running"]
    units = lab.nodes.try_run(running, f"systemctl is-active {lab.topology.patroni_unit}")
    idle = [unit.node for unit in units if unit.exited]
    is_racing = needs_order and awake != idle
    (lab.paths.root / _UNFINISHED).touch()
    with engine.isolating_members() if is_racing else nullcontext():
        start_nodes(lab, without_patroni=True)
        due = [node for node in lab.topology.postgres if is_resumed or node not in idle]
        start = _prepare(driver, due, None if is_resumed else former_leader)
        if is_racing:
            start.stop_others()
    has_leader = bool(start.members) and _run(
        start, lambda step: report(step[0].upper() + step[1:], lab.containers.states())
    )
    (lab.paths.root / _UNFINISHED).unlink()
    return has_leader


def _prepare(driver: LabDriver, due: Sequence[str], former_leader: str | None) -> OrderedStart:
    """Find the members whose Patroni is enabled, without those that a restore in progress forbids."""
    topology = driver.topology
    probe = f"systemctl is-enabled {topology.patroni_unit}\n{restore_probe(topology)}"
    outputs = {result.node: result.stdout for result in driver.nodes.try_run(topology.postgres, probe)}
    members = [node for node in due if outputs[node].startswith("enabled")]
    if members:
        for restore in restores_in(outputs, topology):
            if restore.node != former_leader:  # it was the leader, so its restore is over
                warn(str(restore))
                members = [node for node in members if former_leader and node != restore.node]
    return OrderedStart(driver, members, driver.cluster.wal_ends() if members else {}, former_leader)


def _run(start: OrderedStart, progress: Callable[[str], None]) -> bool:
    leader = None
    try:
        leader = start.run(progress)
    except LabError as error:
        warn(str(error))
    for node, path in start.old_data.items():
        warn(old_data_note(node, path))
    return leader is not None


def prevent_election(lab: Lab) -> None:
    """Stop etcd if nobody leads, so that no stale member takes over while the nodes are thawed and stopped."""
    if incidents.engine(lab).driver.needs_start_order():
        for node in lab.topology.etcd:
            lab.containers.kill(node)
