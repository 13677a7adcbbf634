"""Compares a client with its earlier pace: under an incident, and once it commits again, also by each of its workers.

The time from the outage's end to the undo is judged, because the undo frees hung workers. Only its second half gives
the rate: in the first, late workers reconnect and the others catch up.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from labhelpers.recording.analysis.pauses import (
    MIN_MISSED_COMMITS,
    MIN_USUAL_PAUSES,
    Period,
    least_gap_seconds,
    pauses_between,
)
from labhelpers.recording.analysis.times import BRIEF_SECONDS, Pause, Recovery, Slowdown
from labhelpers.recording.records import ClientInfo
from labhelpers.recording.stalls import running_seconds
from labhelpers.recording.storage import Recording

RECOVERED_SHARE = 0.75
COLLAPSED_SHARE = 0.5
LEAST_RATE_SECONDS = 4.0
MARKED_FACTOR, MARKED_MS = 2.0, 5.0


def is_markedly_slower(before_ms: float | None, after_ms: float | None) -> bool:
    """Return whether a latency has doubled, and grown by more than the noise of a busy machine."""
    if before_ms is None or after_ms is None:
        return False
    return after_ms >= max(MARKED_FACTOR * before_ms, before_ms + MARKED_MS)


def seconds_for_rate(client: ClientInfo) -> float:
    """Return the shortest period that gives a client's rate. It spans several commits, or several batches."""
    return max(LEAST_RATE_SECONDS, 2 * least_gap_seconds(client.rate, client.usual_pause))


def measure_recovery(recording: Recording, client: ClientInfo, baseline: Period, begin: float, end: float) -> Recovery:
    """Compare a client's commits from ``begin`` to ``end``, in monotonic seconds, with its baseline."""
    before = _rate(recording, client, baseline)
    if not before:
        return Recovery()
    after = _rate(recording, client, Period(recording, client.client, (begin + end) / 2, end))
    if after is None:
        return Recovery(before)
    workers = dict(_workers(baseline, Period(recording, client.client, begin, end)))
    idle = tuple(sorted(name for name, is_back in workers.items() if is_back is False))
    if idle or after < RECOVERED_SHARE * before:
        return Recovery(before, after, False, idle, bool(workers))
    return Recovery(before, after, None if None in workers.values() else True, (), bool(workers))


def measure_slowdown(
    recording: Recording, client: ClientInfo, baseline: Period, during: Period, pauses: Sequence[Pause]
) -> Slowdown:
    """Compare a client's commits under an incident with its baseline, given its pauses."""
    if recording.is_damaged(during.begin, during.end):
        return Slowdown()
    before, rate = _rate(recording, client, baseline), _rate(recording, client, during)
    if before is None and not client.is_program:  # it keeps an even pace, so its first commits are enough
        baseline = Period(recording, client.client, recording.commits[client.client][0].finished, baseline.end)
        if (
            baseline.times[MIN_MISSED_COMMITS:]
            and baseline.seconds > 0
            and not recording.is_damaged(baseline.begin, baseline.end)
        ):
            before = (len(baseline.times) - 1) / baseline.seconds
    outages = (
        (pause.before.finished, pause.after.finished if pause.after else during.end)
        for pause in pauses
        if pause.seconds >= BRIEF_SECONDS
    )
    overlaps = (
        running_seconds(during.stalls, max(begin, during.begin), min(end, during.end)) for begin, end in outages
    )
    seconds = during.seconds - max([0.0, *overlaps])
    has_collapsed = (
        seconds >= seconds_for_rate(client) and len(during.times) < COLLAPSED_SHARE * (before or 0) * seconds
    )
    return Slowdown(before, rate, baseline.latency_ms, during.latency_ms, has_collapsed)


def _rate(recording: Recording, client: ClientInfo, period: Period) -> float | None:
    """Return the commits a second, counted over whole batches if there are any; None if that is unknown."""
    if period.seconds < seconds_for_rate(client) or recording.is_damaged(period.begin, period.end):
        return None
    times, pause = period.times, client.usual_pause
    if pause and period.longest_silence(times) < least_gap_seconds(client.rate, pause):
        ends = [position for position, _ in pauses_between([*times, period.end], pause / 2, period.stalls)]
        seconds = running_seconds(period.stalls, times[ends[0]], times[ends[-1]]) if ends else 0.0
        if seconds > period.seconds / 3:
            return (ends[-1] - ends[0]) / seconds
    return len(times) / period.seconds


def _workers(baseline: Period, after: Period) -> Iterator[tuple[str, bool | None]]:
    """Yield each worker of the baseline, and whether it commits again; None if it is too early for its own pace."""
    earlier = defaultdict(list)
    for commit in baseline.commits:
        if commit.worker is not None:
            earlier[commit.worker].append(commit.finished)
    latest = {commit.worker: commit.finished for commit in after.commits}
    for name, times in earlier.items():
        patience = max(MIN_USUAL_PAUSES * baseline.longest_silence(times), after.seconds / 2)
        if running_seconds(after.stalls, latest.get(name, after.begin), after.end) > patience:
            yield name, False
        else:
            yield name, True if name in latest else None
