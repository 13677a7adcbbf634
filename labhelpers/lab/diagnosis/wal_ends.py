"""Reads where each member's WAL ends, whether or not its PostgreSQL runs.

The control file lags: a standby records a new timeline there only at a later restartpoint. So the WAL itself is read,
on the latest timeline that has records, from its fork or else from the last checkpoint.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from statistics import multimode

from labhelpers.lab.diagnosis.node_reports import NodeReport, Runs, lsn, read, script
from labhelpers.lab.nodes.topology import Topology

WAL_SECONDS = 30.0
"""The time limit for reading a member's WAL since its last checkpoint."""
_READ_WAL = """\
[ -e $data/global/pg_control ] && echo "setting has_data yes"
[ -e $data/backup_label ] && echo "setting is_backup yes"
value() { sed -n "s/^$1: *//p" <<<"$control"; }
timeline=$(value "Latest checkpoint's TimeLineID")
[ "$timeline" ] && cd $data/pg_wal && [ -z "$(find . -name '*.history' -empty)" ] || exit 0
dump() {
  [ "$2" ] || exit 0
  first=$(printf %s%08X%08X $1 0x${2%/*} $((0x${2#*/} / $(value 'Bytes per WAL segment'))))
  read=$($bin/pg_waldump --stats -p . -s $2 $first $(ls $1???????????????? | tail -n 1) 2>&1)
  if sed -n "s/^WAL statistics/wal $1/p" <<<"$read" | grep .; then
    [ ! -e $1.history ] || sed 's/^/fork /' $1.history
    exit 0
  fi
  grep -q 'could not find a valid record' <<<"$read" || cmp -sn 8 $first /dev/zero || exit 0
}
for later in $(ls -r | sed -n 's/^\\([0-9A-F]\\{8\\}\\)[0-9A-F]\\{16\\}$/\\1/p' | uniq); do
  [ $((16#$later)) -gt $timeline ] || break
  [ -e $later.history ] || continue
  dump $later $(awk 'NF {fork = $2} END {print fork}' $later.history)
done
dump $(printf %08X $timeline) $(value 'Latest checkpoint location')
exit 0
"""
"""Continues a node's report. ``dump`` returns only if the timeline provably has no record yet.

``pg_waldump`` fails at the end of the WAL, and prints what it has read. It prints nothing if it has to look for the
first file and finds a preallocated one, or for a next file that does not exist yet. So it is given the first and last.

A later timeline without a history file is abandoned: ``pg_rewind`` removes that file, and keeps some of its WAL.
"""
_WAL_END = re.compile(r"^wal (\w+) between \S+ and (\S+):", re.MULTILINE)
_FORK = re.compile(r"^fork (\d+)\t(\S+)\t", re.MULTILINE)
_STANDBY_STATES = ("in archive recovery", "shut down in recovery")


@dataclass(frozen=True, slots=True)
class WalEnd:
    """The end of one member's WAL.

    Attributes:
        position: In bytes. It includes WAL that was received and not replayed.
        is_primary: Whether its PostgreSQL runs, or last ran, as a primary.
        forks: The position at which each earlier timeline ends in this member's history.
    """

    timeline: int
    position: int
    accepts_writes: bool = False
    is_primary: bool = False
    forks: Mapping[int, int] = field(default_factory=dict)

    @property
    def rank(self) -> tuple[int, bool, int]:
        """The higher, the newer. A server that accepts writes will pass any position."""
        return self.timeline, self.accepts_writes, self.position


CUT = WalEnd(0, 0)
"""Stands for a base backup or a rewind that was cut short. Whatever WAL it has, it can't lead."""

type WalEnds = Mapping[str, WalEnd | None]
"""The end of each member's WAL, or None if it can't be read."""


def read_wal_ends(nodes: Runs, topology: Topology) -> WalEnds:
    """Return the end of each member's WAL. Members without data, or with another instance's, are left out."""
    results = nodes.try_run(topology.postgres, script(topology, _READ_WAL), timeout=WAL_SECONDS)
    outputs = {result.node: result.stdout for result in results if result.ok}
    members = [report for node in outputs if (report := read(node, outputs[node], topology)).is_member]
    systems = multimode(report.system for report in members if report.is_set_up and report.system)
    ends: dict[str, WalEnd | None] = {node: None for node in topology.postgres if node not in outputs}
    for report in members if len(systems) <= 1 else ():  # otherwise they are not yet copies of one instance
        if report.is_cut:
            ends[report.node] = CUT
        elif report.system in ("", *systems) and "setting has_data" in outputs[report.node]:
            ends[report.node] = _wal_end(report, outputs[report.node])
    return ends


def _wal_end(report: NodeReport, output: str) -> WalEnd | None:
    known = [report.replayed, report.minimum_recovery_point, report.checkpoint]
    is_backup = "setting is_backup" in output
    if end := _WAL_END.search(output):
        known.append((int(end[1], 16), lsn(end[2]) or 0))
    elif not report.checkpoint or not is_backup:  # a backup gets its WAL when it is started
        return None
    is_primary = not is_backup and report.control.get("Database cluster state") not in _STANDBY_STATES
    forks = {int(parent): lsn(position) or 0 for parent, position in _FORK.findall(output)}
    return WalEnd(*max(filter(None, known)), report.accepts_writes, is_primary, forks)
