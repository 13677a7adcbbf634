"""Collects reports from the database nodes: the last lines of two logs, the control file and the service.

PostgreSQL writes to its own log only once it runs; its messages during the start are in Patroni's log, because Patroni
starts it.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Protocol

from labhelpers.common.command_output import CommandResult
from labhelpers.lab.nodes.topology import Topology

LINES = 200
SECONDS = 10.0
"""The time limit for a node's report."""
LONGEST_LINE = 300


class Runs(Protocol):
    """The part of a lab's nodes that is needed here."""

    def try_run(self, names: Sequence[str], command: str, *, timeout: float) -> list[CommandResult]: ...


@dataclass(frozen=True, slots=True)
class LogLine:
    """A line, its log's name, and how long ago it was written."""

    log: str
    age_seconds: float
    text: str


@dataclass(frozen=True, slots=True)
class NodeReport:
    """``active`` and ``enabled`` are systemd's states of Patroni's service, ``started_seconds`` tells how long ago it
    was last started. ``control`` has the values of pg_controldata by label.
    """

    node: str
    active: str = ""
    enabled: str = ""
    lines: tuple[LogLine, ...] = ()
    control: Mapping[str, str] = field(default_factory=dict)
    started_seconds: float = math.inf

    def find(self, pattern: re.Pattern[str], within_seconds: float) -> LogLine | None:
        """The latest line that matches and is not older than this."""
        found = [line for line in self.lines if line.age_seconds <= within_seconds and pattern.search(line.text)]
        return min(found, key=lambda line: line.age_seconds, default=None)

    @property
    def patroni_runs(self) -> bool:
        return self.active in ("", "active", "activating", "reloading")

    @property
    def is_set_up(self) -> bool:
        """Whether Patroni is enabled on this node, or has been started."""
        return self.enabled in ("enabled", "masked") or self.active in ("active", "activating", "failed")

    @property
    def system(self) -> str:
        """The identifier that its data shares with all copies of the same PostgreSQL."""
        return self.control.get("Database system identifier", "")

    @property
    def control_timeline(self) -> int | None:
        said = self.control.get("Latest checkpoint's TimeLineID", "")
        return int(said) if said.isdigit() else None

    @property
    def control_position(self) -> int | None:
        """The position that its data has certainly reached, in bytes: the last checkpoint, or the end of recovery so
        far."""
        labels = ("Latest checkpoint location", "Minimum recovery ending location")
        positions = [lsn(self.control.get(label, "")) for label in labels]
        return max((each for each in positions if each), default=None)


def lsn(text: str) -> int | None:
    """``0/3000060`` in bytes."""
    match = re.fullmatch(r"([0-9A-F]{1,8})/([0-9A-F]{1,8})", text.strip())
    return (int(match[1], 16) << 32) + int(match[2], 16) if match else None


def log_path(topology: Topology) -> str:
    """PostgreSQL's own log on a node."""
    return f"/var/log/postgresql/postgresql-{topology.instance}.log"


def script(topology: Topology) -> str:
    """The script that prints the report. It only reads."""
    version, unit = topology.postgres_version, topology.patroni_unit
    data = f"/var/lib/postgresql/{version}/main"
    return (
        "export LC_ALL=C\n"
        f'echo "unit $(systemctl is-active {unit}) $(systemctl is-enabled {unit} 2>/dev/null)"\n'
        "echo \"now $(date '+%s.%N') $(date '+%F %T.%3N')\"\n"
        f'echo "started $(systemctl show --timestamp=unix -P ExecMainStartTimestamp {unit})"\n'
        f"timeout 5 /usr/lib/postgresql/{version}/bin/pg_controldata -D {data} 2>/dev/null | sed 's/^/control /'\n"
        f"journalctl -qu {unit} -n {LINES} -o short-unix | sed 's/^/journal /'\n"
        f"tail -n {LINES} {log_path(topology)} 2>/dev/null | sed 's/^/log /'\n"
        "exit 0\n"
    )


_NOW = re.compile(r"(\d+\.\d+) (\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3})")
_STARTED = re.compile(r"@(\d+)")
_JOURNAL = re.compile(r"(\d+\.\d+) \S+ \S+: (.*)")
_LOG = re.compile(r"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}) (.*)")


def read(node: str, output: str, topology: Topology) -> NodeReport:
    """A report from what :func:`script` printed. Lines without a time stamp are left out, because their age is
    unknown."""
    active, enabled, control, lines = "", "", {}, []
    started = math.inf
    epoch, local = math.inf, datetime.max  # until the node's time is known, every line counts as old
    for line in output.splitlines():
        kind, _, rest = line.partition(" ")
        if kind == "unit":
            active, _, enabled = rest.partition(" ")
        elif kind == "now" and (match := _NOW.fullmatch(rest)):
            epoch, local = float(match[1]), datetime.fromisoformat(match[2])
        elif kind == "started" and (match := _STARTED.fullmatch(rest)):
            started = epoch - float(match[1])
        elif kind == "control":
            label, _, value = rest.partition(":")
            control[label] = value.strip()
        elif kind == "journal" and (match := _JOURNAL.fullmatch(rest)):
            lines.append(LogLine(f"journalctl -u {topology.patroni_unit}", epoch - float(match[1]), _short(match[2])))
        elif kind == "log" and (match := _LOG.fullmatch(rest)):
            age = (local - datetime.fromisoformat(match[1])).total_seconds()
            lines.append(LogLine(log_path(topology), age, _short(rest)))
    return NodeReport(node, active, enabled, tuple(lines), control, started)


def _short(text: str) -> str:
    """The line, a long one without its middle: a Python error ends with its cause."""
    half = LONGEST_LINE // 2
    return text if len(text) <= LONGEST_LINE else f"{text[:half]}…{text[-half:]}"


def reports(nodes: Runs, names: Sequence[str], topology: Topology) -> dict[str, NodeReport]:
    """The reports of the nodes that answer."""
    return {
        result.node: read(result.node, result.stdout, topology)
        for result in nodes.try_run(list(names), script(topology), timeout=SECONDS)
        if result.exited is not None
    }
