"""Reduces a recording, record by record, to what a figure shows, in memory that does not grow with time."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from labhelpers.recording.charts.downsampling import Thinned
from labhelpers.recording.charts.lanes import KeyLane, MemberLane, Stretch, Stretches
from labhelpers.recording.events import (
    Attempt,
    Awake,
    ClientEnd,
    ClientInfo,
    Header,
    KeyEvent,
    Mark,
    MemberSample,
    NodeChange,
    NodeState,
    Record,
)
from labhelpers.recording.outage import ACT_WITHIN_SECONDS
from labhelpers.recording.stalls import (
    HOLE_SECONDS,
    Stall,
    Stalls,
    notable,
    parts_outside,
    running_seconds,
    stalls_between,
)

POINTS = 700
LINE_POINTS = 500
KEPT_MARKS = 100
KEPT_GAPS = 50
"""So many marks of LXC's observations are kept, besides those that somebody made."""
KEPT_STALLS = 200
GAP_SECONDS = 0.5
"""The shortest pause of the client that gets a bracket."""
WAITING_SECONDS = 1.0


class ChartData:
    """What the three bands show. Times are monotonic seconds; ``begin`` is the figure's zero.

    Points older than ``kept_seconds`` are forgotten: a live figure shows its last minutes only.
    """

    def __init__(
        self, points: int = POINTS, line_points: int = LINE_POINTS, kept_seconds: float = float("inf")
    ) -> None:
        self._points = points
        self._line_points = line_points
        self._kept_seconds = kept_seconds
        self.header: Header | None = None
        self.begin: float | None = None
        self.end = 0.0
        self.lanes: dict[str, MemberLane] = {}
        self.key = KeyLane()
        self.node_states: dict[str, NodeState] = {}
        self.lag: dict[str, Thinned] = {}
        self.acknowledged: dict[str, Thinned] = {}  # by the node that acknowledged: (time, milliseconds)
        self.pinned_acknowledged = self._dots(points)
        self.pinned_refused = self._dots(points // 4)
        self.refused = self._dots(points // 2)
        self.unknown = self._dots(points // 2)
        self.pinned: set[str] = set()
        self.marks: dict[str, Mark] = {}
        self.last_acknowledged: float | None = None  # by the client whose waiting is shown
        self.gaps: list[tuple[float, float]] = []  # its times without an acknowledged commit
        self._stalls = Stalls(KEPT_STALLS)
        self._shown_client: str | None = None
        self._client_ended_at: float | None = None
        self._frozen_marks: dict[str, Mark] = {}

    @property
    def members(self) -> tuple[str, ...]:
        return self.header.members if self.header else tuple(self.lanes)

    def feed(self, records: Iterable[Record]) -> None:
        for record in records:
            self.add(record)

    def add(self, record: Record) -> None:
        match record:
            case Header():
                self.header, self.begin = record, record.at
                for member in record.members:
                    self._lane(member)
            case MemberSample():
                self._sampled(record)
            case NodeChange():
                self._node_changed(record)
            case KeyEvent():
                self.key.changed(record)
            case ClientInfo():
                if record.pinned_to is not None:
                    self.pinned.add(record.client)
                else:
                    self._shown_client = self._shown_client or record.client
            case ClientEnd():
                if record.client == self._shown_client:
                    self._client_ended_at = record.at
            case Awake():
                self._stalls.add(record)
            case Attempt():
                self._attempted(record)
            case Mark():
                self._marked(record)
            case _:
                pass
        if not isinstance(record, Mark):
            self.end = max(self.end, record.finished if isinstance(record, Attempt) else record.at)
        if self.begin is None:
            self.begin = record.at

    def _dots(self, points: int) -> Thinned:
        return Thinned(points, dots=True, kept_seconds=self._kept_seconds)

    def _lane(self, member: str) -> MemberLane:
        if member not in self.lanes:
            self.lanes[member] = MemberLane(member)
            self.lag[member] = Thinned(self._line_points, kept_seconds=self._kept_seconds)
        return self.lanes[member]

    def _sampled(self, sample: MemberSample) -> None:
        before = self._lane(sample.member).stretches.last
        if before is not None and sample.at - before.end > HOLE_SECONDS:
            self.lag[sample.member].add(before.end, None)
        self._lane(sample.member).sampled(sample, self.key.holder)
        self.key.stretches.until(sample.at)
        self.lag[sample.member].add(sample.at, None if sample.lag_bytes is None else float(sample.lag_bytes))

    def _node_changed(self, change: NodeChange) -> None:
        before = self.node_states.get(change.node)
        self.node_states[change.node] = change.state
        if self.header is None or change.node in self.header.members:
            self._lane(change.node).node_changed(change.at, change.state)
        if change.state == "running":
            mark = self._frozen_marks.pop(change.node, None)
            if mark is not None and mark.id in self.marks:
                self.marks[mark.id] = replace(mark, until=change.at)
        elif before == "running":
            identity = f"seen:{change.node}:{change.at:.3f}"
            mark = Mark(change.at, identity, change.state, (change.node,), origin="node-state")
            self._frozen_marks[change.node] = mark
            self._marked(mark)

    def _attempted(self, attempt: Attempt) -> None:
        milliseconds = max(attempt.seconds * 1000, 0.1)
        if attempt.outcome == "refused" and attempt.client in self.pinned:
            self.pinned_refused.add(attempt.finished, milliseconds)
        elif attempt.outcome == "refused":
            self.refused.add(attempt.finished, milliseconds)
        elif attempt.outcome in ("unknown", "cancelled"):
            self.unknown.add(attempt.finished, milliseconds)
        elif attempt.client in self.pinned:
            self.pinned_acknowledged.add(attempt.finished, milliseconds)
        else:
            node = attempt.node or "?"
            if node not in self.acknowledged:
                self.acknowledged[node] = self._dots(self._points)
            self.acknowledged[node].add(attempt.finished, milliseconds)
            self._note_gap(attempt)

    def _note_gap(self, attempt: Attempt) -> None:
        self._shown_client = self._shown_client or attempt.client
        if attempt.client != self._shown_client:
            return
        last, self.last_acknowledged = self.last_acknowledged, attempt.finished
        if last is not None and attempt.finished - last >= GAP_SECONDS:
            self.gaps.append((last, attempt.finished))
            del self.gaps[:-KEPT_GAPS]

    @property
    def unwatched(self) -> list[Stall]:
        """When the sampler did not run, so that nobody saw the nodes."""
        return self._stalls.unwatched(self.end)

    @property
    def unmeasured(self) -> list[Stall]:
        """When the client whose waiting is shown did not run."""
        return notable(self._client_stalls)

    @property
    def _client_stalls(self) -> list[Stall]:
        end = self.end if self._client_ended_at is None else self._client_ended_at
        return self._stalls.of(self._shown_client, end)

    @property
    def measured_gaps(self) -> list[tuple[float, float]]:
        """The client's times without an acknowledged commit while it ran itself."""
        stood, unmeasured = self._client_stalls, self.unmeasured
        return [
            (begin, end)
            for gap in self.gaps
            if running_seconds(stood, *gap) >= GAP_SECONDS
            for begin, end in parts_outside(unmeasured, *gap)
            if end - begin >= GAP_SECONDS
        ]

    def commits(self, series: Thinned, since: float) -> list[tuple[float, float | None]]:
        """The points of a series of attempts. One that contains a standstill is left out: nobody knows how long it
        took."""
        unmeasured = self.unmeasured
        return [
            (at, milliseconds)
            for at, milliseconds in series.points(since)
            if not unmeasured or not stalls_between(unmeasured, at - (milliseconds or 0.0) / 1000, at)
        ]

    def seen_late(self, at: float) -> bool:
        """Whether the change that was seen at that moment is older."""
        return self._stalls.hides(at) is not None

    def stretches_of(self, lane: Stretches, begin: float, end: float) -> Iterator[Stretch]:
        """The stretches of a lane between two moments, without the time that nobody saw."""
        unwatched = self.unwatched
        for stretch in lane.between(begin, end):
            for since, until in parts_outside(unwatched, stretch.begin, stretch.end):
                yield replace(stretch, begin=since, end=until)

    @property
    def waiting_since(self) -> float | None:
        """Since when the client has been waiting now; None if it writes, or never wrote."""
        last = self.last_acknowledged
        if last is None or self._client_ended_at is not None:
            return None
        since = max([last, *(each.end for each in self.unmeasured)])
        return None if self.end - since < WAITING_SECONDS else since

    def _marked(self, mark: Mark) -> None:
        self.marks[mark.id] = mark
        while len(self.marks) > KEPT_MARKS:
            del self.marks[next(iter(self.marks))]

    def _retold(self, seen: Mark, told: Iterable[Mark]) -> bool:
        """Whether the sampler saw an incident only after its standstill. The incident itself has the right time."""
        causes = (mark for mark in told if mark.begun_at <= seen.at and set(seen.nodes) <= set(mark.nodes))
        return self.seen_late(seen.at) and any(causes)

    def shown_marks(self) -> list[Mark]:
        """The marks in order of time.

        LXC's observation of a frozen node is omitted when an incident explains it; its end time is used if the incident
        has none.
        """
        told = [mark for mark in self.marks.values() if mark.origin != "node-state"]
        seen = [mark for mark in self.marks.values() if mark.origin == "node-state" and not self._retold(mark, told)]
        shown: list[Mark] = []
        for mark in told:
            of_it = [each for each in seen if _same(each, mark)]
            seen = [each for each in seen if each not in of_it]
            frozen = [each.at for each in of_it if each.what == "frozen"]
            if frozen and mark.at < min(frozen):
                mark = replace(mark, at=min(frozen))  # the mark was written before the act was done
            ends = [each.until for each in of_it]
            if mark.until is None and ends and None not in ends:
                mark = replace(mark, until=max(end for end in ends if end is not None))
            shown.append(mark)
        return sorted([*shown, *seen], key=lambda mark: mark.at)


def _same(seen: Mark, told: Mark) -> bool:
    """Whether the incident caused the node's standstill. After a clean shutdown the node stops some time later."""
    until = told.until if told.until is not None else float("inf")
    latest = until if seen.what == "stopped" else min(until, told.at + ACT_WITHIN_SECONDS)
    begun = told.begun_at
    return set(seen.nodes) <= set(told.nodes) and begun - 1.0 <= seen.at <= latest


def chart_data_of(records: Iterable[Record], points: int = POINTS) -> ChartData:
    """The digest of records in any order, because the records of several writers are not sorted by time."""
    digest = ChartData(points)
    digest.feed(sorted(records, key=_time))
    return digest


def _time(record: Record) -> float:
    if isinstance(record, Header):
        return float("-inf")
    return record.finished if isinstance(record, Attempt) else record.at
