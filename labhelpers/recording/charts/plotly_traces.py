"""Builds the Plotly traces of the three bands of an incident's figure: lanes, replication lag and commits.

The number and the order of the traces depend only on the members, so a live figure only replaces arrays.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from labhelpers.common.i18n import in_seconds, tr
from labhelpers.recording.charts.axes import fits
from labhelpers.recording.charts.chart_data import ChartData
from labhelpers.recording.charts.downsampling import scattered, thin
from labhelpers.recording.charts.palette import CLEAR, FAINT, GREY, HATCH, ON_SOLID, RED, TEXT, member_colour, rgba
from labhelpers.recording.charts.role_lanes import Stretch, words

Arrays = dict[str, Any]
LANE_WIDTH = 0.64
LINE_WIDTH = 1.8
LABEL_SIZE = 12
SEPARATOR = " · "


@dataclass(frozen=True, slots=True)
class Window:
    """The period that a figure shows.

    Attributes:
        begin: The start, in seconds since the recording began.
        end: The end, in seconds since the recording began.
        pixels: The width of the time axis.
    """

    begin: float
    end: float
    pixels: float = 820.0

    @property
    def span(self) -> float:
        """The length of the period in seconds, always positive."""
        return max(self.end - self.begin, 1e-6)


@dataclass(frozen=True, slots=True)
class Style:
    """The style of one stretch of a lane.

    Attributes:
        fill: The fill colour.
        line: The colour of the outline.
        text: The colour of the label.
        pattern: Plotly's shape of the fill pattern; empty for none.
        pattern_colour: The colour of the pattern.
    """

    fill: str
    line: str
    text: str
    pattern: str = ""
    pattern_colour: str = CLEAR


def member_style(state: str, colour: str) -> Style:
    """Choose the style of a stretch in a member's lane.

    Args:
        state: The member's role or state.
        colour: The member's colour.

    Returns:
        A style that is solid for a leader, pale for a replica, hatched for a frozen node, and patterned during a
        change.
    """
    return {
        "leader": Style(colour, colour, ON_SOLID),
        "writable": Style(colour, RED, ON_SOLID, "x", "rgba(255,255,255,0.45)"),
        "replica": Style(rgba(colour, 0.17), rgba(colour, 0.55), TEXT),
        "promoting": Style(rgba(colour, 0.5), colour, ON_SOLID, "x", "rgba(255,255,255,0.6)"),
        "starting": Style(rgba(colour, 0.12), rgba(colour, 0.7), TEXT, ".", colour),
        "down": Style(CLEAR, rgba(colour, 0.7), TEXT, ".", HATCH),
        "frozen": Style(CLEAR, HATCH, FAINT, "/", HATCH),
        "unreachable": Style(CLEAR, HATCH, FAINT, "\\", HATCH),
        "stopped": Style(CLEAR, HATCH, FAINT),
    }[state]


def key_style(state: str) -> Style:
    """Choose the style of a stretch in the leader key's lane.

    Args:
        state: ``held``, ``absent`` or ``unknown``.

    Returns:
        A grey, a red or a hatched style, respectively.
    """
    if state == "absent":
        return Style(RED, RED, ON_SOLID)
    if state == "unknown":
        return Style(CLEAR, HATCH, FAINT, "/", HATCH)
    return Style(rgba(GREY, 0.22), rgba(GREY, 0.45), TEXT)


def key_words(stretch: Stretch) -> tuple[str, ...]:
    """Build the label of a stretch in the leader key's lane.

    Args:
        stretch: The stretch to label.

    Returns:
        The translated label, as a single part.
    """
    if stretch.what == "absent":
        return (tr("no leader key"),)
    if stretch.what == "unknown":
        return (tr("no majority to ask"),)
    return (tr("key: {note}", note=stretch.note),)


def _label(parts: Sequence[str], stretch: Stretch, window: Window) -> str:
    """Return as many parts of the label as fit: all, the first two, the first, the timeline, or none."""
    timeline = f"TL {stretch.timeline}" if stretch.timeline is not None else ""
    for candidate in (SEPARATOR.join(parts), SEPARATOR.join(parts[:2]), parts[0], timeline):
        if candidate and fits(candidate, stretch.seconds, window.span, window.pixels):
            return candidate
    return ""


def lane_arrays(chart_data: ChartData, window: Window) -> Arrays:
    """Build the bars of all lanes: the members' from the top, the leader key's at the bottom.

    Args:
        chart_data: The figure's data.
        window: The period shown.

    Returns:
        The arrays of the bar trace, by Plotly's dotted paths.
    """
    rows: list[tuple[int, Stretch, Style, tuple[str, ...], str]] = []
    begin = chart_data.begin or 0.0
    members = chart_data.members
    since, until = begin + window.begin, begin + window.end
    for row, member in enumerate(members):
        colour = member_colour(member, members)
        for stretch in chart_data.stretches_of(chart_data.lanes[member].stretches, since, until):
            rows.append((row, stretch, member_style(stretch.what, colour), words(stretch), member))
    for stretch in chart_data.stretches_of(chart_data.key.stretches, since, until):
        rows.append((len(members), stretch, key_style(stretch.what), key_words(stretch), "etcd"))
    return {
        "y": [row for row, *_ in rows],
        "base": [round(stretch.begin - begin, 3) for _, stretch, *_ in rows],
        "x": [round(max(stretch.seconds, window.span / 2000), 3) for _, stretch, *_ in rows],
        "text": [_label(parts, stretch, window) for _, stretch, _, parts, _ in rows],
        "hovertext": [
            f"<b>{lane}</b> {SEPARATOR.join(parts)}<br>"
            f"{in_seconds(stretch.begin - begin)} – {in_seconds(stretch.end - begin)}"
            for _, stretch, _, parts, lane in rows
        ],
        "insidetextfont.color": [style.text for _, _, style, _, _ in rows],
        "marker.color": [style.fill for _, _, style, _, _ in rows],
        "marker.line.color": [style.line for _, _, style, _, _ in rows],
        "marker.pattern.shape": [style.pattern for _, _, style, _, _ in rows],
        "marker.pattern.fgcolor": [style.pattern_colour for _, _, style, _, _ in rows],
    }


def _arrays(points: Sequence[tuple[float, float | None]], begin: float) -> Arrays:
    values = [None if value is None else round(value, 1) for _, value in points]
    return {"x": [round(at - begin, 2) for at, _ in points], "y": values}


def trace_arrays(
    chart_data: ChartData, window: Window, *, limit: int = 700, lost: Sequence[tuple[float, float]] = ()
) -> list[Arrays]:
    """Build the arrays of every trace.

    Args:
        chart_data: The figure's data.
        window: The period shown.
        limit: The maximum number of points in each line of lag, and about that of all acknowledged commits together.
            The other series of attempts get half as many.
        lost: The end time in monotonic seconds and the duration in milliseconds of each lost commit.

    Returns:
        The arrays of each trace, in the order of ``empty_traces``.
    """
    begin = chart_data.begin or 0.0
    since = begin + window.begin
    points = [thin(chart_data.lag[member].points(since), limit) for member in chart_data.members]
    total = sum(len(series) for series in chart_data.acknowledged.values()) or 1
    for member in chart_data.members:
        series = chart_data.acknowledged.get(member)
        points.append(
            scattered(chart_data.commits(series, since), int(limit * len(series) / total) + 1) if series else []
        )
    for series in (chart_data.pinned_acknowledged, chart_data.pinned_refused, chart_data.refused, chart_data.unknown):
        points.append(scattered(chart_data.commits(series, since), limit // 2))
    return [lane_arrays(chart_data, window), *(_arrays(trace, begin) for trace in points), _arrays(lost, begin)]


def empty_traces(members: Sequence[str]) -> list[dict[str, Any]]:
    """Build every trace with its style but without points.

    Args:
        members: The PostgreSQL nodes, in the inventory's order.

    Returns:
        Plotly traces: the lanes, each member's lag, each member's acknowledged commits, and the other kinds of
        attempts.
    """
    colours = {member: member_colour(member, members) for member in members}
    return [
        _lanes(),
        *(_lag_line(member, colour) for member, colour in colours.items()),
        *(
            _dots(f"{tr('acknowledged by')} {member}", colour, "circle", 4.5, 0.75)
            for member, colour in colours.items()
        ),
        _dots(tr("acknowledged to the pinned client"), GREY, "diamond-open", 6, 0.9),
        _dots(tr("refused to the pinned client"), RED, "x-thin", 4, 0.35, line=1),
        _dots(tr("refused"), RED, "x-thin", 8, 1.0, line=1.6),
        _dots(tr("no answer: unknown"), "#C98A00", "circle-open", 9, 1.0, line=1.8),
        _dots(tr("acknowledged and LOST"), RED, "diamond", 9, 1.0),
    ]


def _lanes() -> dict[str, Any]:
    bars = {"type": "bar", "orientation": "h", "name": "", "xaxis": "x", "yaxis": "y", "width": LANE_WIDTH}
    text = {"textposition": "inside", "insidetextanchor": "start", "textangle": 0, "constraintext": "none"}
    marker = {"line": {"width": 1}, "pattern": {"size": 9, "solidity": 0.16, "fillmode": "overlay"}}
    return {**bars, **text, "insidetextfont": {"size": LABEL_SIZE}, "hoverinfo": "text", "marker": marker}


def _scatter(name: str, yaxis: str, hover: str, **style: Any) -> dict[str, Any]:
    hover_template = f"{hover}<extra></extra>"
    return {"type": "scatter", "name": name, "xaxis": "x", "yaxis": yaxis, "hovertemplate": hover_template, **style}


def _lag_line(member: str, colour: str) -> dict[str, Any]:
    hover = f"<b>{member}</b> %{{y:.3~s}}{tr('B')}"
    return _scatter(member, "y2", hover, mode="lines", line={"color": colour, "width": LINE_WIDTH})


def _dots(name: str, colour: str, symbol: str, size: float, opacity: float, line: float = 1.0) -> dict[str, Any]:
    marker: dict[str, Any] = {"color": colour, "symbol": symbol, "size": size, "opacity": opacity}
    if symbol.endswith(("-thin", "-open")):
        marker["line"] = {"width": line, "color": colour}
    return _scatter(name, "y3", f"{name}<br>%{{x:.2f}} s, %{{y:.3g}} ms", mode="markers", marker=marker)
