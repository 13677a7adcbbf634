"""Builds lanes: each member's role and state over time, as intervals (stretches) without a change.

Equal samples extend the last stretch, so a lane's size depends on the number of changes, not on the duration. Times are
monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import dropwhile
from typing import Literal

from labhelpers.recording.records import KeyEvent, MemberSample, NodeState
from labhelpers.recording.stalls import UNOBSERVED_AFTER_SECONDS

type LaneState = Literal[
    "leader", "writable", "replica", "promoting", "starting", "down", "frozen", "stopped", "unreachable"
]
"""A lane's state. ``writable``: PostgreSQL accepts writes without Patroni. ``down``: only Patroni answers."""

SILENT_SAMPLES = 2
"""A member counts as unreachable after so many failed samples; a single one may come from a busy machine."""
JOIN_SECONDS = 1.0
"""A change after a longer time without a sample leaves a gap in the lane, because its time is unknown."""
LIMIT = 400

_STARTING = ("starting", "restarting", "creating replica", "initializing", "bootstrap", "rewind")


@dataclass(slots=True)
class Stretch:
    """A period in which a lane did not change.

    Attributes:
        what: A member's ``LaneState``, or the state of the leader key.
        timeline: The member's timeline, if known.
        note: The member's notes from ``note_of``, or the holder of the leader key.
    """

    begin: float
    end: float
    what: str
    timeline: int | None = None
    note: str = ""

    @property
    def seconds(self) -> float:
        """The duration of the stretch."""
        return self.end - self.begin


class Stretches:
    """The stretches of one lane, in time order.

    Args:
        limit: The maximum number of stretches. Beyond it, the shortest becomes a gap: to extend a neighbour would show
            a state that did not hold, such as a second leader.
    """

    def __init__(self, limit: int = LIMIT) -> None:
        self._limit = limit
        self._all: list[Stretch] = []

    def note(self, at: float, state: str, timeline: int | None = None, note: str = "") -> None:
        """Record the state that holds from ``at`` on, by extending the last stretch or starting a new one."""
        if (last := self.last) is not None:
            at = max(at, last.end)
            is_same = (last.what, last.timeline, last.note) == (state, timeline, note)
            if at - last.end <= (UNOBSERVED_AFTER_SECONDS if is_same else JOIN_SECONDS):
                last.end = at
                if is_same:
                    return
        self._all.append(Stretch(at, at, state, timeline, note))
        if len(self._all) > self._limit:
            shortest = min(range(1, len(self._all) - 1), key=lambda i: self._all[i].seconds)
            del self._all[shortest]

    def until(self, at: float) -> None:
        """Extend the last stretch, if there is one and it ends before ``at``."""
        if self._all:
            self._all[-1].end = max(self._all[-1].end, at)

    @property
    def last(self) -> Stretch | None:
        """The latest stretch; None if the lane is empty."""
        return self._all[-1] if self._all else None

    def between(self, begin: float, end: float) -> Iterator[Stretch]:
        """Yield a clipped copy of each stretch that touches an interval."""
        for stretch in self._all:
            if stretch.end >= begin and stretch.begin <= end:
                yield replace(stretch, begin=max(stretch.begin, begin), end=min(stretch.end, end))

    def __iter__(self) -> Iterator[Stretch]:
        return iter(self._all)

    def __len__(self) -> int:
        return len(self._all)


def lane_state(sample: MemberSample, key_holder: str | None) -> LaneState:
    """Classify a sample for its member's lane. A replica that holds the leader key is being promoted."""
    if sample.node_state == "frozen":
        return "frozen"
    if sample.node_state in ("stopped", "absent"):
        return "stopped"
    if not sample.answered:
        return "unreachable"
    if sample.role == "leader":
        return "writable" if sample.source == "postgres" else "leader"
    if sample.role in ("replica", "standby_leader"):
        return "promoting" if key_holder == sample.member else "replica"
    return "starting" if any(word in (sample.state or "") for word in _STARTING) else "down"


def note_of(sample: MemberSample) -> str:
    """List the untranslated notes to show beside a member's role, with commas between them."""
    flags = {"replay paused": sample.replay_paused, "paused": sample.cluster_paused, "sync": sample.sync_standby}
    notes = [note for note, is_set in flags.items() if is_set]
    if sample.role is None and sample.state and sample.node_state == "running":
        notes.append(sample.state)
    return ", ".join(notes)


class MemberLane:
    """A member's lane, built from its samples and from its LXC state changes, whose times are exact."""

    def __init__(self, member: str) -> None:
        self.member = member
        self.stretches = Stretches()
        self._node_state: NodeState | None = None
        self._silent_since: float | None = None
        self._silent = 0
        self._has_led = False  # since it has held the key

    def node_changed(self, at: float, state: NodeState) -> None:
        """Record a change of the member's LXC state."""
        self._node_state = state
        if state == "frozen":
            self.stretches.note(at, "frozen")
        elif state in ("stopped", "absent"):
            self.stretches.note(at, "stopped")
        else:
            self.stretches.until(at)

    def sampled(self, sample: MemberSample, key_holder: str | None) -> None:
        """Record a sample of the member. A single one without an answer is ignored."""
        if sample.answered and self._node_state in ("frozen", "stopped", "absent"):
            return  # an answer sent just before the node stopped
        state = lane_state(sample, key_holder)
        if key_holder != self.member:
            self._has_led = False
        elif state == "leader":
            self._has_led = True
        elif state == "promoting" and self._has_led:
            state = "replica"  # demoted: without a majority in etcd, the key still names it
        at = sample.at
        if state == "unreachable":
            self._silent += 1
            self._silent_since = self._silent_since if self._silent_since is not None else at
            if self._silent < SILENT_SAMPLES:
                return
            last = self.stretches.last
            at = self._silent_since if last is None or self._silent_since >= last.end else at
        else:
            self._silent, self._silent_since = 0, None
        self.stretches.note(at, state, sample.timeline if sample.answered else None, note_of(sample))
        self.stretches.until(sample.at)


class KeyLane:
    """The lane of the leader key: ``held`` (with the holder as its note), ``absent`` or ``unknown``."""

    def __init__(self) -> None:
        self.stretches = Stretches()
        self.holder: str | None = None
        self.changes: list[tuple[float, str]] = []  # when another member got the key

    @property
    def losses(self) -> list[float]:
        """The times at which the key disappeared. A cluster that is still being built has none to lose."""
        since_held = dropwhile(lambda stretch: stretch.what != "held", self.stretches)
        return [stretch.begin for stretch in since_held if stretch.what == "absent"]

    def changed(self, event: KeyEvent) -> None:
        """Record a change of the leader key. If another member takes it, that is also added to ``changes``."""
        self.stretches.until(event.at)
        self.stretches.note(event.at, event.state, note=event.holder or "")
        if event.state == "held" and event.holder is not None:
            if self.holder is not None and event.holder != self.holder:
                self.changes.append((event.at, event.holder))
                del self.changes[:-LIMIT]
            self.holder = event.holder
