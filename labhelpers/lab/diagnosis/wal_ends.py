"""Reads where each member's WAL ends, whether or not its PostgreSQL runs.

The control file lags: a standby records a new timeline there only at a later restartpoint. So the WAL itself is read,
on the latest timeline that has records, from its fork or else from the last checkpoint.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from statistics import multimode

from labhelpers.lab.diagnosis.node_reports import NodeReport, Runs, lsn, read, script
from labhelpers.lab.nodes.topology import Topology

WAL_SECONDS = 30.0
"""The time limit for reading a member's WAL since its last checkpoint."""
_READ_WAL = """\
[ -e $data/global/pg_control ] && echo "setting has_data yes"
[ -e $data/backup_label ] && echo "setting is_backup yes"
timeline=$(sed -n "s/^Latest checkpoint's TimeLineID: *//p" <<<"$control")
[ "$timeline" ] && cd $data/pg_wal || exit 0
dump() { $bin/pg_waldump --stats -p . -t $1 -s $2 2>/dev/null | sed -n "s/^WAL statistics/wal $1/p" | grep .; }
for later in $(ls -r | sed -n 's/^\\(.\\{8\\}\\).\\{16\\}$/\\1/p' | uniq); do
  [ $((16#$later)) -gt $timeline ] || break
  dump $((16#$later)) $(awk 'NF {fork = $2} END {print fork}' $later.history) && exit
done
dump $timeline $(sed -n 's/^Latest checkpoint location: *//p' <<<"$control")
exit 0
"""
"""Continues a node's report. ``pg_waldump`` always fails at the end of the WAL, and then prints what it has read."""
_WAL_END = re.compile(r"^wal (\d+) between \S+ and (\S+):", re.MULTILINE)
_STANDBY_STATES = ("in archive recovery", "shut down in recovery")


@dataclass(frozen=True, slots=True)
class WalEnd:
    """The end of one member's WAL.

    Attributes:
        position: In bytes. It includes WAL that was received and not replayed.
        is_primary: Whether its PostgreSQL runs, or last ran, as a primary.
    """

    timeline: int
    position: int
    accepts_writes: bool = False
    is_primary: bool = False

    @property
    def rank(self) -> tuple[int, bool, int]:
        """The higher, the newer. A server that accepts writes will pass any position."""
        return self.timeline, self.accepts_writes, self.position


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
        if report.system in ("", *systems) and "setting has_data" in outputs[report.node]:
            ends[report.node] = _wal_end(report, outputs[report.node])
    return ends


def _wal_end(report: NodeReport, output: str) -> WalEnd | None:
    known = [report.replayed, report.minimum_recovery_point, report.checkpoint]
    if end := _WAL_END.search(output):
        known.append((int(end[1]), lsn(end[2]) or 0))
    elif not report.checkpoint or "setting is_backup" not in output:  # a backup gets its WAL when it is started
        return None
    is_primary = report.control.get("Database cluster state") not in _STANDBY_STATES
    return WalEnd(*max(filter(None, known)), report.accepts_writes, is_primary)
