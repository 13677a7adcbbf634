"""Diagnoses a whole cluster: etcd, Patroni and PostgreSQL on all nodes.

The logs are read only if Patroni's member list or the WAL positions show a problem.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from labhelpers.common.errors import LabError, rest_api_access_hint
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.patroni.settings import Settings
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.clients.etcd import Etcd
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.clients.patroni_responses import HistoryLine, streamed_to
from labhelpers.lab.cluster import Cluster, Member
from labhelpers.lab.diagnosis.divergence import (
    is_in_doubt,
    leader_history,
    present_end,
    with_foreign_wal,
)
from labhelpers.lab.diagnosis.dynamic_config import rejected_config
from labhelpers.lab.diagnosis.etcd import why_etcd_fails
from labhelpers.lab.diagnosis.log_messages import why_it_fails, with_unreadable_logs
from labhelpers.lab.diagnosis.members import second_primary, why_not_following, why_not_listed
from labhelpers.lab.diagnosis.no_leader import paused, why_nobody_leads
from labhelpers.lab.diagnosis.node_reports import NodeReport, Runs, reports
from labhelpers.lab.diagnosis.problem import Problem, silent_node
from labhelpers.lab.diagnosis.unresponsive_postgres import without_answer
from labhelpers.lab.nodes.topology import Topology


def diagnose(
    cluster: Cluster | None, patroni: Patroni, etcd: Etcd, nodes: Runs, states: Mapping[str, str], topology: Topology
) -> list[Problem]:
    """Find the problems of a cluster.

    Args:
        cluster: The cluster as Patroni lists it, or None if no Patroni does.
        states: The container state of each node, by name. Nodes that do not run are not queried.

    Returns:
        The problems, causes first; empty if none is found.
    """
    if cluster is None:
        return _why_no_cluster(etcd, nodes, states, topology)
    cluster = _without_former_names(cluster, patroni)
    problems = why_etcd_fails(etcd, nodes, states, topology)
    if cluster.paused:
        problems.append(paused(cluster))
    problems += _misnamed_members(cluster, topology)
    running = [node for node in topology.postgres if states.get(node) == "running"]
    problems += _rest_refusals(patroni, running)
    problems += rejected_config(patroni, nodes, running, topology)
    problems += without_answer(nodes, running, topology)
    leader = cluster.leader
    by_node = {member.node: member for member in cluster.members if member.node in topology.names}
    if leader is None:
        node_reports = reports(nodes, running, topology)
        problems += [silent_node(node) for node in running if node not in node_reports]
        if not cluster.paused:
            settings, sync = Settings(), None
            with suppress_and_log(LabError):
                settings = Settings.from_config(patroni.config(*running))
            with suppress_and_log(LabError):
                sync = etcd.get(etcd.patroni_key("sync"))
            failing = [
                problem for problem in (why_it_fails(report, topology) for report in node_reports.values()) if problem
            ]
            problems += [replace(problem, prevents_leader=True) for problem in failing]
            if len(failing) < len(running):
                problems += why_nobody_leads(cluster, by_node, states, node_reports, settings, sync, topology)
            if not any(problem.is_permanent for problem in problems):
                problems += _unreadable_logs(node_reports)
        writable = _second_primaries(node_reports, None, "", patroni, topology)
        return problems + [problem for problem in writable if not _sees_leader(patroni, problem.node or "")]
    problems += _why_leader_fails(leader, running, patroni, nodes, topology)
    return problems + _why_not_all_follow(cluster, leader, by_node, running, patroni, nodes, topology)


def _without_former_names(cluster: Cluster, patroni: Patroni) -> Cluster:
    """Leave out the entry that a renamed replica has in the DCS under its former name, until that key expires."""

    def is_current(member: Member) -> bool:
        if member.is_leader or sum(other.node == member.node for other in cluster.members) == 1:
            return True
        return bool(member.name == (patroni.node_status(member.node) or {}).get("patroni", {}).get("name", member.node))

    return replace(cluster, members=tuple(filter(is_current, cluster.members)))


def _sees_leader(patroni: Patroni, node: str) -> bool:
    """Return whether a node's Patroni sees a leader key, as it does if it has just won the leader race."""
    status = patroni.node_status(node)
    return status is not None and not status.get("cluster_unlocked")


def _second_primaries(
    node_reports: Mapping[str, NodeReport], leader: Member | None, system: str, patroni: Patroni, topology: Topology
) -> list[Problem]:
    """Name the nodes that accept writes, except for the instance that the package creates before Patroni is set up."""
    return [
        second_primary(node, leader, patroni.node_status(node) or {}, topology)
        for node, report in node_reports.items()
        if report.accepts_writes and (report.is_set_up or report.system == system)
    ]


def _why_leader_fails(
    leader: Member, running: list[str], patroni: Patroni, nodes: Runs, topology: Topology
) -> list[Problem]:
    """Return what the logs say about a member that holds the leader key but does not run as a primary."""
    if leader.node not in running or leader.role == "standby_leader" or present_end(_status(patroni, leader, topology)):
        return []
    failures = (why_it_fails(report, topology) for report in reports(nodes, [leader.node], topology).values())
    return [problem for problem in failures if problem]


def _unreadable_logs(node_reports: Mapping[str, NodeReport]) -> list[Problem]:
    """Return a problem for each running Patroni whose logs may have the cause but can't be read."""
    return [
        with_unreadable_logs(Problem("log-unreadable", node, tr("the cause may be on this node")), report)
        for node, report in node_reports.items()
        if report.unreadable and report.patroni_runs
    ]


def _why_not_all_follow(
    cluster: Cluster,
    leader: Member,
    by_node: Mapping[str, Member],
    running: list[str],
    patroni: Patroni,
    nodes: Runs,
    topology: Topology,
) -> list[Problem]:
    """Return the problems of the replicas, and of the running nodes that the cluster does not list."""
    before = _status(patroni, leader, topology)
    statuses = {node: patroni.node_status(node) or {} for node in running if node in by_node and node != leader.node}
    after = _status(patroni, leader, topology)
    not_streaming = _not_streaming(by_node, leader)
    doubted = [node for node, status in statuses.items() if is_in_doubt(status, before, after)]
    # A replica reports "streaming" while it requests WAL, even in vain, and the DCS keeps that for one HA loop cycle.
    without_sender = [node for node in statuses if after and by_node[node].name not in streamed_to(after)]
    suspects = not_streaming | {node: by_node[node] for node in (*doubted, *without_sender)}
    unlisted = [node for node in running if node not in by_node]
    if not suspects and not unlisted:
        return []
    node_reports = reports(nodes, [node for node in running if node in suspects or node in unlisted], topology)
    history: list[HistoryLine] = []
    leader_status = _status(patroni, leader, topology)  # after the reports, which have positions too
    system = str(leader_status.get("database_system_identifier", ""))
    present, foreign_wal_nodes = present_end(leader_status), set[str]()
    if present:
        leader = replace(leader, timeline=present[0].timeline)  # the DCS may be one HA loop cycle behind
        foreign_wal_nodes = with_foreign_wal(nodes, leader.node, present[0].timeline, node_reports, topology)
        history = leader_history(nodes, leader.node, present[0].timeline, topology)
    elif leader.role == "standby_leader":
        # It has no position of its own, and Patroni copies its history file to the DCS.
        with suppress_and_log(LabError):
            history = patroni.history(*running)
    reasons = (
        why_not_following(
            member,
            node,
            leader,
            node_reports.get(node),
            statuses.get(node, {}),
            [*history, *present],
            topology,
            system,
            has_foreign_wal=node in foreign_wal_nodes,
            receives_wal=member.name in streamed_to(leader_status),
        )
        for node, member in suspects.items()
    )
    missing = (
        why_not_listed(node, node_reports[node], patroni.node_status(node) or {}, system, topology)
        if node in node_reports
        else silent_node(node)
        for node in unlisted
    )

    def is_relevant(reason: Problem) -> bool:
        node = reason.node or ""
        report = node_reports.get(node)
        lacks_wal = node in without_sender and reason.kind == "wal-removed"
        # The DCS lists a member as it last was, until its key expires. Patroni may run outside its unit.
        has_exited = report is not None and not report.patroni_runs and not statuses.get(node)
        is_behind = node in not_streaming and not _has_followed(by_node[node], report, leader_status)
        return reason.diverged or is_behind or lacks_wal or has_exited

    writable = _second_primaries(node_reports, leader, system, patroni, topology)
    problems = list(dict.fromkeys([*writable, *filter(is_relevant, reasons), *filter(None, missing)]))
    # After a failover during these reads, the new leader and its replicas look diverged from the former one.
    if (writable or any(problem.diverged for problem in problems)) and patroni.known_leader() != leader.node:
        text = tr("it is no longer confirmed as the leader, so the others can't be compared with it: try again")
        return [Problem("leader-unconfirmed", leader.node, text, endangers_failover=True)]
    return problems


def _has_followed(member: Member, report: NodeReport | None, leader_status: Mapping[str, Any]) -> bool:
    """Return whether a replica streams on the leader's timeline. After a promotion, the DCS is one cycle behind."""
    if report is None or report.replayed is None:
        return False
    return (
        member.works
        and member.name in streamed_to(leader_status)
        and report.replayed[0] == leader_status.get("timeline")
    )


def _not_streaming(by_node: Mapping[str, Member], leader: Member) -> dict[str, Member]:
    """Return the replicas that the DCS does not list as streaming on the leader's timeline."""
    return {
        node: member
        for node, member in by_node.items()
        if not member.is_leader and (member.state != "streaming" or member.timeline != leader.timeline)
    }


def _status(patroni: Patroni, leader: Member, topology: Topology) -> dict[str, Any]:
    """Return the leader's own status; empty if it does not answer."""
    return (patroni.node_status(leader.node) if leader.node in topology.names else None) or {}


def _why_no_cluster(etcd: Etcd, nodes: Runs, states: Mapping[str, str], topology: Topology) -> list[Problem]:
    """Return why no Patroni lists the cluster: etcd's problems and, unless they halt Patroni, errors in its logs.

    Until the course has set Patroni up, the only problems are etcd's, and a node that does not answer.
    """
    running = [node for node in topology.postgres if states.get(node) == "running"]
    node_reports = reports(nodes, running, topology)
    silent = [silent_node(node) for node in running if node not in node_reports]
    if not any(report.is_set_up for report in node_reports.values()):
        return _why_etcd_fails_without_patroni(etcd, nodes, states, topology) + silent
    etcd_problems = why_etcd_fails(etcd, nodes, states, topology)
    if any(problem.halts_patroni for problem in etcd_problems):
        return etcd_problems + silent
    failing = (why_it_fails(report, topology) for report in node_reports.values())
    return [*etcd_problems, *silent, *([problem for problem in failing if problem] or _unreadable_logs(node_reports))]


def _why_etcd_fails_without_patroni(
    etcd: Etcd, nodes: Runs, states: Mapping[str, str], topology: Topology
) -> list[Problem]:
    """Return etcd's problems in chapter 03. Healing joins a member only to a cluster that has Patroni's keys."""
    if not any(states.get(node) == "running" for node in topology.etcd):
        return []  # it is unknown whether etcd is installed
    check = command_hint("check 03 --hint", topology.lab)
    return [
        replace(problem, remedy=check) if problem.kind == "etcd-removed" else problem
        for problem in why_etcd_fails(etcd, nodes, states, topology)
    ]


def _misnamed_members(cluster: Cluster, topology: Topology) -> list[Problem]:
    """Return a problem for each member not named after its node: chapters and incidents use the nodes' names."""
    return [
        Problem(
            "member-name",
            member.node,
            tr("its Patroni has the member name {member!r}", member=member.name),
            remedy=tr(
                "set name: {node} in /etc/patroni/{instance}.yml, then restart Patroni",
                node=member.node,
                instance=topology.instance,
            ),
            is_permanent=True,
        )
        for member in cluster.members
        if member.name != member.node
    ]


def _rest_refusals(patroni: Patroni, running: list[str]) -> list[Problem]:
    """Return a problem for each member whose REST API refuses changes from another member.

    Each member is queried with the credentials of the next one, in a ring. If all accept, the credentials are valid
    everywhere.
    """
    senders = running[1:] + running[:1]
    refusals = ((node, patroni.refusal(node, sender)) for node, sender in zip(running, senders, strict=True))
    return [
        Problem(
            "rest-protected",
            node,
            tr("the REST API refuses the requests of the other nodes ({why})", why=reason),
            remedy=rest_api_access_hint(reason),
            is_permanent=True,
        )
        for node, reason in refusals
        if reason
    ]
