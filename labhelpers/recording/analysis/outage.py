"""Measures an outage: fault → key gone → new leader → promoted → first commit.

No time stamp comes from the periodic samples. The fault's comes from its mark (for a freeze, from LXC's state, read
twenty times a second), the leader key's from the watch on etcd, the promotion's from the new leader's own history, and
the client's from the client. An event that was not observed is None.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from math import inf
from operator import attrgetter

from labhelpers.recording.analysis.contradictions import impossible_commit
from labhelpers.recording.analysis.pauses import Period
from labhelpers.recording.analysis.recovery import measure_pace, slow_stretch
from labhelpers.recording.analysis.timeline import Row, Timeline, last_holder, undone_at
from labhelpers.recording.analysis.times import MARK_DELAY_SECONDS, Pause
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.records import NO_ANSWER, Attempt, ClientInfo, KeyEvent, Mark
from labhelpers.recording.stalls import notable, stalls_between
from labhelpers.recording.storage import FINISHED, Recording, between
from labhelpers.simulation.prediction import Prediction

MAX_ACTION_SECONDS = 10.0
"""An incident's action follows its entry in the journal within this time, even on a slow machine."""


def find_fault(recording: Recording) -> Mark | None:
    """Return the mark from which the latest outage and its prediction count; None if no incident is marked."""
    if len(recording.faults) < 2:
        return next(iter(recording.faults), None)
    timeline = Timeline(recording)
    return timeline.cause(timeline.rows[-1])


def measure_outage(
    recording: Recording, fault: Mark | None = None, *, prediction: Prediction | None = None, client: str | None = None
) -> Outage | None:
    """Measure the outage after a fault, in the row of ``results`` to which that fault belongs.

    Args:
        recording: The recording, which may still be running.
        fault: The incident's mark. By default the latest marked incident, or else the first fault that the nodes,
            the leader key or a client's pause show.
        prediction: That of this incident. It is left out if the outage counts from another, if further ones joined it,
            or if a partition cuts the client's site from the leader.
        client: The client's name in the tables or in the records. By default the recording's ``main_client``.

    Returns:
        The outage; None if there was no fault.

    Raises:
        UsageError: The recording has no such client.
    """
    info = recording.main_client if client is None else recording.client_named(client)
    timeline = Timeline(recording)
    rows = (row for row in timeline.rows if fault and fault.id in (mark.id for mark in row.faults))
    row = next(rows, timeline.rows[-1])
    outage, cause = outage_in(timeline, row, info), timeline.cause(row)
    is_simulated = cause is None or (cause is row.marks[-1] and (fault or cause).id == cause.id)
    if prediction and info and info.site in prediction.cut_off_sites:
        return outage
    return replace(outage, prediction=prediction) if outage and is_simulated else outage


def outage_in(timeline: Timeline, row: Row, client: ClientInfo | None) -> Outage | None:
    """Measure what happened to a client and to the leader key in one row; None if the recording has no fault."""
    recording, fault = timeline.recording, timeline.cause(row)
    start = _marked_fault(recording, fault) if fault else timeline.unmarked
    if start is None:
        return None
    undone = [undone_at(recording, mark) or inf for mark in row.marks]
    is_joined = fault is not None and fault is not row.marks[-1]
    outage = Outage(
        *start,
        client=client.client if client else None,
        observed_until=min(row.end, recording.end),
        fault_until=None if max(undone, default=inf) == inf else max(undone),
        wrote_before=False,
        fault=replace(fault, low_seconds=None, high_seconds=None, measure=None) if fault and is_joined else fault,
        demotions=demotions_between(recording, row.begin, row.end),
        is_pinned=client is not None and client.pinned_to is not None,
    )
    if client:
        outage = _with_writes(outage, timeline, row, client)
        failures = (
            None
            if outage.is_out_of_reach or outage.died_with_site
            else failures_of(recording, client, row.begin, row.end)
        )
        if failures is not None:
            outage = replace(outage, failed_attempts=len(failures), own_limit_seconds=_own_limit(outage, failures))
    return _with_first_effect(_with_leaders(outage, recording, row), timeline, row)


def demotions_between(recording: Recording, begin: float, end: float) -> int | None:
    """Count the times that a primary stopped being one, between two monotonic times; None if that is unknown."""
    if not recording.samples or recording.is_damaged(begin, end):
        return None
    return sum(demotion.at < end for demotion in between(recording.primaries.demotions, begin, end))


def failures_of(recording: Recording, client: ClientInfo, begin: float, end: float) -> list[Attempt] | None:
    """Return a client's failed attempts between two monotonic times, and before it was stopped; None if unknown."""
    end = min(end, recording.client_ends.get(client.client, end))
    ended = recording.program_ends.get(client.client)
    is_unread = client.is_program and (not client.prints_failures or (ended and ended.is_pattern_slow))
    if is_unread or recording.is_damaged(begin, end):
        return None
    attempts = between(recording.failures.get(client.client, []), begin, end, FINISHED)
    return [one for one in attempts if one.finished < end and (one.outcome == "failed" or not client.is_program)]


def _own_limit(outage: Outage, failures: Sequence[Attempt]) -> float | None:
    """Return the time limit of a client that abandoned each of several attempts in its wait, without another error."""
    failures = between(failures, outage.last_commit_at or inf, outage.first_commit_at or inf, FINISHED)
    if len(failures) < 2 or any(attempt.error != NO_ANSWER for attempt in failures):
        return None
    return min(attempt.seconds for attempt in failures)


def _marked_fault(recording: Recording, fault: Mark) -> tuple[float, str]:
    """Return the exact time of a marked fault, and the source of that time.

    LXC's state gives the exact time of a freeze, but not of a stop: the container ends after its services (in a clean
    shutdown) or after its network link (in a power cut).
    """
    for change in between(recording.node_changes, fault.begun_at - MARK_DELAY_SECONDS, fault.at + MAX_ACTION_SECONDS):
        if change.node in fault.occupied and change.state == "frozen":
            return (fault.at, "mark") if recording.stalls.hides(change.at) else (change.at, "lxc")
    return fault.at, "mark"


def _with_first_effect(outage: Outage, timeline: Timeline, row: Row) -> Outage:
    """Correct the time of the fault. An action takes time, and may have an effect before it completes."""
    at, ordered_at = outage.fault_at, timeline.ordered_at(outage.fault, outage.fault_at)
    is_exact = outage.fault_source != "mark" and ordered_at >= (outage.fault.begun_at if outage.fault else at)
    releases = (one.release for one in row.failovers if one.release and one.begin >= ordered_at - MARK_DELAY_SECONDS)
    at = min([at, *filter(None, (_change_time(timeline.recording, key) for key in releases if key.exact))])
    if not is_exact and outage.last_commit_at is not None and ordered_at <= outage.last_commit_at < at:
        return replace(outage, fault_at=outage.last_commit_at, fault_source="client")
    return replace(outage, fault_at=at)


def _with_leaders(outage: Outage, recording: Recording, row: Row) -> Outage:
    """Add the holders of the leader key, and the times of the failovers in the client's wait, or else of the first."""
    failovers, old_key = row.failovers, last_holder(recording.keys, row.begin)
    last = failovers[-1] if failovers else None
    if recording.is_damaged(old_key.at if old_key else row.begin, min(last.end if last else inf, row.end)):
        return outage
    if last is None:
        key = old_key or last_holder(recording.keys, row.end)
        return replace(outage, old_leader=key.holder, new_leader=key.holder) if key else outage
    since, until = outage.last_commit_at or inf, outage.first_commit_at or inf
    timed = [failover for failover in failovers if since < failover.end and failover.begin < until] or failovers[:1]
    promotion, holders = timed[-1].promotion, [one.acquisition.holder or "" for one in failovers if one.acquisition]
    successor = holders[-1] if holders else None
    first_commit = between(recording.commits.get(outage.client or "", []), until, until, FINISHED)
    writers = {commit.node for commit in first_commit}
    sampled = {change.member for change in between(recording.primaries.promotions, row.begin, row.end)}
    latest = next((one.promotion for one in reversed(failovers) if one.acquisition), None)
    return replace(
        outage,
        key_gone_at=_change_time(recording, timed[0].release or timed[0].acquisition),
        key_taken_at=_change_time(recording, timed[-1].acquisition),
        promoted_at=promotion.at if promotion else None,
        promoted_source=promotion.source if promotion else None,
        old_leader=failovers[0].old_leader,
        new_leader=successor if last.acquisition else None,
        holders=tuple(holders),
        new_timeline=max(outage.new_timeline or 0, (latest.timeline if latest else None) or 0) or None,
        is_promoted=latest is not None or successor in writers | sampled,
    )


def _change_time(recording: Recording, event: KeyEvent | None) -> float | None:
    """Return the time of a change of the leader key; None if the sampler was stalled then."""
    return None if event is None or recording.stalls.hides(event.at) else event.at


def _with_writes(outage: Outage, timeline: Timeline, row: Row, client: ClientInfo) -> Outage:
    """Add a client's pauses, and the longest with the stalls in it or, without a pause, its notable stalls."""
    recording, name = timeline.recording, client.client
    writes, ended = timeline.writes[name], recording.program_ends.get(name)
    end = min(outage.observed_until, recording.client_ends.get(name, inf))
    outage = replace(outage, observed_until=end, program_end=ended if ended and ended.at <= row.end else None)
    if (death := recording.deaths.get(name)) and death.at < row.end:
        before_death = tuple(pause for pause in row.pauses.get(name, ()) if pause.after)
        outage = replace(outage, died_with_site=death.died_with_site, pauses=before_death or None)
        return replace(outage, observed_until=min(row.end, recording.end))
    if not writes.commits or writes.commits[0].finished > outage.fault_at:
        return replace(outage, is_damaged=recording.is_damaged(recording.begin, outage.fault_at))
    pauses, gap = _pauses(outage, timeline, row, client)
    since, until = (gap.before.finished, gap.end) if gap else (row.begin, min(end, row.latest_pause_at))
    is_cut_off = bool(row.marks) and all(mark.what == "primary-cut-from-client" for mark in row.marks)
    outage = replace(outage, wrote_before=True, is_damaged=recording.is_damaged(min(since, row.begin), until))
    if client.is_program and outage.was_observed:
        outage = replace(outage, is_out_of_reach=is_cut_off and not client.site)
        outage = replace(outage, is_contradicted=bool(impossible_commit(recording, name, row.begin, end)))
    if not outage.was_observed:
        return outage
    stalls = recording.stalls.between(name, since, until, max(until, end))
    is_counted = not recording.is_damaged(row.begin, max([min(end, row.latest_pause_at), *(one.end for one in pauses)]))
    outage = replace(
        outage,
        stalls=stalls_between(stalls if gap else notable(stalls), since, until),
        pauses=tuple(pauses) if is_counted else None,
        least_gap_seconds=writes.least_gap_seconds,
        has_committed=writes.commits[-1].finished > (row.marks[-1].at if row.marks else outage.fault_at),
    )
    outage = _with_pace(outage, timeline, row, gap)
    if gap is None:
        return outage
    return replace(
        outage,
        last_commit_at=gap.before.finished,
        first_commit_at=gap.end if gap.after else None,
        old_timeline=gap.before.timeline,
        new_timeline=gap.after.timeline if gap.after else None,
        observed_until=end if gap.after else gap.end,
        is_inherited=gap not in pauses,
    )


def _pauses(outage: Outage, timeline: Timeline, row: Row, client: ClientInfo) -> tuple[list[Pause], Pause | None]:
    """Return a client's pauses in a row and the longest; without an outage there, the one that it was already in."""
    writes, pauses = timeline.writes[client.client], row.pauses.get(client.client, [])
    gap = max(pauses, key=attrgetter("seconds"), default=None)
    if (ended := outage.program_end) is None or ended.status is None:
        inherited = timeline.pause_at(client, row.begin + MARK_DELAY_SECONDS)
        return pauses, inherited if inherited and (gap is None or not timeline.is_outage(gap)) else gap
    # A program that exited had resumed if it wrote to the new leader or, without one, went on to finish its work.
    closed, last_at = [pause for pause in pauses if pause.after], writes.commits[-1].finished
    taken_at = next((failover.acquisition.at for failover in row.failovers if failover.acquisition), None)
    if last_at > taken_at if taken_at is not None else closed and ended.status == 0:
        return closed, max(closed, key=attrgetter("seconds"), default=None)
    end, due_at = max(outage.observed_until, last_at), last_at + writes.least_gap_seconds
    gap = writes.pause_after(len(writes.commits) - 1, end, due_at)
    is_own = closed != pauses or row is timeline.rows[0] or row.begin <= min(ended.at, due_at)
    return [*closed, gap] if is_own else closed, gap


def _with_pace(outage: Outage, timeline: Timeline, row: Row, gap: Pause | None) -> Outage:
    """Add a client's rates and latencies, from the row's first fault to the last undo."""
    recording, writes, ended = timeline.recording, timeline.writes[outage.client or ""], outage.program_end
    begin = _marked_fault(recording, row.marks[0])[0] if row.marks else outage.fault_at
    end = min(outage.observed_until, (outage.fault_until or inf) - MARK_DELAY_SECONDS)
    has_crashed = ended is not None and bool(ended.status) and ended.at <= end
    if ended is not None and ended.status == 0:  # it has finished its work
        end = min(end, ended.at)
    resumed_at = outage.fault_at if gap is None else gap.end if gap.after else end
    during = Period(recording, writes.client.client, begin, end)
    pace = measure_pace(recording, writes, during, resumed_at, [*(outage.pauses or ()), *filter(None, [gap])])
    pace = replace(pace, slow_stretch=slow_stretch(recording, writes, row.begin, row.end))
    return replace(outage, pace=replace(pace, recovered=False) if has_crashed else pace)
