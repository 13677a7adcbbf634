"""Compares a client with its earlier pace: under an incident, and once it commits again, also by each of its workers.

The time from the outage's end to the undo is judged, because the undo frees hung workers. Only its second half gives
the rate: in the first, late workers reconnect and the others catch up.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from operator import itemgetter

from labhelpers.recording.analysis.pauses import MIN_USUAL_PAUSES, Period, Writes, latency_ms, seconds_for_rate
from labhelpers.recording.analysis.times import BRIEF_SECONDS, Pace, Pause, SlowStretch
from labhelpers.recording.stalls import running_seconds
from labhelpers.recording.storage import Recording

RECOVERED_SHARE = 0.75
COLLAPSED_SHARE = 0.5
LEAST_COMMITS = 4
MARKED_FACTOR, MARKED_MS = 2.0, 5.0


def is_markedly_slower(before_ms: float | None, after_ms: float | None) -> bool:
    """Return whether a latency has doubled, and grown by more than the noise of a busy machine."""
    if before_ms is None or after_ms is None:
        return False
    return after_ms >= max(MARKED_FACTOR * before_ms, before_ms + MARKED_MS)


def measure_pace(
    recording: Recording, writes: Writes, during: Period, resumed_at: float, pauses: Sequence[Pause]
) -> Pace:
    """Compare a client's commits under an incident, and from ``resumed_at`` on, with its baseline."""
    client, baseline, end = writes.client, writes.baseline, during.end
    before = _rate(recording, writes, baseline)
    pace = Pace(before or _first_rate(recording, writes), latency_ms=writes.latency_ms)
    if not recording.is_damaged(during.begin, end):
        outages = ((max(one.before.finished, during.begin), one.end) for one in pauses if one.seconds >= BRIEF_SECONDS)
        overlaps = (running_seconds(during.stalls, since, min(until, end)) for since, until in outages)
        seconds = during.seconds - max([0.0, *overlaps])
        is_low = len(during.times) < COLLAPSED_SHARE * (pace.rate_before or 0) * seconds
        pace = replace(
            pace,
            rate_during=_rate(recording, writes, during),
            latency_during_ms=latency_ms(during.commits),
            has_collapsed=is_low and seconds >= seconds_for_rate(client),
        )
    after = _rate(recording, writes, Period(recording, client.client, (resumed_at + end) / 2, end))
    if not before or after is None:
        return pace
    workers = dict(_workers(baseline, Period(recording, client.client, resumed_at, end)))
    idle = tuple(sorted(name for name, is_back in workers.items() if is_back is False))
    recovered = False if idle or after < RECOVERED_SHARE * before else None if None in workers.values() else True
    return replace(pace, rate_after=after, recovered=recovered, idle_workers=idle, has_workers=bool(workers))


def slow_stretch(recording: Recording, writes: Writes, begin: float, end: float) -> SlowStretch | None:
    """Measure a client's runs of slow commits between two monotonic times; None if they were brief."""
    runs = writes.slow_stretches
    runs = runs[bisect_right(runs, begin, key=itemgetter(1)) : bisect_left(runs, end, key=itemgetter(0))]
    parts = [Period(recording, writes.client.client, max(since, begin), min(until, end)) for since, until in runs]
    commits = [commit for part in parts for commit in part.commits if commit.finished > part.begin]
    seconds = sum(part.seconds for part in parts)
    if seconds < BRIEF_SECONDS or len(commits) < 2 or recording.is_damaged(begin, end):
        return None
    return SlowStretch(seconds, len(commits) / seconds, latency_ms(commits))


def _first_rate(recording: Recording, writes: Writes) -> float | None:
    """Return the rate of a short baseline. A built-in client keeps an even pace, so its first commits are enough."""
    times = writes.baseline.times
    if writes.client.is_program or len(times) < LEAST_COMMITS or recording.is_damaged(times[0], times[-1]):
        return None
    seconds = running_seconds(writes.baseline.stalls, times[0], times[-1])
    return (len(times) - 1) / seconds if seconds > 0 else None


def _rate(recording: Recording, writes: Writes, period: Period) -> float | None:
    """Return the commits a second, counted over whole batches if there are any; None if that is unknown."""
    if period.seconds < seconds_for_rate(writes.client) or recording.is_damaged(period.begin, period.end):
        return None
    times, pause = period.times, writes.client.usual_pause
    if pause and period.longest_silence(times) < writes.least_gap_seconds:
        ends = [position for position, _ in period.gaps(pause / 2)]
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
