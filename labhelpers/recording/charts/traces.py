"""Builds the traces of an incident's figure: the lanes, the lease, the replication lag and the clients' strips."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from html import escape
from typing import Any

from labhelpers.common.i18n import in_seconds, seconds, tr
from labhelpers.recording.analysis.lanes import Stretch
from labhelpers.recording.analysis.split_brain import outside
from labhelpers.recording.charts import palette
from labhelpers.recording.charts.axes import TimeAxis
from labhelpers.recording.charts.data import ChartData
from labhelpers.recording.charts.downsampling import Point, thin
from labhelpers.recording.charts.labels import words
from labhelpers.recording.charts.markers import loss_words
from labhelpers.recording.charts.palette import CLEAR, GREY, HATCH, ON_SOLID, RED, TEXT, member_colour, rgba
from labhelpers.recording.charts.text_layout import FONT_PIXELS, text_width

Trace = dict[str, Any]
LANE_WIDTH = 0.82
"""The thickness of a bar, as a share of its row."""
LINE_WIDTH = 1.8
LINE_POINTS = 450
LABEL_MARGIN_PIXELS = 8
SHORTEST_PIXELS = 3
SEPARATOR = " · "


@dataclass(frozen=True, slots=True)
class Style:
    """The style of one stretch of a lane.

    Attributes:
        fill: The fill colour.
        text: The colour of the label.
        pattern: Plotly's shape of the fill pattern; empty for none.
        pattern_colour: The colour of the pattern.
        line: The colour of the outline.
    """

    fill: str
    text: str = TEXT
    pattern: str = ""
    pattern_colour: str = GREY
    line: str = CLEAR


@dataclass(frozen=True, slots=True)
class Bar:
    """A stretch, ready to be drawn.

    Attributes:
        row: The number of its lane, from the top.
        stretch: The period.
        style: The colours.
        labels: The possible labels, the longest first. The first one that fits is drawn.
    """

    row: int
    stretch: Stretch
    style: Style
    labels: Sequence[str]


def member_style(state: str, colour: str) -> Style:
    """Choose the style of a stretch in a member's lane.

    Returns:
        A style that is solid for a leader, pale for a replica, hatched for a frozen node, dotted during a start,
        and grey while PostgreSQL does not answer.
    """
    solid = palette.behind_white(colour)
    return {
        "leader": Style(solid, ON_SOLID),
        "writable": Style(solid, ON_SOLID, "x", "#000000"),
        "replica": Style(rgba(colour, 0.24)),
        "promoting": Style(rgba(colour, 0.5)),
        "starting": Style(rgba(colour, 0.12), TEXT, ".", colour),
        "down": Style(rgba(GREY, 0.12), line=HATCH),
        "frozen": Style(CLEAR, TEXT, "/", line=HATCH),
        "unreachable": Style(rgba(GREY, 0.12), line=HATCH),
        "stopped": Style(CLEAR, line=HATCH),
    }[state]


def lane_bars(chart_data: ChartData, axis: TimeAxis) -> list[Bar]:
    """Build the bars of the members' lanes and, below them, of the leader key's."""
    bars, members = [], chart_data.shown_members
    splits = chart_data.split_brains
    for row, member in enumerate(members):
        lane, colour = chart_data.lanes[member], member_colour(member, chart_data.members)
        commits = chart_data.writers.beyond_samples(lane, splits)
        periods = [period for period in commits if period.end > axis.begin and period.begin < axis.end]
        for period in periods:
            bars.append(Bar(row, period, member_style("leader", colour), [tr("accepts writes"), tr("writes")]))
        for stretch in outside(periods, chart_data.stretches_of(lane.stretches, axis.begin, axis.end)):
            parts = words(stretch)
            timeline = [] if stretch.timeline is None else [f"TL {stretch.timeline}"]
            labels = [SEPARATOR.join(parts), SEPARATOR.join(parts[:2]), parts[0], *timeline]
            labels += {"down": [tr("down")], "unreachable": ["?"]}.get(stretch.what, [])
            bars.append(Bar(row, stretch, member_style(stretch.what, colour), labels))
    for stretch in chart_data.stretches_of(chart_data.key.stretches, axis.begin, axis.end):
        style, label = {
            "held": (Style(rgba(GREY, 0.24)), stretch.note),
            "absent": (Style(RED, ON_SOLID), tr("no leader key")),
            "unknown": (Style(CLEAR, TEXT, "/", line=HATCH), tr("no quorum")),
        }[stretch.what]
        bars.append(Bar(len(members), stretch, style, [label]))
    return bars


def address_bars(chart_data: ChartData, axis: TimeAxis) -> list[Bar]:
    """Build the bars of the virtual IP addresses' lanes.

    Returns:
        The bars: in the colour of the node that has the address, red if several have it, and empty if none has.
    """
    bars = []
    for row, lane in enumerate(chart_data.addresses.values()):
        for stretch in chart_data.stretches_of(lane, axis.begin, axis.end):
            style, labels = {
                "held": (Style(rgba(member_colour(stretch.note, chart_data.members), 0.24)), [stretch.note]),
                "duplicate": (Style(RED, ON_SOLID), [stretch.note, tr("shared")]),
                "absent": (Style(CLEAR, line=HATCH), [tr("no node")]),
            }[stretch.what]
            bars.append(Bar(row, stretch, style, labels))
    return bars


def client_bars(chart_data: ChartData, axis: TimeAxis) -> list[Bar]:
    """Build the bars of the clients' strips.

    Returns:
        The bars: green for commits, red for a time without any, purple for lost ones, and empty after its end.
    """
    return [
        _client_bar(row, stretch)
        for row, client in enumerate(chart_data.clients.values())
        for stretch in chart_data.strip_of(client)
        if stretch.end >= axis.begin and stretch.begin <= axis.end
    ]


def _client_bar(row: int, stretch: Stretch) -> Bar:
    node = stretch.note
    if stretch.what == "writing":
        labels = [tr("commits on {node}", node=node), node] if node else ["commits"]
        return Bar(row, stretch, Style(palette.PALE_GREEN), labels)
    if stretch.what == "lost":
        labels = [loss_words(node), tr("lost")]
        return Bar(row, stretch, Style(palette.PLUM, ON_SOLID, line=ON_SOLID), labels)
    if stretch.what == "died":
        return Bar(row, stretch, Style(CLEAR, line=HATCH), [stretch.note, tr("died")])
    if stretch.what == "exited":
        return Bar(row, stretch, Style(CLEAR, line=RED), [stretch.note, tr("exited")])
    waited = in_seconds(stretch.seconds, 0) if stretch.what == "waiting" else seconds(stretch.seconds)
    return Bar(row, stretch, Style(RED, ON_SOLID), [tr("no commit for {waited}", waited=waited), waited])


def bar_trace(bars: Sequence[Bar], lanes: Sequence[str], yaxis: str, axis: TimeAxis, pixels: float) -> Trace:
    """Build the trace of a band of lanes.

    Args:
        lanes: The names of the lanes, with Plotly's subset of HTML.
        yaxis: Plotly's name for the band's vertical axis.
        pixels: The width of the time axis, which decides how long the labels can be.

    Returns:
        A horizontal bar trace. The shortest bars come last, because they are widened and must stay on top.
    """
    bars = sorted(bars, key=lambda bar: -bar.stretch.seconds)
    begins = [axis.position(max(bar.stretch.begin, axis.begin)) for bar in bars]
    ends = [axis.position(min(bar.stretch.end, axis.end)) for bar in bars]
    widths = [max(end - begin, SHORTEST_PIXELS * axis.span / pixels) for begin, end in zip(begins, ends, strict=True)]
    rooms = [width / axis.span * pixels - LABEL_MARGIN_PIXELS for width in widths]
    return {
        "type": "bar", "orientation": "h", "name": "", "xaxis": "x", "yaxis": yaxis, "width": LANE_WIDTH,
        "y": [bar.row for bar in bars], "base": begins, "x": [round(width, 3) for width in widths],
        "text": [_label(bar, room) for bar, room in zip(bars, rooms, strict=True)],
        "textposition": "inside", "insidetextanchor": "start", "textangle": 0,
        "insidetextfont": {"size": FONT_PIXELS, "color": [bar.style.text for bar in bars]},
        "hoverinfo": "text", "hovertext": [_hover(bar, lanes[bar.row], axis) for bar in bars],
        "hoverlabel": {"bgcolor": palette.MARKER, "font": {"color": ON_SOLID}},
        "marker": {
            "color": [bar.style.fill for bar in bars],
            "line": {"width": 1, "color": [bar.style.line for bar in bars]},
            "pattern": {"size": 9, "solidity": 0.16, "fillmode": "overlay", "fgopacity": 0.35,
                        "shape": [bar.style.pattern for bar in bars],
                        "fgcolor": [bar.style.pattern_colour for bar in bars]},
        },
    }  # fmt: skip


def _label(bar: Bar, pixels: float) -> str:
    labels = (escape(label, quote=False) for label in bar.labels)
    return next((label for label in labels if text_width(label) <= pixels), "")


def _hover(bar: Bar, lane: str, axis: TimeAxis) -> str:
    begin, end = (in_seconds(at - axis.zero) for at in (bar.stretch.begin, bar.stretch.end))
    return f"{escape(bar.labels[0], quote=False)}<br><b>{lane}</b> {begin} – {end}"


def lag_traces(chart_data: ChartData, axis: TimeAxis, yaxis: str) -> list[Trace]:
    """Build the lines of the replication lag.

    Args:
        yaxis: Plotly's name for the band's vertical axis.

    Returns:
        A scatter trace for each member, in bytes.
    """
    traces = []
    for member in chart_data.members:
        points = [point for point in chart_data.lag[member].points(axis.begin) if point[0] <= axis.end]
        points = [(axis.position(at), lag_bytes) for at, lag_bytes in thin(points, LINE_POINTS)]
        traces.append(_line(member, chart_data.members, points, yaxis, f"%{{y:.3~s}}{tr('B')}"))
    return traces


def latency_trace(client: str, points: Sequence[Point], axis: TimeAxis, yaxis: str) -> Trace:
    """Build the line of a client's latency, in milliseconds, on the band with Plotly's name ``yaxis``."""
    placed = [(axis.position(at), latency_ms) for at, latency_ms in thin(list(points), LINE_POINTS)]
    return _line(client, (), placed, yaxis, "%{y:.1f} ms")


def lease_traces(chart_data: ChartData, axis: TimeAxis, yaxis: str) -> list[Trace]:
    """Build the lines of the time that is left on the lease. Compressed periods are left out: they would be a blur.

    Args:
        yaxis: Plotly's name for the band's vertical axis.

    Returns:
        A scatter trace for each holder of the leader key, in seconds.
    """
    traces = []
    bends = sorted(at for period in (*axis.compressed, *axis.stretched) for at in period)
    for holder, points in chart_data.lease.points(axis.begin, axis.end, bends).items():
        for begin, end in axis.compressed:
            earlier = [point for point in points if point[0] <= begin]
            points = [*earlier, (begin, None), *(point for point in points if point[0] >= end)]
        placed = thin([(axis.position(at), remaining) for at, remaining in points], LINE_POINTS)
        traces.append(_line(holder, chart_data.members, placed, yaxis, "%{y:.0f} s"))
    # Plotly drops an axis without a trace, and then draws the band's heading over the first band.
    return traces or [_line("", chart_data.members, [], yaxis, "")]


def _line(member: str, members: Sequence[str], points: Sequence[Point], yaxis: str, hover: str) -> Trace:
    return {
        "type": "scatter", "mode": "lines", "name": member, "xaxis": "x", "yaxis": yaxis,
        "x": [position for position, _ in points], "y": [value for _, value in points],
        "line": {"color": member_colour(member, members), "width": LINE_WIDTH},
        "hovertemplate": f"<b>{escape(member)}</b> {hover}<extra></extra>",
    }  # fmt: skip
