"""Finds out why there is no leader: for each member the reason that prevents it, as far as it can be proved.

The conditions for a leader are in ``is_healthiest_node`` and ``_is_healthiest_node`` in patroni/ha.py (4.0.7).
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence

from labhelpers.common.command_hints import command_hint
from labhelpers.common.i18n import bytes_text, tr
from labhelpers.lab.cluster_state import Cluster, Member
from labhelpers.lab.diagnosis.members import NOT_STARTED, NOT_UP, SAID_WITHIN_SECONDS, STARTED_WITHIN_SECONDS
from labhelpers.lab.diagnosis.node_reports import LogLine, NodeReport
from labhelpers.lab.diagnosis.problem import Problem, joined
from labhelpers.lab.nodes.topology import Topology
from labhelpers.simulation.patroni_settings import Settings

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
    """``members``: the listed ones by their nodes. ``states``: LXC's of the nodes. ``sync_key``: Patroni's /sync.

    Returns one problem for each reason, with all members that it prevents from being leader. A member without any
    reason is left out: an election may be going on.
    """
    if cluster.paused:
        return [paused(cluster)]
    barred: dict[str, list[str]] = {}
    proofs: dict[str, tuple[str, LogLine]] = {}
    candidates = _synchronous(settings, sync_key)
    for node in topology.postgres:
        for reason, line in _bars(node, members.get(node), states, reports.get(node), settings, candidates):
            barred.setdefault(reason, []).append(node)
            if line:
                proofs.setdefault(reason, (node, line))
    free = [node for node in topology.postgres if not any(node in nodes for nodes in barred.values())]
    return [
        _told(reason, nodes, proofs.get(reason), settings, candidates or (), not free, topology)
        for reason, nodes in barred.items()
    ]


def paused(cluster: Cluster) -> Problem:
    return Problem(
        "paused",
        None,
        tr("the cluster is paused: Patroni promotes nobody and repairs nothing"),
        remedy=f"patronictl resume {cluster.scope}",
        lasts=True,
    )


def _bars(
    node: str, member: Member | None, states: Mapping[str, str], report: NodeReport | None, settings: Settings,
    candidates: Sequence[str] | None,
) -> list[tuple[str, LogLine | None]]:  # fmt: skip
    """The reasons why this member can't be leader, each with its log line, if any."""
    state = states.get(node, "absent")
    if state != "running":
        return [("node", None)]
    if report is not None and not report.patroni_runs:
        return [("patroni", None)]
    found: list[tuple[str, LogLine | None]] = []
    if member is not None:
        if not member.may_lead:
            found.append(("nofailover", None))
        if candidates is not None and member.name not in candidates:
            found.append(("sync", None))
        if member.state not in NOT_UP and (member.lag_bytes or 0) > settings.maximum_lag_bytes:
            found.append(("lag", None))
    if report is None:
        return found
    if member is not None and member.state in NOT_UP:
        found.append(("postgres", report.find(NOT_STARTED, STARTED_WITHIN_SECONDS)))
    for reason, words in (("lag", _TOO_FAR_BEHIND), ("timeline", _OLD_TIMELINE), ("watchdog", _WATCHDOG)):
        line = report.find(words, SAID_WITHIN_SECONDS)
        if line:
            found = [each for each in found if each[0] != reason]
            found.append((reason, line))
    return found


def _synchronous(settings: Settings, sync_key: str | None) -> list[str] | None:
    """The only members that may be promoted in synchronous mode; None: all."""
    if settings.synchronous != "on":
        return None  # in quorum mode any member that has enough votes may
    try:
        sync = json.loads(sync_key or "")
    except ValueError:
        return None
    if not isinstance(sync, Mapping) or not isinstance(sync.get("leader"), str):
        return None  # it was never active: Patroni chooses as without it
    standby = sync.get("sync_standby")
    return [sync["leader"], *(standby.split(",") if isinstance(standby, str) and standby else ())]


def _told(
    reason: str, nodes: Sequence[str], proof: tuple[str, LogLine] | None, settings: Settings,
    candidates: Sequence[str], all_barred: bool, topology: Topology,
) -> Problem:  # fmt: skip
    who, may, limit = joined(nodes), " / ".join(candidates), bytes_text(settings.maximum_lag_bytes)
    text = {
        "node": tr("the node does not run: {who}", who=who),
        "patroni": tr("Patroni does not run: {who}", who=who),
        "nofailover": tr("a tag forbids it (nofailover, or failover_priority 0): {who}", who=who),
        "sync": tr("synchronous mode allows only those in /sync ({may}), and these are not: {who}", may=may, who=who),
        "lag": tr("further behind than maximum_lag_on_failover ({limit}): {who}", limit=limit, who=who),
        "postgres": tr("PostgreSQL does not run: {who}", who=who),
        "timeline": tr("on an old timeline (check_timeline): {who}", who=who),
        "watchdog": tr("no usable watchdog: {who}", who=who),
    }[reason]
    file, unit = topology.patroni_config, topology.patroni_unit
    remedy = {
        "node": command_hint("heal", topology.lab),
        "patroni": f"systemctl start {unit}",
        "nofailover": tr(
            "on {node}, remove this tag from {file}, then: systemctl reload {unit}",
            node=nodes[0],
            file=file,
            unit=unit,
        ),
        "sync": tr("bring {may} back; patronictl failover to another may lose commits", may=may),
        "lag": tr("bring the former leader back, or accept the loss: patronictl failover"),
    }.get(reason, "")
    log, line = (f"{proof[0]}, {proof[1].log}", proof[1].text) if proof else ("", "")
    return Problem(
        f"no-leader-{reason}", None,
        tr("there is no leader. {why}", why=text[0].upper() + text[1:]),
        log, line, remedy, lasts=all_barred, bars=True,
    )  # fmt: skip
