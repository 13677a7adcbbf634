"""Finds out why a member does not follow the leader: the first reason that can be proved, from cause to consequence.

The messages are those of PostgreSQL 17 (src/backend/access/transam/xlogrecovery.c, src/backend/replication/walsender.c
and walreceiver.c) and of Patroni 4.0 (patroni/postgresql/rewind.py, patroni/ha.py).
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from typing import Any

from labhelpers.common.i18n import LazyText, tr
from labhelpers.lab.clients.patroni_responses import HistoryLine, integer
from labhelpers.lab.cluster_state import WRITABLE_ROLES, Member
from labhelpers.lab.diagnosis.node_reports import LogLine, NodeReport
from labhelpers.lab.diagnosis.problem import Problem, lsn_text

MAX_LINE_AGE_SECONDS = 25.0
"""The age at which a log line is out of date. While an error persists, PostgreSQL repeats it every 5 s
(wal_retrieve_retry_interval), and Patroni in each HA loop cycle (10 s)."""
MAX_START_AGE_SECONDS = 90.0
"""The same limit for lines about a failed start of PostgreSQL, which Patroni may retry late."""

DIVERGED = re.compile(
    r"requested starting point \S+ is ahead of the WAL flush position"
    r"|requested starting point \S+ on timeline \d+ is not in this server's history"
    r"|new timeline \d+ forked off current database system timeline \d+ before current recovery point"
    r"|requested timeline \d+ is not a child of this server's history"
    r"|requested timeline \d+ does not contain minimum recovery point"
    r"|highest timeline \d+ of the primary is behind recovery timeline"
    r"|Failed to rewind from healthy primary"
)
OTHER_SYSTEM = re.compile(r"system ID mismatch|database system identifier differs between the primary and standby")
WAL_REMOVED = re.compile(r"requested WAL segment \S+ has already been removed")
NOT_CONNECTED = re.compile(r"could not connect to the primary server")
NOT_STARTED = re.compile(
    r"(FATAL|PANIC): (?! *(the database system is|terminating |sorry, too many|no pg_hba|password|could not connect|"
    r"could not receive|could not send|could not start WAL))"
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
FAILED = re.compile(r"\b(FATAL|PANIC|ERROR): ")
BUSY = {
    "creating replica": LazyText("it is being copied from the leader: give it time"),
    "starting": LazyText("its PostgreSQL is still starting, and replays its WAL first: give it time"),
}
"""States that end without help."""
BUSY["restarting"] = BUSY["starting"]
NOT_UP = ("start failed", "restart failed", "stopped", "starting", "crashed", "stop failed", "restarting")


def why_not_following(
    member: Member,
    node: str,
    leader: Member,
    report: NodeReport | None,
    status: Mapping[str, Any],
    history: Sequence[HistoryLine],
    scope: str,
    system: str = "",
    *,
    has_foreign_wal: bool = False,
) -> Problem:
    """Return the first provable reason why a member does not stream from the leader.

    Args:
        member: The member, as the DCS lists it.
        node: The name of its node.
        leader: The cluster's leader.
        report: The node's report, or None if the node does not answer.
        status: The answer of the node's own Patroni to ``GET /patroni``; empty if there is none.
        history: The leader's timelines, including the present one with its end so far.
        scope: The cluster's name.
        system: The system identifier of the leader's data; empty if unknown.
        has_foreign_wal: Whether the member has replayed WAL that the leader does not have.

    Returns:
        The problem. Its kind is ``not-following`` if no more specific reason can be proved.
    """
    timelines = _timelines(member, leader, report, status, history, has_foreign_wal)
    file = f"/etc/patroni/{scope}.yml"
    if report is None:
        return Problem("node-silent", node, tr("{state}, and the node does not answer", state=member.state))
    if _has_other_system_id(report, system):
        return _other_system(node, report.find(OTHER_SYSTEM, math.inf))
    if not report.patroni_runs:
        return patroni_stopped(node, report, scope)
    for line, make_problem in (
        (report.find(DIVERGED, MAX_LINE_AGE_SECONDS), _diverged),
        (report.find(WAL_REMOVED, MAX_LINE_AGE_SECONDS), _wal_removed),
    ):
        if line:
            return make_problem(member, node, line, timelines, scope)
    if _beyond_end(report, status, history):
        return _diverged(member, node, None, timelines, scope)
    if has_foreign_wal:
        return _diverged(member, node, report.find(END_OF_WAL, MAX_LINE_AGE_SECONDS), timelines, scope)
    if status.get("role") in WRITABLE_ROLES and status.get("state") == "running":
        return Problem(
            "second-primary",
            node,
            tr(
                "it accepts writes too, although {leader} is the leader: what is written there will be lost",
                leader=leader.name,
            ),
        )
    if line := report.find(NO_SPACE, MAX_LINE_AGE_SECONDS):
        return Problem(
            "disk-full",
            node,
            tr("its disk is full, so that it can take nothing more from the leader"),
            line.log,
            line.text,
            tr("free some room (df -h); it then goes on by itself"),
            is_permanent=True,
        )
    if not member.may_stream:
        return Problem(
            "nostream",
            node,
            tr("it does not stream because it has the tag nostream; its data is intact"),
            remedy=tr(
                "on {node}, remove nostream from {file}, then: systemctl reload patroni@{scope}",
                node=node,
                file=file,
                scope=scope,
            ),
            is_permanent=True,
        )
    if member.state in NOT_UP and (line := _failed_start(report)):
        return Problem(
            "start-failed",
            node,
            tr("its PostgreSQL does not start; its data is left as it is"),
            line.log,
            line.text,
            _start_remedy(scope),
            is_permanent=True,
        )
    if member.state in BUSY:
        return Problem("busy", node, str(BUSY[member.state]))
    if line := report.find(NOT_CONNECTED, MAX_LINE_AGE_SECONDS):
        return Problem(
            "cannot-connect",
            node,
            tr("it can't connect to the leader {leader}", leader=leader.name),
            line.log,
            line.text,
            _login_remedy(line.text, leader, file),
        )
    last_error = report.find(NOT_READ, MAX_LINE_AGE_SECONDS) or report.find(FAILED, MAX_LINE_AGE_SECONDS)
    return Problem(
        "not-following",
        node,
        tr(
            "{state}, not streaming from {leader}; {timelines}",
            state=member.state,
            leader=leader.name,
            timelines=timelines,
        ),
        last_error.log if last_error else "",
        last_error.text if last_error else "",
    )


def _failed_start(report: NodeReport) -> LogLine | None:
    """Return the line that says why PostgreSQL did not start, ignoring lines before the last shutdown request."""
    shutdown_line = report.find(SHUTDOWN_REQUEST, MAX_START_AGE_SECONDS)
    return report.find(NOT_STARTED, shutdown_line.age_seconds if shutdown_line else MAX_START_AGE_SECONDS)


def _start_remedy(scope: str) -> str:
    """Return the remedy for a failed start, which Patroni retries by itself in each HA loop cycle."""
    return tr(
        "correct what this line names (a setting: patronictl edit-config {scope}); Patroni then starts it by itself",
        scope=scope,
    )


def _login_remedy(line: str, leader: Member, file: str) -> str:
    if "no pg_hba.conf entry" in line or "authentication failed" in line or "no password supplied" in line:
        return tr(
            "compare postgresql.authentication.replication in {file} with the role on {leader}, and postgresql.pg_hba "
            "in patronictl show-config",
            file=file,
            leader=leader.name,
        )
    return tr(
        "on {leader}, compare postgresql.connect_address in {file} with the port on which PostgreSQL listens: ss -ltn",
        leader=leader.name,
        file=file,
    )


def patroni_stopped(node: str, report: NodeReport, scope: str) -> Problem:
    """Describe a Patroni service that does not run.

    Args:
        node: The name of its node.
        report: The node's report, which has the state of the systemd unit.
        scope: The cluster's name, which is part of the unit's name.

    Returns:
        The problem, with the command that starts the unit and, if necessary, unmasks it.
    """
    unit = f"patroni@{scope}"
    if report.enabled == "masked":
        return Problem(
            "patroni-stopped",
            node,
            tr("Patroni does not run and can't be started: systemd has it masked"),
            remedy=f"systemctl unmask {unit}; systemctl enable --now {unit}",
            is_permanent=True,
        )
    return Problem(
        "patroni-stopped",
        node,
        tr("Patroni does not run ({active})", active=report.active),
        remedy=f"systemctl start {unit}",
        is_permanent=True,
    )


def why_not_listed(node: str, report: NodeReport, status: Mapping[str, Any], system: str, scope: str) -> Problem | None:
    """Return why the cluster does not list a node that has a member's data.

    Args:
        node: The node's name.
        report: The node's report.
        status: The answer of the node's own Patroni to ``GET /patroni``; empty if there is none.
        system: The system identifier of the leader's data; empty if unknown.
        scope: The cluster's name.

    Returns:
        The problem, or None if the node has never been a member or has left the cluster.
    """
    patroni_info = status.get("patroni")
    if isinstance(patroni_info, Mapping) and patroni_info.get("scope") not in (None, scope):
        return None  # intentionally a member of another cluster
    if not system or report.system != system:
        enabled = report.enabled in ("enabled", "masked")  # otherwise it is not set up yet
        return (
            _other_system(node, report.find(OTHER_SYSTEM, math.inf)) if system and report.system and enabled else None
        )
    if not report.patroni_runs:
        return patroni_stopped(node, report, scope)
    last_error = report.find(FAILED, MAX_START_AGE_SECONDS)
    return Problem(
        "not-listed",
        node,
        tr("its Patroni runs, but the cluster does not list it: perhaps it can't reach etcd"),
        last_error.log if last_error else "",
        last_error.text if last_error else "",
        f"journalctl -u patroni@{scope} -n 20",
    )


def _diverged(member: Member, node: str, line: LogLine | None, timelines: str, scope: str) -> Problem:
    return Problem(
        "diverged",
        node,
        tr("it has diverged from the leader: {timelines}", timelines=timelines),
        line.log if line else "",
        line.text if line else "",
        f"patronictl reinit {scope} {member.name}",
        diverged=True,
    )


def _wal_removed(member: Member, node: str, line: LogLine, timelines: str, scope: str) -> Problem:
    """Return the problem of WAL that the leader has removed. This is no divergence, so healing deletes no data."""
    return Problem(
        "wal-removed",
        node,
        tr("it lacks WAL that the leader no longer has. It has not diverged, and only a copy repairs it"),
        line.log,
        line.text,
        f"patronictl reinit {scope} {member.name}",
        is_permanent=True,
    )


def _has_other_system_id(report: NodeReport, system: str) -> bool:
    """Return whether the data is another cluster's, by its identifier or, if that is unknown, by a recent log line."""
    if system and report.system:
        return report.system != system
    return report.find(OTHER_SYSTEM, MAX_LINE_AGE_SECONDS) is not None


def _other_system(node: str, line: LogLine | None) -> Problem:
    return Problem(
        "other-system",
        node,
        tr("its data belongs to another PostgreSQL instance, and Patroni never overwrites it"),
        line.log if line else "",
        line.text if line else "",
        tr("move its data directory away, then start its Patroni: it copies the leader"),
        is_permanent=True,
    )


def _position(report: NodeReport | None, status: Mapping[str, Any]) -> tuple[int | None, int | None]:
    """Return the timeline and position of a node's data, from its running PostgreSQL or else from its control file."""
    xlog = status.get("xlog")
    if isinstance(xlog, Mapping):
        replayed = integer(xlog.get("replayed_location"))
        if replayed is not None:
            return integer(status.get("timeline")), replayed
    return (report.control_timeline, report.control_position) if report else (None, None)


def _beyond_end(report: NodeReport, status: Mapping[str, Any], history: Sequence[HistoryLine]) -> bool:
    """Return whether a node's data goes beyond the end of its timeline in the leader's history."""
    timeline, position = _position(report, status)
    end = {line.timeline: line.lsn for line in history}.get(timeline or 0)
    return position is not None and end is not None and position > end


def _timelines(
    member: Member,
    leader: Member,
    report: NodeReport | None,
    status: Mapping[str, Any],
    history: Sequence[HistoryLine],
    has_foreign_wal: bool,
) -> str:
    """Return a comparison of the member's timeline with the leader's, in words.

    For example: ``timeline 2 at 0/5000060; pg-2 leads on timeline 3, which left 2 at 0/4000000``.
    """
    timeline, position = _position(report, status)
    timeline = timeline if timeline is not None else member.timeline
    position_text = tr(" at {position}", position=lsn_text(position)) if position else ""
    if has_foreign_wal:
        position_text += tr(", where the leader's WAL differs")
    own_part = f"timeline {timeline or '?'}{position_text}"
    leader_part = tr("{leader} leads on timeline {timeline}", leader=leader.name, timeline=leader.timeline or "?")
    end = {line.timeline: line.lsn for line in history}.get(timeline or 0)
    if end is not None and timeline == leader.timeline:
        leader_part += tr(" too, at {end}", end=lsn_text(end))
    elif end is not None:
        leader_part += tr(", which left {timeline} at {end}", timeline=timeline, end=lsn_text(end))
    return tr("{own_part}; {lead}", own_part=own_part, lead=leader_part)
