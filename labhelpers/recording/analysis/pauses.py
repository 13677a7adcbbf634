"""Finds the pauses between a client's commits, and learns which ones are ordinary for a user's program."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from heapq import nlargest
from itertools import pairwise
from statistics import median

from labhelpers.recording.analysis.times import LEAST_GAP_SECONDS, MARK_DELAY_SECONDS, Pause, are_close, wait_bounds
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


def least_gap_seconds(rate: float | None, usual_pause: float | None = None) -> float:
    """Return the shortest pause between commits that counts as an outage, in seconds.

    Args:
        rate: The client's commits a second; None if it commits as fast as possible.
        usual_pause: The seconds for which a program pauses by itself.
    """
    return max(LEAST_GAP_SECONDS, MIN_MISSED_COMMITS / rate if rate else 0.0, MIN_USUAL_PAUSES * (usual_pause or 0.0))


def pauses_between(moments: Sequence[float], least: float, stalls: Sequence[Stall]) -> Iterator[tuple[int, float]]:
    """Yield the position of each moment that is followed by a pause, and the pause's seconds.

    Args:
        moments: The times of a client's commits in ascending order, and any start or end of the period examined.
        least: The shortest pause that counts, in seconds.
        stalls: The client's own stalls, which are subtracted from each pause.
    """
    for position, (begin, end) in enumerate(pairwise(moments)):
        if end - begin >= least and (seconds := running_seconds(stalls, begin, end)) >= least:
            yield position, seconds


def find_pauses(
    commits: Sequence[Attempt],
    client: ClientInfo,
    begin: float,
    end: float,
    latest_begin: float = float("inf"),
    stalls: Sequence[Stall] = (),
) -> list[Pause]:
    """Find a client's pauses in a period, in time order. Times are monotonic seconds.

    Args:
        commits: Its acknowledged attempts, sorted by the time at which they finished.
        client: The client, whose pace determines the shortest pause that counts.
        begin: A pause must end after this time.
        end: A pause must start before this time.
        latest_begin: A pause must not start after this time.
        stalls: The client's own stalls, which are subtracted from each pause.
    """
    least = least_gap_seconds(client.rate, client.usual_pause)
    moments = [*(commit.finished for commit in commits), end]
    return [
        pause_after(commits[position], commits[position + 1] if position + 1 < len(commits) else None, end, stalls)
        for position, _ in pauses_between(moments, least, stalls)
        if moments[position + 1] > begin and moments[position] <= min(end - least, latest_begin)
    ]


def pause_after(before: Attempt, after: Attempt | None, end: float, stalls: Sequence[Stall]) -> Pause:
    """Measure a pause. A response that was read after a stall may have arrived at its start, so it starts there."""
    if stalls_in_attempt := stalls_between(stalls, before.at, before.finished):
        before = replace(before, finished=stalls_in_attempt[0].begin)
    until = after.finished if after else end
    least, most = wait_bounds(before.finished, until, stalls_between(stalls, before.finished, until))
    return Pause(before, after, most if are_close(least, most) else least)


def all_pauses(recording: Recording, client: ClientInfo) -> list[Pause]:
    """Find a client's pauses in a whole recording, whatever their cause. Damage may hide commits, and is no pause."""
    name, ended = client.client, recording.program_ends.get(client.client)
    end = min(recording.client_ends.get(name, recording.end), ended.at if ended else recording.end)
    if recording.faults or client.rate is None:  # otherwise it has the pace that was measured at its start
        calm_until = first_fault_at(recording, min(end, recording.begin + LONGEST_BASELINE_SECONDS))
        client = with_pace(client, baseline_of(recording, name, calm_until))
    commits, stalls = recording.commits.get(name, []), recording.stalls.of(name, end)
    return [
        pause
        for pause in find_pauses(commits, client, recording.begin, end, stalls=stalls)
        if not recording.is_damaged(pause.before.finished, pause.after.finished if pause.after else end)
    ]


def first_fault_at(recording: Recording, default: float) -> float:
    """Return the time up to which no incident of a recording has had an effect, in monotonic seconds."""
    starts = (fault.begun_at - MARK_DELAY_SECONDS for fault in recording.faults if fault.at >= recording.begin)
    return next(starts, default)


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

    @property
    def latency_ms(self) -> float | None:
        """The median duration of the commits; None if none is known."""
        latencies = [latency for commit in self.commits if (latency := commit.latency_ms) is not None]
        return median(latencies) if latencies else None

    def longest_silence(self, times: Sequence[float]) -> float:
        """Return the longest part of the period without one of these times, in seconds."""
        return max(later - earlier for earlier, later in pairwise([self.begin, *times, self.end]))


def baseline_of(recording: Recording, client: str, until: float) -> Period:
    """Return the period that shows a client's ordinary pace: after its warm-up, and up to a time before any fault."""
    commits = recording.commits.get(client)
    warm_at = commits[0].finished + WARM_UP_SECONDS if commits else until
    return Period(recording, client, max(warm_at, until - LONGEST_BASELINE_SECONDS), until)


def with_pace(client: ClientInfo, baseline: Period) -> ClientInfo:
    """Add a program's measured rate and usual pause. That is its second longest, because one may be an accident."""
    if not client.is_program or len(baseline.times) < 2 or baseline.seconds <= 0:
        return client
    pauses = pauses_between(baseline.times, LEAST_GAP_SECONDS / MIN_USUAL_PAUSES, baseline.stalls)
    usual_pause = nlargest(2, [0.0, 0.0, *(seconds for _, seconds in pauses)])[1]
    return replace(client, rate=len(baseline.times) / baseline.seconds, usual_pause=usual_pause)
