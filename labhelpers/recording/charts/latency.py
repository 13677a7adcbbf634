"""Builds the curve of a client's latency: the median duration of its commits in each second."""

from __future__ import annotations

from statistics import median

from labhelpers.recording.analysis.recovery import is_markedly_slower
from labhelpers.recording.charts.downsampling import Point, Thinned
from labhelpers.recording.records import Attempt

BIN_SECONDS = 1.0
POINTS = 1200
LASTING_POINTS = 5
"""A change is marked if it lasts for most of so many seconds. The first commits after a failover are always slow."""


class LatencyCurve:
    """The latency of one client, in milliseconds. Times are monotonic seconds."""

    def __init__(self) -> None:
        self.medians = Thinned(POINTS)
        self._latencies: list[float] = []
        self._begin = self._end = 0.0

    def add(self, commit: Attempt) -> None:
        """Record the client's next acknowledged commit. A time without any commit interrupts the curve."""
        if (latency_ms := commit.latency_ms) is None:
            return
        if self._latencies and commit.finished - self._begin >= BIN_SECONDS:
            self.medians.add((self._begin + self._end) / 2, round(median(self._latencies), 2))
            self._latencies = []
            if commit.finished - latency_ms / 1000 - self._end > 2 * BIN_SECONDS:
                self.medians.add(self._end, None)
        if not self._latencies:
            self._begin = commit.finished
        self._latencies.append(latency_ms)
        self._end = commit.finished

    def points(self, begin: float, end: float) -> list[Point]:
        """Return the points of a period. A value of None is a hole in the line."""
        return [point for point in self.medians.points(begin) if point[0] <= end]

    def changes_markedly(self, end: float) -> bool:
        """Return whether the latency has had two clearly different levels up to a time."""
        values = [value for _, value in self.points(float("-inf"), end) if value is not None]
        windows = zip(*(values[start:] for start in range(LASTING_POINTS)), strict=False)
        levels = [median(window) for window in windows]
        # A recording may begin only a moment before its incident.
        return bool(levels) and is_markedly_slower(min(values[0], *levels), max(levels))
