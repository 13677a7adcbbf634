"""Finds the periods in which two nodes accepted writes.

The members' lanes show a long split brain, also without a client. One that lasts a fraction of a second, as after a
thaw, falls between two samples, and only the clients' commits reveal it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import combinations, product

from labhelpers.recording.analysis.invariants import PAUSE_SECONDS
from labhelpers.recording.charts.lanes import MemberLane, Stretch
from labhelpers.recording.records import Attempt

SAMPLED_SECONDS = 1.0
"""A shorter overlap of two lanes may come from two samples that were not taken at the same time."""
WRITABLE = ("leader", "writable")
KEPT_PERIODS = 100


@dataclass(frozen=True, slots=True)
class SplitBrain:
    """A period, in monotonic seconds, and the nodes that accepted writes in it."""

    begin: float
    end: float
    nodes: frozenset[str]

    @property
    def seconds(self) -> float:
        """The duration of the period."""
        return self.end - self.begin


class Writers:
    """The periods in which each node acknowledged commits, to any client."""

    def __init__(self) -> None:
        self._periods: dict[str, deque[Stretch]] = {}

    def attempted(self, attempt: Attempt) -> None:
        """Record a client's next attempt."""
        if attempt.outcome != "acknowledged" or attempt.node is None:
            return
        periods = self._periods.setdefault(attempt.node, deque(maxlen=KEPT_PERIODS))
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


def outside(periods: Iterable[Stretch], stretches: Iterable[Stretch]) -> list[Stretch]:
    """Return the parts of the stretches that lie in none of the periods."""
    parts = list(stretches)
    for period in periods:
        before = [replace(part, end=min(part.end, period.begin)) for part in parts if part.begin < period.begin]
        after = [replace(part, begin=max(part.begin, period.end)) for part in parts if part.end > period.end]
        parts = before + after
    return parts


def _overlaps(periods: Mapping[str, Iterable[Stretch]]) -> Iterator[SplitBrain]:
    for nodes in combinations(periods, 2):
        for one, other in product(*(periods[node] for node in nodes)):
            if (begin := max(one.begin, other.begin)) < (end := min(one.end, other.end)):
                yield SplitBrain(begin, end, frozenset(nodes))


def _merged(overlaps: Iterable[SplitBrain]) -> list[SplitBrain]:
    merged: list[SplitBrain] = []
    for overlap in sorted(overlaps, key=lambda overlap: overlap.begin):
        if merged and overlap.begin <= (last := merged[-1]).end:
            merged[-1] = SplitBrain(last.begin, max(last.end, overlap.end), last.nodes | overlap.nodes)
        else:
            merged.append(overlap)
    return merged
