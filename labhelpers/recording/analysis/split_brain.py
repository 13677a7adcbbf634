"""Finds split brains: the periods in which two nodes acknowledged commits, and those in which two were primaries.

The members' lanes show two primaries also without a client. An overlap of a fraction of a second, as after a thaw,
falls between two samples, and only the clients' commits reveal it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from heapq import merge

from labhelpers.recording.analysis.lanes import MemberLane, Stretch
from labhelpers.recording.records import Attempt, MemberSample, NodeChange
from labhelpers.recording.storage import AT, FINISHED, Recording

PAUSE_SECONDS = 1.0
"""A longer pause between a node's acknowledged commits starts a new period of writing."""
SAMPLED_SECONDS = 1.0
"""A shorter overlap of two lanes may come from two samples that were not taken at the same time."""
WRITABLE = ("leader", "writable")


@dataclass(frozen=True, slots=True)
class SplitBrain:
    """A period, in monotonic seconds, and the nodes that were primaries in it."""

    begin: float
    end: float
    nodes: frozenset[str]

    @property
    def seconds(self) -> float:
        """The duration of the period."""
        return self.end - self.begin


class Writers:
    """The periods in which each node acknowledged commits, to any client; with ``limit``, only so many of each."""

    def __init__(self, limit: int | None = None) -> None:
        self._limit = limit
        self._periods: dict[str, deque[Stretch]] = {}

    def attempted(self, attempt: Attempt) -> None:
        """Record a client's next attempt."""
        if attempt.outcome != "acknowledged" or attempt.node is None:
            return
        periods = self._periods.setdefault(attempt.node, deque(maxlen=self._limit))
        if periods and attempt.finished - periods[-1].end <= PAUSE_SECONDS:
            periods[-1].end = max(periods[-1].end, attempt.finished)
        else:
            periods.append(Stretch(attempt.finished, attempt.finished, "writing"))

    def resumed_at(self, node: str, begin: float, end: float) -> float | None:
        """Return when a node last began to acknowledge commits between two times; None if it did not."""
        return max((period.begin for period in self._periods.get(node, ()) if begin < period.begin < end), default=None)

    def beyond_samples(self, lane: MemberLane, splits: Sequence[SplitBrain]) -> Iterator[Stretch]:
        """Yield the periods in and around split brains in which commits show a primary, and its lane does not."""
        sampled = [part for part in lane.stretches if part.what in WRITABLE]
        for period in self._periods.get(lane.member, ()):
            for part in outside(sampled, [period]):
                if any(split.begin < part.end and part.begin < split.end for split in splits):
                    yield part

    def split_brains(self, lanes: Iterable[MemberLane]) -> list[SplitBrain]:
        """Return the split brains that the commits or these lanes show, in time order and without overlaps."""
        writable = {lane.member: [part for part in lane.stretches if part.what in WRITABLE] for lane in lanes}
        sampled = [overlap for overlap in _merged(_overlaps(writable)) if overlap.seconds >= SAMPLED_SECONDS]
        return _merged([*sampled, *_overlaps(self._periods)])


def writers_of(attempts: Iterable[Attempt]) -> Writers:
    """Return the periods of writing of attempts that are in any order."""
    writers = Writers()
    for attempt in sorted((attempt for attempt in attempts if attempt.node is not None), key=FINISHED):
        writers.attempted(attempt)
    return writers


def member_lanes(recording: Recording) -> list[MemberLane]:
    """Return the lanes that show when each member was a primary, which does not depend on the leader key."""
    lanes = {member: MemberLane(member) for member in {sample.member for sample in recording.samples}}
    records: list[Iterable[MemberSample | NodeChange]] = [recording.node_changes, sorted(recording.samples, key=AT)]
    for record in merge(*records, key=AT):
        if isinstance(record, MemberSample):
            lanes[record.member].sampled(record, None)
        elif record.node in lanes:
            lanes[record.node].node_changed(record.at, record.state)
    return list(lanes.values())


def outside(periods: Iterable[Stretch], stretches: Iterable[Stretch]) -> list[Stretch]:
    """Return the parts of the stretches that lie in none of the periods."""
    parts = list(stretches)
    for period in periods:
        before = [replace(part, end=min(part.end, period.begin)) for part in parts if part.begin < period.begin]
        after = [replace(part, begin=max(part.begin, period.end)) for part in parts if part.end > period.end]
        parts = before + after
    return parts


def _overlaps(periods: Mapping[str, Iterable[Stretch]]) -> Iterator[SplitBrain]:
    ends: dict[str, float] = {}
    for begin, end, node in sorted((part.begin, part.end, name) for name in periods for part in periods[name]):
        for other, other_end in ends.items():
            if begin < min(end, other_end):
                yield SplitBrain(begin, min(end, other_end), frozenset((node, other)))
        ends[node] = end


def _merged(overlaps: Iterable[SplitBrain]) -> list[SplitBrain]:
    merged: list[SplitBrain] = []
    for overlap in sorted(overlaps, key=lambda overlap: overlap.begin):
        if merged and overlap.begin <= (last := merged[-1]).end:
            merged[-1] = SplitBrain(last.begin, max(last.end, overlap.end), last.nodes | overlap.nodes)
        else:
            merged.append(overlap)
    return merged
