"""Lists a recording's events once, and cuts its time into periods that do not overlap: one for each row of results.

An incident that begins during an outage of the built-in client, or during a failover, joins the row before it. So does
one of the same kind and strength that follows at once. A pause belongs to the row in which it began.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from math import inf
from operator import attrgetter

from labhelpers.recording.analysis.pauses import Writes
from labhelpers.recording.analysis.times import BRIEF_SECONDS, MARK_DELAY_SECONDS, Pause
from labhelpers.recording.records import SWITCHOVER, ClientInfo, KeyEvent, Mark, NodeEvent
from labhelpers.recording.storage import AT, Recording, between

AFTERMATH_SECONDS = 10.0
"""An incident causes no outage that begins this long after its end: all members react within ``loop_wait``."""
TOGETHER_SECONDS = 5.0
"""The same fault on a further node within this time is part of one incident."""
BEGIN, END = attrgetter("begin"), attrgetter("end")


@dataclass(slots=True)
class Failover:
    """The loss of the leader key and its next acquisition, also by the old leader. Either may not have been seen."""

    old_leader: str | None
    release: KeyEvent | None
    acquisition: KeyEvent | None
    begin: float
    end: float
    promotion: NodeEvent | None = None


@dataclass(slots=True)
class Row:
    """A period from ``begin`` to before ``end``, in monotonic seconds, and what belongs to it.

    Attributes:
        marks: The incidents that began in it. An unmarked fault has none, and nor has a recording without a fault.
        earlier: The incidents that were still in force at its beginning.
        pauses: The pauses of each client, by its name.
    """

    begin: float
    end: float = inf
    marks: list[Mark] = field(default_factory=list)
    earlier: list[Mark] = field(default_factory=list)
    failovers: list[Failover] = field(default_factory=list)
    pauses: dict[str, list[Pause]] = field(default_factory=dict)
    latest_pause_at: float = inf

    @property
    def faults(self) -> tuple[Mark, ...]:
        """The earlier incidents, and then its own."""
        return *self.earlier, *self.marks

    @property
    def lasting(self) -> list[Mark]:
        """Its last incident, after those that were in force at that time."""
        return [mark for mark in self.faults if mark is self.marks[-1] or lasts(mark, self.marks[-1].at)]


class Timeline:
    """The rows of a recording, which may still be running.

    Attributes:
        rows: At least one, in time order.
        writes: What happened to each client, by its name.
        unmarked: The time and the source of the first fault, if no incident is marked.
    """

    def __init__(self, recording: Recording) -> None:
        self.recording = recording
        faults = sorted(recording.faults, key=attrgetter("begun_at"))
        # Faults older than the recording are preconditions, unless there is no other.
        marks = [mark for mark in faults if mark.at >= recording.begin] or faults[-1:]
        self.unmarked = None if marks else _unmarked_fault(recording)
        calm_until = marks[0].begun_at if marks else self.unmarked[0] if self.unmarked else None
        self.writes = {client.client: Writes(recording, client, calm_until) for client in recording.clients}
        self._failovers = _failovers(recording)
        self.rows: list[Row] = []
        for mark in marks:
            self._add(mark, self.rows[-1].faults if self.rows else [one for one in faults if one.at < mark.at])
        if not marks:
            begin = self.ordered_at(None, calm_until) - MARK_DELAY_SECONDS if calm_until is not None else -inf
            self.rows.append(Row(begin))
        for failover in self._failovers:
            if row := self._row_at(failover.acquisition.at if failover.acquisition else failover.begin):
                row.failovers.append(failover)
        for name, writes in self.writes.items():
            for pause in writes.pauses:
                if row := self._row_of(pause):
                    row.pauses.setdefault(name, []).append(pause)

    def ordered_at(self, mark: Mark | None, at: float) -> float:
        """Return the earliest time at which a fault can have had an effect. A stalled sampler has seen it late."""
        stall = self.recording.stalls.hides(at) if mark is None or mark.origin != "declared" else None
        return min(mark.begun_at if mark else at, stall.begin if stall else inf)

    def cause(self, row: Row) -> Mark | None:
        """Return a row's last incident before the longest outage of the main client, or else its last one."""
        client = self.recording.main_client
        pause = max(row.pauses.get(client.client, ()) if client else (), key=attrgetter("seconds"), default=None)
        for mark, following in pairwise(row.marks):
            if pause and self.is_outage(pause) and _follows(pause, mark, following):
                return mark
        return row.marks[-1] if row.marks else None

    def pause_at(self, client: ClientInfo, at: float) -> Pause | None:
        """Return the outage in which a client is at some time. A hiccup is none."""
        pauses = self.writes[client.client].pauses
        position = bisect_right(pauses, at, key=END)
        if position < len(pauses) and pauses[position].before.finished < at and self.is_outage(pauses[position]):
            return pauses[position]
        return None

    def is_outage(self, pause: Pause) -> bool:
        """Return whether a pause is known to be more than a hiccup, or has not ended."""
        recording, period = self.recording, (pause.before.finished, pause.end)
        has_effects = any([between(recording.primaries.demotions, *period), between(self._failovers, *period, BEGIN)])
        is_long = pause.seconds >= BRIEF_SECONDS or pause.after is None
        return (is_long or has_effects) and not recording.is_damaged(*period)

    def _add(self, mark: Mark, earlier: Sequence[Mark]) -> None:
        begin = self.ordered_at(mark, mark.at) - MARK_DELAY_SECONDS
        if not self.rows or not self._joins(self.rows[-1], mark, begin):
            if self.rows:
                begin = self.rows[-1].end = max(begin, self.rows[-1].begin)
            self.rows.append(Row(begin, earlier=[one for one in earlier if lasts(one, mark.at)]))
        row = self.rows[-1]
        row.marks.append(mark)
        recent = [*(one for one in row.earlier if one.at >= self.recording.begin), *row.marks]
        row.latest_pause_at = max(undone_at(self.recording, one) or inf for one in recent) + AFTERMATH_SECONDS

    def _joins(self, row: Row, mark: Mark, begin: float) -> bool:
        client, previous = self.recording.main_client, row.marks[-1]
        pause = self.pause_at(client, mark.begun_at) if client and not client.is_program else None
        if pause and pause.before.finished <= row.latest_pause_at and _follows(pause, previous, mark):
            return True
        position = bisect_left(self._failovers, begin, key=BEGIN)
        if position and self._failovers[position - 1].end > begin:
            return True
        is_same = (previous.what, previous.strength) == (mark.what, mark.strength)
        return is_same and lasts(previous, mark.begun_at) and mark.begun_at - previous.at <= TOGETHER_SECONDS

    def _row_at(self, at: float) -> Row | None:
        position = bisect_right(self.rows, at, key=BEGIN)
        return self.rows[position - 1] if position else None

    def _row_of(self, pause: Pause) -> Row | None:
        """Return the row in which a pause began. If no incident can have caused it, the next one that it reaches."""
        position = bisect_left(self.rows, pause.due_at - MARK_DELAY_SECONDS, key=BEGIN)
        if position and pause.before.finished <= self.rows[position - 1].latest_pause_at:
            return self.rows[position - 1]
        return next((row for row in self.rows[position : position + 1] if row.begin < pause.end), None)


def _follows(pause: Pause, previous: Mark, mark: Mark) -> bool:
    """Return whether an incident began too late to cause a pause. Its cause, too, begins after the last commit."""
    has_cause = previous.at + MARK_DELAY_SECONDS >= pause.before.finished
    return pause.due_at <= mark.begun_at or (has_cause and pause.before.finished < mark.begun_at)


def lasts(fault: Mark, at: float) -> bool:
    """Return whether a fault is still in force. Nobody undoes a switchover."""
    return fault.what != SWITCHOVER and (fault.until is None or fault.until > at)


def undone_at(recording: Recording, fault: Mark) -> float | None:
    """Return when a fault was undone. A mark ends with the whole repair, and a node that runs again acts at once."""
    if fault.until is None:
        return None
    changes = between(recording.node_changes, fault.at, fault.until)
    starts = (change.at for change in changes if change.node in fault.occupied and change.state == "running")
    return next(starts, fault.until)


def last_holder(keys: Sequence[KeyEvent], at: float) -> KeyEvent | None:
    """Return the last event up to a time in which a member held the leader key, whether or not it still does."""
    earlier_events = (keys[position] for position in reversed(range(bisect_right(keys, at, key=AT))))
    return next((event for event in earlier_events if event.state == "held"), None)


def _failovers(recording: Recording) -> list[Failover]:
    """Return the failovers. One lasts until the promotion: from the history file, else the first report as leader."""
    failovers = list(_key_changes(recording.keys))
    for failover, until in zip(failovers, [*map(BEGIN, failovers[1:]), inf], strict=False):
        if (key := failover.acquisition) is not None:
            stall = recording.stalls.hides(failover.begin)
            events = between(recording.events, stall.begin if stall else failover.begin, until)
            events = [event for event in events if event.node == key.holder and event.what in ("promoted", "leads")]
            failover.promotion = min(events, key=lambda event: (event.what != "promoted", event.at), default=None)
            if events and key.holder != failover.old_leader:
                failover.end = max(key.at, events[0].at)
    return failovers


def _key_changes(keys: Sequence[KeyEvent]) -> Iterator[Failover]:
    holder, release = None, None
    for event in keys:
        if event.state == "absent":
            release = release or event
        elif event.state == "held":
            if release or holder not in (None, event.holder):
                yield Failover(holder, release, event, (release or event).at, event.at)
            holder, release = event.holder, None
    if release:
        yield Failover(holder, release, None, release.at, inf)


def _unmarked_fault(recording: Recording) -> tuple[float, str] | None:
    """Return the time and source of an unmarked fault: the cluster's first change, unless a pause ended before it."""
    at, source = _first_change(recording)
    pauses = (pause for client in recording.clients for pause in Writes(recording, client, None).pauses)
    outages = (p for p in pauses if p.seconds > BRIEF_SECONDS and not recording.is_damaged(p.before.finished, p.end))
    first = min(outages, key=lambda pause: pause.before.finished, default=None)
    if first and (at is None or source == "sample" or (first.after is not None and first.end < at)):
        return min(first.before.finished, at or inf), "client"
    return None if at is None else (at, source)


def _first_change(recording: Recording) -> tuple[float | None, str]:
    """Return the time and source of the first node to stop running, else of the first key loss, else of a demotion."""
    running_nodes: set[str] = set()
    for change in recording.node_changes:
        if change.state == "running":
            running_nodes.add(change.node)
        elif change.node in running_nodes:
            return change.at, "lxc"
    for event in recording.keys:
        if event.state == "absent" and event.exact:
            return event.at, "etcd watch"
    return next(((demotion.at, "sample") for demotion in recording.primaries.demotions), (None, ""))
