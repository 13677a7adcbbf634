"""Chooses the axes of a figure, and their ticks.

The time axis starts just before an incident, and compresses long uneventful periods. A failover takes half a minute,
and a reader may take ten before the repair: on a linear axis, the failover would shrink to a few pixels. For the
same reason, it stretches a short split brain in which both nodes acknowledged commits.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

from labhelpers.recording.analysis.episodes import episode_starts
from labhelpers.recording.charts.data import ChartData
from labhelpers.recording.charts.text_layout import text_width

FLAT_LAG_BYTES = 100_000.0
"""A lag up to this is noise."""


def byte_ticks(highest: float) -> list[float]:
    """Choose three or four ticks for an axis of bytes.

    Args:
        highest: The largest value, in bytes. The axis reaches at least 100 kB, so that noise looks small.

    Returns:
        Evenly spaced values from 0 to at least ``highest``.
    """
    highest = max(highest, FLAT_LAG_BYTES)
    step = _round_step(highest / 3)
    return [step * i for i in range(math.ceil(highest / step) + 1)]


def second_ticks(begin: float, end: float, count: float = 7) -> list[float]:
    """Choose ticks for a time axis.

    Args:
        begin: The start of the axis, in seconds.
        end: The end of the axis, in seconds.
        count: The approximate number of ticks.

    Returns:
        The multiples in that range of a step of 1, 2 or 5 times a power of ten.
    """
    step = _round_step((end - begin) / count)
    first = math.ceil(begin / step - 1e-9)
    return [round(step * i, 6) for i in range(first, math.floor(end / step + 1e-9) + 1)]


def _round_step(raw: float) -> float:
    power = 10 ** math.floor(math.log10(max(raw, 1e-9)))
    return float(next(factor for factor in (1, 2, 5, 10) if factor * power >= raw * 0.999) * power)


BEFORE_SECONDS, AFTER_SECONDS = 10.0, 15.0
"""The time that is shown, uncompressed, before and after an event."""
UNEVENTFUL_SECONDS = 45.0
"""What remains between two events is compressed if it is longer than this."""
COMPRESSED_SECONDS = 12.0
"""A compressed period is as wide as so many seconds."""
STRETCHED_SECONDS = 10.0
"""A shorter split brain is as wide as so many seconds."""
LIVE_SECONDS = 45.0
"""A live axis reaches at least this far beyond its zero, so that its scale does not change during a failover."""
IDLE_SECONDS = 180.0
"""The period that a live axis shows if nothing has happened."""
NOTABLE_PAUSE_SECONDS = 2.0
TICK_PIXELS = 55
ELLIPSIS, ARROWS = "…", "↔"


@dataclass(frozen=True, slots=True)
class TimeAxis:
    """A mapping from monotonic seconds to positions, which are seconds since ``zero`` while the scale is unchanged.

    Attributes:
        begin: The start of the period shown.
        end: The end of the period shown.
        zero: The time from which the ticks count.
        compressed: The start and end of each compressed period, in time order.
        stretched: The same for the stretched periods.
    """

    begin: float
    end: float
    zero: float
    compressed: tuple[tuple[float, float], ...] = ()
    stretched: tuple[tuple[float, float], ...] = ()

    def position(self, at: float) -> float:
        """Return the position of a time, given in monotonic seconds."""
        return round(self._rescaled(at) - self._rescaled(self.zero), 3)

    def _rescaled(self, at: float) -> float:
        return at - sum(
            (min(at, end) - begin) * (1 - width / (end - begin))
            for periods, width in ((self.compressed, COMPRESSED_SECONDS), (self.stretched, STRETCHED_SECONDS))
            for begin, end in periods
            if at > begin
        )

    @property
    def span(self) -> float:
        """The distance between the positions of both ends, always positive."""
        return max(self.position(self.end) - self.position(self.begin), 1e-6)

    def ticks(self, pixels: float) -> dict[float, str]:
        """Choose ticks whose labels do not touch; a symbol stands under each compressed or stretched period.

        Args:
            pixels: The width of the axis.

        Returns:
            The labels, by position.
        """
        ticks: dict[float, str] = {}

        def add(at: float, label: str) -> None:
            position = self.position(at)
            if all(
                abs(position - other) / self.span * pixels > text_width(label + other_label) / 2 + 4
                for other, other_label in ticks.items()
            ):
                ticks[position] = label

        for begin, end in self.compressed:
            add((begin + end) / 2, ELLIPSIS)
        for begin, end in self.stretched:
            add((begin + end) / 2, ARROWS)
        edges = [self.begin, *(edge for period in self.compressed for edge in period), self.end]
        for begin, end in zip(edges[::2], edges[1::2], strict=True):
            count = max((end - begin) / self.span * pixels / TICK_PIXELS, 2)
            for tick in sorted(second_ticks(begin - self.zero, end - self.zero, count), key=abs):
                add(self.zero + tick, f"{tick:g}".replace("-", "−"))
        return dict(sorted(ticks.items()))


def live_axis(chart_data: ChartData) -> TimeAxis:
    """Choose the axis of a running recording: from just before its latest episode until now.

    Returns:
        The axis; without an episode, that of the last three minutes.
    """
    first, now = chart_data.begin or 0.0, chart_data.end
    starts = episode_starts(chart_data)
    zero = starts[-1] if starts else first
    begin = max(first, zero - BEFORE_SECONDS if starts else now - IDLE_SECONDS)
    return _stretched(_compressed(TimeAxis(begin, max(now, zero + LIVE_SECONDS), zero), chart_data), chart_data)


def final_axis(chart_data: ChartData, begin: float | None = None, end: float | None = None) -> TimeAxis:
    """Choose the axis of a finished recording, which counts from the first episode that it shows.

    Args:
        begin: The start of the period shown, in monotonic seconds; by default just before the first event.
        end: The end of the period shown, in monotonic seconds; by default the end of the recording.
    """
    first, starts = chart_data.begin or 0.0, episode_starts(chart_data)
    if begin is None:
        events = [at for at in _event_times(chart_data) if at > first + NOTABLE_PAUSE_SECONDS]
        begin = max(first, min([*events, *starts]) - BEFORE_SECONDS) if starts else first
    end = max(chart_data.end, begin + 1.0) if end is None else end
    zero = next((at for at in starts if begin <= at <= end), first)
    return _stretched(_compressed(TimeAxis(begin, end, zero), chart_data), chart_data)


def _stretched(axis: TimeAxis, chart_data: ChartData) -> TimeAxis:
    """Stretch the short split brains in which both nodes acknowledged commits. Any other would only distract."""
    acknowledged = chart_data.writers.split_brains(lanes=())
    periods = [
        (split.begin, split.end)
        for split in chart_data.split_brains
        if split.seconds < STRETCHED_SECONDS and any(split.begin <= other.begin < split.end for other in acknowledged)
    ]
    return replace(axis, stretched=tuple((begin, end) for begin, end in periods if axis.begin <= begin < axis.end))


def _compressed(axis: TimeAxis, chart_data: ChartData) -> TimeAxis:
    """Compress the uneventful periods, unless there was no outage: then the lag's curve is what matters."""
    if not any(axis.begin < at < axis.end for at in [*chart_data.key_changes, *_pause_edges(chart_data)]):
        return axis
    times = sorted({axis.begin, axis.end, *(at for at in _event_times(chart_data) if axis.begin < at < axis.end)})
    periods = [(earlier + AFTER_SECONDS, later - BEFORE_SECONDS) for earlier, later in pairwise(times)]
    return replace(axis, compressed=tuple((begin, end) for begin, end in periods if end - begin > UNEVENTFUL_SECONDS))


def _event_times(chart_data: ChartData) -> Sequence[float]:
    marks = [at for mark in chart_data.shown_marks() for at in (mark.at, mark.until) if at is not None]
    lanes = [*(lane.stretches for lane in chart_data.lanes.values()), *chart_data.addresses.values()]
    changes = [stretch.begin for lane in lanes for stretch in lane]
    split_brains = [split.begin for split in chart_data.split_brains]
    return [*marks, *changes, *split_brains, *chart_data.key_changes, *_pause_edges(chart_data)]


def _pause_edges(chart_data: ChartData) -> list[float]:
    pauses = [pause for pause in chart_data.pauses if pause.seconds >= NOTABLE_PAUSE_SECONDS]
    return [*(pause.begin for pause in pauses), *(pause.end for pause in pauses if pause.what == "interrupted")]
