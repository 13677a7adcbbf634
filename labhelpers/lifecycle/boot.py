"""Boots the nodes for ``up``, ``snapshot`` and ``goto``, and leaves the start of Patroni to ``OrderedStart``.

The PostgreSQL nodes boot without Patroni, which would only wait for etcd until its turn. Afterwards it is started only
where the boot would have started it.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import replace

from labhelpers import incidents
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.incidents import site_network
from labhelpers.incidents.cluster import LiveCluster
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.healing.ordered_start import OrderedStart, WrongLeaderError, held_back, needs_order
from labhelpers.incidents.healing.report import old_data_note
from labhelpers.lab.diagnosis.restore import restore_probe, restores_in
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.cgroups import allow_for_pressure_of
from labhelpers.lab.nodes.host import RootCommandFailedError
from labhelpers.lifecycle.playbook import ProgressCallback
from labhelpers.lifecycle.starter import start_nodes
from labhelpers.lifecycle.warnings import warn


def boot(lab: Lab, report: ProgressCallback, former_leader: str | None = None) -> bool:
    """Start or thaw all nodes, and wait until SSH answers on each. The caller holds the lab's lock.

    If no order of starting is safe, the members stay isolated from etcd, with a warning.

    Args:
        former_leader: The leader when a snapshot of exactly this data was taken, if no node has run since.

    Returns:
        False if the members were to be started in order, and none of them leads.

    Raises:
        WaitTimeoutError: A node does not come up.
        NodesRefusedError: A node can't start.
        WrongLeaderError: A member without the newest data has become the leader.
    """
    engine = incidents.engine(lab)
    driver = replace(engine.driver, nodes=lab.nodes, cluster=LiveCluster(lab, lab.nodes))  # one set of connections

    def boot_nodes(without_patroni: bool) -> None:
        start_nodes(lab, without_patroni=without_patroni)
        try:
            site_network.ensure(driver)
        except LabError as error:  # the data matters more, and status repeats this
            warn(tr("The sites could not be set up: {reason}.", reason=error))

    with allow_for_pressure_of(lab.name):
        return boot_with(
            replace(engine, driver=driver),
            boot_nodes,
            lambda step: report(step[0].upper() + step[1:], lab.containers.states()),
            former_leader,
        )


def boot_with(
    engine: Engine, boot_nodes: Callable[[bool], None], progress: Callable[[str], None], former_leader: str | None
) -> bool:
    """Do what ``boot`` does, with the parts of a lab. ``boot_nodes`` is told whether to boot without Patroni."""
    driver, topology = engine.driver, engine.driver.topology
    states, left = driver.containers.states(), held_back(driver.journal)
    awake = [node for node in topology.postgres if states[node] != "stopped"]
    is_ordered = not awake or needs_order(engine)
    progress(tr("Waiting for the nodes"))
    if not is_ordered and not left:
        boot_nodes(False)
        return True

    start = OrderedStart(engine, "up")
    if is_ordered:
        # Some kernels can't partition. That must not keep a stopped lab, in which no Patroni runs, from starting.
        with nullcontext() if awake else suppress_and_log(RootCommandFailedError):
            start.isolate()
    engine.end_slowdowns()
    running = [node for node in awake if states[node] == "running"]
    units = driver.nodes.try_run(running, f"systemctl is-active {topology.patroni_unit}")
    idle = [unit.node for unit in units if unit.exited]
    due = [node for node in topology.postgres if node in left or node not in idle]
    start.hold_back(due)
    boot_nodes(True)

    probe = f"systemctl is-enabled {topology.patroni_unit}\n{restore_probe(topology)}"
    outputs = {result.node: result.stdout for result in driver.nodes.try_run(topology.postgres, probe)}
    members = [node for node in due if outputs[node].startswith("enabled")]
    restores = {restore.node: restore for restore in restores_in(outputs, topology) if restore.node}
    start.compare(members, restores.keys(), former_leader)
    warnings = [str(restore) for node, restore in restores.items() if node != former_leader and start.facts.members]
    try:
        return start.run(progress) is not None
    except WrongLeaderError:
        raise
    except LabError as error:
        warnings.append(str(error))
        return False
    finally:
        for warning in (*warnings, *(old_data_note(node, path) for node, path in start.old_data.items())):
            warn(warning)


def prevent_election(engine: Engine) -> None:
    """Stop etcd if nobody leads, so that no stale member takes over while the nodes are thawed and stopped."""
    if needs_order(engine):
        for node in engine.driver.topology.etcd:
            engine.driver.containers.kill(node)
