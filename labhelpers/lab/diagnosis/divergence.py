"""Checks whether the leader's WAL contains what a replica has replayed.

The member list can't show this: a replica that was written to by hand and then follows the leader again is on the same
timeline, streams, and has a lag of 0.

**Invariant.** WAL only grows. So the order of reading is part of a proof: a replica is ahead only if it is beyond the
position that the leader has *afterwards*. Where the leader is already further, its WAL is read: it must have the
replica's last checkpoint, and a record must begin where the replica's replay has ended. No record lies between a WAL
switch and the end of its segment. WAL that the leader has removed proves nothing.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from labhelpers.lab.clients.patroni_responses import HistoryLine, integer
from labhelpers.lab.diagnosis.node_reports import NodeReport, Runs, lsn
from labhelpers.lab.diagnosis.problem import lsn_text
from labhelpers.lab.nodes.topology import Topology

TIMEOUT_SECONDS = 15.0
PAGE = 8192
LONGEST_PAGE_HEADER = 40
"""Bytes at the start of a page of WAL, which belong to no record (SizeOfXLogLongPHD in access/xlog_internal.h)."""


def present_end(leader: Mapping[str, Any]) -> list[HistoryLine]:
    """Return the leader's present timeline, with its end so far, as a history line.

    Args:
        leader: The leader's answer to ``GET /patroni``.

    Returns:
        A list of one line; empty if the node does not answer as a leader.
    """
    timeline, location = integer(leader.get("timeline")), integer(_xlog(leader).get("location"))
    return [] if timeline is None or location is None else [HistoryLine(timeline, location, "", None, None)]


def leader_history(nodes: Runs, leader: str, timeline: int, topology: Topology) -> list[HistoryLine]:
    """Read the leader's timeline history file. The history in the DCS may be late, shortened or from before a restore.

    Returns:
        The earlier timelines with their ends; empty if there is none, or the file can't be read.
    """
    [result] = nodes.try_run(
        [leader], f"cat {topology.data_directory}/pg_wal/{timeline:08X}.history", timeout=TIMEOUT_SECONDS
    )
    lines = re.findall(r"^(\d+)\t(\S+)\t", result.stdout if result.ok else "", re.MULTILINE)
    return [HistoryLine(int(parent), end, "", None, None) for parent, text in lines if (end := lsn(text))]


def is_in_doubt(replica: Mapping[str, Any], before: Mapping[str, Any], after: Mapping[str, Any]) -> bool:
    """Decide whether a streaming replica's WAL must be compared with the leader's.

    Args:
        replica: The replica's answer to ``GET /patroni``.
        before: The leader's answer, read before the replica's.
        after: The leader's answer, read after the replica's.

    Returns:
        True if the replica is ahead of the leader's later position, or behind its earlier one.
    """
    replayed = integer(_xlog(replica).get("replayed_location"))
    if replayed is None:
        return False
    ahead = any(replayed > line.lsn for line in present_end(after))
    return ahead or any(replayed < line.lsn for line in present_end(before))


@dataclass(frozen=True, slots=True)
class ReplayedPosition:
    """A WAL position that a node has passed.

    Attributes:
        node: The node's name.
        position: The position in bytes.
        segment_bytes: The size of the node's WAL segments.
        redo: If the node has a checkpoint at ``position``, that checkpoint's redo position; otherwise None.
    """

    node: str
    position: int
    segment_bytes: int
    redo: int | None = None

    def is_missing(self, dump: str) -> bool:
        """Compare this position with the leader's WAL.

        Args:
            dump: The output of ``pg_waldump`` on the leader, from this position on; if there is none, the WAL switch
                that ends the segment.

        Returns:
            True if the leader's WAL provably has something else there.
        """
        match = re.search(r"\blsn: ([0-9A-F]+/[0-9A-F]+), .*", dump)
        record_start = lsn(match[1]) if match else None
        if match is None or record_start is None or "OVERWRITE_CONTRECORD" in match[0]:
            return False  # OVERWRITE_CONTRECORD replaces a record that a leader's crash left incomplete
        if dump.startswith(_SWITCH):
            return record_start < self.position
        if self.redo is not None:
            return record_start != self.position or f" redo {lsn_text(self.redo)};" not in match[0]
        return record_start - self.position > (0 if self.position % PAGE else LONGEST_PAGE_HEADER)


def with_foreign_wal(
    nodes: Runs, leader: str, timeline: int, reports: Mapping[str, NodeReport], topology: Topology
) -> set[str]:
    """Find the nodes that have replayed WAL which the leader does not have.

    Args:
        nodes: Runs ``pg_waldump`` on the leader.
        reports: The reports of the nodes to check, by name.

    Returns:
        The names of those nodes; empty if the leader does not answer.
    """
    positions = [position for node, report in reports.items() for position in _replayed_positions(node, report)]
    if not positions:
        return set()
    [result] = nodes.try_run([leader], _script(positions, timeline, topology), timeout=TIMEOUT_SECONDS)
    dumps = result.stdout.split(_MARK)[1:]
    return {position.node for position, text in zip(positions, dumps, strict=False) if position.is_missing(text)}


def _replayed_positions(node: str, report: NodeReport) -> Iterable[ReplayedPosition]:
    size = report.control.get("Bytes per WAL segment", "")
    if not size.isdigit() or not int(size):
        return
    checkpoint, redo = (
        lsn(report.control.get(label, ""))
        for label in ("Latest checkpoint location", "Latest checkpoint's REDO location")
    )
    if checkpoint and redo:
        yield ReplayedPosition(node, checkpoint, int(size), redo)
    if report.replayed:
        yield ReplayedPosition(node, report.replayed[1], int(size))


_MARK = "=====wal\n"
_SWITCH = "switch "


def _script(positions: Sequence[ReplayedPosition], timeline: int, topology: Topology) -> str:
    """Return a script that prints, for each position, the leader's next WAL record, or its segment's switch.

    A new timeline begins with a copy of the segment where it forked off, so its file is the one to read.
    """
    lines = [f"export LC_ALL=C; cd {topology.data_directory}/pg_wal || exit"]
    waldump = f"timeout $((5 * TIME_FACTOR)) {topology.bin_directory}/pg_waldump"
    for replayed in positions:
        high, low = replayed.position >> 32, (replayed.position & 0xFFFFFFFF) // replayed.segment_bytes
        lines.append(
            f"echo '{_MARK.strip()}'\n"
            f"file=$(printf '%s\\n' ????????{high:08X}{low:08X} | awk '$0 < \"{timeline + 1:08X}\"' | tail -n 1)\n"
            f'[ "$file" ] && {{ {waldump} -s {lsn_text(replayed.position)} -n 1 "$file" | grep . ||\n'
            f'  {waldump} -r XLOG "$file" | sed -n "/desc: SWITCH/s/^/{_SWITCH}/p"; }} 2>/dev/null'
        )
    return "\n".join((*lines, "exit 0"))


def _xlog(status: Mapping[str, Any]) -> Mapping[str, Any]:
    return status.get("xlog") or {}
