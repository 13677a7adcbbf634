"""Downsamples time series in bounded memory: an hour of points becomes a few hundred that look the same.

The number of points never exceeds the limit. A line keeps the lowest and the highest point of each time bin; a scatter
plot keeps the middle point, and the highest if it is an outlier. The cost of adding a point depends on the limit, not
on the duration.
"""

from __future__ import annotations

from collections.abc import Iterable


class Thinned:
    """A bounded series of (time, value) points in time order; a value of None is a hole in the line.

    When the limit is exceeded, old points are removed and the rest is reduced by ``thin`` or ``scattered``.

    Args:
        limit: The maximum number of points.
        dots: Whether the series is drawn as dots (``scattered``) and not as a line (``thin``).
        kept_seconds: The age beyond which points are removed at the limit.
    """

    def __init__(self, limit: int, *, dots: bool = False, kept_seconds: float = float("inf")) -> None:
        self.limit = limit
        self._kept_seconds = kept_seconds
        self._thin = scattered if dots else thin
        self._points: list[tuple[float, float | None]] = []
        self._last_time = float("-inf")

    def add(self, at: float, value: float | None) -> None:
        """Append a point, and downsample the series if it exceeds the limit.

        Args:
            at: The time in seconds. A time before the last point's is raised to it.
            value: The value; None for a hole, which is ignored at the start and after another hole.
        """
        if value is None and (not self._points or self._points[-1][1] is None):
            return
        at = max(at, self._last_time)
        self._last_time = at
        self._points.append((at, value))
        if len(self._points) > self.limit:
            self._points = self._thin(self.points(at - self._kept_seconds), self.limit // 2)

    def points(self, since: float = float("-inf")) -> list[tuple[float, float | None]]:
        """Return the recent points.

        Args:
            since: The earliest time to include, in seconds.

        Returns:
            The (time, value) points, in time order.
        """
        return [point for point in self._points if point[0] >= since]

    def __len__(self) -> int:
        return len(self._points)


def thin(points: list[tuple[float, float | None]], limit: int) -> list[tuple[float, float | None]]:
    """Downsample a line.

    Args:
        points: The (time, value) points in time order; a value of None is a hole.
        limit: The maximum number of points to return.

    Returns:
        The lowest point, the highest point and the first hole of each time bin; all points if they are within the
        limit.
    """
    if len(points) <= limit:
        return list(points)
    bins = max(limit // 3, 1)
    first, last = points[0][0], points[-1][0]
    width = (last - first) / bins or 1.0
    result: list[tuple[float, float | None]] = []
    for group in _grouped(points, first, width, bins):
        values = [(at, value) for at, value in group if value is not None]
        hole = next((point for point in group if point[1] is None), None)
        if values:
            low, high = min(values, key=lambda p: p[1]), max(values, key=lambda p: p[1])
            extremes: list[tuple[float, float | None]] = [low] if low == high else [low, high]
            if hole is not None:
                extremes.append(hole)
            result.extend(sorted(extremes, key=lambda p: p[0]))
        elif hole is not None:
            result.append(hole)
    return result


def scattered(points: list[tuple[float, float | None]], limit: int) -> list[tuple[float, float | None]]:
    """Downsample a scatter plot.

    Args:
        points: The (time, value) points in time order.
        limit: The maximum number of points to return.

    Returns:
        The middle point of each time bin, and its highest one if that is more than twice as high; all points if they
        are within the limit.
    """
    if len(points) <= limit:
        return list(points)
    bins = max(limit // 2, 1)
    result: list[tuple[float, float | None]] = []
    first, last = points[0][0], points[-1][0]
    for group in _grouped(points, first, (last - first) / bins or 1.0, bins):
        if not group:
            continue
        middle = group[len(group) // 2]
        highest = max(group, key=lambda point: point[1] or 0.0)
        stands_out = (highest[1] or 0.0) > 2 * (middle[1] or 0.0)
        result.extend(sorted({middle, highest} if stands_out else {middle}))
    return result


def _grouped(
    points: Iterable[tuple[float, float | None]], first: float, width: float, bins: int
) -> list[list[tuple[float, float | None]]]:
    groups: list[list[tuple[float, float | None]]] = [[] for _ in range(bins)]
    for point in points:
        groups[min(int((point[0] - first) / width), bins - 1)].append(point)
    return groups
