"""Measures an outage and divides it into layers: fault → key gone → new leader → promoted → first acknowledged commit.

No time stamp comes from the sampler. The fault's comes from its mark (for a freeze, from LXC's state, read twenty times
a second), the key's from the watch on etcd, the promotion's from the new leader's own history, and the client's from
the client. An event that nobody observed is None, and the layers on both sides of it are merged.

No outage is made of a time in which the client itself did not run (``stalls.py``). A wait that contains one lasted
between two bounds.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Literal, TypeAlias

from labhelpers.common.i18n import seconds as written
from labhelpers.common.i18n import tr
from labhelpers.recording.events import Attempt, ClientInfo, KeyEvent, Mark, NodeEvent
from labhelpers.recording.history import Recording
from labhelpers.recording.stalls import Stall, notable, running_seconds, stalls_between
from labhelpers.simulation.prediction import Prediction

LEAST_GAP_SECONDS = 0.3
"""A client's pause shorter than this is its pace, not an outage."""
PACES_IN_A_GAP = 3
"""A delayed client misses one or two commits; more is an outage."""
ACT_WITHIN_SECONDS = 10.0
"""An incident's act follows its entry in the journal within this time, on a slow machine too."""
AFTERMATH_SECONDS = 10.0
"""An outage that begins later than this after an incident's end is not caused by it (after loop_wait, every member has
reacted)."""
TOLERATED_SHARE = 0.1
"""A wait has a length, and not two bounds, if less than this was unmeasured."""
BEFORE_SECONDS = 0.3
"""A mark is written just after the act, so an effect of the act may be slightly older than its mark."""

LayerName: TypeAlias = Literal["writes go on", "detect", "elect", "promote", "reconnect", "wait"]


@dataclass(frozen=True, slots=True)
class Layer:
    """One part of the outage. ``begin_seconds`` counts from the fault."""

    name: LayerName
    begin_seconds: float
    seconds: float
    source: str

    @property
    def title(self) -> str:
        return {
            "writes go on": tr("writes go on"),
            "detect": tr("detect"),
            "elect": tr("elect"),
            "promote": tr("promote"),
            "reconnect": tr("reconnect"),
            "wait": tr("wait"),
        }[self.name]

    @property
    def explained_title(self) -> str:
        return tr("detect: the leader key expires after its ttl") if self.name == "detect" else self.title


@dataclass(frozen=True, slots=True)
class Outage:
    """What happened after one fault. Times are monotonic seconds; None: not observed, or not yet."""

    fault_at: float
    fault_source: str
    client: str | None
    last_commit_at: float | None
    key_gone_at: float | None
    key_taken_at: float | None
    promoted_at: float | None
    first_commit_at: float | None
    old_leader: str | None
    new_leader: str | None
    old_timeline: int | None
    new_timeline: int | None
    promoted_source: str | None
    prediction: Prediction | None
    observed_until: float
    fault_until: float | None = None
    """When the fault was undone."""
    wrote_before: bool = True
    """Whether the client had a commit before the fault. Without one, nobody knows when its outage began."""
    stalls: tuple[Stall, ...] = ()
    """When the client itself did not run: while it waited, or after the fault if it did not have to wait."""

    @property
    def interrupted(self) -> bool:
        """Whether the client had to wait, as far as it was measured."""
        return self.last_commit_at is not None

    @property
    def undisturbed(self) -> bool:
        """Whether the client noticed nothing."""
        return self.wrote_before and not self.interrupted and not self.stalls

    @property
    def is_over(self) -> bool:
        return not self.interrupted or self.first_commit_at is not None

    @property
    def client_seconds(self) -> float | None:
        """From the client's last acknowledged commit to the first one after; None if it is still waiting, never
        waited, or did not run itself for a part of that time.
        """
        if self.last_commit_at is None or self.first_commit_at is None or not self.is_measured:
            return None
        return self.first_commit_at - self.last_commit_at

    @property
    def bounds(self) -> tuple[float, float]:
        """How long the client has waited, at least and at most (seconds)."""
        if self.last_commit_at is None:
            return 0.0, max((each.seconds for each in self.stalls), default=0.0)
        until = self.observed_until if self.first_commit_at is None else self.first_commit_at
        most = until - self.last_commit_at + sum(each.slept_seconds for each in self.stalls)
        return most - sum(each.seconds for each in self.stalls), most

    @property
    def is_measured(self) -> bool:
        """Whether the client ran nearly all the time, so that its wait has a length."""
        least, most = self.bounds
        return most - least <= max(LEAST_GAP_SECONDS, TOLERATED_SHARE * most)

    @property
    def waited_seconds(self) -> float | None:
        """How long the client waited: 0 if it noticed nothing; None if it is still waiting, or was not measured."""
        return 0.0 if self.undisturbed else self.client_seconds

    @property
    def seconds(self) -> float | None:
        """From the fault to the client's first acknowledged commit: what a prediction is about. None if
        :attr:`client_seconds` is."""
        if self.client_seconds is None or self.first_commit_at is None:
            return None
        return self.first_commit_at - self.fault_at

    @property
    def failed_over(self) -> bool:
        return self.new_leader is not None and self.new_leader != self.old_leader

    @property
    def within_prediction(self) -> bool | None:
        """Whether it happened inside the predicted interval; None if there is nothing to compare."""
        measured = self.measured_seconds
        return None if self.prediction is None or measured is None else self.prediction.contains(measured)

    @property
    def outcome_predicted(self) -> bool | None:
        """Whether the new leader is a predicted one; None if there was no prediction, or the outage is not over."""
        foreseen = self.prediction
        if foreseen is None or foreseen.measure is None or self.old_leader is None:
            return None
        if not foreseen.another_leader:  # as long as nobody repairs it
            return not self.failed_over or self._repaired_before_failover
        if not self.failed_over:
            return None if self.interrupted and not self.is_over else False
        return not foreseen.leaders or self.new_leader in foreseen.leaders

    @property
    def _repaired_before_failover(self) -> bool:
        return self.fault_until is not None and self.key_taken_at is not None and self.fault_until < self.key_taken_at

    @property
    def measured_seconds(self) -> float | None:
        """The measured time that corresponds to the prediction: from the fault until writes stop, until they are back,
        or until there is a second leader.
        """
        measure = self.prediction.measure if self.prediction is not None else "first commit"
        if measure is None or not self.wrote_before or not (self.is_measured or measure == "promotion"):
            return None
        leads_at = self.promoted_at or self.key_taken_at
        return {
            "promotion": None if leads_at is None else leads_at - self.fault_at,
            "last commit": None if self.last_commit_at is None else max(self.last_commit_at - self.fault_at, 0.0),
            "pause": self.client_seconds if self.interrupted else 0.0,
            "first commit": self.seconds,
        }[measure]

    @property
    def layers(self) -> tuple[Layer, ...]:
        """The layers of the outage in order; each begins at the end of the one before."""
        if not self.interrupted or not self.is_measured:
            return ()
        stamps: list[tuple[LayerName, float | None, str]] = [
            ("detect", self.key_gone_at, "etcd watch"),
            ("elect", self.key_taken_at, "etcd watch"),
            ("promote", self.promoted_at, self.promoted_source or ""),
            (
                "reconnect" if self.key_taken_at or self.promoted_at else "wait",
                self.first_commit_at,
                "client",
            ),
        ]
        layers: list[Layer] = []
        begin = self.fault_at
        still_wrote = self.last_commit_at is not None and self.last_commit_at - self.fault_at > LEAST_GAP_SECONDS
        first_change = next((at for _, at, _ in stamps if at is not None), None)
        if still_wrote and self.last_commit_at is not None and (first_change or 0) > self.last_commit_at:
            stamps.insert(0, ("writes go on", self.last_commit_at, "client"))
        for name, at, source in stamps:
            if at is None:
                continue
            end = max(at, begin)
            layers.append(Layer(name, begin - self.fault_at, end - begin, source))
            begin = end
        return tuple(layers)

    def sentence(self) -> str:
        """What happened, in one sentence."""
        if not self.wrote_before:
            return tr("No client had written before the fault, so the outage was not measured.")
        if self.undisturbed:
            return tr("Clients noticed nothing: writes went on.")
        waited = self._written_bounds()
        if not self.is_over and self.is_measured:
            return tr("Nobody has been able to write for {since}.", since=waited)
        if not self.is_over:
            found = [tr("The client has been waiting for {waited}.", waited=waited), self._stall_words()]
            if self.failed_over:
                new, old = self.new_leader, self.old_leader
                found.insert(0, tr("{new_leader} took over from {old_leader}", new_leader=new, old_leader=old) + ".")
            return " ".join(found)
        if self.failed_over:
            timeline = f" (timeline {self.new_timeline})" if self.new_timeline else ""
            said = tr(
                "{new_leader}{timeline} took over from {old_leader}; clients waited {waited}",
                new_leader=self.new_leader,
                timeline=timeline,
                old_leader=self.old_leader,
                waited=waited,
            )
        else:
            leader = self.old_leader or tr("the leader")
            said = tr("{leader} is still the leader; clients waited {waited}", leader=leader, waited=waited)
        waiting = [layer for layer in self.layers if layer.name != "writes go on"]
        parts = ", ".join(f"{layer.title} {written(layer.seconds)}" for layer in waiting)
        said += f" ({parts})" if len(waiting) > 1 else ""
        explained = [] if self.is_measured else [self._stall_words()]
        return " ".join([f"{said}.", *explained, *self._verdicts()])

    @property
    def waited_words(self) -> str | None:
        """``32.1 s``, how long the client waited, or ``at least 3.5 s, at most 93.5 s`` if it did not run all the time;
        None if it noticed nothing, still waits or was not measured at all."""
        return None if self.is_measured and self.client_seconds is None else self._written_bounds()

    def _written_bounds(self) -> str:
        least, most = self.bounds
        if self.is_measured:
            return written(most)
        if not self.interrupted:
            return tr("at most {most}, if at all", most=written(most))
        return tr("at least {least}, at most {most}", least=written(least), most=written(most))

    def _stall_words(self) -> str:
        stood = written(sum(each.seconds for each in self.stalls))
        return tr("The client itself did not run for {stood}, and measured nothing in that time.", stood=stood)

    def _verdicts(self) -> list[str]:
        """The sentences that compare the outcome and the interval with the prediction."""
        found = []
        if self.prediction is not None and self.outcome_predicted is not None:
            found.append(
                tr("The outcome was as predicted.")
                if self.outcome_predicted
                else tr(
                    "The outcome was not as predicted. The prediction: {prediction}", prediction=self.prediction.short()
                )
            )
        measured = self.measured_seconds
        if self.prediction is not None and measured is not None:
            found.append(self.prediction.verdict(measured))
        return found


@dataclass(frozen=True, slots=True)
class Gap:
    """A client's longest time without an acknowledged commit. ``after`` None: it is still waiting."""

    client: str
    before: Attempt
    after: Attempt | None


def least_gap_seconds(rate: float | None) -> float:
    """The shortest pause that is an outage, for a client with so many commits a second (None: no pace of its own)."""
    return max(LEAST_GAP_SECONDS, PACES_IN_A_GAP / rate if rate else 0.0)


def longest_gap(
    attempts: Sequence[Attempt],
    client: ClientInfo,
    begin: float,
    end: float,
    begun_until: float = float("inf"),
    standstills: Sequence[Stall] = (),
) -> Gap | None:
    """The client's longest pause that ends after ``begin`` and starts before ``end``, and not after ``begun_until``;
    None if it never paused. The client's ``standstills`` do not count.

    ``attempts`` are those of this client, in order of their end. An answer that was read after a standstill may have
    come at its beginning.
    """
    least = least_gap_seconds(client.rate)
    acknowledged = [attempt for attempt in attempts if attempt.outcome == "acknowledged"]
    best: tuple[float, Gap] | None = None
    for before, after in zip(acknowledged, [*acknowledged[1:], None], strict=False):
        until = after.finished if after else end
        if until <= begin or before.finished > min(end - least, begun_until):
            continue
        if until - before.finished < least:
            continue
        length = running_seconds(standstills, before.finished, until)
        if length >= least and (best is None or length > best[0]):
            best = length, Gap(client.client, before, after)
    if best is None:
        return None
    gap = best[1]
    unread = stalls_between(standstills, gap.before.at, gap.before.finished)
    return replace(gap, before=replace(gap.before, finished=unread[0].begin)) if unread else gap


def find_fault(recording: Recording) -> Mark | None:
    """The latest marked incident."""
    incidents = [mark for mark in recording.marks if mark.is_incident]
    return incidents[-1] if incidents else None


def measure_outage(
    recording: Recording,
    fault: Mark | None = None,
    *,
    prediction: Prediction | None = None,
    client: str | None = None,
) -> Outage | None:
    """The outage after ``fault`` (the latest marked incident, else the one that LXC or the leader key shows), up to
    the next incident's beginning or the recording's end. None if there was no fault.
    """
    fault = fault or find_fault(recording)
    at, source = _marked_fault(recording, fault) if fault else _unmarked_fault(recording)
    if at is None:
        return None
    ordered = fault.ordered_at if fault and fault.ordered_at is not None else at
    hidden = recording.stalls.hides(at) if fault is None or fault.origin != "told" else None
    if hidden:
        ordered = min(ordered, hidden.begin)
    others = [mark for mark in recording.marks if mark.is_incident and not (fault and mark.id == fault.id)]
    later = [mark.at for mark in others if mark.at > at]
    end = min(later, default=recording.end)
    before = last_holder(recording.keys, ordered)
    begun_until = fault.until + AFTERMATH_SECONDS if fault and fault.until is not None else float("inf")
    measured = _measured_client(recording, client, at)
    gap, standstills = (
        _client_gap(recording, measured, ordered - BEFORE_SECONDS, end, begun_until) if measured else (None, ())
    )
    gone, taken = _key_changes(recording.keys, before, ordered - BEFORE_SECONDS, end)
    gone_at, taken_at = _seen_at(recording, gone or taken), _seen_at(recording, taken)
    leader = taken.holder if taken else before.holder if before else None
    promoted = _promotion(recording.events, leader, gone_at or ordered, end) if taken else None
    first = gap.after if gap else None
    last = gap.before if gap else None
    if gone and gone.exact and gone_at is not None:
        at = min(at, gone_at)
    # the act took some time, and had an effect before its end
    if (source == "mark" or hidden) and last and ordered <= last.finished < at:
        at, source = last.finished, "client"
    return Outage(
        fault_at=at,
        fault_source=source,
        client=gap.client if gap else client,
        last_commit_at=last.finished if last else None,
        key_gone_at=gone_at,
        key_taken_at=taken_at,
        promoted_at=promoted.at if promoted else None,
        first_commit_at=first.finished if first else None,
        old_leader=before.holder if before else None,
        new_leader=leader,
        old_timeline=last.timeline if last else None,
        new_timeline=(first.timeline if first else None) or (promoted.timeline if promoted else None),
        promoted_source=promoted.source if promoted else None,
        prediction=prediction,
        observed_until=end,
        fault_until=fault.until if fault else None,
        wrote_before=measured is not None,
        stalls=standstills,
    )


def _marked_fault(recording: Recording, fault: Mark) -> tuple[float, str]:
    """The exact time of a marked fault.

    LXC's state gives the exact time of a freeze, but not of a stop: the container ends after its services (in a clean
    shutdown) or after its network link (in a power cut).
    """
    begun = fault.begun_at
    for change in sorted(recording.node_changes, key=lambda c: c.at):
        in_time = begun - BEFORE_SECONDS <= change.at <= fault.at + ACT_WITHIN_SECONDS
        if in_time and change.node in fault.nodes and change.state == "frozen":
            return (fault.at, "mark") if recording.stalls.hides(change.at) else (change.at, "lxc")
    return fault.at, "mark"


def _unmarked_fault(recording: Recording) -> tuple[float | None, str]:
    """A fault made by hand: the first node that LXC shows to stop running, else the first loss of the key."""
    seen_running: set[str] = set()
    for change in sorted(recording.node_changes, key=lambda c: c.at):
        if change.state == "running":
            seen_running.add(change.node)
        elif change.node in seen_running:
            return change.at, "lxc"
    for event in recording.keys:
        if event.state == "absent" and event.exact:
            return event.at, "etcd watch"
    return None, ""


def last_holder(keys: Iterable[KeyEvent], at: float) -> KeyEvent | None:
    """The holder of the key just before a fault (a release caused by the act may be slightly older than its mark)."""
    held = [event for event in keys if event.state == "held" and event.at <= at]
    return held[-1] if held else None


def _key_changes(
    keys: Iterable[KeyEvent], before: KeyEvent | None, begin: float, end: float
) -> tuple[KeyEvent | None, KeyEvent | None]:
    """When the key was lost, and who took it then. The same holder again counts only if the key was lost."""
    gone: KeyEvent | None = None
    for event in keys:
        if not begin <= event.at <= end:
            continue
        if event.state == "absent":
            gone = gone or event
        elif event.state == "held" and (gone or before is None or event.holder != before.holder):
            return gone, event
    return gone, None


def _seen_at(recording: Recording, event: KeyEvent | None) -> float | None:
    """When the key changed; None if the sampler did not run then."""
    return None if event is None or recording.stalls.hides(event.at) else event.at


def _promotion(events: Iterable[NodeEvent], leader: str | None, since: float, end: float) -> NodeEvent | None:
    """The time of the new leader's promotion: from its history file, else the first time its Patroni reported it as
    leader."""
    its = [event for event in events if event.node == leader and since <= event.at <= end]
    for what in ("promoted", "leads"):
        found = [event for event in its if event.what == what]
        if found:
            return min(found, key=lambda event: event.at)
    return None


def _measured_client(recording: Recording, name: str | None, fault_at: float) -> ClientInfo | None:
    """The given client, else the first ordinary one; None if it had no commit before the fault."""
    known = recording.clients or [
        ClientInfo(recording.begin, client, None, None) for client in sorted({a.client for a in recording.attempts})
    ]
    chosen = [c for c in known if c.client == name] if name else sorted(known, key=lambda c: c.pinned_to is not None)
    wrote_before = (a.client for a in recording.attempts if a.outcome == "acknowledged" and a.finished <= fault_at)
    return chosen[0] if chosen and chosen[0].client in wrote_before else None


def _client_gap(
    recording: Recording, client: ClientInfo, begin: float, end: float, begun_until: float
) -> tuple[Gap | None, tuple[Stall, ...]]:
    """The client's longest pause, up to its end, and when the client did not run in it; without a pause, its notable
    standstills."""
    end = min(end, recording.client_ends.get(client.client, end))
    stood = recording.stalls.of(client.client, end)
    gap = longest_gap(recording.attempts_of(client.client), client, begin, end, begun_until, stood)
    if gap is not None:
        return gap, stalls_between(stood, gap.before.finished, gap.after.finished if gap.after else end)
    return None, stalls_between(notable(stood), begin, min(end, begun_until))
