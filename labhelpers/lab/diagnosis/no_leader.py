"""Finds out why a cluster has no leader: the provable reasons that keep each member from being promoted.

The conditions for a leader are in ``is_healthiest_node`` and ``_is_healthiest_node`` in patroni/ha.py (4.0.7).
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from labhelpers.common.i18n import bytes_text, tr
from labhelpers.common.patroni.settings import Settings
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.cluster import Cluster, Member
from labhelpers.lab.diagnosis.members import NOT_UP, failed_start_line
from labhelpers.lab.diagnosis.node_reports import LogLine, NodeReport
from labhelpers.lab.diagnosis.problem import Problem, joined
from labhelpers.lab.diagnosis.start_order import sync_members
from labhelpers.lab.nodes.topology import Topology

_TOO_FAR_BEHIND = re.compile("My wal position exceeds maximum replication lag")
_OLD_TIMELINE = re.compile(r"My timeline \d+ is behind last known cluster timeline|Can not figure out my timeline")
_WATCHDOG = re.compile("Watchdog device is not usable|watchdog could not be activated")


def why_nobody_leads(
    cluster: Cluster,
    members: Mapping[str, Member],
    states: Mapping[str, str],
    reports: Mapping[str, NodeReport],
    settings: Settings,
    sync_key: str | None,
    topology: Topology,
) -> list[Problem]:
    """Return the reasons why no member becomes the leader.

    Args:
        members: Its members, by node name.
        states: The container state of each node, by name.
        reports: The reports of the nodes that answer, by name.
        sync_key: The value of Patroni's ``/sync`` key, or None if there is none.

    Returns:
        One problem for each reason, naming all members to which it applies. Members without any reason are left out,
        because a leader race may be going on.
    """
    if cluster.paused:
        return [paused(cluster)]
    nodes_by_reason: dict[str, list[str]] = {}
    proofs: dict[str, tuple[str, LogLine]] = {}
    # In quorum mode, any member that has enough votes may be promoted.
    candidates = sync_members(sync_key) if settings.synchronous == "on" else []
    for node in topology.postgres:
        for reason, line in _obstacles(node, members.get(node), states, reports.get(node), settings, candidates):
            nodes_by_reason.setdefault(reason, []).append(node)
            if line:
                proofs.setdefault(reason, (node, line))
    eligible = [node for node in topology.postgres if not any(node in nodes for nodes in nodes_by_reason.values())]
    return [
        _problem_for(reason, nodes, proofs.get(reason), settings, candidates, not eligible, topology)
        for reason, nodes in nodes_by_reason.items()
    ]


def paused(cluster: Cluster) -> Problem:
    """Describe a cluster that is in maintenance mode."""
    return Problem(
        "paused",
        None,
        tr("the cluster is paused: Patroni promotes nobody and repairs nothing"),
        remedy=f"patronictl resume {cluster.scope}",
        is_permanent=True,
    )


def _obstacles(
    node: str,
    member: Member | None,
    states: Mapping[str, str],
    report: NodeReport | None,
    settings: Settings,
    candidates: Sequence[str],
) -> list[tuple[str, LogLine | None]]:
    """Return the reasons why a member can't be the leader, each with its log line, if any."""
    state = states.get(node, "absent")
    if state != "running":
        return [("node", None)]
    if report is not None and not report.patroni_runs:
        return [("patroni", None)]
    reasons: list[tuple[str, LogLine | None]] = []
    if member is not None:
        if not member.may_lead:
            reasons.append(("nofailover", None))
        if candidates and member.name not in candidates:
            reasons.append(("sync", None))
        if member.state not in NOT_UP and (member.lag_bytes or 0) > settings.maximum_lag_bytes:
            reasons.append(("lag", None))
    if report is None:
        return reasons
    if member is not None and member.state in NOT_UP:
        reasons.append(("postgres", failed_start_line(report)))
    for reason, pattern in (("lag", _TOO_FAR_BEHIND), ("timeline", _OLD_TIMELINE), ("watchdog", _WATCHDOG)):
        line = report.find_current(pattern)
        if line:
            reasons = [entry for entry in reasons if entry[0] != reason]
            reasons.append((reason, line))
    return reasons


def _problem_for(
    reason: str,
    nodes: Sequence[str],
    proof: tuple[str, LogLine] | None,
    settings: Settings,
    candidates: Sequence[str],
    none_is_eligible: bool,
    topology: Topology,
) -> Problem:
    node_list = joined(nodes)
    candidate_list = " / ".join(candidates)
    limit = bytes_text(settings.maximum_lag_bytes)
    text = {
        "node": tr("the node does not run: {who}", who=node_list),
        "patroni": tr("Patroni does not run: {who}", who=node_list),
        "nofailover": tr("a tag forbids the promotion (nofailover, or failover_priority 0): {who}", who=node_list),
        "sync": tr(
            "synchronous mode allows only those in /sync ({may}), and these are not: {who}",
            may=candidate_list,
            who=node_list,
        ),
        "lag": tr("further behind than maximum_lag_on_failover ({limit}): {who}", limit=limit, who=node_list),
        "postgres": tr("PostgreSQL does not run: {who}", who=node_list),
        "timeline": tr("on an old timeline (check_timeline): {who}", who=node_list),
        "watchdog": tr("no usable watchdog: {who}", who=node_list),
    }[reason]
    file, unit = topology.patroni_config, topology.patroni_unit
    remedy = {
        "node": command_hint("heal", topology.lab),
        "patroni": f"systemctl start {unit}",
        "nofailover": tr(
            "on {node}, remove this tag from {file}, then: systemctl reload {unit}", node=nodes[0], file=file, unit=unit
        ),
        "sync": tr("bring {may} back; patronictl failover to another may lose commits", may=candidate_list),
        "lag": tr("bring the former leader back, or accept the loss: patronictl failover"),
    }.get(reason, "")
    log, line = (f"{proof[0]}, {proof[1].log}", proof[1].quote) if proof else ("", "")
    return Problem(
        f"no-leader-{reason}",
        None,
        tr("there is no leader. {why}", why=text[0].upper() + text[1:]),
        log,
        line,
        remedy,
        is_permanent=none_is_eligible,
        prevents_leader=True,
    )
