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
from labhelpers.lab.clients.patroni_answers import HistoryLine, integer
from labhelpers.lab.cluster_state import WRITABLE_ROLES, Member
from labhelpers.lab.diagnosis.node_reports import LogLine, NodeReport
from labhelpers.lab.diagnosis.problem import Problem, lsn_text

SAID_WITHIN_SECONDS = 25.0
"""PostgreSQL asks the leader again every 5 s (wal_retrieve_retry_interval), Patroni tries again at each loop, 10 s:
a message that neither has repeated for so long is out of date."""
STARTED_WITHIN_SECONDS = 90.0
"""Patroni may retry a failed start of PostgreSQL late."""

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
TOLD_TO_STOP = re.compile(r"received \w+ shutdown request")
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
    own: Mapping[str, Any],
    history: Sequence[HistoryLine],
    scope: str,
    system: str = "",
    *,
    has_strayed: bool = False,
) -> Problem:
    """``own``: the node's state according to its own Patroni. ``history``: that of the leader's timelines, the present
    one with its end so far. ``system``: the identifier of the leader's data. ``has_strayed``: the leader's WAL does not
    have what the member has replayed.
    """
    timelines = _timelines(member, leader, report, own, history, has_strayed)
    file = f"/etc/patroni/{scope}.yml"
    if report is None:
        return Problem("node-silent", node, tr("{state}, and the node does not answer", state=member.state))
    if _is_anothers(report, system):
        return _other_system(node, report.find(OTHER_SYSTEM, math.inf))
    if not report.patroni_runs:
        return patroni_stopped(node, report, scope)
    for found, make in (
        (report.find(DIVERGED, SAID_WITHIN_SECONDS), _diverged),
        (report.find(WAL_REMOVED, SAID_WITHIN_SECONDS), _wal_removed),
    ):
        if found:
            return make(member, node, found, timelines, scope)
    if _beyond_end(report, own, history):
        return _diverged(member, node, None, timelines, scope)
    if has_strayed:
        return _diverged(member, node, report.find(END_OF_WAL, SAID_WITHIN_SECONDS), timelines, scope)
    if own.get("role") in WRITABLE_ROLES and own.get("state") == "running":
        return Problem(
            "second-primary",
            node,
            tr("it accepts writes too, although {leader} is the leader: what is written there will be lost",
               leader=leader.name),
        )  # fmt: skip
    if found := report.find(NO_SPACE, SAID_WITHIN_SECONDS):
        return Problem(
            "disk-full",
            node,
            tr("its disk is full, so that it can take nothing more from the leader"),
            found.log,
            found.text,
            tr("free some room (df -h); it then goes on by itself"),
            lasts=True,
        )
    if not member.may_stream:
        return Problem(
            "nostream", node,
            tr("it does not stream because it has the tag nostream; its data is intact"),
            remedy=tr("on {node}, remove nostream from {file}, then: systemctl reload patroni@{scope}", node=node,
                      file=file, scope=scope), lasts=True,
        )  # fmt: skip
    if member.state in NOT_UP and (found := _failed_start(report)):
        return Problem(
            "start-failed",
            node,
            tr("its PostgreSQL does not start; its data is left as it is"),
            found.log,
            found.text,
            _start_remedy(scope),
            lasts=True,
        )
    if member.state in BUSY:
        return Problem("busy", node, str(BUSY[member.state]))
    if found := report.find(NOT_CONNECTED, SAID_WITHIN_SECONDS):
        return Problem(
            "cannot-connect",
            node,
            tr("it can't connect to the leader {leader}", leader=leader.name),
            found.log,
            found.text,
            _login_remedy(found.text, leader, file),
        )
    last = report.find(NOT_READ, SAID_WITHIN_SECONDS) or report.find(FAILED, SAID_WITHIN_SECONDS)
    return Problem(
        "not-following", node,
        tr("{state}, not streaming from {leader}; {timelines}", state=member.state, leader=leader.name,
           timelines=timelines),
        last.log if last else "", last.text if last else "",
    )  # fmt: skip


def _failed_start(report: NodeReport) -> LogLine | None:
    """Why PostgreSQL did not start. What it said before it was last told to stop is about something else."""
    stopped = report.find(TOLD_TO_STOP, STARTED_WITHIN_SECONDS)
    return report.find(NOT_STARTED, stopped.age_seconds if stopped else STARTED_WITHIN_SECONDS)


def _start_remedy(scope: str) -> str:
    """The remedy for a failed start. Patroni tries again by itself, in each of its loops."""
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
    unit = f"patroni@{scope}"
    if report.enabled == "masked":
        return Problem(
            "patroni-stopped",
            node,
            tr("Patroni does not run and can't be started: systemd has it masked"),
            remedy=f"systemctl unmask {unit}; systemctl enable --now {unit}",
            lasts=True,
        )
    return Problem(
        "patroni-stopped",
        node,
        tr("Patroni does not run ({active})", active=report.active),
        remedy=f"systemctl start {unit}",
        lasts=True,
    )


def why_not_listed(node: str, report: NodeReport, own: Mapping[str, Any], system: str, scope: str) -> Problem | None:
    """Why the cluster does not list a node that has a member's data. None: it has never been a member, or has left.

    ``system``: the identifier of the leader's data.
    """
    told = own.get("patroni")
    if isinstance(told, Mapping) and told.get("scope") not in (None, scope):
        return None  # intentionally a member of another cluster
    if not system or report.system != system:
        enabled = report.enabled in ("enabled", "masked")  # otherwise it is not set up yet
        return (
            _other_system(node, report.find(OTHER_SYSTEM, math.inf)) if system and report.system and enabled else None
        )
    if not report.patroni_runs:
        return patroni_stopped(node, report, scope)
    last = report.find(FAILED, STARTED_WITHIN_SECONDS)
    return Problem(
        "not-listed",
        node,
        tr("its Patroni runs, but the cluster does not list it: perhaps it can't reach etcd"),
        last.log if last else "",
        last.text if last else "",
        f"journalctl -u patroni@{scope} -n 20",
    )


def _diverged(member: Member, node: str, found: LogLine | None, timelines: str, scope: str) -> Problem:
    return Problem(
        "diverged",
        node,
        tr("it has diverged from the leader: {timelines}", timelines=timelines),
        found.log if found else "",
        found.text if found else "",
        f"patronictl reinit {scope} {member.name}",
        diverged=True,
    )


def _wal_removed(member: Member, node: str, found: LogLine, timelines: str, scope: str) -> Problem:
    """The member lacks WAL that the leader has removed. It has not diverged, so its data is not deleted without being
    asked."""
    return Problem(
        "wal-removed",
        node,
        tr("it lacks WAL that the leader no longer has. It has not diverged, and only a copy repairs it"),
        found.log,
        found.text,
        f"patronictl reinit {scope} {member.name}",
        lasts=True,
    )


def _is_anothers(report: NodeReport, system: str) -> bool:
    """Whether the data belongs to another cluster, by its identifier or, if that is unknown, by a recent log line."""
    if system and report.system:
        return report.system != system
    return report.find(OTHER_SYSTEM, SAID_WITHIN_SECONDS) is not None


def _other_system(node: str, found: LogLine | None) -> Problem:
    return Problem(
        "other-system",
        node,
        tr("its data belongs to another PostgreSQL instance, and Patroni never overwrites it"),
        found.log if found else "",
        found.text if found else "",
        tr("move its data directory away, then start its Patroni: it copies the leader"),
        lasts=True,
    )


def _position(report: NodeReport | None, own: Mapping[str, Any]) -> tuple[int | None, int | None]:
    """Timeline and position of its data, from its running PostgreSQL or else from its control file."""
    xlog = own.get("xlog")
    if isinstance(xlog, Mapping):
        replayed = integer(xlog.get("replayed_location"))
        if replayed is not None:
            return integer(own.get("timeline")), replayed
    return (report.control_timeline, report.control_position) if report else (None, None)


def _beyond_end(report: NodeReport, own: Mapping[str, Any], history: Sequence[HistoryLine]) -> bool:
    """Whether its data goes beyond the end of its timeline in the leader's history."""
    timeline, position = _position(report, own)
    end = {line.timeline: line.lsn for line in history}.get(timeline or 0)
    return position is not None and end is not None and position > end


def _timelines(
    member: Member, leader: Member, report: NodeReport | None, own: Mapping[str, Any], history: Sequence[HistoryLine],
    has_strayed: bool,
) -> str:  # fmt: skip
    """``timeline 2 at 0/5000060; pg-2 leads on 3, which left 2 at 0/4000000``"""
    timeline, position = _position(report, own)
    timeline = timeline if timeline is not None else member.timeline
    at = tr(" at {position}", position=lsn_text(position)) if position else ""
    if has_strayed:
        at += tr(", where the leader's WAL differs")
    own_part = f"timeline {timeline or '?'}{at}"
    lead = tr("{leader} leads on timeline {timeline}", leader=leader.name, timeline=leader.timeline or "?")
    end = {line.timeline: line.lsn for line in history}.get(timeline or 0)
    if end is not None and timeline == leader.timeline:
        lead += tr(" too, at {end}", end=lsn_text(end))
    elif end is not None:
        lead += tr(", which left {timeline} at {end}", timeline=timeline, end=lsn_text(end))
    return tr("{own_part}; {lead}", own_part=own_part, lead=lead)
