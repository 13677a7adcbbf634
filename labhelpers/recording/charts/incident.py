"""Draws an incident: the members' roles, the replicas' lag and the clients' commits over one time axis."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from labhelpers.common.i18n import bytes_text, number, plural, seconds, tr
from labhelpers.recording.charts.axes import byte_ticks, decades
from labhelpers.recording.charts.chart_data import ChartData, chart_data_of
from labhelpers.recording.charts.overlays import band_annotations, labels, mark_words, place, shapes
from labhelpers.recording.charts.palette import CLEAR, GRID, TEXT, member_colour
from labhelpers.recording.charts.plotly_traces import Arrays, Window, empty_traces, trace_arrays
from labhelpers.recording.commit_audit import Account, lost_commits
from labhelpers.recording.outage import Outage, find_fault
from labhelpers.recording.recording_file import Recording

if TYPE_CHECKING:
    from plotly.graph_objects import Figure

HEIGHT = 560
LANES_DOMAIN, LAG_DOMAIN, CLIENT_DOMAIN = (0.56, 1.0), (0.36, 0.51), (0.0, 0.31)
FONT = "system-ui, -apple-system, 'Segoe UI', Roboto, 'Helvetica Neue', sans-serif"
TITLE_CHARACTERS = 80
LINE_PIXELS = 19.0
"""The height of a line of the title."""
MILLISECOND_TICKS = (1, 10, 100, 1000, 10_000, 100_000)
FROZEN_POINTS = 700
TWO_LEADERS_SECONDS = 1.0
"""A shorter overlap of two leaders may come from two samples that were not taken at the same time."""


def incident_figure(
    recording: Recording,
    outage: Outage | None = None,
    accounts: Sequence[Account] = (),
    *,
    title: str | None = None,
    begin: float | None = None,
    end: float | None = None,
) -> Figure:
    """Draw a recording in three bands: roles, replication lag and commits.

    Args:
        recording: The recording to draw.
        outage: The measured outage, for the title and the time of the promotion.
        accounts: The commit audits, whose lost commits are highlighted.
        title: The title; by default a summary of what happened.
        begin: The start of the period shown, in seconds since the recording began.
        end: The end of the period shown, in the same unit; by default the end of the recording.

    Returns:
        A Plotly figure.
    """
    from plotly.graph_objects import Figure

    chart_data = chart_data_of(recording.records, points=4 * FROZEN_POINTS)
    window = Window(begin or 0.0, end if end is not None else max(chart_data.end - recording.begin, 1.0))
    arrays = trace_arrays(chart_data, window, limit=FROZEN_POINTS, lost=_lost_points(recording, accounts))
    title_text = title if title is not None else headline(recording, outage, accounts, chart_data)
    moving = {**moving_layout(chart_data, window, outage), **title_layout(title_text)}
    figure = assembled(chart_data.members, HEIGHT, arrays, moving)
    return Figure(data=figure["data"], layout={"template": "none", **figure["layout"]}, skip_invalid=False)


def assembled(
    members: Sequence[str], height: int, arrays: Sequence[Arrays] | None = None, moving: Arrays | None = None
) -> dict[str, Any]:
    """Assemble a figure from its fixed and its changing parts.

    Args:
        members: The PostgreSQL nodes, one for each lane.
        height: The figure's height, in pixels.
        arrays: The result of ``trace_arrays``; None for only the axes and the lanes.
        moving: The changing part of the layout, by Plotly's dotted paths.

    Returns:
        A JSON-compatible dictionary with ``data`` and ``layout``.
    """
    traces = empty_traces(members)
    layout = base_layout(members, height)
    if arrays is not None:
        for trace, values in zip(traces, arrays, strict=True):
            put_all(trace, values)
    put_all(layout, moving or {})
    return {"data": traces, "layout": layout}


def headline(
    recording: Recording, outage: Outage | None, accounts: Sequence[Account], chart_data: ChartData | None = None
) -> str:
    """Summarise a recording for its title: the incident, the leader, the clients' wait and the lost commits.

    Args:
        recording: The recording to summarise.
        outage: The measured outage, if any.
        accounts: The commit audits; empty if the commits were not counted.
        chart_data: The figure's data; without it, two simultaneous leaders are not mentioned.

    Returns:
        The translated title.
    """
    fault = find_fault(recording)
    prefix = f"{mark_words(fault)}{tr(':')} " if fault else ""
    clauses: list[str] = []
    begins_with_node = fault is not None
    if outage is not None and outage.wrote_before and not outage.undisturbed:
        if outage.failed_over and outage.old_leader:
            begins_with_node = True
            new, old = outage.new_leader, outage.old_leader
            clauses.append(tr("{new_leader} took over from {old_leader}", new_leader=new, old_leader=old))
        if outage.is_over:
            clauses.append(tr("clients waited {waited}", waited=outage.waited_words))
        else:
            clauses.append(tr("clients still wait"))
    elif outage is not None and not recording.attempts and recording.keys:
        leader = recording.keys[-1].holder
        begins_with_node |= leader is not None
        clauses.append(tr("{leader} holds the leader key", leader=leader or tr("nobody")))
    elif outage is not None and recording.attempts and outage.undisturbed:
        clauses.append(tr("clients noticed nothing"))
    elif outage is not None and recording.attempts:
        clauses.append(tr("no client had written before the fault, so the outage was not measured"))
    split_brain_seconds = two_leaders_seconds(chart_data) if chart_data is not None else 0.0
    if split_brain_seconds >= TWO_LEADERS_SECONDS:
        clauses.append(tr("two nodes accepted writes for {duration}", duration=seconds(split_brain_seconds)))
    lost = lost_commits(accounts)
    if lost is not None:
        total = number(sum(account.acknowledged for account in accounts))
        losses = plural(
            "{count} of {total} acknowledged commits lost",
            "{count} of {total} acknowledged commits lost",
            lost,
            total=total,
        )
        clauses.append(losses)
    text = prefix + (tr("; ").join(clauses) or tr("nothing was disturbed"))
    return text if begins_with_node else text[0].upper() + text[1:]


def title_layout(text: str, characters: int = TITLE_CHARACTERS, height: int = HEIGHT) -> Arrays:
    """Wrap and position a title. Plotly puts further lines above the first.

    Args:
        text: The title, of which at most three lines are kept.
        characters: The maximum length of a line.
        height: The figure's height, in pixels.

    Returns:
        Layout values, by Plotly's dotted paths.
    """
    lines = textwrap.wrap(text, characters)[:3]
    top = round(0.985 - LINE_PIXELS / height * max(len(lines) - 1, 0), 3)
    return {"title.text": "<br>".join(lines), "title.y": top}


def two_leaders_seconds(chart_data: ChartData) -> float:
    """Measure the time in which at least two members accepted writes, according to their lanes.

    Args:
        chart_data: The figure's data.

    Returns:
        The total, in seconds.
    """
    edges: list[tuple[float, int]] = []
    for lane in chart_data.lanes.values():
        for stretch in lane.stretches:
            if stretch.what in ("leader", "writable"):
                edges += [(stretch.begin, 1), (stretch.end, -1)]
    total, writable, since = 0.0, 0, 0.0
    for at, step in sorted(edges):
        if writable >= 2:
            total += at - since
        writable, since = writable + step, at
    return total


def _lost_points(recording: Recording, accounts: Sequence[Account]) -> list[tuple[float, float]]:
    lost = {(account.client, sequence) for account in accounts for sequence in account.lost}
    return [
        (attempt.finished, attempt.seconds * 1000)
        for attempt in recording.attempts
        if attempt.outcome == "acknowledged" and (attempt.client, attempt.sequence) in lost
    ]


def base_layout(members: Sequence[str], height: int) -> dict[str, Any]:
    """Build the part of the layout that never changes.

    Args:
        members: The PostgreSQL nodes, one for each lane.
        height: The figure's height, in pixels.

    Returns:
        A Plotly layout, as nested dictionaries.
    """
    axis = {"gridcolor": GRID, "zeroline": False, "linecolor": GRID, "tickfont": {"size": 12}}
    lanes = [_coloured(member, member_colour(member, members)) for member in members] + ["etcd"]
    return {
        "autosize": True, "height": height, "barmode": "overlay", "showlegend": False,
        "paper_bgcolor": CLEAR, "plot_bgcolor": CLEAR,
        "font": {"family": FONT, "size": 12, "color": TEXT},
        "margin": {"l": 74, "r": 18, "t": 92, "b": 44, "pad": 2},
        "title": {"text": "", "x": 0.01, "xanchor": "left", "y": 0.985, "yanchor": "top",
                  "font": {"size": 15, "color": TEXT}},
        "hovermode": "closest", "dragmode": "zoom", "uirevision": "keep",
        "xaxis": {**axis, "anchor": "y3", "ticksuffix": "", "hoverformat": ".2f",
                  "title": {"text": "", "font": {"size": 12}, "standoff": 6}},
        "yaxis": {**axis, "domain": list(LANES_DOMAIN), "range": [len(members) + 0.5, -0.5], "showgrid": False,
                  "tickvals": list(range(len(members) + 1)), "ticktext": lanes, "fixedrange": True,
                  "tickfont": {"size": 13}},
        "yaxis2": {**axis, "domain": list(LAG_DOMAIN), "rangemode": "tozero", "fixedrange": True,
                   "title": {"text": tr("lag"), "font": {"size": 12}, "standoff": 4}},
        "yaxis3": {**axis, "domain": list(CLIENT_DOMAIN), "type": "log", "fixedrange": True,
                   "tickvals": list(MILLISECOND_TICKS), "ticktext": [_milliseconds(v) for v in MILLISECOND_TICKS],
                   "title": {"text": tr("commit"), "font": {"size": 12}, "standoff": 4}},
    }  # fmt: skip


def moving_layout(chart_data: ChartData, window: Window, outage: Outage | None = None) -> Arrays:
    """Build the part of the layout that depends on the data: ranges, ticks, shapes and annotations.

    Args:
        chart_data: The figure's data.
        window: The period shown.
        outage: The measured outage, which provides the time of the promotion.

    Returns:
        Layout values, by Plotly's dotted paths.
    """
    since = (chart_data.begin or 0.0) + window.begin
    lags = [value or 0.0 for series in chart_data.lag.values() for _, value in series.points(since)]
    ticks, header = byte_ticks(max(lags, default=0.0)), chart_data.header
    other_series = [chart_data.pinned_acknowledged, chart_data.refused, chart_data.unknown]
    all_series = [*chart_data.acknowledged.values(), *other_series]
    values = [value for series in all_series for _, value in chart_data.commits(series, since) if value is not None]
    low, high = decades(min(values, default=1.0), max(values, default=1000.0))
    return {
        "xaxis.range": [round(window.begin, 2), round(window.end, 2)],
        "xaxis.title.text": tr("seconds since") + f" {header.began_at}" if header else tr("seconds"),
        "yaxis2.range": [-ticks[-1] * 0.04, ticks[-1] * 1.06],
        "yaxis2.tickvals": ticks,
        "yaxis2.ticktext": [bytes_text(tick) for tick in ticks],
        "yaxis3.range": [round(low, 2), round(high, 2)],
        "shapes": shapes(chart_data, window),
        "annotations": place(labels(chart_data, outage), window) + band_annotations(chart_data, window),
    }


def _coloured(text: str, colour: str) -> str:
    return f'<b><span style="color:{colour}">{text}</span></b>'


def _milliseconds(value: int) -> str:
    return f"{value} ms" if value < 1000 else f"{value // 1000} s"


def put_all(target: dict[str, Any], values: Arrays) -> None:
    """Set values in nested dictionaries, creating missing levels.

    Args:
        target: The dictionary to modify.
        values: The values, by dotted paths such as ``a.b.c``.
    """
    for path, value in values.items():
        *parents, last = path.split(".")
        parent = target
        for key in parents:
            parent = parent.setdefault(key, {})
        parent[last] = value
