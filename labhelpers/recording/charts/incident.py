"""The figure of an incident: the members' roles, the replicas' lag and the client's commits over one time axis."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from labhelpers.common.i18n import bytes_text, number, plural, seconds, tr
from labhelpers.recording.charts.axes import byte_ticks, decades
from labhelpers.recording.charts.bands import Arrays, Window, empty_traces, trace_arrays
from labhelpers.recording.charts.chart_data import ChartData, chart_data_of
from labhelpers.recording.charts.marks import band_annotations, labels, mark_words, place, shapes
from labhelpers.recording.charts.palette import CLEAR, GRID, TEXT, member_colour
from labhelpers.recording.commit_audit import Account, lost_commits
from labhelpers.recording.history import Recording
from labhelpers.recording.outage import Outage, find_fault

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
"""Anything shorter may come from two samples that were not taken at the same time."""


def incident_figure(
    recording: Recording,
    outage: Outage | None = None,
    accounts: Sequence[Account] = (),
    *,
    title: str | None = None,
    begin: float | None = None,
    end: float | None = None,
) -> Figure:
    """The figure of a recording. Its title is the finding in words, unless ``title`` is given.

    ``begin`` and ``end`` (seconds since the recording began) show a part of it.
    """
    from plotly.graph_objects import Figure

    digest = chart_data_of(recording.records, points=4 * FROZEN_POINTS)
    window = Window(begin or 0.0, end if end is not None else max(digest.end - recording.begin, 1.0))
    arrays = trace_arrays(digest, window, limit=FROZEN_POINTS, lost=_lost_points(recording, accounts))
    found = title if title is not None else headline(recording, outage, accounts, digest)
    moving = {**moving_layout(digest, window, outage), **title_layout(found)}
    figure = assembled(digest.members, HEIGHT, arrays, moving)
    return Figure(data=figure["data"], layout={"template": "none", **figure["layout"]}, skip_invalid=False)


def assembled(
    members: Sequence[str],
    height: int,
    arrays: Sequence[Arrays] | None = None,
    moving: Arrays | None = None,
) -> dict[str, Any]:
    """``data`` and ``layout`` as JSON has them: what never changes, combined with the arrays of every trace and the
    changing part of the layout. Without those, only the axes and the lanes.
    """
    traces = empty_traces(members)
    layout = base_layout(members, height)
    if arrays is not None:
        for trace, its in zip(traces, arrays, strict=True):
            put_all(trace, its)
    put_all(layout, moving or {})
    return {"data": traces, "layout": layout}


def headline(
    recording: Recording, outage: Outage | None, accounts: Sequence[Account], digest: ChartData | None = None
) -> str:
    """The finding in words: the incident, the present leader, the clients' wait, and lost commits."""
    fault = find_fault(recording)
    begin = f"{mark_words(fault)}{tr(':')} " if fault else ""
    said: list[str] = []
    begins_with_node = fault is not None
    if outage is not None and outage.wrote_before and not outage.undisturbed:
        if outage.failed_over and outage.old_leader:
            begins_with_node = True
            said.append(
                tr(
                    "{new_leader} took over from {old_leader}",
                    new_leader=outage.new_leader,
                    old_leader=outage.old_leader,
                )
            )
        if outage.is_over:
            said.append(tr("clients waited {waited}", waited=outage.waited_words))
        else:
            said.append(tr("clients still wait"))
    elif outage is not None and not recording.attempts and recording.keys:
        leader = recording.keys[-1].holder
        begins_with_node |= leader is not None
        said.append(tr("{leader} holds the leader key", leader=leader or tr("nobody")))
    elif outage is not None and recording.attempts:
        said.append(
            tr("clients noticed nothing")
            if outage.undisturbed
            else tr("no client had written before the fault, so the outage was not measured")
        )
    two = two_leaders_seconds(digest) if digest is not None else 0.0
    if two >= TWO_LEADERS_SECONDS:
        said.append(tr("two nodes accepted writes for {duration}", duration=seconds(two)))
    lost = lost_commits(accounts)
    if lost is not None:
        total = sum(account.acknowledged for account in accounts)
        said.append(
            plural(
                "{count} of {total} acknowledged commits lost",
                "{count} of {total} acknowledged commits lost",
                lost,
                total=number(total),
            )
        )
    if not said:
        said.append(tr("nothing was disturbed"))
    whole = begin + tr("; ").join(said)
    return whole if begins_with_node else whole[0].upper() + whole[1:]


def title_layout(text: str, characters: int = TITLE_CHARACTERS, height: int = HEIGHT) -> Arrays:
    """The title, wrapped at so many characters; Plotly puts further lines above the first."""
    lines = textwrap.wrap(text, characters)[:3]
    return {
        "title.text": "<br>".join(lines),
        "title.y": round(0.985 - LINE_PIXELS / height * max(len(lines) - 1, 0), 3),
    }


def two_leaders_seconds(digest: ChartData) -> float:
    """For how long two members accepted writes at once, as the lanes show it."""
    edges: list[tuple[float, int]] = []
    for lane in digest.lanes.values():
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
        (a.finished, a.seconds * 1000)
        for a in recording.attempts
        if a.outcome == "acknowledged" and (a.client, a.sequence) in lost
    ]


def base_layout(members: Sequence[str], height: int) -> dict[str, Any]:
    """The part of the layout that never changes."""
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


def moving_layout(digest: ChartData, window: Window, outage: Outage | None = None) -> Arrays:
    """The part of the layout that follows the data, by Plotly's dotted paths."""
    since = (digest.begin or 0.0) + window.begin
    highest = max((value or 0.0 for series in digest.lag.values() for _, value in series.points(since)), default=0.0)
    ticks = byte_ticks(highest)
    series = [*digest.acknowledged.values(), digest.pinned_acknowledged, digest.refused, digest.unknown]
    values = [value for each in series for _, value in digest.commits(each, since) if value is not None]
    low, high = decades(min(values, default=1.0), max(values, default=1000.0))
    return {
        "xaxis.range": [round(window.begin, 2), round(window.end, 2)],
        "xaxis.title.text": tr("seconds since") + f" {digest.header.began_at}" if digest.header else tr("seconds"),
        "yaxis2.range": [-ticks[-1] * 0.04, ticks[-1] * 1.06],
        "yaxis2.tickvals": ticks,
        "yaxis2.ticktext": [bytes_text(tick) for tick in ticks],
        "yaxis3.range": [round(low, 2), round(high, 2)],
        "shapes": shapes(digest, window),
        "annotations": place(labels(digest, outage), window) + band_annotations(digest, window),
    }


def _coloured(text: str, colour: str) -> str:
    return f'<b><span style="color:{colour}">{text}</span></b>'


def _milliseconds(value: int) -> str:
    return f"{value} ms" if value < 1000 else f"{value // 1000} s"


def put_all(target: dict[str, Any], values: Arrays) -> None:
    """Set the values at paths such as ``a.b.c`` in nested dictionaries."""
    for path, value in values.items():
        *parents, last = path.split(".")
        place = target
        for key in parents:
            place = place.setdefault(key, {})
        place[last] = value
