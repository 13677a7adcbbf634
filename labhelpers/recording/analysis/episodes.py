"""Follows what happened to the cluster, and divides it into episodes. The first one's start is the zero of time."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from dataclasses import replace
from heapq import merge

from labhelpers.recording.analysis.lanes import KeyLane
from labhelpers.recording.analysis.outage import MAX_ACTION_SECONDS
from labhelpers.recording.records import KeyEvent, Mark, NodeChange, NodeState
from labhelpers.recording.stalls import Stalls
from labhelpers.recording.storage import AT, Recording

CONSEQUENCE_SECONDS = 60.0
"""A change of the leader key this soon after an incident, or after another change, belongs to it."""
KEPT_MARKS = 100
KEPT_NODE_CHANGES = 400


class Events:
    """The marks, and the changes of the nodes and of the leader key, in bounded memory. Times are monotonic seconds."""

    def __init__(self, stalls: Stalls, begin: float | None = None) -> None:
        self.begin = begin
        self.key = KeyLane()
        self.node_states: dict[str, NodeState] = {}
        self.node_changes: deque[NodeChange] = deque(maxlen=KEPT_NODE_CHANGES)
        self.marks: dict[str, Mark] = {}
        self._stalls = stalls
        self._frozen_marks: dict[str, Mark] = {}

    def add_event(self, record: KeyEvent | Mark | NodeChange) -> None:
        """Add the next record in time order."""
        match record:
            case KeyEvent():
                self.key.changed(record)
            case Mark():
                self._marked(record)
            case NodeChange():
                self._node_changed(record)

    @property
    def key_changes(self) -> list[float]:
        """The times at which the leader key was lost, or taken by another member."""
        return [*self.key.losses, *(at for at, _ in self.key.changes)]

    def _node_changed(self, change: NodeChange) -> None:
        old_state = self.node_states.get(change.node)
        self.node_states[change.node] = change.state
        if old_state not in (None, change.state):
            self.node_changes.append(change)
        if change.state == "running":
            mark = self._frozen_marks.pop(change.node, None)
            if mark is not None and mark.id in self.marks:
                self.marks[mark.id] = replace(mark, until=change.at)
        elif old_state == "running":
            identity = f"seen:{change.node}:{change.at:.3f}"
            mark = Mark(change.at, identity, change.state, (change.node,), origin="node-state")
            self._frozen_marks[change.node] = mark
            self._marked(mark)

    def seen_late(self, at: float) -> bool:
        """Return whether a stall of the sampler delayed an observation, so that the change may be older."""
        return self._stalls.hides(at) is not None

    def _marked(self, mark: Mark) -> None:
        self.marks[mark.id] = mark
        while len(self.marks) > KEPT_MARKS:
            del self.marks[next(iter(self.marks))]

    def _is_late_duplicate(self, state_mark: Mark, incident_marks: Iterable[Mark]) -> bool:
        """Return whether a state mark repeats an incident after a sampler stall. The incident has the right time."""
        causes = (mark for mark in incident_marks if set(state_mark.nodes) <= set(mark.occupied))
        return self.seen_late(state_mark.at) and any(mark.begun_at <= state_mark.at for mark in causes)

    def shown_marks(self) -> list[Mark]:
        """Return the marks to draw, in time order.

        LXC's observation of a frozen node is omitted when an incident explains it; its end time is used if the incident
        has none.
        """
        incident_marks = [mark for mark in self.marks.values() if mark.origin != "node-state"]
        state_marks = [mark for mark in self.marks.values() if mark.origin == "node-state"]
        state_marks = [mark for mark in state_marks if not self._is_late_duplicate(mark, incident_marks)]
        merged_marks: list[Mark] = []
        for mark in incident_marks:
            effects = [state_mark for state_mark in state_marks if _is_caused_by(state_mark, mark)]
            state_marks = [state_mark for state_mark in state_marks if state_mark not in effects]
            freeze_times = [state_mark.at for state_mark in effects if state_mark.what == "frozen"]
            if freeze_times:
                mark = replace(mark, at=min(freeze_times))  # as the outage is measured: from LXC's exact time
            ends = [state_mark.until for state_mark in effects]
            if mark.until is None and ends and None not in ends:
                mark = replace(mark, until=max(end for end in ends if end is not None))
            merged_marks.append(mark)
        return sorted([*merged_marks, *state_marks], key=lambda mark: mark.at)


def _is_caused_by(state_mark: Mark, incident_mark: Mark) -> bool:
    """Return whether the incident froze or stopped the node. After a clean shutdown the node stops some time later."""
    until = incident_mark.until if incident_mark.until is not None else float("inf")
    latest = until if state_mark.what == "stopped" else min(until, incident_mark.at + MAX_ACTION_SECONDS)
    is_its_node = set(state_mark.nodes) <= set(incident_mark.occupied)
    return is_its_node and incident_mark.begun_at - 1.0 <= state_mark.at <= latest


def episode_starts(events: Events) -> list[float]:
    """Return the starts of a recording's episodes, in order. Simultaneous incidents are one, with their consequences.

    A change of leader without an incident is an episode too. An incident that is older than the recording is none.
    """
    marks = [mark for mark in events.shown_marks() if mark.is_incident and mark.at >= (events.begin or 0.0)]
    periods = [(mark.at, mark.until or float("inf"), 0.0) for mark in marks]
    periods += [(at, at + MAX_ACTION_SECONDS, CONSEQUENCE_SECONDS) for at in events.key_changes]
    starts, lasts_until = [], float("-inf")
    for at, until, delay_seconds in sorted(periods):
        is_new = at > lasts_until + delay_seconds
        if is_new:
            starts.append(at)
        if is_new or not delay_seconds:
            lasts_until = max(lasts_until, until)
    return starts


def zero_of(recording: Recording) -> float:
    """Return the time from which a recording's tables and its chart count, in monotonic seconds."""
    events = Events(recording.stalls, recording.begin)
    records: list[Iterable[KeyEvent | Mark | NodeChange]] = [recording.node_changes, recording.keys, recording.marks]
    for record in merge(*records, key=AT):
        events.add_event(record)
    return next(iter(episode_starts(events)), recording.begin)
