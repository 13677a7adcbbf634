"""Finds the log line that explains why a member fails, and suggests a remedy.

**Invariant.** The line itself is always quoted. ``LOG_PATTERNS`` only adds an explanation and a remedy; an error that
is not in that table counts as a cause only if Patroni exited with it. If several patterns match, the first in the table
decides, because the later errors follow from the earlier ones.

The messages are those of Patroni 4.0, of Python 3.13, which Patroni runs on, and of PostgreSQL 17.
"""

from __future__ import annotations

import math
import re
from collections.abc import Container
from dataclasses import dataclass, replace

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.tls_errors import TLS_ERROR, tls_remedy
from labhelpers.lab.diagnosis.node_reports import MAX_LINE_AGE_SECONDS, LogLine, NodeReport
from labhelpers.lab.diagnosis.problem import Problem, Service
from labhelpers.lab.nodes.topology import Topology


@dataclass(frozen=True, slots=True)
class LogPattern:
    """A known error message, with its explanation and its remedy.

    Attributes:
        kind: The ``kind`` of the resulting problem.
        regex: The pattern that matches the log line.
        text: The explanation.
        remedy: The repair. It may contain ``{file}``, ``{unit}``, ``{scope}`` and ``{tls}``.
        starts: The service that the remedy starts.
    """

    kind: str
    regex: re.Pattern[str]
    text: LazyText
    remedy: LazyText
    starts: Service | None = "patroni"


LOG_PATTERNS = (
    LogPattern(
        "disk-full", re.compile("No space left on device"),
        LazyText("its disk is full"),
        LazyText("free disk space (df -h), then: systemctl restart {unit}"),
    ),
    LogPattern(
        "file-closed", re.compile("PermissionError: .*Permission denied: '"),
        LazyText("Patroni runs as postgres and may not access a file"),
        LazyText("make postgres the file's owner (chown postgres), then: systemctl restart {unit}"),
    ),
    LogPattern(
        "port-taken", re.compile("Address already in use|Port .* already in use|another postmaster .* running"),
        LazyText("another program uses its port"),
        LazyText(
            "find that program with ss -ltnp and stop it, or choose another port in {file}, then: "
            "systemctl restart {unit}"
        ),
    ),
    LogPattern(
        "certificate",
        # Not a client's failure, which PostgreSQL logs too.
        re.compile(rf"^(?!.*(LOG:  |FATAL:  c(onnection req|ertificate auth)|psycopg)).*(?i:{TLS_ERROR.pattern})"),
        LazyText("TLS fails"),
        LazyText("{tls}; then: systemctl restart {unit}"),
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
        starts=None,
    ),
    LogPattern(
        "own-login",
        re.compile(
            r'no pg_hba\.conf entry for (host "\[local\]", user "postgres"|replication connection from host "127\.)'
        ),
        LazyText("PostgreSQL refuses the connections of its own Patroni, because a line is missing in pg_hba"),
        LazyText(
            "put the lines for local and for replication back below postgresql.pg_hba (patronictl edit-config "
            "{scope}), then on each node: systemctl restart {unit}"
        ),
    ),
    LogPattern(
        "password", re.compile("psycopg.*(password authentication failed for user|no password supplied)"),
        LazyText("PostgreSQL refuses one of the passwords in Patroni's configuration"),
        LazyText("compare postgresql.authentication in {file} with the roles, then: systemctl restart {unit}"),
    ),
    LogPattern(
        "pre-promote", re.compile(r"pre_promote script .* exited with -?[1-9]|the pre-promote script failed"),
        LazyText("its pre_promote script fails, so Patroni cancels the promotion and releases the leader key"),
        LazyText(
            "run the script of postgresql.pre_promote in {file} as postgres, and correct what makes it fail. It may "
            "be refusing because the former primary is not fenced"
        ),
        starts=None,
    ),
    LogPattern(
        "other-system", re.compile("system ID mismatch"),
        LazyText("its data belongs to another PostgreSQL instance, and Patroni never overwrites it"),
        LazyText(
            "once another member leads, stop its PostgreSQL, move its data directory away and start its Patroni, which "
            "copies the leader. If this is the only data, forget the other instance instead: patronictl remove {scope}"
        ),
        starts=None,
    ),
    LogPattern(
        "no-valid-data", re.compile("data dir for the cluster is not empty|exists but is not empty"),
        LazyText("Patroni does not recognize the content of its data directory"),
        LazyText(
            "check data_dir and bin_dir in {file}, and that postgres owns every file of the data directory. Only if "
            "all that is right, move the directory away: Patroni then copies the leader"
        ),
        starts=None,
    ),
    LogPattern(
        "waits-for-bootstrap", re.compile("waiting for (standby_)?leader to bootstrap"),
        LazyText("it has no data, and waits for a leader that it can copy"),
        LazyText(
            "start Patroni on the node that has the data. Only if no node and no backup has it: save patronictl "
            "show-config, then forget the old cluster with patronictl remove {scope}"
        ),
        starts=None,
    ),
)  # fmt: skip
WHILE_RUNNING = frozenset(
    {"etcd-unreached", "own-login", "password", "pre-promote", "no-valid-data", "waits-for-bootstrap"}
)
"""The kinds of problem that do not make Patroni exit."""
EXIT_DELAY_SECONDS = 5.0
"""The longest time between the error with which Patroni exits and systemd's message about the exit."""
_FATAL = re.compile(r"\b(FATAL|CRITICAL): (?! )|^(?![A-Z]+:)[A-Za-z_][\w.]*(: |$)(?!.*HTTP_REQUEST)|Failed at step ")
"""Matches a fatal message of Patroni or systemd, or the exception in a Python traceback. It skips the traceback that
our own first request causes by using plain HTTP."""
_EXIT_MESSAGE = re.compile(r"^(?!.*(\.service|[A-Z]{3}: |HTTP_REQUEST|:\d+ - )|Traceback)[A-Za-z'\"]")
"""Matches a message that Patroni prints without its logger: a line of neither systemd, PostgreSQL nor pg_isready."""
_KILLED = re.compile(r"Main process exited, code=(killed|dumped)")
_LEVEL = re.compile(r"^.*?(?=\b(FATAL|PANIC|CRITICAL|ERROR|WARNING|INFO|LOG): )")


def why_it_fails(report: NodeReport, topology: Topology) -> Problem | None:
    """Return the problem that a member's logs show.

    Returns:
        The problem, or None if Patroni runs and the logs show no known error, or if Patroni has never been set up on
        the node.
    """
    if not report.is_set_up:
        return None
    return known_problem(report, topology) if report.patroni_runs else patroni_stopped(report, topology)


def known_problem(report: NodeReport, topology: Topology, ignored: Container[str] = ()) -> Problem | None:
    """Look for the messages of ``LOG_PATTERNS`` in the logs since Patroni's last start.

    Running services repeat an error while it persists. A service that has failed logged it shortly before it exited.

    Args:
        ignored: The kinds of problem that can't be the cause in the caller's situation.

    Returns:
        The problem, or None if there is no such message.
    """
    names = {"file": topology.patroni_config, "unit": topology.patroni_unit, "scope": topology.scope}
    max_age_seconds = _max_age_seconds(report, MAX_LINE_AGE_SECONDS)
    for pattern in LOG_PATTERNS:
        if pattern.kind not in ignored and (line := report.find(pattern.regex, max_age_seconds)):
            text, remedy = str(pattern.text), pattern.remedy.translate(**names, tls=tls_remedy(line.text))
            return Problem(
                pattern.kind,
                report.node,
                text,
                line.log,
                _message_of(line),
                remedy,
                is_permanent=True,
                starts=pattern.starts,
            )
    return None


def patroni_stopped(report: NodeReport, topology: Topology) -> Problem:
    """Describe a Patroni service that does not run.

    Returns:
        The problem, with the error with which Patroni exited. A mere start is advised only if there is no such error.
    """
    problem = _why_stopped(report, topology)
    if not report.is_disabled_member or problem.kind == "other-system":
        return problem
    unit = topology.patroni_unit
    return replace(
        problem,
        text=tr("{text}. Its service is disabled, so Patroni does not start with the node", text=problem.text),
        remedy=re.sub(f"systemctl (re)?start {unit}", f"systemctl enable --now {unit}", problem.remedy),
        endangers_failover=True,  # healing waits only for the members that are enabled
    )


def _why_stopped(report: NodeReport, topology: Topology) -> Problem:
    unit, text = topology.patroni_unit, tr("Patroni does not run ({active})", active=report.active)
    stopped = Problem(
        "patroni-stopped", report.node, text, remedy=f"systemctl start {unit}", is_permanent=True, starts="patroni"
    )
    if report.enabled == "masked":
        text = tr("Patroni does not run and can't be started: systemd has it masked")
        return replace(stopped, text=text, remedy=f"systemctl unmask {unit}; systemctl enable --now {unit}")
    if report.active == "inactive":
        return stopped  # on purpose, not by an error
    last_moment = _max_age_seconds(report, EXIT_DELAY_SECONDS)
    if line := report.find(_KILLED, last_moment):
        return replace(stopped, log=line.log, line=line.quote)
    if problem := known_problem(report, topology, WHILE_RUNNING):
        return problem
    if line := report.find(_FATAL, last_moment) or report.find(_EXIT_MESSAGE, last_moment):
        remedy = tr("correct the error in this log line, then: systemctl restart {unit}", unit=unit)
        return replace(stopped, log=line.log, line=_message_of(line), remedy=remedy)
    return with_unreadable_logs(stopped, report)


def with_unreadable_logs(problem: Problem, report: NodeReport) -> Problem:
    """Add to a problem without a known cause that the node's logs could not be read.

    Returns:
        The problem, unchanged if all logs were read.
    """
    if not report.unreadable:
        return problem
    reasons = "; ".join(report.unreadable)
    return replace(problem, text=tr("{text}. Its logs can't be read: {reasons}", text=problem.text, reasons=reasons))


def _max_age_seconds(report: NodeReport, seconds: float) -> float:
    """Return the age of a line from ``seconds`` ago, or before Patroni's exit, but not from before its last start."""
    if not report.patroni_runs:
        seconds += min(
            (line.age_seconds for line in report.lines if line.log.startswith("journalctl")), default=math.inf
        )
    return min(report.started_seconds, seconds)


def _message_of(line: LogLine) -> str:
    """Return the line without its time and process id, so that the same message is equal on all nodes."""
    return _LEVEL.sub("", line.quote).strip()
