"""Measures an outage: fault → key gone → new leader → promoted → first commit.

No time stamp comes from the periodic samples. The fault's comes from its mark (for a freeze, from LXC's state, read
twenty times a second), the leader key's from the watch on etcd, the promotion's from the new leader's own history, and
the client's from the client. An event that was not observed is None.

A measurement reads only the records of its own incident, which it finds by bisection.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from operator import attrgetter

from labhelpers.recording.analysis.contradictions import impossible_commit
from labhelpers.recording.analysis.pauses import (
    Period,
    all_pauses,
    baseline_of,
    find_pauses,
    first_fault_at,
    least_gap_seconds,
    pause_after,
    with_pace,
)
from labhelpers.recording.analysis.recovery import measure_recovery, measure_slowdown
from labhelpers.recording.analysis.times import (
    BRIEF_SECONDS,
    LEAST_GAP_SECONDS,
    MARK_DELAY_SECONDS,
    Pause,
    Recovery,
    Slowdown,
)
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.records import NO_ANSWER, Attempt, ClientInfo, KeyEvent, Mark, NodeEvent, ProgramEnd
from labhelpers.recording.stalls import Stall, notable, stalls_between
from labhelpers.recording.storage import AT, FINISHED, Recording, between
from labhelpers.simulation.prediction import Prediction

MAX_ACTION_SECONDS = 10.0
"""An incident's action follows its entry in the journal within this time, even on a slow machine."""
AFTERMATH_SECONDS = 10.0
"""An incident causes no outage that begins this long after its end: all members react within ``loop_wait``."""


def find_fault(recording: Recording) -> Mark | None:
    """Find the latest marked incident.

    Returns:
        The incident's mark; None if there is none.
    """
    return recording.faults[-1] if recording.faults else None


def measure_outage(
    recording: Recording, fault: Mark | None = None, *, prediction: Prediction | None = None, client: str | None = None
) -> Outage | None:
    """Measure the outage after a fault, up to the start of the next incident or the end of the recording.

    Args:
        recording: The recording, which may still be running.
        fault: The incident's mark. By default the latest marked incident, or else the first fault that the nodes,
            the leader key or a client's pause show.
        client: The client's name in the tables or in the records. By default the recording's ``main_client``.

    Returns:
        The outage; None if there was no fault.

    Raises:
        UsageError: The recording has no such client.
    """
    info = recording.main_client if client is None else recording.client_named(client)
    fault = fault or find_fault(recording)
    window = _window(recording, fault)
    if window is None:
        return None
    leadership = _leadership(recording, window)
    writes = _writes_and_recovery(recording, info, window, leadership) if info else _Writes(window.end)
    last, first = (writes.gap.before, writes.gap.after) if writes.gap else (None, None)
    failures = (
        failures_of(recording, info, window.begin, window.next_begin) if info and not writes.is_out_of_reach else None
    )
    fault_at, fault_source = _first_effect(window, leadership, last)
    return Outage(
        fault_at=fault_at,
        fault_source=fault_source,
        client=info.client if info else None,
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
        observed_until=writes.until,
        fault_until=window.fault_until,
        wrote_before=writes.wrote_before,
        stalls=writes.stalls,
        fault=fault,
        program_end=writes.program_end,
        is_damaged=writes.is_damaged,
        is_contradicted=writes.is_contradicted,
        least_gap_seconds=writes.least_gap_seconds,
        recovery=writes.recovery,
        pauses=writes.pauses,
        demotions=demotions_between(recording, window.begin, window.next_begin),
        is_promoted=_is_promoted(recording, window, leadership, first),
        failed_attempts=None if failures is None else len(failures),
        own_limit_seconds=_own_limit(failures or ()),
        slowdown=writes.slowdown,
        is_out_of_reach=writes.is_out_of_reach,
        is_pinned=info is not None and info.pinned_to is not None,
    )


def demotions_between(recording: Recording, begin: float, end: float) -> int | None:
    """Count the times that a primary stopped being one, between two monotonic times; None if that is unknown."""
    if not recording.samples or recording.is_damaged(begin, end):
        return None
    return sum(begin <= demotion.at < end for demotion in recording.primaries.demotions)


def failures_of(recording: Recording, client: ClientInfo, begin: float, end: float) -> list[Attempt] | None:
    """Return a client's failed attempts between two monotonic times, and before it was stopped; None if unknown."""
    end = min(end, recording.client_ends.get(client.client, end))
    ended = recording.program_ends.get(client.client)
    is_unread = client.is_program and (not client.prints_failures or (ended and ended.is_pattern_slow))
    if is_unread or recording.is_damaged(begin, end):
        return None
    attempts = between(recording.failures.get(client.client, []), begin, end, FINISHED)
    return [attempt for attempt in attempts if attempt.outcome == "failed" or not client.is_program]


def _own_limit(failures: Sequence[Attempt]) -> float | None:
    """Return the time limit of a client that has abandoned one attempt after another, and has had no other error."""
    if len(failures) < 2 or any(attempt.error != NO_ANSWER for attempt in failures):
        return None
    return min(attempt.seconds for attempt in failures)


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
        next_begin: The ``begin`` of the next incident, so that what is counted belongs to only one; else infinite.
        spares_programs: Whether the fault only cuts off the built-in client's network, in which no program runs.
    """

    fault_at: float
    source: str
    is_exact: bool
    ordered_at: float
    fault_until: float | None
    end: float
    next_begin: float
    spares_programs: bool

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
    following = _next_fault(recording, fault, at)
    ends = (following.at, following.begun_at - MARK_DELAY_SECONDS) if following else (recording.end, float("inf"))
    undone_at = _undone_at(recording, fault) if fault else None
    spares_programs = fault is not None and (fault.cuts_only_client or fault.what == "primary-cut-from-client")
    return _Window(at, source, is_exact, ordered_at, undone_at, *ends, spares_programs)


def _undone_at(recording: Recording, fault: Mark) -> float | None:
    """Return when a fault was undone. A mark ends with the whole repair, and a node that runs again acts at once."""
    if fault.until is None:
        return None
    changes = between(recording.node_changes, fault.at, fault.until)
    starts = (change.at for change in changes if change.node in fault.nodes and change.state == "running")
    return next(starts, fault.until)


def _next_fault(recording: Recording, fault: Mark | None, fault_at: float) -> Mark | None:
    position = bisect_right(recording.faults, fault_at, key=AT)
    later_marks = recording.faults[position : position + 2]  # the first may be the fault's own
    return next((mark for mark in later_marks if not (fault and mark.id == fault.id)), None)


@dataclass(frozen=True, slots=True)
class _Leadership:
    """What happened to the leader key after a fault. ``released_at`` is ``key_gone_at`` if etcd's watch saw it."""

    old_leader: str | None = None
    new_leader: str | None = None
    key_gone_at: float | None = None
    key_taken_at: float | None = None
    released_at: float | None = None
    promotion: NodeEvent | None = None


def _leadership(recording: Recording, window: _Window) -> _Leadership:
    old_key = last_holder(recording.keys, window.ordered_at)
    release, acquisition = _key_changes(between(recording.keys, window.begin, window.end), old_key)
    if recording.is_damaged(old_key.at if old_key else window.begin, acquisition.at if acquisition else window.end):
        return _Leadership()
    old_leader = old_key.holder if old_key else None
    gone_at = _change_time(recording, release or acquisition)
    released_at = gone_at if release and release.exact else None
    if acquisition is None:
        return _Leadership(old_leader, old_leader, gone_at, None, released_at, None)
    promotion = _promotion(between(recording.events, gone_at or window.ordered_at, window.end), acquisition.holder)
    taken_at = _change_time(recording, acquisition)
    return _Leadership(old_leader, acquisition.holder, gone_at, taken_at, released_at, promotion)


def _is_promoted(recording: Recording, window: _Window, leadership: _Leadership, first_commit: Attempt | None) -> bool:
    """Return whether the member that has acquired the leader key is known to have become a primary."""
    leader = leadership.new_leader
    if leadership.promotion is not None or (first_commit is not None and first_commit.node == leader):
        return True
    return any(change.member == leader for change in between(recording.primaries.promotions, window.begin, window.end))


def _first_effect(window: _Window, leadership: _Leadership, last_commit: Attempt | None) -> tuple[float, str]:
    """Return the time of the fault and its source. An action takes time, and may have an effect before it completes."""
    at = window.fault_at if leadership.released_at is None else min(window.fault_at, leadership.released_at)
    if not window.is_exact and last_commit and window.ordered_at <= last_commit.finished < at:
        return last_commit.finished, "client"
    return at, window.source


def _new_timeline(first_commit: Attempt | None, promotion: NodeEvent | None) -> int | None:
    if promotion and first_commit and first_commit.node not in (None, promotion.node):  # after a further failover
        return promotion.timeline
    return (first_commit.timeline if first_commit else None) or (promotion.timeline if promotion else None)


def _marked_fault(recording: Recording, fault: Mark) -> tuple[float, str]:
    """Return the exact time of a marked fault, and the source of that time.

    LXC's state gives the exact time of a freeze, but not of a stop: the container ends after its services (in a clean
    shutdown) or after its network link (in a power cut).
    """
    for change in between(recording.node_changes, fault.begun_at - MARK_DELAY_SECONDS, fault.at + MAX_ACTION_SECONDS):
        if change.node in fault.nodes and change.state == "frozen":
            return (fault.at, "mark") if recording.stalls.hides(change.at) else (change.at, "lxc")
    return fault.at, "mark"


def _unmarked_fault(recording: Recording) -> tuple[float | None, str]:
    """Return the time and source of an unmarked fault: the cluster's first change, unless a pause ended before it."""
    at, source = _first_change(recording)
    pauses = (pause for client in recording.clients for pause in all_pauses(recording, client))
    outages = [pause for pause in pauses if pause.seconds > BRIEF_SECONDS]
    first = min(outages, key=lambda pause: pause.before.finished, default=None)
    if first and (at is None or source == "sample" or (first.after is not None and first.after.finished < at)):
        return min(first.before.finished, at or float("inf")), "client"
    return at, source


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


def last_holder(keys: Sequence[KeyEvent], at: float) -> KeyEvent | None:
    """Find the last holder of the leader key before a fault.

    Releases are ignored, because a release caused by the fault may be slightly older than the fault's mark.

    Args:
        keys: The changes of the leader key, in time order.
        at: The time of the fault, in monotonic seconds.

    Returns:
        The last event in which a member held the key; None if there is none.
    """
    earlier_events = (keys[position] for position in reversed(range(bisect_right(keys, at, key=AT))))
    return next((event for event in earlier_events if event.state == "held"), None)


def _key_changes(keys: Iterable[KeyEvent], old_key: KeyEvent | None) -> tuple[KeyEvent | None, KeyEvent | None]:
    """Return the loss of the leader key and its next acquisition. The old holder counts only after a loss."""
    release: KeyEvent | None = None
    for event in keys:
        if event.state == "absent":
            release = release or event
        elif event.state == "held" and (release or old_key is None or event.holder != old_key.holder):
            return release, event
    return release, None


def _change_time(recording: Recording, event: KeyEvent | None) -> float | None:
    """Return the time of a change of the leader key; None if the sampler was stalled then."""
    return None if event is None or recording.stalls.hides(event.at) else event.at


def _promotion(events: Iterable[NodeEvent], leader: str | None) -> NodeEvent | None:
    """Return the new leader's promotion: from its history file, else its first report as the leader."""
    promotions = [event for event in events if event.node == leader and event.what in ("promoted", "leads")]
    return min(promotions, key=lambda event: (event.what != "promoted", event.at), default=None)


@dataclass(frozen=True, slots=True)
class _Writes:
    """What happened to one client after a fault, until ``until``. The other fields are those of ``Outage``."""

    until: float
    wrote_before: bool = False
    gap: Pause | None = None
    stalls: tuple[Stall, ...] = ()
    program_end: ProgramEnd | None = None
    is_damaged: bool = False
    is_contradicted: bool = False
    least_gap_seconds: float = LEAST_GAP_SECONDS
    recovery: Recovery = field(default_factory=Recovery)
    pauses: tuple[Pause, ...] | None = None
    slowdown: Slowdown = field(default_factory=Slowdown)
    is_out_of_reach: bool = False


def _writes_and_recovery(recording: Recording, client: ClientInfo, window: _Window, leadership: _Leadership) -> _Writes:
    """Measure a client against its pace before the recording's first fault, which no earlier incident has slowed."""
    baseline = baseline_of(recording, client.client, min(window.begin, first_fault_at(recording, window.begin)))
    client = with_pace(client, baseline)
    writes = _writes(recording, client, window, leadership)
    if not writes.wrote_before or writes.is_damaged:
        return writes
    if writes.program_end is not None and writes.program_end.is_pattern_slow:
        return _Writes(writes.until, True, program_end=writes.program_end)
    if client.is_program and window.spares_programs:
        return _Writes(writes.until, True, program_end=writes.program_end, is_out_of_reach=True)
    if client.is_program and impossible_commit(recording, client.client, window.begin, writes.until):
        return _Writes(writes.until, True, program_end=writes.program_end, is_contradicted=True)
    end = writes.until if window.fault_until is None else min(writes.until, window.fault_until - MARK_DELAY_SECONDS)
    exited = writes.program_end
    has_crashed = exited is not None and bool(exited.status) and exited.at <= end
    if exited is not None and exited.status == 0:  # it has finished its work
        end = min(end, exited.at)
    begin = window.fault_at if writes.gap is None else writes.gap.after.finished if writes.gap.after else end
    recovery = measure_recovery(recording, client, baseline, begin, end)
    during = Period(recording, client.client, window.fault_at, end)
    return replace(
        writes,
        slowdown=measure_slowdown(recording, client, baseline, during, writes.pauses or ()),
        least_gap_seconds=least_gap_seconds(client.rate, client.usual_pause),
        recovery=replace(recovery, is_complete=False) if has_crashed else recovery,
    )


def _writes(recording: Recording, client: ClientInfo, window: _Window, leadership: _Leadership) -> _Writes:
    """Find the client's pauses, and the longest with the stalls in it or, without a pause, its notable stalls."""
    begin, end = window.begin, min(window.end, recording.client_ends.get(client.client, window.end))
    program_end = recording.program_ends.get(client.client)
    if program_end is not None and program_end.at > window.end:
        program_end = None
    all_commits = recording.commits.get(client.client, [])
    if not all_commits or all_commits[0].finished > window.fault_at:
        return _Writes(end, program_end=program_end, is_damaged=recording.is_damaged(recording.begin, window.fault_at))
    # With the last commit before the window and the first one after it.
    first, last = bisect_left(all_commits, begin, key=FINISHED), bisect_right(all_commits, end, key=FINISHED)
    commits = all_commits[max(first - 1, 0) : last + 1]
    latest_begin = float("inf") if window.fault_until is None else window.fault_until + AFTERMATH_SECONDS
    stalls = recording.stalls.between(client.client, commits[0].at, max(commits[-1].finished, end), end)
    exited = program_end if program_end is not None and program_end.status is not None else None
    pauses = find_pauses(commits, client, begin, commits[-1].finished if exited else end, latest_begin, stalls)
    gap = max(pauses, key=attrgetter("seconds"), default=None)
    if exited and not _outlived_fault(exited, commits[-1], gap, leadership):
        pauses.append(gap := pause_after(commits[-1], None, end, stalls))
    if gap is None:
        since, until, stalls = begin, min(end, latest_begin), tuple(notable(stalls))
    else:
        since, until = gap.before.finished, gap.after.finished if gap.after else end
    if recording.is_damaged(min(since, begin), until):
        return _Writes(end, True, program_end=program_end, is_damaged=True)
    ends = [pause.after.finished if pause.after else end for pause in pauses]
    counted = None if recording.is_damaged(begin, max([min(end, latest_begin), *ends])) else tuple(pauses)
    return _Writes(end, True, gap, stalls_between(stalls, since, until), program_end, pauses=counted)


def _outlived_fault(end: ProgramEnd, last_commit: Attempt, gap: Pause | None, leadership: _Leadership) -> bool:
    """Return whether a program that exited had resumed first: on the new leader or, without one, to finish its work."""
    if leadership.key_taken_at is not None:
        return last_commit.finished > leadership.key_taken_at
    return gap is not None and end.status == 0
