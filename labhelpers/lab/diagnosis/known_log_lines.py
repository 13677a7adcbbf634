"""Finds the log line that explains why a member fails, and suggests a remedy.

**Invariant.** The line itself is always quoted. ``LOG_PATTERNS`` only adds an explanation and a remedy; an error that
is not in that table is quoted without them. If several patterns match, the first in the table decides, because the
later errors follow from the earlier ones.

The messages are those of Patroni 4.0, of Python 3.13, which Patroni runs on, and of PostgreSQL 17.
"""

from __future__ import annotations

import math
import re
from dataclasses import dataclass, replace

from labhelpers.common.i18n import LazyText, tr
from labhelpers.lab.diagnosis.member_problems import MAX_LINE_AGE_SECONDS, patroni_stopped
from labhelpers.lab.diagnosis.node_reports import LogLine, NodeReport
from labhelpers.lab.diagnosis.problem import Problem
from labhelpers.lab.nodes.topology import Topology


@dataclass(frozen=True, slots=True)
class LogPattern:
    """A known error message, with its explanation and its remedy.

    Attributes:
        kind: The ``kind`` of the resulting problem.
        words: The pattern that matches the log line.
        text: The explanation.
        remedy: The repair. Like ``text``, it may contain ``{file}``, ``{unit}`` and ``{scope}``.
    """

    kind: str
    words: re.Pattern[str]
    text: LazyText
    remedy: LazyText


LOG_PATTERNS = (
    LogPattern(
        "disk-full", re.compile("No space left on device"),
        LazyText("its disk is full"),
        LazyText("free some room (df -h), then: systemctl restart {unit}"),
    ),
    LogPattern(
        "not-yaml", re.compile(r'^ *in "/.*", line \d+'),
        LazyText("Patroni can't read its file, because this place is not valid YAML"),
        LazyText("correct {file}, then: systemctl restart {unit}"),
    ),
    LogPattern(
        "file-closed", re.compile("PermissionError: .*Permission denied: '"),
        LazyText("Patroni runs as postgres and may not read a file"),
        LazyText("give the file back (chown postgres), then: systemctl restart {unit}"),
    ),
    LogPattern(
        "no-dcs", re.compile("Can not find suitable configuration of distributed configuration store"),
        LazyText("Patroni's file names no DCS that it knows"),
        LazyText("write etcd3: with its hosts into {file}, then: systemctl restart {unit}"),
    ),
    LogPattern(
        "name-taken", re.compile("there is already a node named"),
        LazyText("another Patroni has its name, or another program its port"),
        LazyText("compare name: in {file}, and what ss -ltnp shows, then: systemctl restart {unit}"),
    ),
    LogPattern(
        "port-taken", re.compile("Address already in use|Port .* already in use|another postmaster .* running"),
        LazyText("another program has its port"),
        LazyText("ss -ltnp shows which one; end that, or choose another port in {file}, then: "
                 "systemctl restart {unit}"),
    ),
    LogPattern(
        "no-address", re.compile("Cannot assign requested address"),
        LazyText("it is to listen on an address that this node does not have"),
        LazyText("compare listen: in {file} with ip address, then: systemctl restart {unit}"),
    ),
    LogPattern(
        "certificate", re.compile("certificate verify failed|certificate has expired|tls: (bad|unknown) certificate"),
        LazyText("a certificate is refused"),
        LazyText(
            "read its dates and names (openssl x509 -noout -dates -ext subjectAltName -in FILE), renew it or correct "
            "{file}, then: systemctl restart {unit}"
        ),
    ),
    LogPattern(
        "etcd-login", re.compile("Etcd3 authentication failed|Username or password not set|user name is empty"),
        LazyText("etcd refuses Patroni's user or password"),
        LazyText("correct username and password below etcd3 in {file}, then: "
                 "systemctl restart {unit}"),
    ),
    LogPattern(
        "etcd-unreached", re.compile("Failed to get list of machines from"),
        LazyText("Patroni does not reach etcd"),
        LazyText("compare hosts and protocol below etcd3 in {file} with ETCD_ADVERTISE_CLIENT_URLS on the etcd nodes"),
    ),
    LogPattern(
        "own-login",
        re.compile(
            r'no pg_hba\.conf entry for (host "\[local\]", user "postgres"|replication connection from host "127\.)'
        ),
        LazyText("PostgreSQL lets its own Patroni in no more, because a line is missing in pg_hba"),
        LazyText(
            "put the lines for local and for replication back below postgresql.pg_hba (patronictl edit-config "
            "{scope}), then on each node: systemctl restart {unit}"
        ),
    ),
    LogPattern(
        "password", re.compile("password authentication failed for user|no password supplied"),
        LazyText("PostgreSQL refuses a password of Patroni's"),
        LazyText("compare postgresql.authentication in {file} with the roles, then: systemctl restart {unit}"),
    ),
    LogPattern(
        "other-system", re.compile("system ID mismatch"),
        LazyText("its data belongs to another PostgreSQL instance, and Patroni never overwrites it"),
        LazyText("move its data directory away, then start its Patroni: it copies the leader"),
    ),
    LogPattern(
        "no-valid-data", re.compile("data dir for the cluster is not empty|exists but is not empty"),
        LazyText("its data directory is not empty, but holds no valid data"),
        LazyText("move its data directory away; Patroni then copies the leader"),
    ),
    LogPattern(
        "waits-for-bootstrap", re.compile("waiting for (standby_)?leader to bootstrap"),
        LazyText("it has no data, and waits for a leader that it can copy"),
        LazyText(
            "start Patroni on the node that has the data. If none has it, forget the old cluster: patronictl remove "
            "{scope}"
        ),
    ),
)  # fmt: skip
ERROR = re.compile(r"\b(FATAL|PANIC|CRITICAL): |^\S+ \S+ ERROR: |^[\w.]+(Error|Exception|Exit)\b(?!.*HTTP_REQUEST)")
"""Matches an error of Patroni or PostgreSQL (whose level ``ERROR`` concerns a client), or the last line of a Python
traceback. It skips the traceback that our own first request causes by using plain HTTP."""
_LEVEL = re.compile(r"^.*?(?=\b(FATAL|PANIC|CRITICAL|ERROR|WARNING|INFO|LOG): )")


def why_it_fails(report: NodeReport, topology: Topology) -> Problem | None:
    """Return the problem that a member's logs show.

    Args:
        report: The report of the member's node.
        topology: The lab's topology, which names Patroni's file, unit and scope.

    Returns:
        The problem, or None if Patroni runs and the logs show no error, or if Patroni has never been set up on the
        node.
    """
    if not report.is_set_up:
        return None
    stopped = None if report.patroni_runs else patroni_stopped(report.node, report, topology.scope)
    if report.active == "inactive":
        return stopped  # stopped on purpose, not by an error
    names = {"file": topology.patroni_config, "unit": topology.patroni_unit, "scope": topology.scope}
    max_age_seconds = _max_line_age_seconds(report)
    for pattern in LOG_PATTERNS:
        if line := report.find(pattern.words, max_age_seconds):
            return Problem(
                pattern.kind,
                report.node,
                pattern.text.translate(**names),
                line.log,
                _message_of(line),
                pattern.remedy.translate(**names),
                is_permanent=True,
            )
    line = report.find(ERROR, max_age_seconds)
    if line is None:
        return stopped
    return replace(
        stopped or Problem("log", report.node, tr("its log has an error")), log=line.log, line=_message_of(line)
    )


def _max_line_age_seconds(report: NodeReport) -> float:
    """Return the age of the oldest log line that is still relevant.

    Running services repeat an error while it persists. A service that has failed logged the error shortly before it
    exited, and after its last start.
    """
    if report.patroni_runs:
        return MAX_LINE_AGE_SECONDS
    last_line_age = min(
        (line.age_seconds for line in report.lines if line.log.startswith("journalctl")), default=math.inf
    )
    return min(report.started_seconds, last_line_age + MAX_LINE_AGE_SECONDS)


def _message_of(line: LogLine) -> str:
    """Return the line without its time and process id, so that the same message is equal on all nodes."""
    return _LEVEL.sub("", line.text).strip()
