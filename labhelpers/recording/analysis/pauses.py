"""Finds the pauses and the slow stretches between a client's commits, and learns a program's ordinary pace."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from heapq import nlargest
from itertools import pairwise
from operator import attrgetter
from statistics import median
from typing import NamedTuple

from labhelpers.recording.analysis.times import (
    BRIEF_SECONDS,
    LEAST_GAP_SECONDS,
    MARK_DELAY_SECONDS,
    Pause,
    are_close,
    wait_bounds,
)
from labhelpers.recording.records import Attempt, ClientInfo
from labhelpers.recording.stalls import Stall, running_seconds, stalls_between
from labhelpers.recording.storage import FINISHED, Recording, between

MIN_MISSED_COMMITS = 3
"""A delayed client misses one or two commits; more is an outage."""
MIN_USUAL_PAUSES = 2
"""A program's pause is an outage if it is so many times as long as its usual one."""
WARM_UP_SECONDS = 2.0
"""The time after a client's first commit in which a pool still connects its workers."""
LONGEST_BASELINE_SECONDS = 60.0
LEAST_RATE_SECONDS = 4.0
SLOW_SHARE = 2 / 3
"""A gap of this share of the shortest pause is longer than the client's pace explains."""
OUTSTANDING_FACTOR, NEIGHBOURS = 4.0, 3
"""A gap stands out if it is so many times as long as the gaps around it, of which so many count on each side."""
SLOWEST_COMMIT_SECONDS = 10.0


def least_gap_seconds(rate: float | None, usual_pause: float | None = None) -> float:
    """Return the seconds of a client's shortest pause, given its commits a second and a program's usual pause."""
    return max(LEAST_GAP_SECONDS, MIN_MISSED_COMMITS / rate if rate else 0.0, MIN_USUAL_PAUSES * (usual_pause or 0.0))


def seconds_for_rate(client: ClientInfo) -> float:
    """Return the shortest period that gives a client's rate. It spans several commits, or several batches."""
    return max(LEAST_RATE_SECONDS, 2 * least_gap_seconds(client.rate, client.usual_pause))


class Gap(NamedTuple):
    """A time without a commit: a pause from ``due_at`` on, unless it is one of a run of slow commits."""

    begin: float
    end: float
    due_at: float
    is_slow: bool


def find_gaps(
    intervals: Iterable[tuple[float, float]], least: float, stalls: Sequence[Stall], failures: Sequence[float]
) -> Iterator[Gap]:
    """Tell pauses from slow commits. A pause stands out from the gaps around it, or an attempt has failed in it.

    Args:
        intervals: The times between a client's commits. These and the following are in time order.
        least: The shortest pause that counts, in seconds.
        stalls: The client's own stalls, which are subtracted.
        failures: The times at which its attempts failed.
    """
    runs: list[list[tuple[float, float, float]]] = []
    slow = SLOW_SHARE * least
    for begin, end in intervals:
        if end - begin >= slow and (seconds := running_seconds(_touching(stalls, begin, end), begin, end)) >= slow:
            if not runs or begin - runs[-1][-1][1] >= least:
                runs.append([])
            runs[-1].append((begin, end, seconds))
    for run in runs:
        lengths = [seconds for _, _, seconds in run] if run[-1][1] - run[0][0] >= BRIEF_SECONDS else []
        for position, (begin, end, seconds) in enumerate(run):
            earlier = lengths[max(position - NEIGHBOURS, 0) : position]
            later = lengths[position + 1 : position + 1 + NEIGHBOURS]
            is_slow = seconds <= _tolerance([*earlier, *later]) and not between(failures, begin, end, float)
            if is_slow or seconds >= least:
                yield Gap(begin, end, min(begin + max(least, _tolerance(earlier)), end), is_slow)


def _tolerance(neighbours: Iterable[float]) -> float:
    """Return the longest gap that does not stand out from these. One of them may be an accident."""
    second = nlargest(2, [0.0, 0.0, *(seconds for seconds in neighbours if seconds <= SLOWEST_COMMIT_SECONDS)])[1]
    return min(OUTSTANDING_FACTOR * second, SLOWEST_COMMIT_SECONDS)


def _touching(stalls: Sequence[Stall], begin: float, end: float) -> Sequence[Stall]:
    first = bisect_left(stalls, begin, key=attrgetter("end"))
    return stalls[first : bisect_right(stalls, end, key=attrgetter("begin"))]


class Writes:
    """All that happened to one client, whatever the cause. Times are monotonic seconds.

    Args:
        calm_until: The start of the first fault; None if there is none, or it is not yet known.

    Attributes:
        client: The client, with its measured pace if it is a program.
        baseline: The period that every figure "before" describes.
        pauses: Its pauses, in time order. One that spans a damage may be none.
        known_pauses: The same; None if it has no commits, or some may be missing.
        slow_stretches: The start and the end of each run of slow commits.
    """

    def __init__(self, recording: Recording, client: ClientInfo, calm_until: float | None) -> None:
        name, ended = client.client, recording.program_ends.get(client.client)
        self.commits = recording.commits.get(name, [])
        self.end = min(recording.client_ends.get(name, recording.end), ended.at if ended else recording.end)
        self.stalls = recording.stalls.of(name, self.end)
        until = min(self.end, recording.begin + LONGEST_BASELINE_SECONDS) if calm_until is None else calm_until
        self.baseline = baseline_of(recording, name, until - MARK_DELAY_SECONDS)
        has_pace = calm_until is None and client.rate is not None  # it was measured at the program's start
        self.client = client if has_pace else with_pace(client, self.baseline)
        self.least_gap_seconds = least_gap_seconds(self.client.rate, self.client.usual_pause)
        if self.commits and not client.is_program and self.baseline.seconds < seconds_for_rate(client):  # no warm-up
            self.baseline = Period(recording, name, self.commits[0].finished, until)
        self.latency_ms = latency_ms(self.commits if calm_until is None else self.baseline.commits)
        self.pauses: list[Pause] = []
        self.slow_stretches: list[tuple[float, float]] = []
        failures = [attempt.finished for attempt in recording.failures.get(name, ())]
        moments = [*(commit.finished for commit in self.commits), self.end]
        for gap in find_gaps(pairwise(moments), self.least_gap_seconds, self.stalls, failures):
            if gap.begin > self.end - self.least_gap_seconds:  # the client was being stopped
                break
            if not gap.is_slow:
                position = bisect_right(self.commits, gap.begin, key=FINISHED) - 1
                self.pauses.append(self.pause_after(position, gap.end, gap.due_at))
            elif self.slow_stretches and gap.begin - self.slow_stretches[-1][1] < self.least_gap_seconds:
                self.slow_stretches[-1] = self.slow_stretches[-1][0], gap.end
            else:
                self.slow_stretches.append((gap.begin, gap.end))
        is_known = self.commits and not recording.damage and not (ended and ended.is_pattern_slow)
        self.known_pauses = self.pauses if is_known else None

    def pause_after(self, position: int, end: float, due_at: float) -> Pause:
        """Measure a pause. A response read after a stall may have arrived at its start, so the pause starts there."""
        before, *after = self.commits[position : position + 2]
        stalls = _touching(self.stalls, before.at, end)
        if stalls_in_attempt := stalls_between(stalls, before.at, before.finished):
            before = replace(before, finished=stalls_in_attempt[0].begin)
        least, most = wait_bounds(before.finished, end, stalls_between(stalls, before.finished, end))
        return Pause(before, after[0] if after else None, end, due_at, most if are_close(least, most) else least)


class Period:
    """One client's commits from ``begin`` to ``end``, in monotonic seconds.

    Attributes:
        seconds: The part of the period in which the client's recording ran.
    """

    def __init__(self, recording: Recording, client: str, begin: float, end: float) -> None:
        self.begin, self.end = min(begin, end), end
        self.commits: Sequence[Attempt] = between(recording.commits.get(client, []), begin, end, FINISHED)
        self.times = [commit.finished for commit in self.commits]
        self.stalls = recording.stalls.between(client, self.begin, end, end)
        self.seconds = running_seconds(self.stalls, self.begin, end)

    def gaps(self, least: float) -> Iterator[tuple[int, float]]:
        """Yield the position of each commit that is followed by so many seconds without one, and these seconds."""
        for position, (begin, end) in enumerate(pairwise([*self.times, self.end])):
            if end - begin >= least and (seconds := running_seconds(self.stalls, begin, end)) >= least:
                yield position, seconds

    def longest_silence(self, times: Sequence[float]) -> float:
        """Return the longest part of the period without one of these times, in seconds."""
        return max(later - earlier for earlier, later in pairwise([self.begin, *times, self.end]))


def latency_ms(commits: Iterable[Attempt]) -> float | None:
    """Return the median duration of commits; None if none is known."""
    latencies = [latency for commit in commits if (latency := commit.latency_ms) is not None]
    return median(latencies) if latencies else None


def baseline_of(recording: Recording, client: str, until: float) -> Period:
    """Return the period that shows a client's ordinary pace: after its warm-up, and up to a time before any fault."""
    commits = recording.commits.get(client)
    warm_at = commits[0].finished + WARM_UP_SECONDS if commits else until
    return Period(recording, client, max(warm_at, until - LONGEST_BASELINE_SECONDS), until)


def with_pace(client: ClientInfo, baseline: Period) -> ClientInfo:
    """Add a program's measured rate and usual pause. That is its second longest, because one may be an accident."""
    if not client.is_program or len(baseline.times) < 2 or baseline.seconds <= 0:
        return client
    gaps = (gap for gap in baseline.gaps(LEAST_GAP_SECONDS / MIN_USUAL_PAUSES) if gap[0] + 1 < len(baseline.times))
    usual_pause = nlargest(2, [0.0, 0.0, *(seconds for _, seconds in gaps)])[1]
    return replace(client, rate=len(baseline.times) / baseline.seconds, usual_pause=usual_pause)
