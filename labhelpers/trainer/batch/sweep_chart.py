"""Draws the outages of a sweep against its first parameter.

There is a series for each experiment, client and combination of the other parameters. A chapter that does not have the
first parameter is a dashed horizontal line, because it was not measured at any of that parameter's values.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from html import escape
from itertools import pairwise
from typing import Any

from labhelpers.common.i18n import in_seconds, language, tr
from labhelpers.recording.charts import palette
from labhelpers.recording.charts.embedding import CONFIG
from labhelpers.recording.charts.text_layout import FONT
from labhelpers.trainer.batch.measurements import Measurement
from labhelpers.trainer.batch.parameters import identity, parameters_text, value_text
from labhelpers.trainer.batch.statistics import nearest_rank

COLOURS = (palette.BLUE, palette.VERMILION, palette.GREEN, palette.PURPLE, palette.ORANGE, palette.SKY)
SYMBOLS = ("circle", "square", "diamond", "triangle-up", "x")
"""One fewer than the colours, so that 30 series differ in one or the other."""
RANGE_PIXELS = 12
SERIES_DISTANCE = 0.02
"""The series stand side by side, so that their ranges do not overlap. This is a share of the axis's length."""
UNITS = {"ttl": "s", "pace": "commits/s"}


@dataclass(frozen=True, slots=True)
class _Axis:
    """The first parameter, with the position and the value of each tick from left to right."""

    name: str
    ticks: Sequence[tuple[float, Any]]
    is_numeric: bool

    @classmethod
    def of(cls, name: str, values: Sequence[Any]) -> _Axis:
        if all(isinstance(value, int | float) and not isinstance(value, bool) for value in values):
            return cls(name, [(value, value) for value in sorted(values)], is_numeric=True)
        return cls(name, list(enumerate(values)), is_numeric=False)

    @property
    def positions(self) -> list[float]:
        return [position for position, _ in self.ticks]

    @property
    def length(self) -> float:
        return self.positions[-1] - self.positions[0]

    def offsets(self, count: int) -> list[float]:
        """Return each series' distance from a tick. Together they take at most half the way to the next tick."""
        least_gap = min(right - left for left, right in pairwise(self.positions))
        step = min(SERIES_DISTANCE * self.length, least_gap / 2 / max(count, 1))
        return [(index - (count - 1) / 2) * step for index in range(count)]

    def rows_at(self, value: Any, rows: Sequence[Measurement]) -> list[Measurement]:
        return [row for row in rows if identity(row.parameters[self.name]) == identity(value)]


def sweep_figure(measurements: Sequence[Measurement], sweep: Mapping[str, Sequence[Any]]) -> dict[str, Any] | None:
    """Return Plotly's ``data``, ``layout`` and ``config``; None if no outage was measured."""
    if all(row.seconds is None for row in measurements):
        return None
    name, *other_names = sweep
    axis = _Axis.of(name, sweep[name])
    series = _series([row for row in measurements if row.seconds is not None or row.client], other_names)
    offsets = iter(axis.offsets(sum(name in rows[0].parameters for _, rows in series)))
    traces: list[dict[str, Any]] = []
    for index, (label, rows) in enumerate(series):
        colour, symbol = COLOURS[index % len(COLOURS)], SYMBOLS[index % len(SYMBOLS)]
        if name in rows[0].parameters:
            parts = _curve(label, rows, axis, next(offsets), colour, symbol)
        else:
            parts = _level(label, rows, axis, colour)
        traces += [{"type": "scatter", "legendgroup": str(index), **part} for part in parts]
    return {"data": traces, "layout": _layout(axis), "config": CONFIG}


def _series(measurements: Sequence[Measurement], other_names: Sequence[str]) -> list[tuple[str, list[Measurement]]]:
    """Group the rows into series, each with its label, in course order. It counts the runs without a point."""
    groups: dict[tuple[str, str | None, str | None, str], tuple[str, list[Measurement]]] = {}
    for row in sorted(measurements, key=lambda row: row.chapter):
        others = {name: row.parameters[name] for name in other_names if name in row.parameters}
        label = escape(
            ", ".join(filter(None, (row.name or row.chapter, row.client, parameters_text(others)))), quote=False
        )
        groups.setdefault((row.chapter, row.name, row.client, identity(others)), (label, []))[1].append(row)
    series = []
    for label, rows in groups.values():
        missing = sum(row.seconds is None for row in rows)
        series.append((f"{label} ({tr('not measured: {count}', count=missing)})" if missing else label, rows))
    return series


def _curve(
    label: str, rows: Sequence[Measurement], axis: _Axis, offset: float, colour: str, symbol: str
) -> Iterator[dict[str, Any]]:
    """Yield the traces of a series: its simulated ranges, the line through its medians, and its measurements."""
    columns = {position + offset: axis.rows_at(value, rows) for position, value in axis.ticks}
    for x, column in columns.items():
        if bounds := _simulated_range(column):
            yield _line([x, x], bounds, color=palette.rgba(colour, 0.25), width=RANGE_PIXELS)
    if axis.is_numeric:  # there is nothing between two names
        yield _line(list(columns), [_median(column) for column in columns.values()], color=colour, width=2)
    points = [(x, row) for x, column in columns.items() for row in column]
    yield {
        "name": label,
        "mode": "markers",
        "x": [x for x, _ in points],
        "y": [row.seconds for _, row in points],
        "marker": {"color": colour, "symbol": symbol, "size": 9},
        "cliponaxis": False,
        "hoverinfo": "text",
        "hovertext": [_hover_text(label, row, axis.name) for _, row in points],
    }


def _level(label: str, rows: Sequence[Measurement], axis: _Axis, colour: str) -> Iterator[dict[str, Any]]:
    """Yield the traces of a series without the axis's parameter: its simulated range and its median, at full width."""
    left, right = axis.positions[0], axis.positions[-1]
    if bounds := _simulated_range(rows):
        low, high = bounds
        band = _line([left, right, right, left], [low, low, high, high], width=0)
        yield band | {"fill": "toself", "fillcolor": palette.rgba(colour, 0.12)}
    name = f"{label} ({tr('has no parameter {names}', names=axis.name)})"
    yield _line([left, right], [_median(rows)] * 2, color=colour, width=2, dash="dash") | {
        "name": name,
        "showlegend": True,
    }


def _line(x: Sequence[float], y: Sequence[float | None], **style: Any) -> dict[str, Any]:
    return {"mode": "lines", "x": list(x), "y": list(y), "line": style, "showlegend": False, "hoverinfo": "skip"}


def _median(rows: Sequence[Measurement]) -> float | None:
    """Return the median outage; without a measurement None, which interrupts a line."""
    durations = [row.seconds for row in rows if row.seconds is not None]
    return nearest_rank(durations, 50) if durations else None


def _simulated_range(rows: Sequence[Measurement]) -> tuple[float, float] | None:
    bounds = [bound for row in rows if row.predicted and row.predicts_wait for bound in row.predicted]
    return (min(bounds), max(bounds)) if bounds else None


def _hover_text(label: str, row: Measurement, name: str) -> str:
    value = escape(parameters_text({name: row.parameters[name]}), quote=False)
    duration = "?" if row.seconds is None else in_seconds(row.seconds)
    if row.recovered is False:
        duration = tr("{waited}, not recovered", waited=duration)
    return f"<b>{duration}</b><br>{label}<br>{value}<br>{tr('Batch run')} {row.run}"


def _layout(axis: _Axis) -> dict[str, Any]:
    padding = 0.08 * axis.length if axis.is_numeric else 0.5
    grid = {"gridcolor": palette.GRID, "automargin": True}
    return {
        "height": 460,
        "margin": {"l": 72, "r": 16, "t": 16, "b": 64},
        "paper_bgcolor": palette.PAPER,
        "plot_bgcolor": palette.CLEAR,
        "font": {"family": FONT, "size": 14, "color": palette.TEXT},
        "separators": ", " if language() == "fr" else ".,",
        "showlegend": True,
        "legend": {"tracegroupgap": 0},
        "hovermode": "closest",
        "xaxis": {
            "title": {"text": f"{axis.name} ({UNITS[axis.name]})" if axis.name in UNITS else axis.name, "standoff": 8},
            "range": [axis.positions[0] - padding, axis.positions[-1] + padding],
            "tickvals": axis.positions,
            "ticktext": [escape(value_text(value), quote=False) for _, value in axis.ticks],
            "zeroline": False,
            **grid,
        },
        "yaxis": {"title": {"text": f"{tr('Outage')} (s)", "standoff": 8}, "rangemode": "tozero", **grid},
    }
