"""Marks over the bands: incidents, changes of the leader, the prediction, and the bracket of the outage."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from labhelpers.common.i18n import in_seconds, plural, tr
from labhelpers.recording.charts.axes import PIXELS_A_CHARACTER
from labhelpers.recording.charts.bands import Window
from labhelpers.recording.charts.chart_data import ChartData
from labhelpers.recording.charts.palette import FAINT, HATCH, PALE_SAND, RED, SAND_TEXT, SHADE, member_colour
from labhelpers.recording.events import Mark
from labhelpers.recording.outage import Outage
from labhelpers.recording.stalls import Stall, stalls_between

if TYPE_CHECKING:
    from labhelpers.incidents.catalogue import IncidentSpec

LABEL_ROWS = 2
LABEL_SIZE = 12
FOR_EVER_SECONDS = 1e6
BRACKET_AT, BRACKET_TEXT_AT = 0.60, 0.47
"""Height of the bracket and of its words in the client's band, 0 to 1."""
RUNS_AT = (0.0, 0.12)
DOT = "●"
"""What was measured, among the simulated runs."""
SHOWN_GAPS = 6


@dataclass(frozen=True, slots=True)
class Label:
    """A text above the lanes, at a time (seconds since the recording's beginning)."""

    at: float
    text: str
    colour: str


def mark_words(mark: Mark) -> str:
    """``pg-1 frozen``, from the mark's own label where it has one, else from what it is."""
    if mark.label:
        return mark.label
    nodes = " ".join(mark.nodes)
    if _is_freeze(mark):
        return plural("{nodes} frozen", "{nodes} frozen", len(mark.nodes), nodes=nodes)
    if mark.origin == "node-state":
        return plural("{nodes} stopped", "{nodes} stopped", len(mark.nodes), nodes=nodes)
    declared = _incident(mark)
    what = str(declared.title) if declared else mark.what
    return f"{nodes}{tr(':')} {what}" if nodes else what


def _is_freeze(mark: Mark) -> bool:
    """Whether whole nodes are frozen, according to LXC or to the catalogue."""
    if mark.origin == "node-state":
        return mark.what == "frozen"
    declared = _incident(mark)
    return declared is not None and declared.freezes


def _incident(mark: Mark) -> IncidentSpec | None:
    """As the catalogue has it, which needs Linux; a simulated run is drawn without it."""
    from labhelpers.incidents.catalogue import CATALOGUE

    return CATALOGUE.get(mark.what)


def _end_words(mark: Mark) -> str:
    return tr("thawed") if _is_freeze(mark) else tr("healed")


def labels(digest: ChartData, outage: Outage | None = None) -> list[Label]:
    """What is written above the lanes, in order of time. For the leader key, they say how long after the incident it
    changed."""
    begin = digest.begin or 0.0
    members = digest.members
    marks = digest.shown_marks()
    found: list[Label] = []
    for mark in marks:
        found.append(Label(mark.at - begin, mark_words(mark), FAINT))
        if mark.until is not None:
            found.append(Label(mark.until - begin, _end_words(mark), FAINT))

    def after(at: float) -> str:
        faults = [mark.at for mark in marks if mark.is_incident and mark.at <= at]
        return f" {in_seconds(at - max(faults))}" if faults and not digest.seen_late(at) else ""

    for standstill in digest.unwatched:
        text = tr("nothing recorded for {seconds}", seconds=in_seconds(standstill.seconds))
        found.append(Label(standstill.begin - begin, text, FAINT))
    for standstill in digest.unmeasured:
        if not stalls_between(digest.unwatched, standstill.begin, standstill.end):
            text = tr("the client did not run for {seconds}", seconds=in_seconds(standstill.seconds))
            found.append(Label(standstill.begin - begin, text, FAINT))

    for stretch in digest.key.stretches:
        if stretch.what == "absent":
            text = tr("key gone") + after(stretch.begin)
            found.append(Label(stretch.begin - begin, text, RED))
    for at, holder in digest.key.changes:
        leads = at
        if outage is not None and outage.new_leader == holder and outage.promoted_at is not None:
            leads = outage.promoted_at if outage.promoted_at >= at - 1 else at
        text = tr("{holder} leads", holder=holder) + after(leads)
        found.append(Label(leads - begin, text, member_colour(holder, members)))
    return sorted(found, key=lambda label: label.at)


def place(found: list[Label], window: Window) -> list[dict[str, Any]]:
    """The labels as annotations, moved to an upper row if they would touch; those without room are left out."""
    occupied = [window.begin - window.span] * LABEL_ROWS
    annotations: list[dict[str, Any]] = []
    for label in found:
        if not window.begin <= label.at <= window.end:
            continue
        width = (len(label.text) * PIXELS_A_CHARACTER + 10) * window.span / window.pixels
        right_edge = label.at + width > window.end + window.span * 0.02
        left = label.at - width if right_edge else label.at
        row = next((r for r in range(LABEL_ROWS) if occupied[r] <= left), None)
        if row is None:
            continue
        occupied[row] = left + width
        annotations.append(
            {
                "x": round(label.at, 2), "xref": "x", "y": 1.0, "yref": "paper", "yshift": 2 + row * 16,
                "xanchor": "right" if right_edge else "left", "yanchor": "bottom", "showarrow": False,
                "text": label.text, "font": {"size": LABEL_SIZE, "color": label.colour},
            }
        )  # fmt: skip
    return annotations


def shapes(digest: ChartData, window: Window) -> list[dict[str, Any]]:
    """Incidents as shaded spans with dashed edges, changes of the leader as lines, predictions as sand."""
    begin = digest.begin or 0.0
    found: list[dict[str, Any]] = []
    for mark in digest.shown_marks():
        start = mark.at - begin
        lasts = FOR_EVER_SECONDS if mark.is_incident else 0.0  # any other mark without an end is a moment
        end = mark.until - begin if mark.until is not None else start + lasts
        if end < window.begin or start > window.end:
            continue
        found.append(_span(start, end, "paper", SHADE))
        edges = [start] if mark.until is None else [start, end]
        found += [_line(at, FAINT, "dot", 1.2) for at in edges]
        band = _predicted_band(mark, digest)
        if band is not None:
            found.append(_span(start + band[0], start + band[1], "y3 domain", PALE_SAND))
            found += run_ticks([start + at for at in mark.simulated], RUNS_AT, "y3 domain")
    for standstill in digest.unwatched:
        found += [_blank(standstill, begin, band) for band in ("y", "y2")]
    found += [_blank(standstill, begin, "y3") for standstill in digest.unmeasured]
    for at, holder in digest.key.changes:
        if window.begin <= at - begin <= window.end:
            found.append(_line(at - begin, member_colour(holder, digest.members), "solid", 1.4))
    for first, last in _gaps(digest):
        found += _bracket(first - begin, last - begin)
    return found


def run_ticks(times: Sequence[float], height: tuple[float, float], axis: str) -> list[dict[str, Any]]:
    """A stroke for each simulated run."""
    return [{**_line(at, SAND_TEXT, "solid", 1), "yref": axis, "y0": height[0], "y1": height[1]} for at in times]


def _predicted_band(mark: Mark, digest: ChartData) -> tuple[float, float] | None:
    """The predicted interval in seconds after the mark; None if another incident came before it and changed the
    outcome."""
    if mark.low_seconds is None or mark.high_seconds is None:
        return None
    due = mark.at + mark.low_seconds
    if any(other.is_incident and mark.at < other.at < due for other in digest.marks.values()):
        return None
    return mark.low_seconds, mark.high_seconds


def _blank(standstill: Stall, begin: float, band: str) -> dict[str, Any]:
    """The time in which nobody recorded what a band shows."""
    return {**_span(standstill.begin - begin, standstill.end - begin, f"{band} domain", HATCH), "opacity": 0.35}


def _span(begin: float, end: float, axis: str, colour: str) -> dict[str, Any]:
    return {
        "type": "rect", "xref": "x", "yref": axis, "x0": round(begin, 3), "x1": round(end, 3), "y0": 0, "y1": 1,
        "fillcolor": colour, "line": {"width": 0}, "layer": "below",
    }  # fmt: skip


def _line(at: float, colour: str, dash: str, width: float) -> dict[str, Any]:
    return {
        "type": "line", "xref": "x", "yref": "paper", "x0": round(at, 3), "x1": round(at, 3), "y0": 0, "y1": 1,
        "line": {"color": colour, "width": width, "dash": dash}, "layer": "above",
    }  # fmt: skip


def _bracket(first: float, last: float) -> list[dict[str, Any]]:
    def stroke(x0: float, x1: float, y0: float, y1: float) -> dict[str, Any]:
        return {
            "type": "line", "xref": "x", "yref": "y3 domain", "x0": round(x0, 3), "x1": round(x1, 3),
            "y0": y0, "y1": y1, "line": {"color": RED, "width": 2}, "layer": "above",
        }  # fmt: skip

    low, high = BRACKET_AT - 0.05, BRACKET_AT + 0.05
    return [
        stroke(first, last, BRACKET_AT, BRACKET_AT),
        stroke(first, first, low, high),
        stroke(last, last, low, high),
    ]


def _gaps(digest: ChartData) -> list[tuple[float, float]]:
    """The client's longest pauses, as (from, to)."""
    gaps = digest.measured_gaps
    if digest.waiting_since is not None:
        gaps.append((digest.waiting_since, digest.end))
    return sorted(sorted(gaps, key=lambda gap: gap[0] - gap[1])[:SHOWN_GAPS])


def band_annotations(digest: ChartData, window: Window) -> list[dict[str, Any]]:
    """The words in the client's band: how long nothing was committed, and what had been predicted."""
    begin = digest.begin or 0.0
    found: list[dict[str, Any]] = []
    for first, last in _gaps(digest):
        start, end = first - begin, last - begin
        if end < window.begin or start > window.end:
            continue
        text = f"<b>{in_seconds(last - first)}</b>" + tr(" without a commit")
        left = max(start, window.begin)
        right_edge = left + (len(text) - 7) * PIXELS_A_CHARACTER * window.span / window.pixels > window.end
        found.append(_words(end if right_edge else left, BRACKET_TEXT_AT, text, RED, right_edge))
    for mark in digest.shown_marks():
        band = _predicted_band(mark, digest)
        if band is None:
            continue
        low, high = band
        if mark.measured_seconds is not None:
            dot = _words(mark.at - begin + mark.measured_seconds, sum(RUNS_AT) / 2, DOT, RED, right_edge=False)
            found.append({**dot, "xanchor": "center", "xshift": 0})
        at = mark.at - begin + high
        if not window.begin <= at <= window.end + window.span * 0.3:
            continue
        interval = f"{low:g}–{high:g} s"
        text = predicted_words(interval, mark.leaders)
        if _width(text, window) > max(window.end - at, min(at, window.end) - window.begin):
            text = predicted_words(interval)  # there is no room for a longer text on either side
        right_edge = at + _width(text, window) > window.end
        found.append(_words(min(at, window.end), 0.93, text, SAND_TEXT, right_edge))
    return found


def _width(text: str, window: Window) -> float:
    """The text's width in seconds of the time axis."""
    return len(text) * PIXELS_A_CHARACTER * window.span / window.pixels


def predicted_words(interval: str, leaders: Sequence[str] | None = None) -> str:
    """``predicted 20–43 s: pg-2 or pg-3``: the time and the next leader (empty: nobody, None: left out)."""
    text = tr("predicted") + f" {interval}"
    if leaders is None:
        return text
    who = tr(" or ").join(sorted(leaders)) or tr("no leader")
    return f"{text}{tr(':')} {who}"


def _words(at: float, height: float, text: str, colour: str, right_edge: bool) -> dict[str, Any]:
    return {
        "x": round(at, 2), "xref": "x", "y": height, "yref": "y3 domain", "showarrow": False, "text": text,
        "xanchor": "right" if right_edge else "left", "xshift": -4 if right_edge else 4, "yanchor": "middle",
        "font": {"size": LABEL_SIZE, "color": colour},
    }  # fmt: skip
