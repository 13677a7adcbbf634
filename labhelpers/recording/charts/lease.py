"""Builds the curve of the time that is left on the leader key's lease: a sawtooth, which each renewal refills.

etcd reports whole seconds. A straight line from the first sample after a renewal to the last one before the next stays
within a second of the samples in between, so only these two are kept. Nothing is extrapolated.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass

from labhelpers.recording.charts.downsampling import Point
from labhelpers.recording.records import LeaseSample

FRESH_SECONDS = 2.0
"""After this time without a sample, the lease is unknown."""
KEPT_COUNTDOWNS = 2000


@dataclass(slots=True)
class _Countdown:
    """A period without a renewal, with the seconds that were left at its two ends."""

    holder: str
    begin: float
    end: float
    first_seconds: int
    last_seconds: int
    follows_gap: bool

    def point(self, at: float) -> Point:
        share = (at - self.begin) / (self.end - self.begin) if self.end > self.begin else 0
        return at, round(self.first_seconds + share * (self.last_seconds - self.first_seconds), 1)


class LeaseCurve:
    """The lease over time. Times are monotonic seconds.

    Attributes:
        granted_seconds: The longest ``ttl`` so far; None if etcd has never reported a lease.
    """

    def __init__(self) -> None:
        self.granted_seconds: int | None = None
        self._countdowns: deque[_Countdown] = deque(maxlen=KEPT_COUNTDOWNS)
        self._latest = LeaseSample(float("-inf"))

    def add(self, sample: LeaseSample) -> None:
        """Record the next sample. An empty one interrupts the curve."""
        at = sample.at
        holder = sample.holder
        remaining = sample.remaining_seconds
        previous, self._latest = self.remaining_seconds(holder, at), sample
        if holder is None or remaining is None:
            return
        self.granted_seconds = max(self.granted_seconds or 0, sample.granted_seconds or remaining)
        if previous and remaining <= previous:  # a countdown ends at its first 0: etcd revokes a lease a little late
            last = self._countdowns[-1]
            if abs(last.first_seconds - (at - last.begin) - remaining) < 1:
                last.end, last.last_seconds = at, remaining
                return
        self._countdowns.append(_Countdown(holder, at, at, remaining, remaining, follows_gap=previous is None))

    def remaining_seconds(self, holder: str | None, now: float) -> int | None:
        """Return what etcd has just reported for this holder's lease; None if it has not."""
        is_current = self._latest.holder == holder and now - self._latest.at <= FRESH_SECONDS
        return self._latest.remaining_seconds if is_current else None

    def points(self, begin: float, end: float, bends: Sequence[float] = ()) -> dict[str, list[Point]]:
        """Return the (time, seconds left) points in a period, by holder. A value of None is a hole in the line.

        Args:
            bends: The times, in ascending order, that need a point because the scale of the time axis changes there.
        """
        lines: dict[str, list[Point]] = {}
        for countdown in self._countdowns:
            if countdown.end >= begin and countdown.begin <= end:
                line = lines.setdefault(countdown.holder, [])
                if line and countdown.follows_gap:
                    line.append((line[-1][0], None))
                first, last = max(countdown.begin, begin), min(countdown.end, end)
                line += map(countdown.point, [first, *(at for at in bends if first < at < last), last])
        return lines
