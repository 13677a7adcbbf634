"""Collects a report from each PostgreSQL node: recent log lines, the control file and the state of Patroni's service.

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

from labhelpers.common.output_buffer import CommandResult
from labhelpers.lab.nodes.topology import Topology

LINES = 200
SECONDS = 10.0
"""The time limit for a node's report."""
LONGEST_LINE = 300


class Runs(Protocol):
    """The part of ``Nodes`` that the diagnosis needs: running a command on several nodes."""

    def try_run(self, names: Sequence[str], command: str, *, timeout: float) -> list[CommandResult]:
        """Run a bash script on nodes, without raising if it fails.

        Args:
            names: The nodes' names.
            command: The script.
            timeout: Seconds that the script may take on each node.

        Returns:
            One result for each node.
        """
        ...


@dataclass(frozen=True, slots=True)
class LogLine:
    """One line of a node's log.

    Attributes:
        log: The log's path, or the ``journalctl`` command that shows it.
        age_seconds: The time between the writing of the line and the report.
        text: The line, shortened if it is long.
    """

    log: str
    age_seconds: float
    text: str


@dataclass(frozen=True, slots=True)
class NodeReport:
    """The logs, control file and service state of one PostgreSQL node.

    Attributes:
        node: The node's name.
        active: The output of ``systemctl is-active`` for Patroni's unit.
        enabled: The output of ``systemctl is-enabled`` for that unit.
        lines: The last lines of Patroni's journal and of PostgreSQL's log.
        control: The values that ``pg_controldata`` prints, by label.
        started_seconds: Seconds since the unit was last started; infinite if unknown.
    """

    node: str
    active: str = ""
    enabled: str = ""
    lines: tuple[LogLine, ...] = ()
    control: Mapping[str, str] = field(default_factory=dict)
    started_seconds: float = math.inf

    def find(self, pattern: re.Pattern[str], max_age_seconds: float) -> LogLine | None:
        """Search the log lines.

        Args:
            pattern: The pattern to search for in each line.
            max_age_seconds: Older lines are ignored.

        Returns:
            The latest line that matches, or None.
        """
        matches = [line for line in self.lines if line.age_seconds <= max_age_seconds and pattern.search(line.text)]
        return min(matches, key=lambda line: line.age_seconds, default=None)

    @property
    def patroni_runs(self) -> bool:
        """Whether Patroni's unit is active or starting; also true if its state is unknown."""
        return self.active in ("", "active", "activating", "reloading")

    @property
    def is_set_up(self) -> bool:
        """Whether Patroni is enabled on this node, or has been started."""
        return self.enabled in ("enabled", "masked") or self.active in ("active", "activating", "failed")

    @property
    def system(self) -> str:
        """The system identifier, which all copies of one PostgreSQL instance share; empty if unknown."""
        return self.control.get("Database system identifier", "")

    @property
    def control_timeline(self) -> int | None:
        """The timeline of the latest checkpoint, or None if unknown."""
        timeline = self.control.get("Latest checkpoint's TimeLineID", "")
        return int(timeline) if timeline.isdigit() else None

    @property
    def control_position(self) -> int | None:
        """The WAL position, in bytes, that the data has certainly reached; None if unknown.

        This is the latest checkpoint or the minimum recovery point, whichever is later.
        """
        labels = ("Latest checkpoint location", "Minimum recovery ending location")
        positions = [lsn(self.control.get(label, "")) for label in labels]
        return max((position for position in positions if position), default=None)


def lsn(text: str) -> int | None:
    """Parse a WAL position.

    Args:
        text: The position in PostgreSQL's notation, such as ``0/3000060``.

    Returns:
        The position in bytes, or None if the text is not one.
    """
    match = re.fullmatch(r"([0-9A-F]{1,8})/([0-9A-F]{1,8})", text.strip())
    return (int(match[1], 16) << 32) + int(match[2], 16) if match else None


def log_path(topology: Topology) -> str:
    """Return the path of PostgreSQL's own log on a node.

    Args:
        topology: The topology that names the instance.

    Returns:
        An absolute path.
    """
    return f"/var/log/postgresql/postgresql-{topology.instance}.log"


def script(topology: Topology) -> str:
    """Return the script that prints a node's report. It changes nothing on the node.

    Args:
        topology: The topology that names PostgreSQL's version and Patroni's unit.

    Returns:
        A bash script, whose output ``read`` parses.
    """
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
    """Parse a node's report.

    Args:
        node: The node's name.
        output: The output of ``script``.
        topology: The topology that names the logs.

    Returns:
        The report. Log lines without a time stamp are left out, because their age is unknown.
    """
    active, enabled, control, lines = "", "", {}, []
    started_seconds = math.inf
    epoch, local_time = math.inf, datetime.max  # until the node's time is known, every line counts as old
    for line in output.splitlines():
        kind, _, rest = line.partition(" ")
        if kind == "unit":
            active, _, enabled = rest.partition(" ")
        elif kind == "now" and (match := _NOW.fullmatch(rest)):
            epoch, local_time = float(match[1]), datetime.fromisoformat(match[2])
        elif kind == "started" and (match := _STARTED.fullmatch(rest)):
            started_seconds = epoch - float(match[1])
        elif kind == "control":
            label, _, value = rest.partition(":")
            control[label] = value.strip()
        elif kind == "journal" and (match := _JOURNAL.fullmatch(rest)):
            lines.append(LogLine(f"journalctl -u {topology.patroni_unit}", epoch - float(match[1]), _short(match[2])))
        elif kind == "log" and (match := _LOG.fullmatch(rest)):
            age = (local_time - datetime.fromisoformat(match[1])).total_seconds()
            lines.append(LogLine(log_path(topology), age, _short(rest)))
    return NodeReport(node, active, enabled, tuple(lines), control, started_seconds)


def _short(text: str) -> str:
    """Return the line, a long one without its middle, because a Python error ends with its cause."""
    half = LONGEST_LINE // 2
    return text if len(text) <= LONGEST_LINE else f"{text[:half]}…{text[-half:]}"


def reports(nodes: Runs, names: Sequence[str], topology: Topology) -> dict[str, NodeReport]:
    """Collect the reports of several nodes in parallel.

    Args:
        nodes: Runs commands on the nodes.
        names: The PostgreSQL nodes to query.
        topology: The lab's topology.

    Returns:
        The reports of the nodes that answer, by node name.
    """
    return {
        result.node: read(result.node, result.stdout, topology)
        for result in nodes.try_run(list(names), script(topology), timeout=SECONDS)
        if result.exited is not None
    }
