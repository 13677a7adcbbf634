"""Collects a report from each PostgreSQL node: recent log lines, the control file and the state of Patroni's service.

PostgreSQL writes to its own log only once it runs; its messages during the start are in Patroni's log, because Patroni
starts it.

**Invariant.** A line whose time is unknown, or lies in the future, is left out. The report says which logs it
can't read.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from labhelpers.common.i18n import tr
from labhelpers.common.output_buffer import CommandResult
from labhelpers.lab.diagnosis.log_formats import Entry, patroni_entries, patroni_lines, postgres_entries, server_message
from labhelpers.lab.nodes.topology import Topology

LINES = 200
SECONDS = 10.0
"""The time limit for a node's report."""
LONGEST_LINE = 300
MAX_LINE_AGE_SECONDS = 25.0
"""The age at which a log line is out of date. While an error persists, PostgreSQL repeats it every 5 s
(wal_retrieve_retry_interval), and Patroni in each HA loop cycle (10 s)."""

UNIT_LISTENS = 'ss -Hltnp | grep -qF "pid=$(systemctl show -P MainPID "$unit"),"'
"""A shell test that succeeds if the main process of ``$unit`` listens on a TCP port."""
IS_NOT_CLONING = "! pgrep -x pg_clonecluster >/dev/null"
"""A shell test to run after reading a control file. Debian's replica method first creates an instance of its own."""
IS_CUT = """\
is_cut() (
  cd $data 2>/dev/null && ! pgrep -x 'pg_rewind|pg_basebackup' >/dev/null || exit
  [ -e global/pg_control ] || { [ -e backup_label ] && [ ! -e backup.manifest ]; exit; }
  control=$(LC_ALL=C $bin/pg_controldata . 2>/dev/null) || exit
  value() { sed -n "s/^$1: *//p" <<<"$control"; }
  later() {
    find pg_wal/ -maxdepth 1 -regextype egrep "$@" -printf '%f\\n' 2>/dev/null |
      awk -v own=$(printf %08X $(value "Latest checkpoint's TimeLineID")) 'substr($0, 1, 8) > own ""' | grep -q .
  }
  segment='.*/[0-9A-F]{24}'
  case $(value 'Database cluster state') in
    'shut down') later -regex "$segment" || later -name '*.history' -empty ;;
    'shut down in recovery')
      later -regex "$segment" ! -size $(value 'Bytes per WAL segment')c || later -name '*.history' -empty ;;
    *) false ;;
  esac
)
"""
"""A shell function that succeeds if ``$data`` is provably a base backup or a rewind that was cut short.

Both write the control file last. pgBackRest does too, and has its ``backup.manifest`` there until then. A rewind needs
a server that was shut down, and empties each file before it fetches it. PostgreSQL itself never has an incomplete
file under such a name, and a primary has no WAL of a later timeline.
"""

Position = tuple[int, int]
"""A timeline, and a WAL position on it in bytes."""


class Runs(Protocol):
    """The part of ``Nodes`` that the diagnosis needs: running a command on several nodes."""

    def try_run(self, names: Sequence[str], command: str, *, timeout: float) -> list[CommandResult]:
        """Run a bash script on nodes, without raising if it fails.

        Args:
            timeout: Seconds that the script may take on each node.
        """
        ...


@dataclass(frozen=True, slots=True)
class LogLine:
    """One line of a node's log.

    Attributes:
        log: The log's path, or the ``journalctl`` command that shows it.
        age_seconds: The time between the writing of the line and the report.
        text: The whole line.
    """

    log: str
    age_seconds: float
    text: str

    @property
    def quote(self) -> str:
        """The line, a long one without its middle, because a Python error ends with its cause."""
        half = LONGEST_LINE // 2
        return self.text if len(self.text) <= LONGEST_LINE else f"{self.text[:half]}…{self.text[-half:]}"


@dataclass(frozen=True, slots=True)
class NodeReport:
    """The logs, control file and service state of one PostgreSQL node.

    Attributes:
        node: The node's name.
        active: The output of ``systemctl is-active`` for Patroni's unit.
        enabled: The output of ``systemctl is-enabled`` for that unit.
        lines: The last lines of the logs of Patroni and PostgreSQL.
        control: The values that ``pg_controldata`` prints, by label.
        started_seconds: Seconds since the unit was last started; infinite if unknown.
        unreadable: The reasons why messages may be missing from ``lines``, in the user's language.
        accepts_writes: Whether its PostgreSQL has answered that it is not in recovery.
        has_other_scope: Whether Patroni's file names another cluster.
        replayed: The position up to which its PostgreSQL has replayed; None if it does not answer as a standby.
        is_cut: Whether its data is provably a base backup or a rewind that was cut short.
    """

    node: str
    active: str = ""
    enabled: str = ""
    lines: tuple[LogLine, ...] = ()
    control: Mapping[str, str] = field(default_factory=dict)
    started_seconds: float = math.inf
    unreadable: tuple[str, ...] = ()
    accepts_writes: bool = False
    has_other_scope: bool = False
    replayed: Position | None = None
    is_cut: bool = False

    def find(self, pattern: re.Pattern[str], max_age_seconds: float) -> LogLine | None:
        """Search the log lines.

        Args:
            max_age_seconds: Older lines are ignored.

        Returns:
            The latest line that matches, or None.
        """
        matches = [line for line in self.lines if line.age_seconds <= max_age_seconds and pattern.search(line.text)]
        return min(reversed(matches), key=lambda line: line.age_seconds, default=None)

    def find_current(self, pattern: re.Pattern[str], max_age_seconds: float = MAX_LINE_AGE_SECONDS) -> LogLine | None:
        """Search the lines since Patroni's last start, because a restart may have ended an earlier error.

        Args:
            max_age_seconds: Older lines are ignored too.

        Returns:
            The latest line that matches, or None.
        """
        return self.find(pattern, min(max_age_seconds, self.started_seconds))

    @property
    def patroni_runs(self) -> bool:
        """Whether Patroni's unit is active or starting; also true if its state is unknown."""
        return self.active in ("", "active", "activating", "reloading")

    @property
    def is_set_up(self) -> bool:
        """Whether Patroni is enabled on this node, or has been started."""
        return self.enabled in ("enabled", "masked") or self.active in ("active", "activating", "failed")

    @property
    def is_disabled_member(self) -> bool:
        """Whether the node has data, and a Patroni for this cluster that neither runs nor starts with the node."""
        return self.enabled == "disabled" and not self.patroni_runs and bool(self.system) and not self.has_other_scope

    @property
    def is_member(self) -> bool:
        """Whether the node has a Patroni for this cluster, enabled or not."""
        return (self.is_set_up or self.is_disabled_member) and not self.has_other_scope

    @property
    def system(self) -> str:
        """The system identifier, which all copies of one PostgreSQL instance share; empty if unknown."""
        return self.control.get("Database system identifier", "")

    @property
    def checkpoint(self) -> Position | None:
        """The position of the latest checkpoint."""
        return self._position("Latest checkpoint's TimeLineID", "Latest checkpoint location")

    @property
    def minimum_recovery_point(self) -> Position | None:
        """The position that the data needs to be consistent. It may be on a later timeline than the checkpoint."""
        return self._position("Min recovery ending loc's timeline", "Minimum recovery ending location")

    def _position(self, timeline_label: str, location_label: str) -> Position | None:
        timeline, location = self.control.get(timeline_label, ""), lsn(self.control.get(location_label, ""))
        return (int(timeline), location) if timeline.isdigit() and location else None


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
    """Return the path of PostgreSQL's own log on a node, as the course configures it."""
    return f"/var/log/postgresql/postgresql-{topology.instance}.log"


_STATE = """\
export LC_ALL=C
echo "unit $(systemctl is-active $unit) $(systemctl is-enabled $unit 2>/dev/null)"
echo "started $(systemctl show --timestamp=unix -P ExecMainStartTimestamp $unit)"
control=$(timeout $((5 * TIME_FACTOR)) $bin/pg_controldata -D $data 2>/dev/null) && is_not_cloning &&
  sed 's/^/control /' <<<"$control"
! is_cut || echo "setting is_cut yes"
if [ -e $patroni_file ] && [ "$(grep ^scope: $patroni_file | tr -d '" ')" != scope:$scope ]; then
  python3 -c 'import sys, yaml
print("setting scope", yaml.safe_load(open(sys.argv[1]))["scope"])' $patroni_file 2>/dev/null
fi
if port=$(sed -n 4p $data/postmaster.pid 2>/dev/null); then
  ask() { runuser -u postgres -- timeout $((2 * TIME_FACTOR)) psql -wXAtp "$port" "$@"; }
  if [ -e $data/standby.signal ]; then
    echo setting replayed $(ask -d replication=database -c 'select pg_last_wal_replay_lsn()' -c IDENTIFY_SYSTEM)
  else
    echo "setting in_recovery $(ask -c 'select pg_is_in_recovery()')"
  fi
fi
"""
"""A standby tells its position, and then its timeline, in one session. Both only grow, so it has reached that position
on that timeline. Patroni's ``/patroni`` pairs a current position with a cached timeline, which may have ended before.
"""
_LOGS = """\
journalctl -qu $unit -n $lines -o short-unix | sed 's/^/journal /'
setting() { timeout $((2 * TIME_FACTOR)) $bin/postgres -C $1 -D $data --config-file=$configuration 2>/dev/null; }
file() { echo "file $1 $2"; if [ -f "$2" ]; then tail -n $lines "$2" | sed 's/^/log /'; echo; else echo missing; fi; }
for name in lc_messages log_min_messages; do echo "setting $name $(setting $name)"; done
zone=$(setting log_timezone) && TZ=$zone date '+zone %Z %z'
case $(setting log_destination) in *[Ss][Yy][Ss]*)
  journalctl -qt "$(setting syslog_ident)" -n $lines -o short-unix | sed 's/^/syslog /' ;;
esac
if [ -e $data/current_logfiles ]; then
  while read -r format path; do
    case $path in /*) file $format "$path" ;; *) file $format "$data/$path" ;; esac
  done <$data/current_logfiles
elif [ -e $default_log ]; then
  file stderr $default_log
fi
if grep -qsE "^[\\"']?log\\W" $patroni_file; then
  { read -r level; read -r directory; } < <(python3 -c 'import sys, yaml
log = yaml.safe_load(open(sys.argv[1]))["log"]
print(log.get("level") or "", log.get("dir") or "", sep="\\n")' $patroni_file 2>/dev/null)
fi
from_environment=$(sed -n 's/^PATRONI_LOG_DIR=//p' /etc/patroni/env.conf 2>/dev/null | tr -d \\"\\')
directory=${from_environment:-$directory}
echo "setting log.level $level"
[ -z "$directory" ] || file patroni "$directory/patroni.log"
date '+now %s.%N %z'
exit 0
"""
"""``current_logfiles`` names the files of the logging collector. Without the collector, the journal has the lines."""


def script(topology: Topology, rest: str = _LOGS) -> str:
    """Return the script that prints a node's report. It changes nothing on the node.

    Args:
        rest: What follows the state of the service and the data, in place of the logs.

    Returns:
        A bash script, whose output ``read`` parses.
    """
    version = topology.postgres_version
    return (
        f"unit={topology.patroni_unit} patroni_file={topology.patroni_config} data={topology.data_directory}\n"
        f"bin=/usr/lib/postgresql/{version}/bin default_log={log_path(topology)} lines={LINES} scope={topology.scope}\n"
        f"is_not_cloning() {{ {IS_NOT_CLONING}; }}\n{IS_CUT}"
        f"configuration=/etc/postgresql/{version}/{topology.instance_name}/postgresql.conf\n{_STATE}{rest}"
    )


_NOW = re.compile(r"^now (\d+\.\d+) (\S+)", re.MULTILINE)
_STARTED = re.compile(r"@(\d+)")
_JOURNAL = re.compile(r"(\d+\.\d+) \S+ \S+: (?:\[\d+(?:-1)?\] )?(.*)")
"""A line of the journal. Through syslog, PostgreSQL numbers its messages."""
_REPLAYED = re.compile(r"(\S+) \d+\|(\d+)\|.*")
"""The replay position, and the answer to IDENTIFY_SYSTEM: the system identifier, the timeline, and more."""
_ENGLISH = re.compile(r"(C|POSIX|en(_\w+)?)?([.@].*)?")


def read(node: str, output: str, topology: Topology) -> NodeReport:
    """Parse a node's report.

    Args:
        output: The output of ``script``.
    """
    clock = _NOW.search(output)
    now, local_offset = (float(clock[1]), clock[2]) if clock else (math.inf, "")  # without it, every line is old
    active = ""
    enabled = ""
    started_seconds = math.inf
    control: dict[str, str] = {}
    settings: dict[str, str] = {}
    zones = {"UTC": "+00", "GMT": "+00"}
    entries: dict[str, list[Entry]] = {}
    files: dict[tuple[str, str], list[str]] = {}
    file, unreadable = ("stderr", log_path(topology)), []
    for line in output.split("\n"):
        kind, _, rest = line.partition(" ")
        name, _, value = rest.partition(" ")
        if kind == "unit":
            active, enabled = name, value
        elif kind == "started" and (match := _STARTED.fullmatch(rest)):
            started_seconds = now - float(match[1])
        elif kind == "control":
            label, _, value = rest.partition(":")
            control[label] = value.strip()
        elif kind in ("setting", "zone"):
            (settings if kind == "setting" else zones)[name] = value
        elif kind in ("journal", "syslog") and (match := _JOURNAL.fullmatch(rest)):
            log = f"journalctl -u {topology.patroni_unit}" if kind == "journal" else "syslog"
            entries.setdefault(log, []).extend((float(match[1]), text) for text in patroni_lines(match[2]))
        elif kind == "file":
            file = name, value
        elif kind == "missing":
            unreadable.append(tr("{path} does not exist", path=file[1]))
        elif kind == "log":
            files.setdefault(file, []).append(rest)
    for (destination, path), texts in files.items():
        is_patronis = destination == "patroni"
        entries[path] = list(
            patroni_entries(texts, local_offset) if is_patronis else postgres_entries(destination, texts, zones)
        )
        if not entries[path] or entries[path][-1][0] is None:
            names = "log.format, log.dateformat" if is_patronis else "log_line_prefix, log_timezone"
            unreadable.append(tr("the lines of {path} have no readable time (see {names})", path=path, names=names))
    lines = _log_lines(entries, now)
    unreadable += _hiding_settings(settings)
    return NodeReport(
        node,
        active,
        enabled,
        lines,
        control,
        started_seconds,
        tuple(unreadable),
        accepts_writes=settings.get("in_recovery") == "f",
        has_other_scope=settings.get("scope", topology.scope) != topology.scope,
        replayed=_replayed(settings.get("replayed", "")),
        is_cut="is_cut" in settings,
    )


def _replayed(answer: str) -> Position | None:
    match = _REPLAYED.fullmatch(answer)
    return (int(match[2]), position) if match and (position := lsn(match[1])) else None


def _log_lines(entries: Mapping[str, Sequence[Entry]], now: float) -> tuple[LogLine, ...]:
    """Return the messages of each log with their age, without those whose time is unknown or in the future."""
    return tuple(
        LogLine(log, now - written_at, message)
        for log, log_entries in entries.items()
        for written_at, text in log_entries
        if written_at is not None and written_at <= now + 1 and (message := server_message(text))
    )


def _hiding_settings(settings: Mapping[str, str]) -> Iterator[str]:
    """Yield a reason for each setting that keeps the known messages out of the logs."""
    if not _ENGLISH.fullmatch(language := settings.get("lc_messages", "")):
        yield tr("only English messages are understood, and lc_messages is {value}", value=language)
    for name, levels in (("log_min_messages", ("PANIC",)), ("log.level", ("WARNING", "ERROR", "CRITICAL"))):
        if settings.get(name, "").upper() in levels:
            yield tr("{name} is {value}, so some messages are not logged", name=name, value=settings[name])


def reports(nodes: Runs, names: Sequence[str], topology: Topology) -> dict[str, NodeReport]:
    """Collect the reports of several nodes in parallel.

    Returns:
        The reports of the nodes that answer, by node name.
    """
    return {
        result.node: read(result.node, result.stdout, topology)
        for result in nodes.try_run(list(names), script(topology), timeout=SECONDS)
        if result.exited is not None
    }
