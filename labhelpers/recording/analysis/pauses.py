"""Finds the pauses between a client's commits, and learns which ones are ordinary for a user's program."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from heapq import nlargest
from itertools import pairwise

from labhelpers.recording.analysis.times import LEAST_GAP_SECONDS
from labhelpers.recording.records import Attempt, ClientInfo
from labhelpers.recording.stalls import Stall, running_seconds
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
