"""Downsamples time series in bounded memory: an hour of points becomes a few hundred that look the same.

The number of points never exceeds the limit. A line keeps the lowest and the highest point of each time bin; a scatter
plot keeps the middle point, and the highest if it is an outlier. The cost of adding a point depends on the limit, not
on the duration.
"""

from __future__ import annotations

Point = tuple[float, float | None]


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
            self._points = self._thin(self.points(at - self._kept_seconds), self.limit // 2)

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


def scattered(points: list[Point], limit: int) -> list[Point]:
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
    result: list[Point] = []
    for group in _bins(points, max(limit // 2, 1)):
        middle, highest = group[len(group) // 2], max(group, key=_value)
        result += sorted({middle, highest} if _value(highest) > 2 * _value(middle) else {middle})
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
