"""Finds out whether the leader's WAL has what a replica has replayed. A list of members can't show it: a replica that
was written to by hand and then follows again is on the same timeline, streams, and has a lag of 0.

**Invariant.** WAL only grows. So the order of reading is part of a proof: a replica is ahead only if it is beyond the
position that the leader has *afterwards*. Where the leader is already further, its WAL is read: it must have the
replica's last checkpoint, and a record must begin where the replica's replay has ended. WAL that the leader has removed
proves nothing.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from labhelpers.lab.clients.patroni_answers import HistoryLine, integer
from labhelpers.lab.diagnosis.node_reports import NodeReport, Runs, lsn
from labhelpers.lab.diagnosis.problem import lsn_text
from labhelpers.lab.nodes.topology import Topology

SECONDS = 15.0
PAGE = 8192
LONGEST_PAGE_HEADER = 40
"""Bytes at the start of a page of WAL, which belong to no record (SizeOfXLogLongPHD in access/xlog_internal.h)."""


def present_end(leader: Mapping[str, Any]) -> list[HistoryLine]:
    """The leader's own timeline with its end so far, from its own status; nothing if it does not answer as leader."""
    timeline, location = integer(leader.get("timeline")), integer(_xlog(leader).get("location"))
    return [] if timeline is None or location is None else [HistoryLine(timeline, location, "", None, None)]


def is_in_doubt(replica: Mapping[str, Any], before: Mapping[str, Any], after: Mapping[str, Any]) -> bool:
    """Whether a replica needs a closer look, although it streams: it is ahead of the leader, or not as far as it was.

    All three are nodes' own statuses. Those of the leader were read ``before`` and ``after`` the replica's.
    """
    replayed = integer(_xlog(replica).get("replayed_location"))
    if replayed is None:
        return False
    ahead = any(line.timeline == replica.get("timeline") and replayed > line.lsn for line in present_end(after))
    return ahead or any(replayed < line.lsn for line in present_end(before))


@dataclass(frozen=True, slots=True)
class Passed:
    """A position that a node has passed. ``redo``: its data has a checkpoint there, which begins its redo here."""

    node: str
    position: int
    segment_bytes: int
    redo: int | None = None

    def is_missing(self, dumped: str) -> bool:
        """Whether the leader's WAL has something else there. ``dumped``: what pg_waldump printed from there on."""
        match = re.search(r"\blsn: ([0-9A-F]+/[0-9A-F]+), .*", dumped)
        begins = lsn(match[1]) if match else None
        if match is None or begins is None or "OVERWRITE_CONTRECORD" in match[0]:
            return False  # the last one takes the place of a record that broke off when a leader crashed
        if self.redo is not None:
            return begins != self.position or f" redo {lsn_text(self.redo)};" not in match[0]
        return begins - self.position > (0 if self.position % PAGE else LONGEST_PAGE_HEADER)


def strayed(
    nodes: Runs, leader: str, timeline: int, reports: Mapping[str, NodeReport], own: Mapping[str, Mapping[str, Any]],
    topology: Topology,
) -> set[str]:  # fmt: skip
    """The nodes that have replayed WAL which the node ``leader`` does not have; none if it does not answer.

    ``timeline``: the leader's.
    """
    passed = [each for node, report in reports.items() for each in _passed(node, report, own.get(node, {}))]
    if not passed:
        return set()
    [result] = nodes.try_run([leader], _script(passed, timeline, topology), timeout=SECONDS)
    dumped = result.stdout.split(_MARK)[1:]
    return {each.node for each, text in zip(passed, dumped, strict=False) if each.is_missing(text)}


def _passed(node: str, report: NodeReport, own: Mapping[str, Any]) -> Iterable[Passed]:
    size = report.control.get("Bytes per WAL segment", "")
    if not size.isdigit() or not int(size):
        return
    checkpoint, redo = (
        lsn(report.control.get(label, ""))
        for label in ("Latest checkpoint location", "Latest checkpoint's REDO location")
    )
    if checkpoint and redo:
        yield Passed(node, checkpoint, int(size), redo)
    if replayed := integer(_xlog(own).get("replayed_location")):
        yield Passed(node, replayed, int(size))


_MARK = "=====wal\n"


def _script(passed: Sequence[Passed], timeline: int, topology: Topology) -> str:
    """Prints, for each position, the next record in the leader's WAL.

    A new timeline begins with a copy of the segment where it forked off, so its file is the one to read.
    """
    lines = [f"export LC_ALL=C; cd {topology.data_directory}/pg_wal || exit"]
    for each in passed:
        high, low = each.position >> 32, (each.position & 0xFFFFFFFF) // each.segment_bytes
        lines.append(
            f"echo '{_MARK.strip()}'\n"
            f"file=$(printf '%s\\n' ????????{high:08X}{low:08X} | awk '$0 < \"{timeline + 1:08X}\"' | tail -n 1)\n"
            f'[ "$file" ] && timeout 5 /usr/lib/postgresql/{topology.postgres_version}/bin/pg_waldump'
            f' -s {lsn_text(each.position)} -n 1 "$file" 2>/dev/null'
        )
    return "\n".join((*lines, "exit 0"))


def _xlog(status: Mapping[str, Any]) -> Mapping[str, Any]:
    return status.get("xlog") or {}
