"""Builds the bands of an incident's figure, which share its time axis, and divides its height among them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from html import escape
from itertools import pairwise
from math import ceil
from typing import Any

from labhelpers.common.i18n import bytes_text, in_seconds, number, tr
from labhelpers.recording.charts import traces
from labhelpers.recording.charts.axes import FLAT_LAG_BYTES, TimeAxis, byte_ticks
from labhelpers.recording.charts.data import ChartData
from labhelpers.recording.charts.frame import row_axis
from labhelpers.recording.charts.palette import FAINT, GRID
from labhelpers.recording.charts.strips import ClientStrip
from labhelpers.recording.records import client_label

ROLES, LAG, CLIENTS, LEASE, ADDRESSES, LATENCY = "y", "y2", "y3", "y4", "y5", "y6"
"""Plotly's names for the vertical axes of the bands."""
TICK_PIXELS = 12
"""The height of a tick's label."""


@dataclass(frozen=True, slots=True)
class Height:
    """The least height of something, and its height in a static figure, in pixels."""

    least: float
    usual: float

    def at(self, growth: float) -> float:
        """Return the least height for a growth of 0, the usual one for 1, and so on."""
        return self.least + growth * (self.usual - self.least)


ROW, HEADING = Height(16, 30), Height(21, 27)
LEASE_CURVE = Height(30, 76)
LAG_CURVE = Height(26, 60)
LATENCY_CURVE = Height(26, 60)
FLAT_CURVE = Height(14, 16)


@dataclass(frozen=True, slots=True)
class Band:
    """A band of a figure. It has either lanes with bars, or ticks with lines.

    Attributes:
        yaxis: Plotly's name for its vertical axis.
        title: Its translated heading.
        height: Its height without the heading.
        lanes: The names of the lanes, with Plotly's subset of HTML.
        bars: The bars of all lanes.
        ticks: The labels of the vertical axis, by value, from 0 up.
        lines: The scatter traces.
        borders: The positions on the vertical axis at which the lanes of a site end.
    """

    yaxis: str
    title: str
    height: Height
    lanes: Sequence[str] = ()
    bars: Sequence[traces.Bar] = ()
    ticks: Mapping[float, str] = field(default_factory=dict)
    lines: Sequence[traces.Trace] = ()
    borders: Sequence[float] = ()

    def axis_layout(self, pixels: float) -> dict[str, Any]:
        """Build Plotly's ``yaxis`` for a height, with the ticks for which there is room."""
        if self.lanes:
            return row_axis(self.lanes)
        values, highest = list(self.ticks), max(self.ticks)
        if pixels < 20 * len(values):
            values = [0, highest] if pixels >= 2 * TICK_PIXELS else [0]
        margin = highest * TICK_PIXELS / 2 / (pixels - TICK_PIXELS)  # keeps the labels clear of the headings
        return {
            "range": [-margin, highest + margin], "tickvals": values, "ticktext": [self.ticks[at] for at in values],
            "tickfont": {"color": FAINT}, "gridcolor": GRID, "zeroline": False, "fixedrange": True,
        }  # fmt: skip


def bands_of(chart_data: ChartData, axis: TimeAxis) -> list[Band]:
    """Build the bands for the period of an axis.

    Returns:
        From the top: the roles, the lease, the lag, the virtual IP addresses, the clients, and their latency if it
        changes markedly. Only the roles and the lag are there without any data.
    """
    sites = [chart_data.sites.site_of(member) for member in chart_data.shown_members]
    lanes = [*map(_in_site, chart_data.shown_members, sites), tr("leader key")]
    roles = _lanes(ROLES, tr("Role and timeline"), lanes, traces.lane_bars(chart_data, axis))
    borders = [row + 0.5 for row, (site, following) in enumerate(pairwise([*sites, None])) if site != following]
    bands = [replace(roles, borders=borders)]
    if ttl := chart_data.lease.granted_seconds:
        ticks, lines = {0.0: "0", ttl: in_seconds(ttl, 0)}, traces.lease_traces(chart_data, axis, LEASE)
        bands.append(Band(LEASE, tr("Time left on the leader's lease"), LEASE_CURVE, ticks=ticks, lines=lines))
    bands.append(_lag(chart_data, axis))
    if lanes := list(map(client_label, chart_data.addresses)):
        bands.append(_lanes(ADDRESSES, tr("Who has the address"), lanes, traces.address_bars(chart_data, axis)))
    if lanes := [_in_site(client_label(name), strip.info.site) for name, strip in chart_data.clients.items()]:
        bands.append(_lanes(CLIENTS, tr("Client writes"), lanes, traces.client_bars(chart_data, axis)))
    clients = sorted(chart_data.clients.values(), key=lambda client: client.info.precedence)
    if changing := next((client for client in clients if client.latency.changes_markedly(axis.end)), None):
        bands.append(_latency(changing, axis, is_alone=len(clients) == 1))
    return bands


def _in_site(label: str, site: str | None) -> str:
    """Put a lane's site before its name. A further built-in client has it in its name already."""
    return f"{site}{traces.SEPARATOR}{label}" if site and not label.endswith(f" {site}") else label


def _latency(client: ClientStrip, axis: TimeAxis, *, is_alone: bool) -> Band:
    label, points = client_label(client.info.client), client.latency.points(axis.begin, axis.end)
    title = tr("Commit latency") if is_alone else tr("Commit latency of {client}", client=escape(label, quote=False))
    highest = ceil(max((latency_ms or 0.0 for _, latency_ms in points), default=0.0)) or 1
    ticks = {0.0: "0", highest: f"{number(highest)}\u00a0ms"}
    return Band(LATENCY, title, LATENCY_CURVE, ticks=ticks, lines=[traces.latency_trace(label, points, axis, LATENCY)])


def _lanes(yaxis: str, title: str, lanes: Sequence[str], bars: Sequence[traces.Bar]) -> Band:
    height = Height(ROW.least * len(lanes), ROW.usual * len(lanes))
    return Band(yaxis, title, height, [escape(lane, quote=False) for lane in lanes], bars)


def _lag(chart_data: ChartData, axis: TimeAxis) -> Band:
    lines = traces.lag_traces(chart_data, axis, LAG)
    highest = max((lag_bytes or 0.0 for line in lines for lag_bytes in line["y"]), default=0.0)
    height = LAG_CURVE if highest > FLAT_LAG_BYTES else FLAT_CURVE
    ticks = {tick: bytes_text(tick) for tick in byte_ticks(highest)}
    return Band(LAG, tr("Replication lag"), height, ticks=ticks, lines=lines)


def vertical_axes(bands: Sequence[Band], room: float | None) -> tuple[dict[str, Any], float]:
    """Stack the bands, with room for a heading between them.

    Args:
        bands: The bands, from the top.
        room: The pixels to fill; None for the usual heights. Bands that need more take more.

    Returns:
        The vertical axes of Plotly's layout, and the height of the plot in pixels.
    """
    heights = [band.height for band in bands] + [HEADING] * (len(bands) - 1)
    total = Height(sum(height.least for height in heights), sum(height.usual for height in heights))
    growth = 1 if room is None else max((room - total.least) / (total.usual - total.least), 0)
    top = plot_height = total.at(growth)
    axes = {}
    for band in bands:
        pixels = band.height.at(growth)
        domain = [round(max(edge, 0) / plot_height, 4) for edge in (top - pixels, top)]
        axes["yaxis" + band.yaxis[1:]] = {**band.axis_layout(pixels), "domain": domain}
        top -= pixels + HEADING.at(growth)
    return axes, plot_height
