"""Completes the diagnosis for the user. ``status`` and ``heal`` both list its result.

**Invariant.** Each member that does not work has a problem, even if its cause is unknown. A problem that follows from
another one is listed without a remedy: repairing its cause comes first, and is most often enough.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from labhelpers.common.errors import EtcdUnreachableError
from labhelpers.common.i18n import state_text, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.cluster import Cluster
from labhelpers.lab.diagnosis.health import health_problems
from labhelpers.lab.diagnosis.log_messages import patroni_stopped, why_it_fails, with_unreadable_logs
from labhelpers.lab.diagnosis.node_reports import Runs, reports
from labhelpers.lab.diagnosis.packet_loss import lossy_links, lost_pings
from labhelpers.lab.diagnosis.problem import Problem, silent_node
from labhelpers.lab.diagnosis.restore import RESTORE_IN_PROGRESS
from labhelpers.lab.diagnosis.slow_disk import slow_etcd_disks, slow_postgres_disks
from labhelpers.lab.diagnosis.start_advice import with_start_order
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.ssh import Nodes

_NO_QUORUM = frozenset({"etcd-no-majority", "etcd-no-leader"})
_NEED_NO_QUORUM = frozenset(
    {"link-down", "link-detached", "frozen", "stopped", "absent", "disk-full", "postgres-hangs", "packet-loss"}
)
"""The problems of PostgreSQL nodes that can be repaired while etcd has no quorum."""
_NO_DCS = frozenset({"etcd-unreached", "etcd-login"})
"""The problems for which a leader demotes itself."""
_NO_CONNECTION = frozenset({"cannot-connect", "copy-failed"})
"""The problems that every replica has if the leader is down."""
_DOWN = frozenset({"leader-down", "link-down", "link-detached", "postgres-hangs", "disk-full"})
_UNREACHED = frozenset({"node-silent", "link-down", "link-detached"})
_LATE_COMMIT = frozenset({"commit-hangs", "commits-wait", "replay-behind"})
"""The problems that a slow disk under PostgreSQL causes."""
_SLOW = frozenset({"etcd-slow-disk", "packet-loss"})
_TIMED_OUT = frozenset({"etcd-no-leader", "etcd-unreached"})
"""The problems that either of these causes on other nodes too."""


def assess(lab: Lab, cluster: Cluster | None, nodes: Nodes) -> list[Problem]:
    """Find the problems of a lab's etcd and Patroni, as far as the course has set them up.

    Args:
        cluster: The cluster as Patroni lists it, or None if no Patroni does.

    Returns:
        The problems and warnings; empty if every member works and a client can commit.
    """
    topology, states = lab.topology, lab.containers.states()
    etcd, postgres = (
        [node for node in group if states[node] == "running"] for group in (topology.etcd, topology.postgres)
    )
    with ThreadPoolExecutor() as pool:  # these two keep the nodes busy, and the rest keeps this process busy
        etcd_disks = pool.submit(slow_etcd_disks, lab.etcd, nodes, etcd)
        pings = pool.submit(lost_pings, nodes, [*etcd, *postgres], topology)
        problems = health_problems(lab, cluster, nodes)
    if any(problem.kind == "host-route" for problem in problems):
        return problems
    problems += _nodes_not_running(lab, states, problems)
    if not any(problem.halts_patroni for problem in problems):  # otherwise the DCS says nothing about the members
        problems += _unexplained_members(lab, cluster, nodes, states, problems)
    if cluster and not cluster.leader and not any(problem.kind.startswith("no-leader") for problem in problems):
        problems.insert(
            0, Problem("no-leader", None, tr("there is no leader, so no client can write"), affects_clients=True)
        )
    if cluster:
        problems += _scheduled_operations(cluster)
    leader = cluster.leader.node if cluster and cluster.leader else None
    problems = [*lossy_links(pings.result()), *problems]
    problems = etcd_disks.result() + _with_slow_postgres_disks(problems, lab, leader, nodes, postgres)
    problems = without_remedies_for_consequences(problems, leader, topology.postgres)
    if not problems or any(problem.kind == RESTORE_IN_PROGRESS for problem in problems):
        return problems
    return with_start_order(problems, lab, nodes)


def _with_slow_postgres_disks(
    problems: list[Problem], lab: Lab, leader: str | None, nodes: Nodes, running: Sequence[str]
) -> list[Problem]:
    """Add the slow disks under PostgreSQL. Each replaces the other guesses at why its node's WAL is late."""
    unreached = {problem.node for problem in problems if problem.kind in _UNREACHED}
    reached = [node for node in running if node not in unreached]
    if leader not in reached or not any(problem.kind in _LATE_COMMIT for problem in problems):
        return problems
    causes = slow_postgres_disks(lab, leader, nodes, reached)
    slow = {cause.node for cause in causes}
    return causes + [problem for problem in problems if not (problem.kind in _LATE_COMMIT and problem.node in slow)]


def _explained(problems: Sequence[Problem]) -> set[str | None]:
    return {problem.node for problem in problems if not problem.is_warning}


def _nodes_not_running(lab: Lab, states: Mapping[str, str], problems: Sequence[Problem]) -> list[Problem]:
    return [
        Problem(
            states[node],
            node,
            tr("the node is {state}", state=state_text(states[node])),
            remedy=command_hint("up" if states[node] == "absent" else "heal", lab.name),
        )
        for node in (*lab.topology.etcd, *lab.topology.postgres)
        if states[node] != "running" and node not in _explained(problems)
    ]


def _unexplained_members(
    lab: Lab, cluster: Cluster | None, nodes: Runs, states: Mapping[str, str], problems: Sequence[Problem]
) -> Iterator[Problem]:
    """Yield a problem for each node that should be a member, does not work, and has no problem yet."""
    topology = lab.topology
    working = {member.node for member in cluster.members if member.works} if cluster else set()
    if cluster and cluster.leader is None:  # no replica can stream
        working = {member.node for member in cluster.members if member.runs}
    suspects = [
        node
        for node in topology.postgres
        if states[node] == "running"
        and node not in working | _explained(problems)
        and not lab.patroni.runs_another(node)
        and not lab.patroni.refusal(node)  # the caller shows the refusal
    ]
    node_reports = reports(nodes, suspects, topology) if suspects else {}
    for node in suspects:
        if (report := node_reports.get(node)) is None:
            yield silent_node(node)
        elif node in _stopped_in_pause(cluster):
            text = tr("PostgreSQL is stopped, and Patroni does not start it during a pause")
            yield why_it_fails(report, topology) or Problem("stopped-in-pause", node, text)
        elif report.is_set_up:
            text = tr("it does not work as a member of the cluster; cause unknown")
            remedy = tr("if this lasts, read its log: journalctl -u {unit} -n 20", unit=topology.patroni_unit)
            unknown = with_unreadable_logs(Problem("cause-unknown", node, text, remedy=remedy), report)
            yield why_it_fails(report, topology) or unknown
        elif report.is_disabled_member and report.system == _system_in_dcs(lab):
            yield patroni_stopped(report, topology)


def _stopped_in_pause(cluster: Cluster | None) -> list[str]:
    members = cluster.members if cluster and cluster.paused else ()
    return [member.node for member in members if member.state == "stopped"]


def _system_in_dcs(lab: Lab) -> str | None:
    """Return the cluster's system identifier, which the DCS keeps while no member runs; None if it is unknown."""
    with suppress_and_log(EtcdUnreachableError):  # etcd's own problems say why
        return lab.etcd.get(lab.etcd.patroni_key("initialize"))
    return None


def _scheduled_operations(cluster: Cluster) -> Iterator[Problem]:
    """Yield a warning for each switchover or restart that Patroni will carry out later."""
    if cluster.has_scheduled_switchover:
        text = tr(
            "a switchover is scheduled; patronictl list shows when. To cancel it: patronictl flush {scope} switchover",
            scope=cluster.scope,
        )
        yield Problem("scheduled-switchover", None, text, is_warning=True)
    for member in cluster.members:
        if member.name in cluster.scheduled_restarts:
            text = tr(
                "a restart is scheduled; patronictl list shows when. To cancel it: patronictl flush {scope} restart",
                scope=cluster.scope,
            )
            yield Problem("scheduled-restart", member.node, text, is_warning=True)


def without_remedies_for_consequences(
    problems: Sequence[Problem], leader: str | None, members: Sequence[str]
) -> list[Problem]:
    """Remove the remedy of each problem that follows from another one.

    Args:
        leader: The node that holds the leader key, or None.
        members: The PostgreSQL nodes.

    Returns:
        The same problems, in the same order.
    """
    lacks_quorum = any(problem.kind in _NO_QUORUM for problem in problems)
    is_recovering = any(problem.kind == RESTORE_IN_PROGRESS for problem in problems)
    of_leader = {problem.kind for problem in problems if leader and problem.node == leader}
    is_slow = any(problem.kind in _SLOW for problem in problems)
    slow_etcd = {problem.node for problem in problems if problem.kind == "etcd-slow-disk"}

    def is_consequence(problem: Problem) -> bool:
        if (is_slow and problem.kind in _TIMED_OUT) or (problem.kind == "etcd-down" and problem.node in slow_etcd):
            return True
        if is_recovering and (problem.node in members or problem.prevents_leader or problem.kind == "paused"):
            return problem.kind != RESTORE_IN_PROGRESS
        if lacks_quorum and (problem.node in members or problem.prevents_leader):
            return problem.kind not in _NEED_NO_QUORUM
        if problem.kind == "etcd-member-absent":
            return lacks_quorum  # removing a member needs a quorum
        if problem.kind == "leader-in-recovery":
            return bool(of_leader & _NO_DCS)
        return problem.kind in _NO_CONNECTION and bool(of_leader & _DOWN)

    return [replace(problem, remedy="") if is_consequence(problem) else problem for problem in problems]
