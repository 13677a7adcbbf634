"""Draws an incident: the members' roles, the lease, the replicas' lag and the clients' writes over one time axis."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from html import escape
from typing import TYPE_CHECKING, Any

from labhelpers.common.i18n import number, plural, tr
from labhelpers.recording.analysis.audit import Account
from labhelpers.recording.analysis.results import results_of
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.charts.axes import ARROWS, ELLIPSIS, TimeAxis, final_axis
from labhelpers.recording.charts.bands import CLIENTS, HEADING, ROLES, Band, bands_of, vertical_axes
from labhelpers.recording.charts.data import ChartData, chart_data_of
from labhelpers.recording.charts.frame import NARROWEST_PIXELS, PADDING, RIGHT_MARGIN, Frame, horizontal_axis
from labhelpers.recording.charts.headline import Headline, final_headline
from labhelpers.recording.charts.markers import Marker, loss_words, mark_words, markers_of
from labhelpers.recording.charts.palette import FAINT, MARKER, MARKER_LINE, ON_SOLID, RED, SHADE, TEXT
from labhelpers.recording.charts.shapes import annotation, line, rectangle, text_block
from labhelpers.recording.charts.text_layout import FONT_PIXELS, spread, text_width
from labhelpers.recording.charts.traces import bar_trace
from labhelpers.recording.storage import Recording

if TYPE_CHECKING:
    from plotly.graph_objects import Figure

MARKERS_PIXELS = 24
"""The height of the row of markers."""
MARKER_PIXELS = 22
"""The least distance between two markers."""
MOST_MARKERS = 12


@dataclass(frozen=True, slots=True)
class Size:
    """The room for a figure, in pixels.

    Attributes:
        width: The least width at which the figure is shown.
        height: The height to fill; None for the figure's usual height. A figure that needs more takes more.
        usual_width: The width for which the bars' labels are chosen, if larger. Plotly hides those that do not fit.
    """

    width: float
    height: float | None = None
    usual_width: float = 0.0


STATIC_SIZE = Size(NARROWEST_PIXELS, usual_width=700)


def incident_figure(
    recording: Recording,
    outage: Outage | None = None,
    accounts: Sequence[Account] = (),
    *,
    title: str | None = None,
    begin: float | None = None,
    end: float | None = None,
) -> Figure:
    """Draw a recording in bands: roles, lease, replication lag, virtual IP addresses and the clients' writes.

    A further band shows the commits' latency if it changes markedly: to twice its level, and by at least 5 ms.

    Args:
        recording: The recording to draw.
        outage: The outage that the headline describes; by default that of the last incident in the period shown.
        accounts: The commit audits, whose lost commits are highlighted.
        title: The headline; by default a summary of what happened.
        begin: The start of the period shown, in seconds since the recording began; by default just before the first
            incident.
        end: The end of the period shown, in the same unit; by default the end of the recording.

    Returns:
        A Plotly figure.
    """
    from labhelpers.recording.charts.figure import Chart  # it imports Plotly, which loads slowly

    chart_data = chart_data_of(recording.records, accounts)
    axis = final_axis(chart_data, *(None if at is None else recording.begin + at for at in (begin, end)))
    if title is None:
        results = results_of(recording, accounts)
        shown = [result.outage for result in results if result.outage and result.outage.fault_at <= axis.end]
        headline = final_headline(chart_data, outage or (shown[-1] if shown else None), results)
    else:
        headline = Headline((title,) if title else ())
    figure = figure_of(chart_data, axis, headline, STATIC_SIZE)
    return Chart(data=figure["data"], layout={"template": "none", **figure["layout"]})


def figure_of(chart_data: ChartData, axis: TimeAxis, headline: Headline, size: Size) -> dict[str, Any]:
    """Lay out a live or a static figure.

    Args:
        chart_data: The figure's data.
        axis: The time axis.
        headline: The sentences above the plot.
        size: The room for the figure.

    Returns:
        A JSON-compatible dictionary with Plotly's ``data`` and ``layout``.
    """
    bands = bands_of(chart_data, axis)
    left = round(max(text_width(lane) for band in bands for lane in band.lanes)) + 2 * PADDING
    pixels = max(size.width - left - RIGHT_MARGIN, 2 * MARKER_PIXELS)
    label_pixels = pixels + max(size.usual_width - size.width, 0)
    markers, legend = _legend(chart_data, axis, min(int(pixels // MARKER_PIXELS), MOST_MARKERS))
    frame, gap = Frame.wrapped(headline, legend, size.width), round(HEADING.least) + MARKERS_PIXELS
    room = None if size.height is None else size.height - frame.top - gap - frame.bottom
    axes, plot_height = vertical_axes(bands, room)
    traces: list[dict[str, Any]] = []
    for band in bands:
        traces += [bar_trace(band.bars, band.lanes, band.yaxis, axis, label_pixels)] if band.lanes else band.lines

    layout = frame.layout(left, gap, plot_height, [*_headings(bands, left), *_numbers(markers, axis, pixels)]) | axes
    ends = axis.position(axis.begin), axis.position(axis.end)
    time_axis = horizontal_axis(*ends, axis.ticks(pixels), _axis_title(chart_data, axis, pixels))
    layout |= {
        "xaxis": {**time_axis, "anchor": bands[-1].yaxis},
        "shapes": [*_shapes(markers, axis, bands), *_split_brain_frames(chart_data, axis, bands)],
        "barmode": "overlay",
    }
    layout["shapes"] += [line(ends, (y, y), band.yaxis, FAINT, 1) for band in bands for y in band.borders]
    if size.usual_width:
        layout["uniformtext"] = {"mode": "hide", "minsize": FONT_PIXELS}
    else:  # the labels were chosen to fit, and Plotly would shrink them in a low bar
        traces = [trace | {"constraintext": "none"} if trace["type"] == "bar" else trace for trace in traces]
    return {"data": traces, "layout": layout}


def _axis_title(chart_data: ChartData, axis: TimeAxis, pixels: float) -> str:
    """Return the longest title that fits under the middle of an axis of this width."""
    titles = []
    if chart_data.header is not None:
        time = chart_data.header.time_of_day(axis.zero)
        marks = [mark for mark in chart_data.shown_marks() if axis.zero <= mark.at <= axis.end]
        if not marks or marks[0].at != axis.zero:
            titles.append(f"{tr('seconds since')} {time}")
        elif any(mark.is_incident for mark in marks[1:]):
            title = tr("seconds since the first incident")
            titles += [f"{title}, {time}", title]
        else:
            title = tr("seconds since the incident")
            titles += [f"{title}, {time}", title]
    return next((title for title in titles if text_width(title) <= pixels + 2 * RIGHT_MARGIN), tr("seconds"))


def _headings(bands: Sequence[Band], left: int) -> list[dict[str, Any]]:
    headings = []
    for band in bands:
        shift = PADDING - left, HEADING.least - 3 + (MARKERS_PIXELS if band.yaxis == ROLES else 0)
        headings.append(text_block([f"<b>{band.title}</b>"], TEXT, f"{band.yaxis} domain", 1, shift))
    return headings


def _legend(chart_data: ChartData, axis: TimeAxis, most: int) -> tuple[list[Marker], list[str]]:
    """Return the markers for which there is room, which are the first and the latest ones, and the legend's entries."""
    markers = [marker for marker in markers_of(chart_data, axis.zero) if axis.begin <= marker.at <= axis.end]
    omitted = max(len(markers) - most, 0)
    del markers[1 : 1 + omitted]
    entries = [
        tr("since earlier: {incident}", incident=escape(mark_words(mark), quote=False))
        for mark in chart_data.shown_marks()
        if (mark.is_incident or mark.strength) and mark.at < axis.begin < (mark.until or float("inf"))
    ]
    for position, marker in enumerate(markers, start=1):
        entries.append(f"<b>{position}</b>\u00a0{escape(marker.text, quote=False)}")
    if omitted:
        entries.append(plural("{count} event has no marker", "{count} events have no marker", omitted))
    if any(split.end > axis.begin and split.begin < axis.end for split in chart_data.split_brains):
        entries.append(tr("red frame: split brain"))
    stretches = (
        stretch for lane in chart_data.lanes.values() for stretch in lane.stretches.between(axis.begin, axis.end)
    )
    if any(stretch.what == "unreachable" for stretch in stretches):
        entries.append(f"<b>?</b>\u00a0{tr('unreachable')}")
    losses = Counter(commit.node or "" for commit in chart_data.lost if axis.begin <= commit.finished <= axis.end)
    for node, count in sorted(losses.items()):
        entries.append(tr("purple: {loss}", loss=escape(loss_words(node), quote=False)) + f" ({number(count)})")
    if axis.compressed:
        entries.append(f"<b>{ELLIPSIS}</b>\u00a0{tr('time compressed')}")
    if axis.stretched:
        entries.append(f"<b>{ARROWS}</b>\u00a0{tr('time stretched')}")
    return markers, entries


def _numbers(markers: Sequence[Marker], axis: TimeAxis, pixels: float) -> list[dict[str, Any]]:
    """Build the markers' numbers, each with a line to its time. They also stay apart on a wider axis."""
    wanted = [(axis.position(marker.at) - axis.position(axis.begin)) / axis.span * pixels for marker in markers]
    shifts = [new - old for old, new in zip(wanted, spread(wanted, MARKER_PIXELS, 0, pixels), strict=True)]
    box = {"bgcolor": MARKER, "width": 17, "height": 16, "borderpad": 0, "ay": -17}
    arrow = {"showarrow": True, "arrowhead": 0, "arrowwidth": 1, "arrowcolor": FAINT}
    return [
        annotation(axis.position(marker.at), 1, "paper", str(position), ON_SOLID, ax=round(shift, 1), **box, **arrow)
        | {"hovertext": escape(marker.text, quote=False)}
        for position, (marker, shift) in enumerate(zip(markers, shifts, strict=True), start=1)
    ]


def _shapes(markers: Sequence[Marker], axis: TimeAxis, bands: Sequence[Band]) -> list[dict[str, Any]]:
    """Build the markers' lines and the shades of compressed periods, band by band so that they spare the headings."""
    shapes = []
    for yref in (f"{band.yaxis} domain" for band in bands):
        for begin, end in axis.compressed:
            shapes.append(rectangle((axis.position(begin), axis.position(end)), (0, 1), yref, SHADE))
        for position in (axis.position(marker.at) for marker in markers):
            shapes.append(line((position, position), (0, 1), yref, MARKER_LINE, 1, dash="dot"))
    return shapes


def _split_brain_frames(chart_data: ChartData, axis: TimeAxis, bands: Sequence[Band]) -> list[dict[str, Any]]:
    """Build a red frame around each split brain, in the bands of the roles and of the clients."""
    sides = []
    for split in chart_data.split_brains:
        if split.end > axis.begin and split.begin < axis.end:
            left, right = axis.position(max(split.begin, axis.begin)), axis.position(min(split.end, axis.end))
            sides += [((x, x), (0, 1)) for x in (left, right)] + [((left, right), (y, y)) for y in (0, 1)]
    yrefs = [f"{band.yaxis} domain" for band in bands if band.yaxis in (ROLES, CLIENTS)]
    return [line(x, y, yref, RED, 2) | {"layer": "above"} for yref in yrefs for x, y in sides]
