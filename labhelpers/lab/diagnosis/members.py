"""Finds out why a member does not follow the leader: the first reason that can be proved, from cause to consequence.

The messages are those of PostgreSQL 17 (src/backend/access/transam/xlogrecovery.c, src/backend/replication/walsender.c
and walreceiver.c) and of Patroni 4.0 (patroni/postgresql/rewind.py, patroni/ha.py).
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from labhelpers.common.errors import quoted
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.common.tls_errors import tls_remedy
from labhelpers.lab.clients.patroni_responses import HistoryLine
from labhelpers.lab.cluster import WRITABLE_ROLES, Member
from labhelpers.lab.diagnosis.log_messages import known_problem, patroni_stopped, with_unreadable_logs
from labhelpers.lab.diagnosis.node_reports import LogLine, NodeReport, Position
from labhelpers.lab.diagnosis.problem import Problem, lsn_text
from labhelpers.lab.diagnosis.remedies import connection_remedy
from labhelpers.lab.nodes.topology import Topology

MAX_START_AGE_SECONDS = 90.0
"""The age at which a line about a failed start of PostgreSQL is out of date: Patroni may retry late."""

DIVERGED = re.compile(
    r"requested starting point \S+ is ahead of the WAL flush position"
    r"|requested starting point \S+ on timeline \d+ is not in this server's history"
    r"|new timeline \d+ forked off current database system timeline \d+ before current recovery point"
    r"|requested timeline \d+ is not a child of this server's history"
    r"|requested timeline \d+ does not contain minimum recovery point"
    r"|highest timeline \d+ of the primary is behind recovery timeline"
    r"|Failed to rewind from healthy primary"
)
"""Messages that may explain a divergence. They never prove one: a line may be old, or about another member."""
NOT_REWOUND = re.compile(r"pg_rewind: (error|fatal): ")
NO_REWIND_LOGIN = re.compile(r"psycopg.*(authentication failed|no password supplied|pg_hba\.conf|permission denied)")
"""Patroni asks the leader, as the rewind user, whether a rewind is needed."""
OTHER_SYSTEM = re.compile(r"system ID mismatch|database system identifier differs between the primary and standby")
WAL_REMOVED = re.compile(r"requested WAL segment \S+ has already been removed")
NOT_CONNECTED = re.compile(r"could not connect to the primary server")
NOT_COPIED = re.compile(r"^pg_basebackup: error: ")
NOT_STREAMED = re.compile(r"could not (start WAL streaming|receive data from WAL stream)")
NOT_STARTED = re.compile(
    r"(FATAL|PANIC): (?! *(the database system is|terminating |sorry, too many|no pg_hba|password|could not connect|"
    r"could not receive|could not send|could not start WAL|(role|database) \"|pg_hba.conf rejects|"
    r"\w+ authentication failed|permission denied (for|to)|remaining connection|too many conn|connection (to|requires)|"
    r"unsupported frontend|canceling authentication))"
)
SHUTDOWN_REQUEST = re.compile(r"received \w+ shutdown request")
NOT_READ = re.compile(
    r"invalid magic number|invalid record length(?!.*got 0)|invalid resource manager|incorrect prev-link"
    r"|unexpected pageaddr|incorrect resource manager data checksum|contrecord"
)
"""Messages at the point where PostgreSQL can't read its WAL any further (src/backend/access/transam/xlogreader.c); a
length of 0 is its usual end."""
END_OF_WAL = re.compile(NOT_READ.pattern + "|invalid record length")
NO_SPACE = re.compile("No space left on device")
BUSY = {
    "creating replica": LazyText("it is being copied from the leader: give it time"),
    "starting": LazyText("its PostgreSQL is still starting, and replays its WAL first: give it time"),
}
"""States that end without help."""
BUSY["restarting"] = BUSY["starting"]
NOT_UP = ("start failed", "restart failed", "stopped", "starting", "crashed", "stop failed", "restarting")
_NOT_ABOUT_ETCD = frozenset({"own-login", "password", "pre-promote"})
"""Known errors that do not keep a member out of the cluster's list."""
_NOT_ABOUT_STREAMING = frozenset(
    {
        "certificate",
        "etcd-login",
        "etcd-unreached",
        "password",
        "pre-promote",
        "waits-for-bootstrap",
        "other-system",
    }
)
"""Known errors that a running, listed Patroni may log although its PostgreSQL could stream."""


def why_not_following(
    member: Member,
    node: str,
    leader: Member,
    report: NodeReport | None,
    status: Mapping[str, Any],
    history: Sequence[HistoryLine],
    topology: Topology,
    system: str = "",
    *,
    has_foreign_wal: bool = False,
    receives_wal: bool = False,
) -> Problem:
    """Return the first provable reason why a member does not stream from the leader.

    Args:
        report: The node's report, or None if the node does not answer.
        status: The answer of the node's own Patroni to ``GET /patroni``; empty if there is none.
        history: The leader's timelines, including the present one with its end so far.
        system: The system identifier of the leader's data; empty if unknown.
        has_foreign_wal: Whether the member has replayed WAL that the leader does not have.
        receives_wal: Whether the leader streamed to the member after the report. Its failed attempts are then over.

    Returns:
        The problem. Its kind is ``not-following`` if no more specific reason can be proved.
    """
    if report is None:
        return Problem("node-silent", node, tr("{state}, and the node does not answer", state=member.state))
    if _has_other_system_id(report, system):
        return _other_system(node, report.find(OTHER_SYSTEM, math.inf))
    if not report.patroni_runs:
        return patroni_stopped(report, topology)
    is_writable = status.get("role") in WRITABLE_ROLES and status.get("state") == "running"
    positions = _positions(report, leader.timeline)
    outside = [place for place in positions if not is_writable and _is_outside(*place, history, leader.timeline)]
    timelines = _timelines(member, leader, next(iter(outside or positions), None), history, has_foreign_wal)
    if outside or has_foreign_wal or report.is_cut:
        line = report.find_current(DIVERGED)
        line = line or (report.find_current(END_OF_WAL) if has_foreign_wal else None)
        text = tr("it has diverged from the leader: {timelines}", timelines=timelines)
        if report.is_cut:
            text = tr("its data is incomplete, because a rewind or a base backup was interrupted")
        remedy = tr(
            "{heal} keeps its old data and copies the leader; patronictl reinit {scope} {member} deletes the old data",
            heal=command_hint("heal", topology.lab),
            scope=topology.scope,
            member=member.name,
        )
        if cause := report.find_current(NO_REWIND_LOGIN) or report.find_current(NOT_REWOUND, math.inf):
            text += tr(
                ". Patroni's rewind fails, and a copy will not correct that: {error}", error=_rewind_error(cause)
            )
        return replace(_problem("diverged", node, text, line, remedy), diverged=True)
    if is_writable:
        return second_primary(node, leader, status, topology)
    if not receives_wal and (problem := _why_not_streaming(member, leader, report, timelines, topology)):
        return problem
    if receives_wal and (problem := known_problem(report, topology, _NOT_ABOUT_STREAMING)):
        return problem
    if member.state in BUSY:
        return with_unreadable_logs(Problem("busy", node, str(BUSY[member.state])), report)
    if status.get("replication_state") == "streaming" and member.state != "streaming":
        text = tr("its Patroni reports that it streams, but the DCS still lists it as {state}", state=member.state)
        return Problem("not-following", node, text)
    if receives_wal:
        text = tr(
            "{leader} streams to it, but the DCS lists it as {state}; {timelines}",
            leader=leader.name,
            state=member.state,
            timelines=timelines,
        )
        return with_unreadable_logs(_problem("not-following", node, text, report.find_current(NOT_READ)), report)
    text = tr(
        "{state}, not streaming from {leader}; {timelines}", state=member.state, leader=leader.name, timelines=timelines
    )
    line = report.find_current(NOT_STREAMED) or report.find_current(NOT_READ)
    return with_unreadable_logs(_problem("not-following", node, text, line), report)


def _rewind_error(line: LogLine) -> str:
    """Return the last message in a line, which is the server's or pg_rewind's own."""
    return quoted(re.split(r"FATAL: |failed: |(?=pg_rewind: )", line.text)[-1])


def second_primary(node: str, leader: Member | None, status: Mapping[str, Any], topology: Topology) -> Problem:
    """Describe a node that accepts writes and is not the leader.

    Args:
        leader: The cluster's leader, or None if there is none.
        status: The answer of the node's own Patroni to ``GET /patroni``; empty if there is none.

    Returns:
        The problem; only a warning if the node's Patroni runs another cluster, which may be intended.
    """
    scope = str(status.get("patroni", {}).get("scope", topology.scope))
    if scope != topology.scope:
        text = tr("it accepts writes as a member of another cluster, {scope}", scope=quoted(scope))
    elif leader is None:
        text = tr("it accepts writes, although it does not hold the leader key")
    else:
        text = tr(
            "it accepts writes too, although {leader} is the leader: what is written there will be lost",
            leader=leader.name,
        )
    is_other = scope != topology.scope
    return Problem("second-primary", node, text, is_warning=is_other, endangers_failover=not is_other)


def _why_not_streaming(
    member: Member, leader: Member, report: NodeReport, timelines: str, topology: Topology
) -> Problem | None:
    """Return the problem that the tags or the logs show, for a replica that is not proved to have diverged."""
    node, unit = report.node, topology.patroni_unit
    if line := report.find_current(NO_SPACE):
        text = tr("its disk is full, so it can't receive WAL from the leader")
        return _permanent(
            "disk-full", node, text, line, tr("free disk space (df -h); replication then resumes by itself")
        )
    if not member.may_stream:
        text = tr("it does not stream because it has the tag nostream; its data is intact")
        remedy = tr(
            "on {node}, remove this tag from {file}, then: systemctl reload {unit}",
            node=node,
            file=topology.patroni_config,
            unit=unit,
        )
        return _permanent("nostream", node, text, None, remedy)
    # Of these messages, only the latest is the present state.
    attempts = {pattern: report.find_current(pattern) for pattern in (DIVERGED, WAL_REMOVED, NOT_CONNECTED, NOT_COPIED)}
    latest = min(filter(None, attempts.values()), key=lambda attempt: attempt.age_seconds, default=None)
    reinit = tr(
        "copy its data directory if you may need it, check that pg_basebackup from {leader} works there, then: "
        "patronictl reinit {scope} {member}",
        leader=leader.name,
        scope=topology.scope,
        member=member.name,
    )
    if latest and latest is attempts[WAL_REMOVED]:
        text = tr("it lacks WAL that the leader no longer has. It has not diverged, and only a copy repairs it")
        return _permanent("wal-removed", node, text, latest, reinit)
    if latest and latest is attempts[DIVERGED]:
        text = tr(
            "its log suggests that it has diverged, but its position does not prove it: {timelines}",
            timelines=timelines,
        )
        return _problem("divergence-unproved", node, text, latest, tr("if this lasts, {remedy}", remedy=reinit))
    if latest and latest is attempts[NOT_COPIED]:
        text = tr("copying the leader {leader} fails", leader=leader.name)
        return _problem("copy-failed", node, text, latest, connection_remedy(latest.text, leader.name, topology))
    if problem := known_problem(report, topology, _NOT_ABOUT_STREAMING):
        return problem
    if member.state in NOT_UP and (line := failed_start_line(report)):
        text = tr("its PostgreSQL does not start; its data is left as it is")
        return _permanent("start-failed", node, text, line, tls_remedy(line.text) or _start_remedy(topology.scope))
    if latest:
        text = tr("it can't connect to the leader {leader}", leader=leader.name)
        return _problem("cannot-connect", node, text, latest, connection_remedy(latest.text, leader.name, topology))
    return None


def _problem(kind: str, node: str, text: str, line: LogLine | None, remedy: str = "") -> Problem:
    return Problem(kind, node, text, line.log if line else "", line.quote if line else "", remedy)


def _permanent(kind: str, node: str, text: str, line: LogLine | None, remedy: str) -> Problem:
    return replace(_problem(kind, node, text, line, remedy), is_permanent=True)


def failed_start_line(report: NodeReport) -> LogLine | None:
    """Find the reason why a member's PostgreSQL did not start.

    Returns:
        The latest fatal error of the server since its last shutdown request and Patroni's last start, or None.
    """
    shutdown_line = report.find(SHUTDOWN_REQUEST, MAX_START_AGE_SECONDS)
    return report.find_current(NOT_STARTED, shutdown_line.age_seconds if shutdown_line else MAX_START_AGE_SECONDS)


def _start_remedy(scope: str) -> str:
    """Return the remedy for a failed start, which Patroni retries by itself in each HA loop cycle."""
    return tr(
        "correct the error in this log line (for a setting: in the node's file that has it, or with patronictl "
        "edit-config {scope}); Patroni then starts PostgreSQL by itself",
        scope=scope,
    )


def why_not_listed(
    node: str, report: NodeReport, status: Mapping[str, Any], system: str, topology: Topology
) -> Problem | None:
    """Return why the cluster does not list a node that has a member's data, or whose Patroni fails.

    Args:
        status: The answer of the node's own Patroni to ``GET /patroni``; empty if there is none.
        system: The system identifier of the leader's data; empty if unknown.

    Returns:
        The problem, or None if the node has never been a member or has left the cluster.
    """
    patroni_info = status.get("patroni")
    if isinstance(patroni_info, Mapping) and patroni_info.get("scope") not in (None, topology.scope):
        return None  # intentionally a member of another cluster
    is_enabled = report.enabled in ("enabled", "masked")  # otherwise it is not set up yet
    if system and report.system and report.system != system:
        return _other_system(node, report.find(OTHER_SYSTEM, math.inf)) if is_enabled else None
    has_members_data = bool(system and report.system)
    if not report.patroni_runs:
        return (
            patroni_stopped(report, topology)
            if has_members_data or (is_enabled and report.active == "failed")
            else None
        )
    if problem := known_problem(report, topology, _NOT_ABOUT_ETCD):
        return problem
    if not has_members_data:
        return None
    text = tr("its Patroni runs, but the cluster does not list it")
    return with_unreadable_logs(
        Problem("not-listed", node, text, remedy=f"journalctl -u {topology.patroni_unit} -n 20"), report
    )


def _has_other_system_id(report: NodeReport, system: str) -> bool:
    """Return whether the data is another cluster's, by its identifier or, if that is unknown, by a recent log line."""
    if system and report.system:
        return report.system != system
    return report.find_current(OTHER_SYSTEM) is not None


def _other_system(node: str, line: LogLine | None) -> Problem:
    text = tr("its data belongs to another PostgreSQL instance, and Patroni never overwrites it")
    remedy = tr("stop its PostgreSQL, move its data directory away, then start its Patroni: it copies the leader")
    return _permanent("other-system", node, text, line, remedy)


def _positions(report: NodeReport, leader_timeline: int | None) -> list[Position]:
    """Return the positions that a node's PostgreSQL and its control file report, latest first.

    A minimum recovery point on the leader's timeline is left out: ``pg_rewind`` sets it to the leader's insert
    position, which may be beyond the WAL that the leader has written out.
    """
    minimum = report.minimum_recovery_point
    in_control = [report.checkpoint, None if minimum and minimum[0] == leader_timeline else minimum]
    return sorted(filter(None, [report.replayed, *in_control]), reverse=True)


def _is_outside(timeline: int, position: int, history: Sequence[HistoryLine], leader_timeline: int | None) -> bool:
    """Return whether a position is beyond the end of its timeline in the leader's history, or on another timeline."""
    ends = {line.timeline: line.lsn for line in history}
    if timeline in ends:
        return position > ends[timeline]
    # Every history begins with timeline 1. Without both ends, this one is incomplete.
    return leader_timeline is not None and leader_timeline in ends and (timeline > leader_timeline or 1 in ends)


def _timelines(
    member: Member, leader: Member, place: Position | None, history: Sequence[HistoryLine], has_foreign_wal: bool
) -> str:
    """Return a comparison of the member's timeline and position (``place``) with the leader's, in words.

    For example: ``timeline 2 at 0/5000060; pg-2 leads on timeline 3, which left 2 at 0/4000000``.
    """
    timeline, position = place or (member.timeline, None)
    position_text = tr(" at {position}", position=lsn_text(position)) if position else ""
    if has_foreign_wal:
        position_text += tr(", where the leader's WAL differs")
    own_part = f"timeline {timeline or '?'}{position_text}"
    leader_part = tr("{leader} leads on timeline {timeline}", leader=leader.name, timeline=leader.timeline or "?")
    end = {line.timeline: line.lsn for line in history}.get(timeline or 0)
    if end is not None and timeline == leader.timeline:
        leader_part += tr(" too, at {end}", end=lsn_text(end))
    elif end is not None:
        leader_part += tr(", and timeline {timeline} ended at {end}", timeline=timeline, end=lsn_text(end))
    return tr("{own_part}; {lead}", own_part=own_part, lead=leader_part)
