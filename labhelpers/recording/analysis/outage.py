"""Measures an outage and divides it into phases: fault → key gone → new leader → promoted → first commit.

No time stamp comes from the periodic samples. The fault's comes from its mark (for a freeze, from LXC's state, read
twenty times a second), the leader key's from the watch on etcd, the promotion's from the new leader's own history, and
the client's from the client. An event that was not observed is None, and the phases (``Phase``) on both sides of it are
merged.

Time in which the client itself did not run (``stalls.py``) never counts as an outage. For a wait that contains
such a stall, only a lower and an upper bound are known.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Literal, TypeAlias

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.i18n import seconds as format_seconds
from labhelpers.recording.records import Attempt, ClientInfo, KeyEvent, Mark, NodeEvent
from labhelpers.recording.stalls import Stall, notable, running_seconds, stalls_between
from labhelpers.recording.storage import Recording
from labhelpers.simulation.prediction import Prediction

LEAST_GAP_SECONDS = 0.3
"""A shorter pause between a client's commits is normal, not an outage."""
MIN_MISSED_COMMITS = 3
"""A delayed client misses one or two commits; more is an outage."""
MAX_ACTION_SECONDS = 10.0
"""An incident's action follows its entry in the journal within this time, even on a slow machine."""
AFTERMATH_SECONDS = 10.0
"""An incident causes no outage that begins this long after its end: all members react within ``loop_wait``."""
TOLERATED_SHARE = 0.1
"""A wait is reported as one duration, not as two bounds, if at most this share of it was not measured."""
MARK_DELAY_SECONDS = 0.3
"""A mark is written just after its action, so the action's effects may precede the mark by this much."""

PhaseName: TypeAlias = Literal["writes go on", "detect", "elect", "promote", "reconnect", "wait"]

_MEASURED_EVENTS = {
    "first commit": LazyText("Writes resumed {seconds} after the fault."),
    "last commit": LazyText("Writes stopped {seconds} after the fault."),
    "promotion": LazyText("The promotion came {seconds} after the fault."),
}
SUM_TOLERANCE_SECONDS = 0.2
"""Phases that exceed the client's wait by less than this look like a difference of rounding."""


@dataclass(frozen=True, slots=True)
class Phase:
    """One phase of an outage.

    Attributes:
        name: The phase's identifier.
        begin_seconds: The start, in seconds after the fault.
        seconds: The duration.
        source: The origin of the time stamp that ends the phase, such as ``etcd watch``.
    """

    name: PhaseName
    begin_seconds: float
    seconds: float
    source: str

    @property
    def title(self) -> str:
        """The translated name of the phase."""
        return {
            "writes go on": tr("writes go on"),
            "detect": tr("detect"),
            "elect": tr("elect"),
            "promote": tr("promote"),
            "reconnect": tr("reconnect"),
            "wait": tr("wait"),
        }[self.name]


@dataclass(frozen=True, slots=True)
class Outage:
    """The events after one fault. Times are monotonic seconds; None means not observed, or not yet.

    Attributes:
        fault_at: The time of the fault.
        fault_source: The origin of ``fault_at``: ``mark``, ``lxc``, ``etcd watch`` or ``client``.
        client: The name of the client whose wait was measured.
        last_commit_at: The time of the client's last acknowledged commit before its wait.
        key_gone_at: The time when the old leader lost the leader key.
        key_taken_at: The time when the leader key was acquired again.
        promoted_at: The time of the new leader's promotion.
        first_commit_at: The time of the client's first acknowledged commit after its wait.
        old_leader: The holder of the leader key before the fault.
        new_leader: The member that then acquired the leader key, or else the old leader.
        old_timeline: The timeline of the last commit before the wait.
        new_timeline: The timeline of the first commit after the wait, or else of the promotion.
        promoted_source: The origin of ``promoted_at``, such as ``history file``.
        prediction: The prediction with which the outage is compared.
        observed_until: The start of the next incident, or the end of the recording.
        fault_until: The time when the fault was undone.
        wrote_before: Whether the client committed before the fault. Otherwise the start of its outage is unknown.
        stalls: The client's own stalls during its wait or, if it did not wait, after the fault.
    """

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
    wrote_before: bool = True
    stalls: tuple[Stall, ...] = ()

    @property
    def interrupted(self) -> bool:
        """True if the client had to wait, as far as it was measured."""
        return self.last_commit_at is not None

    @property
    def undisturbed(self) -> bool:
        """True if the client committed before the fault, and neither waited nor stalled after it."""
        return self.wrote_before and not self.interrupted and not self.stalls

    @property
    def is_over(self) -> bool:
        """True if the client commits again, or never had to wait."""
        return not self.interrupted or self.first_commit_at is not None

    @property
    def client_seconds(self) -> float | None:
        """The time from the client's last acknowledged commit to the first one after the outage.

        None if the client is still waiting, never waited, or was stalled for too much of that time.
        """
        if self.last_commit_at is None or self.first_commit_at is None or not self.is_measured:
            return None
        return self.first_commit_at - self.last_commit_at

    @property
    def bounds(self) -> tuple[float, float]:
        """The lower and the upper bound of the client's wait so far, in seconds."""
        if self.last_commit_at is None:
            return 0.0, max((stall.seconds for stall in self.stalls), default=0.0)
        until = self.observed_until if self.first_commit_at is None else self.first_commit_at
        most = until - self.last_commit_at + sum(stall.slept_seconds for stall in self.stalls)
        return most - sum(stall.seconds for stall in self.stalls), most

    @property
    def is_measured(self) -> bool:
        """True if the client ran nearly all the time, so that its wait can be given as one duration."""
        least, most = self.bounds
        return most - least <= max(LEAST_GAP_SECONDS, TOLERATED_SHARE * most)

    @property
    def waited_seconds(self) -> float | None:
        """The client's wait: 0 if it noticed nothing; None if it is still waiting or was not measured."""
        return 0.0 if self.undisturbed else self.client_seconds

    @property
    def seconds(self) -> float | None:
        """The time from the fault to the client's next acknowledged commit; None if ``client_seconds`` is None.

        This is the time that predictions usually refer to.
        """
        if self.client_seconds is None or self.first_commit_at is None:
            return None
        return self.first_commit_at - self.fault_at

    @property
    def failed_over(self) -> bool:
        """True if another member has become the leader."""
        return self.new_leader is not None and self.new_leader != self.old_leader

    @property
    def within_prediction(self) -> bool | None:
        """True if ``measured_seconds`` lies in the predicted interval; None if there is nothing to compare."""
        measured = self.measured_seconds
        return None if self.prediction is None or measured is None else self.prediction.contains(measured)

    @property
    def outcome_predicted(self) -> bool | None:
        """True if the new leader is a predicted one; None without a prediction, or while the outcome is open."""
        prediction = self.prediction
        if prediction is None or prediction.measure is None or self.old_leader is None:
            return None
        if not prediction.another_leader:  # as long as nobody repairs it
            return not self.failed_over or self._repaired_before_failover
        if not self.failed_over:
            return None if self.interrupted and not self.is_over else False
        return not prediction.leaders or self.new_leader in prediction.leaders

    @property
    def _repaired_before_failover(self) -> bool:
        return self.fault_until is not None and self.key_taken_at is not None and self.fault_until < self.key_taken_at

    @property
    def measured_seconds(self) -> float | None:
        """The measured counterpart of the predicted time; None if there is none.

        Depending on the prediction, this is the client's pause, or the time from the fault until writes stop, until
        they resume, or until a second leader is promoted.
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
    def phases(self) -> tuple[Phase, ...]:
        """The consecutive phases of the outage; empty if the client did not wait or was not measured."""
        if self.last_commit_at is None or not self.is_measured:
            return ()
        stamps: list[tuple[PhaseName, float | None, str]] = [
            ("detect", self.key_gone_at, "etcd watch"),
            ("elect", self.key_taken_at, "etcd watch"),
            ("promote", self.promoted_at, self.promoted_source or ""),
            ("reconnect" if self.key_taken_at or self.promoted_at else "wait", self.first_commit_at, "client"),
        ]
        ends = [(name, at, source) for name, at, source in stamps if at is not None]
        if ends and self.last_commit_at - self.fault_at > LEAST_GAP_SECONDS and ends[0][1] > self.last_commit_at:
            ends.insert(0, ("writes go on", self.last_commit_at, "client"))
        phases: list[Phase] = []
        begin = self.fault_at
        for name, at, source in ends:
            end = max(at, begin)
            phases.append(Phase(name, begin - self.fault_at, end - begin, source))
            begin = end
        return tuple(phases)

    def sentence(self) -> str:
        """Return a translated summary of the outage and, once it is over, of how it compares with the prediction."""
        if not self.wrote_before:
            return tr("No client had written before the fault, so the outage was not measured.")
        if self.undisturbed:
            return tr("Clients noticed nothing: writes continued.")
        waited = self._bounds_text()
        new = self.new_leader
        old = self.old_leader
        if not self.is_over and self.is_measured:
            return " ".join([tr("Writes had not resumed after {since}.", since=waited), *self._caveats()])
        if not self.is_over:
            sentences = [tr("The client was still waiting after {waited}.", waited=waited), self._stall_sentence()]
            if self.failed_over:
                sentences.insert(
                    0, tr("{new_leader} took over from {old_leader}", new_leader=new, old_leader=old) + "."
                )
            return " ".join(sentences)
        if self.failed_over:
            timeline = f" (timeline {self.new_timeline})" if self.new_timeline else ""
            text = tr(
                "{new_leader}{timeline} took over from {old_leader}; clients waited {waited}",
                new_leader=new,
                timeline=timeline,
                old_leader=old,
                waited=waited,
            )
        elif self.key_gone_at is not None and self.key_taken_at is not None:
            text = tr(
                "{leader} lost the leader key and acquired it again; clients waited {waited}", leader=new, waited=waited
            )
        else:
            leader = self.old_leader or tr("the leader")
            text = tr("{leader} remained the leader; clients waited {waited}", leader=leader, waited=waited)
        waiting = [phase for phase in self.phases if phase.name != "writes go on"]
        parts = ", ".join(f"{phase.title} {format_seconds(phase.seconds)}" for phase in self.phases)
        if sum(phase.seconds for phase in self.phases) > self.bounds[1] + SUM_TOLERANCE_SECONDS:
            parts = tr("counted from the incident: {phases}", phases=parts)
        if len(waiting) > 1:
            text += f" ({parts})"
        stall_sentences = [] if self.is_measured else [self._stall_sentence()]
        return " ".join([f"{text}.", *stall_sentences, *self._verdicts()])

    @property
    def waited_words(self) -> str | None:
        """The client's wait as text: ``32.1 s``, or ``at least 3.5 s, at most 93.5 s`` if the client stalled.

        None if the client noticed nothing, is still waiting, or was not measured at all.
        """
        return None if self.is_measured and self.client_seconds is None else self._bounds_text()

    def _bounds_text(self) -> str:
        least, most = self.bounds
        if self.is_measured:
            return format_seconds(most)
        if not self.interrupted:
            return tr("at most {most}, if at all", most=format_seconds(most))
        return tr("at least {least}, at most {most}", least=format_seconds(least), most=format_seconds(most))

    def _stall_sentence(self) -> str:
        duration = format_seconds(sum(stall.seconds for stall in self.stalls))
        return tr("The test client itself was stalled for {stood}, and measured nothing in that time.", stood=duration)

    def _caveats(self) -> list[str]:
        return [self.prediction.caveat()] if self.prediction is not None and self.prediction.caveat() else []

    def _verdicts(self) -> list[str]:
        """Return the sentence that compares the outage with the prediction, and the prediction's caveat."""
        prediction, measured = self.prediction, self.measured_seconds
        if prediction is None:
            return []
        if prediction.refusal:
            return [prediction.short()]
        if self.outcome_predicted is False:  # the predicted time is that of an event that did not happen
            return [tr("The outcome was not as predicted. The prediction: {prediction}", prediction=prediction.short())]
        if measured is None:
            verdicts = [tr("The outcome was as predicted.")] if self.outcome_predicted else []
        else:
            verdicts = [*self._measurement(prediction, measured), _time_verdict(prediction, measured)]
        return [*verdicts, *self._caveats()]

    def _measurement(self, prediction: Prediction, measured: float) -> list[str]:
        """Name the predicted event with its time, unless that is the client's wait, which was already given."""
        is_wait = prediction.measure == "first commit" and abs(measured - self.bounds[1]) < LEAST_GAP_SECONDS
        event = _MEASURED_EVENTS.get(prediction.measure or "")
        return [] if is_wait or event is None else [event.translate(seconds=format_seconds(measured))]


def _time_verdict(prediction: Prediction, measured: float) -> str:
    if prediction.contains(measured):
        return tr("That is within the simulated range of {interval}.", interval=prediction.interval)
    if measured < prediction.low_seconds:
        return tr("That is below the simulated range of {interval}.", interval=prediction.interval)
    return tr("That is above the simulated range of {interval}.", interval=prediction.interval)


@dataclass(frozen=True, slots=True)
class Gap:
    """A client's longest time without an acknowledged commit.

    Attributes:
        client: The client's name.
        before: The last acknowledged attempt before the gap.
        after: The first acknowledged attempt after the gap; None if the client is still waiting.
    """

    client: str
    before: Attempt
    after: Attempt | None


def least_gap_seconds(rate: float | None) -> float:
    """Return the shortest pause between commits that counts as an outage.

    Args:
        rate: The client's commits a second; None if it commits as fast as possible.

    Returns:
        The pause, in seconds.
    """
    return max(LEAST_GAP_SECONDS, MIN_MISSED_COMMITS / rate if rate else 0.0)


def longest_gap(
    attempts: Sequence[Attempt],
    client: ClientInfo,
    begin: float,
    end: float,
    latest_begin: float = float("inf"),
    stalls: Sequence[Stall] = (),
) -> Gap | None:
    """Find a client's longest pause between acknowledged commits.

    A response that the client read after a stall may have arrived at the stall's start, so the pause starts there.

    Args:
        attempts: The client's attempts, sorted by the time at which they finished.
        client: The client, whose rate determines the shortest pause that counts.
        begin: The pause must end after this time, in monotonic seconds.
        end: The pause must start before this time, in monotonic seconds.
        latest_begin: The pause must not start after this time, in monotonic seconds.
        stalls: The client's own stalls, which are subtracted from each pause.

    Returns:
        The longest pause; None if the client never paused.
    """
    least = least_gap_seconds(client.rate)
    acknowledged = [attempt for attempt in attempts if attempt.outcome == "acknowledged"]
    best: tuple[float, Gap] | None = None
    for before, after in zip(acknowledged, [*acknowledged[1:], None], strict=False):
        until = after.finished if after else end
        if until <= begin or before.finished > min(end - least, latest_begin) or until - before.finished < least:
            continue
        length = running_seconds(stalls, before.finished, until)
        if length >= least and (best is None or length > best[0]):
            best = length, Gap(client.client, before, after)
    if best is None:
        return None
    gap = best[1]
    stalls_in_attempt = stalls_between(stalls, gap.before.at, gap.before.finished)
    return replace(gap, before=replace(gap.before, finished=stalls_in_attempt[0].begin)) if stalls_in_attempt else gap


def find_fault(recording: Recording) -> Mark | None:
    """Find the latest marked incident.

    Returns:
        The incident's mark; None if there is none.
    """
    return next((mark for mark in reversed(recording.marks) if mark.is_incident), None)


def measure_outage(
    recording: Recording, fault: Mark | None = None, *, prediction: Prediction | None = None, client: str | None = None
) -> Outage | None:
    """Measure the outage after a fault, up to the start of the next incident or the end of the recording.

    Args:
        recording: The recording, which may still be running.
        fault: The incident's mark. By default the latest marked incident, or else the first fault that the containers'
            states or the leader key show.
        client: The name of the client to measure. By default the first one that is not pinned to a node.

    Returns:
        The outage; None if there was no fault.
    """
    fault = fault or find_fault(recording)
    window = _window(recording, fault)
    if window is None:
        return None
    leadership = _leadership(recording, window)
    measured_client = _measured_client(recording, client, window.fault_at)
    gap, stalls = _client_gap(recording, measured_client, window) if measured_client else (None, ())
    last, first = (gap.before, gap.after) if gap else (None, None)
    fault_at, fault_source = _first_effect(window, leadership, last)
    return Outage(
        fault_at=fault_at,
        fault_source=fault_source,
        client=gap.client if gap else client,
        last_commit_at=last.finished if last else None,
        key_gone_at=leadership.key_gone_at,
        key_taken_at=leadership.key_taken_at,
        promoted_at=leadership.promotion.at if leadership.promotion else None,
        first_commit_at=first.finished if first else None,
        old_leader=leadership.old_leader,
        new_leader=leadership.new_leader,
        old_timeline=last.timeline if last else None,
        new_timeline=_new_timeline(first, leadership.promotion),
        promoted_source=leadership.promotion.source if leadership.promotion else None,
        prediction=prediction,
        observed_until=window.end,
        fault_until=window.fault_until,
        wrote_before=measured_client is not None,
        stalls=stalls,
    )


@dataclass(frozen=True, slots=True)
class _Window:
    """The part of a recording that belongs to one fault. Times are in monotonic seconds.

    Attributes:
        fault_at: The time of the fault.
        source: The source of that time, as in ``Outage.fault_source``.
        is_exact: False if the fault may have had an effect before ``fault_at``.
        ordered_at: The earliest time at which it can have had an effect.
        fault_until: The time at which it was undone; None if it was not.
        end: The start of the next incident, or the end of the recording.
    """

    fault_at: float
    source: str
    is_exact: bool
    ordered_at: float
    fault_until: float | None
    end: float

    @property
    def begin(self) -> float:
        """The time from which events count."""
        return self.ordered_at - MARK_DELAY_SECONDS


def _window(recording: Recording, fault: Mark | None) -> _Window | None:
    """Return the window of a marked fault, else of the first unmarked one; None if there was no fault."""
    at, source = _marked_fault(recording, fault) if fault else _unmarked_fault(recording)
    if at is None:
        return None
    ordered_at = fault.ordered_at if fault and fault.ordered_at is not None else at
    hiding_stall = recording.stalls.hides(at) if fault is None or fault.origin != "declared" else None
    if hiding_stall:
        ordered_at = min(ordered_at, hiding_stall.begin)
    is_exact = source != "mark" and not hiding_stall
    return _Window(at, source, is_exact, ordered_at, fault.until if fault else None, _end(recording, fault, at))


def _end(recording: Recording, fault: Mark | None, fault_at: float) -> float:
    """Return the start of the next incident, else the end of the recording."""
    other_marks = [mark for mark in recording.marks if mark.is_incident and not (fault and mark.id == fault.id)]
    return min((mark.at for mark in other_marks if mark.at > fault_at), default=recording.end)


@dataclass(frozen=True, slots=True)
class _Leadership:
    """What happened to the leader key after a fault. ``released_at`` is ``key_gone_at`` if etcd's watch saw it."""

    old_leader: str | None
    new_leader: str | None
    key_gone_at: float | None
    key_taken_at: float | None
    released_at: float | None
    promotion: NodeEvent | None


def _leadership(recording: Recording, window: _Window) -> _Leadership:
    old_key = last_holder(recording.keys, window.ordered_at)
    old_leader = old_key.holder if old_key else None
    release, acquisition = _key_changes(recording.keys, old_key, window.begin, window.end)
    gone_at = _change_time(recording, release or acquisition)
    released_at = gone_at if release and release.exact else None
    if acquisition is None:
        return _Leadership(old_leader, old_leader, gone_at, None, released_at, None)
    promotion = _promotion(recording.events, acquisition.holder, gone_at or window.ordered_at, window.end)
    taken_at = _change_time(recording, acquisition)
    return _Leadership(old_leader, acquisition.holder, gone_at, taken_at, released_at, promotion)


def _first_effect(window: _Window, leadership: _Leadership, last_commit: Attempt | None) -> tuple[float, str]:
    """Return the time of the fault and its source. An action takes time, and may have an effect before it completes."""
    at = window.fault_at if leadership.released_at is None else min(window.fault_at, leadership.released_at)
    if not window.is_exact and last_commit and window.ordered_at <= last_commit.finished < at:
        return last_commit.finished, "client"
    return at, window.source


def _new_timeline(first_commit: Attempt | None, promotion: NodeEvent | None) -> int | None:
    return (first_commit.timeline if first_commit else None) or (promotion.timeline if promotion else None)


def _marked_fault(recording: Recording, fault: Mark) -> tuple[float, str]:
    """Return the exact time of a marked fault, and the source of that time.

    LXC's state gives the exact time of a freeze, but not of a stop: the container ends after its services (in a clean
    shutdown) or after its network link (in a power cut).
    """
    for change in sorted(recording.node_changes, key=lambda c: c.at):
        in_time = fault.begun_at - MARK_DELAY_SECONDS <= change.at <= fault.at + MAX_ACTION_SECONDS
        if in_time and change.node in fault.nodes and change.state == "frozen":
            return (fault.at, "mark") if recording.stalls.hides(change.at) else (change.at, "lxc")
    return fault.at, "mark"


def _unmarked_fault(recording: Recording) -> tuple[float | None, str]:
    """Return the time and source of an unmarked fault: the first node to stop running, else the first key loss."""
    running_nodes: set[str] = set()
    for change in sorted(recording.node_changes, key=lambda c: c.at):
        if change.state == "running":
            running_nodes.add(change.node)
        elif change.node in running_nodes:
            return change.at, "lxc"
    for event in recording.keys:
        if event.state == "absent" and event.exact:
            return event.at, "etcd watch"
    return None, ""


def last_holder(keys: Iterable[KeyEvent], at: float) -> KeyEvent | None:
    """Find the last holder of the leader key before a fault.

    Releases are ignored, because a release caused by the fault may be slightly older than the fault's mark.

    Args:
        keys: The changes of the leader key, in time order.
        at: The time of the fault, in monotonic seconds.

    Returns:
        The last event in which a member held the key; None if there is none.
    """
    acquisitions = [event for event in keys if event.state == "held" and event.at <= at]
    return acquisitions[-1] if acquisitions else None


def _key_changes(
    keys: Iterable[KeyEvent], old_key: KeyEvent | None, begin: float, end: float
) -> tuple[KeyEvent | None, KeyEvent | None]:
    """Return the loss of the leader key and its next acquisition. The old holder counts only after a loss."""
    release: KeyEvent | None = None
    for event in keys:
        if not begin <= event.at <= end:
            continue
        if event.state == "absent":
            release = release or event
        elif event.state == "held" and (release or old_key is None or event.holder != old_key.holder):
            return release, event
    return release, None


def _change_time(recording: Recording, event: KeyEvent | None) -> float | None:
    """Return the time of a change of the leader key; None if the sampler was stalled then."""
    return None if event is None or recording.stalls.hides(event.at) else event.at


def _promotion(events: Iterable[NodeEvent], leader: str | None, since: float, end: float) -> NodeEvent | None:
    """Return the new leader's promotion: from its history file, else its first report as the leader."""
    leader_events = [event for event in events if event.node == leader and since <= event.at <= end]
    promotions = [event for event in leader_events if event.what in ("promoted", "leads")]
    return min(promotions, key=lambda event: (event.what != "promoted", event.at), default=None)


def _measured_client(recording: Recording, name: str | None, fault_at: float) -> ClientInfo | None:
    """Return the named client, else the first ordinary one; None if it had no commit before the fault."""
    names = sorted({attempt.client for attempt in recording.attempts})
    clients = recording.clients or [ClientInfo(recording.begin, client) for client in names]
    candidates = [info for info in clients if not name or info.client == name]
    client = min(candidates, key=lambda info: info.pinned_to is not None, default=None)
    commits = (attempt for attempt in recording.attempts if attempt.outcome == "acknowledged")
    writers = (commit.client for commit in commits if commit.finished <= fault_at)
    return client if client is not None and client.client in writers else None


def _client_gap(recording: Recording, client: ClientInfo, window: _Window) -> tuple[Gap | None, tuple[Stall, ...]]:
    """Return the client's longest pause with the stalls in it or, without a pause, its notable stalls."""
    begin, end = window.begin, min(window.end, recording.client_ends.get(client.client, window.end))
    latest_begin = float("inf") if window.fault_until is None else window.fault_until + AFTERMATH_SECONDS
    stalls = recording.stalls.of(client.client, end)
    gap = longest_gap(recording.attempts_of(client.client), client, begin, end, latest_begin, stalls)
    if gap is not None:
        return gap, stalls_between(stalls, gap.before.finished, gap.after.finished if gap.after else end)
    return None, stalls_between(notable(stalls), begin, min(end, latest_begin))
