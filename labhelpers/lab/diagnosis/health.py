"""Finds a cluster's health problems, including with a test commit, for ``status``, ``check`` and ``heal``.

A cluster is healthy if its members work, a client can commit on the leader, and the replicas replay that commit. A
standby cluster accepts no commits: a client must be able to connect, and the replicas must keep up with the standby
leader.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.clients.patroni import TIMEOUT
from labhelpers.lab.cluster import Cluster
from labhelpers.lab.diagnosis.cluster import diagnose
from labhelpers.lab.diagnosis.commit_failures import ServerState, client_problem, read_server_state
from labhelpers.lab.diagnosis.leader_commit import try_commit
from labhelpers.lab.diagnosis.log_messages import LOG_PATTERNS, known_problem, patroni_stopped
from labhelpers.lab.diagnosis.network import network_problems
from labhelpers.lab.diagnosis.node_reports import reports
from labhelpers.lab.diagnosis.problem import Problem
from labhelpers.lab.diagnosis.replay import Xlog, await_replay, why_replay_is_behind
from labhelpers.lab.diagnosis.restore import find_restores
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.ssh import Nodes


def health_problems(lab: Lab, cluster: Cluster | None, nodes: Nodes) -> list[Problem]:
    """Diagnose a cluster, and test it with a commit.

    Args:
        cluster: The cluster as Patroni lists it, or None if no Patroni does.

    Returns:
        The problems and warnings, causes first; empty if none is found.
    """
    states = lab.containers.states()
    on_host = network_problems(lab.topology, states)
    cut_off = {problem.node for problem in on_host}
    if None in cut_off:  # nothing is known about nodes that can't be asked
        return on_host
    problems = _examine(lab, cluster, nodes, states)
    recoveries = []
    if problems or cluster is None:
        unreachable = cut_off | {problem.node for problem in problems if problem.kind == "node-silent"}
        reachable = [
            node for node in lab.topology.postgres if states.get(node) == "running" and node not in unreachable
        ]
        recoveries = find_restores(nodes, reachable, lab.topology)
    explained = cut_off | {problem.node for problem in recoveries}
    return on_host + recoveries + [problem for problem in problems if problem.node not in explained]


def _examine(lab: Lab, cluster: Cluster | None, nodes: Nodes, states: Mapping[str, str]) -> list[Problem]:
    problems = diagnose(cluster, lab.patroni, lab.etcd, nodes, states, lab.topology)
    if cluster is None:
        return problems
    explained = {problem.node for problem in problems if problem.kind != "member-name"}
    unexplained = [
        member.node
        for member in cluster.members
        if states.get(member.node) == "running" and member.node not in explained
    ]
    statuses = {node: lab.patroni.node_status(node, TIMEOUT) for node in unexplained}
    silent = [node for node, status in statuses.items() if status is None]
    problems += _silent_patronis(lab, silent, nodes)
    leader = cluster.leader
    if leader is None or leader.node not in states:
        return problems
    if states[leader.node] != "running":
        text, remedy = tr("it holds the leader key, but the node does not run"), command_hint("heal", lab.name)
        return [*problems, client_problem("leader-down", leader.node, text, remedy, is_permanent=False)]
    if any(problem.kind == "postgres-hangs" and problem.node == leader.node for problem in problems):
        return problems
    replicas = [
        member.node
        for member in cluster.replicas
        if member.works and member.node in unexplained and member.node not in silent
    ]
    without_timeline = [node for node in replicas if _streams_without_timeline(statuses[node] or {})]
    problems += _refused_own_logins(lab, without_timeline, nodes)
    return problems + _client_problems(lab, leader.node, replicas, nodes, cluster.is_standby)


def _client_problems(lab: Lab, leader: str, replicas: Sequence[str], nodes: Nodes, is_standby: bool) -> list[Problem]:
    def read_xlog(node: str) -> Xlog:
        return dict((lab.patroni.node_status(node) or {}).get("xlog", {}))

    result = try_commit(lab, nodes[leader], is_standby=is_standby)
    position = read_xlog(leader).get("replayed_location") if is_standby else result.position
    if position is None:
        return result.problems
    return result.problems + [
        why_replay_is_behind(node, xlog, position, read_server_state(nodes[node], lab.topology) or ServerState())
        for node, xlog in await_replay(read_xlog, replicas, position).items()
    ]


def _streams_without_timeline(status: Mapping[str, object]) -> bool:
    """Judge by the member's own status: after a restart, the DCS may still list it as streaming."""
    return status.get("replication_state") == "streaming" and not status.get("timeline")


def _refused_own_logins(lab: Lab, replicas: Sequence[str], nodes: Nodes) -> list[Problem]:
    """Return a problem for each of these replicas whose PostgreSQL refuses the login that reads its timeline.

    The DCS does not show this while the replica streams: it has the WAL receiver's timeline (``touch_member``, ha.py).
    """
    other_kinds = {pattern.kind for pattern in LOG_PATTERNS} - {"own-login", "password"}
    causes = (
        known_problem(report, lab.topology, other_kinds) for report in reports(nodes, replicas, lab.topology).values()
    )
    return [
        replace(
            cause,
            kind="timeline-unknown",
            text=tr("it streams, but its Patroni can't read its timeline: {cause}", cause=cause.text),
            endangers_failover=True,
        )
        for cause in causes
        if cause
    ]


def _silent_patronis(lab: Lab, silent: Sequence[str], nodes: Nodes) -> list[Problem]:
    """Return a problem for each member whose REST API does not answer; the DCS lists it until its key expires."""
    node_reports, unit = reports(nodes, silent, lab.topology), lab.topology.patroni_unit
    text = tr("Patroni does not answer on its REST API, although the DCS still lists it")
    remedy = tr(
        "if its process is suspended (ps -C patroni -o pid,stat): systemctl kill -s CONT {unit}; otherwise check "
        "restapi.listen and the firewall",
        unit=unit,
    )
    return [
        patroni_stopped(node_reports[node], lab.topology)
        if node in node_reports and not node_reports[node].patroni_runs
        else Problem("patroni-silent", node, text, remedy=remedy, endangers_failover=True)
        for node in silent
    ]
