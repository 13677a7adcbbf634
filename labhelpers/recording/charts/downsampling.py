"""Downsamples time series in bounded memory: an hour of points becomes a few hundred that look the same.

The number of points never exceeds the limit. The lowest and the highest point of each time bin are kept. The cost of
adding a point depends on the limit, not on the duration.
"""

from __future__ import annotations

Point = tuple[float, float | None]


class Thinned:
    """A bounded series of (time, value) points in time order; a value of None is a hole in the line.

    Args:
        limit: The maximum number of points, beyond which they are reduced by ``thin``.
    """

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self._points: list[Point] = []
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
            self._points = thin(self._points, self.limit // 2)

    def forget_before(self, at: float) -> None:
        """Remove the points before a time in seconds, which leaves more room for the later ones."""
        self._points = self.points(at)

    def points(self, since: float = float("-inf")) -> list[Point]:
        """Return the recent points.

        Args:
            since: The earliest time to include, in seconds.

        Returns:
            The (time, value) points, in time order.
        """
        return [point for point in self._points if point[0] >= since]

    def __len__(self) -> int:
        return len(self._points)


def thin(points: list[Point], limit: int) -> list[Point]:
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
    result: list[Point] = []
    for group in _bins(points, max(limit // 3, 1)):
        values = [point for point in group if point[1] is not None]
        extremes = dict.fromkeys([min(values, key=_value), max(values, key=_value)] if values else [])
        holes = [point for point in group if point[1] is None]
        result += sorted([*extremes, *holes[:1]], key=lambda point: point[0])
    return result


def _value(point: Point) -> float:
    return point[1] or 0.0


def _bins(points: list[Point], count: int) -> list[list[Point]]:
    """Divide points into this many bins of equal duration, and return those that are not empty."""
    first = points[0][0]
    width = (points[-1][0] - first) / count or 1.0
    bins: list[list[Point]] = [[] for _ in range(count)]
    for point in points:
        bins[min(int((point[0] - first) / width), count - 1)].append(point)
    return [group for group in bins if group]
