"""Draws the overlays of an incident's figure: incidents, leader changes, the prediction and the outage's bracket."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from labhelpers.common.i18n import in_seconds, plural, tr
from labhelpers.recording.charts.axes import PIXELS_A_CHARACTER
from labhelpers.recording.charts.chart_data import ChartData
from labhelpers.recording.charts.palette import FAINT, HATCH, PALE_SAND, RED, SAND_TEXT, SHADE, member_colour
from labhelpers.recording.charts.plotly_shapes import annotation, line, rectangle
from labhelpers.recording.charts.plotly_traces import Window
from labhelpers.recording.outage import Outage
from labhelpers.recording.record_types import Mark
from labhelpers.recording.recorder_stalls import stalls_between

if TYPE_CHECKING:
    from labhelpers.incidents.catalogue import IncidentSpec

LABEL_ROWS = 2
FULL_HEIGHT = (0, 1)
FOR_EVER_SECONDS = 1e6
BRACKET_AT, BRACKET_TEXT_AT = 0.60, 0.47
"""Height of the bracket and of its words in the client's band, 0 to 1."""
RUNS_AT = (0.0, 0.12)
DOT = "●"
"""The symbol of the measured time among the simulated runs."""
SHOWN_GAPS = 6


@dataclass(frozen=True, slots=True)
class Label:
    """A text above the lanes.

    Attributes:
        at: The position, in seconds since the recording began.
        text: The translated text.
        colour: The text's colour.
    """

    at: float
    text: str
    colour: str


def mark_words(mark: Mark) -> str:
    """Return the label of a mark, such as ``pg-1 frozen``.

    Args:
        mark: The mark to label.

    Returns:
        The mark's own label, or else a translated one made of its nodes and its kind.
    """
    if mark.label:
        return mark.label
    nodes = " ".join(mark.nodes)
    if _is_freeze(mark):
        return plural("{nodes} frozen", "{nodes} frozen", len(mark.nodes), nodes=nodes)
    if mark.origin == "node-state":
        return plural("{nodes} stopped", "{nodes} stopped", len(mark.nodes), nodes=nodes)
    spec = _incident(mark)
    title = str(spec.title) if spec else mark.what
    return f"{nodes}{tr(':')} {title}" if nodes else title


def _is_freeze(mark: Mark) -> bool:
    """Return whether whole nodes are frozen, according to LXC or to the catalogue."""
    if mark.origin == "node-state":
        return mark.what == "frozen"
    spec = _incident(mark)
    return spec is not None and spec.freezes


def _incident(mark: Mark) -> IncidentSpec | None:
    """Look up the mark's kind in the catalogue, imported late: it needs Linux, and simulated runs do not."""
    from labhelpers.incidents.catalogue import CATALOGUE

    return CATALOGUE.get(mark.what)


def _end_words(mark: Mark) -> str:
    return tr("thawed") if _is_freeze(mark) else tr("healed")


def labels(chart_data: ChartData, outage: Outage | None = None) -> list[Label]:
    """Build the labels above the lanes: incidents, stalls, and changes of the leader key.

    The label of a change also gives its delay after the incident.

    Args:
        chart_data: The figure's data.
        outage: The measured outage. If given, the new leader's label is placed at its promotion.

    Returns:
        The labels, in time order.
    """
    begin = chart_data.begin or 0.0
    members = chart_data.members
    marks = chart_data.shown_marks()
    result: list[Label] = []
    for mark in marks:
        result.append(Label(mark.at - begin, mark_words(mark), FAINT))
        if mark.until is not None:
            result.append(Label(mark.until - begin, _end_words(mark), FAINT))

    def after(at: float) -> str:
        faults = [mark.at for mark in marks if mark.is_incident and mark.at <= at]
        return f" {in_seconds(at - max(faults))}" if faults and not chart_data.seen_late(at) else ""

    for stall in chart_data.unwatched:
        text = tr("nothing recorded for {seconds}", seconds=in_seconds(stall.seconds))
        result.append(Label(stall.begin - begin, text, FAINT))
    for stall in chart_data.unmeasured:
        if not stalls_between(chart_data.unwatched, stall.begin, stall.end):
            text = tr("the client did not run for {seconds}", seconds=in_seconds(stall.seconds))
            result.append(Label(stall.begin - begin, text, FAINT))

    for stretch in chart_data.key.stretches:
        if stretch.what == "absent":
            text = tr("key gone") + after(stretch.begin)
            result.append(Label(stretch.begin - begin, text, RED))
    for at, holder in chart_data.key.changes:
        leads_at = at
        if outage is not None and outage.new_leader == holder and outage.promoted_at is not None:
            leads_at = outage.promoted_at if outage.promoted_at >= at - 1 else at
        text = tr("{holder} leads", holder=holder) + after(leads_at)
        result.append(Label(leads_at - begin, text, member_colour(holder, members)))
    return sorted(result, key=lambda label: label.at)


def place(sorted_labels: list[Label], window: Window) -> list[dict[str, Any]]:
    """Lay out labels, moving one to an upper row if it would touch another.

    Args:
        sorted_labels: The labels, in time order.
        window: The period shown.

    Returns:
        Plotly annotations for the labels that are in the window and have room.
    """
    occupied = [window.begin - window.span] * LABEL_ROWS
    annotations: list[dict[str, Any]] = []
    for label in sorted_labels:
        if not window.begin <= label.at <= window.end:
            continue
        width = (len(label.text) * PIXELS_A_CHARACTER + 10) * window.span / window.pixels
        right_edge = label.at + width > window.end + window.span * 0.02
        left = label.at - width if right_edge else label.at
        row = next((r for r in range(LABEL_ROWS) if occupied[r] <= left), None)
        if row is None:
            continue
        occupied[row] = left + width
        style = {"yshift": 2 + row * 16, "xanchor": "right" if right_edge else "left", "yanchor": "bottom"}
        annotations.append(annotation(round(label.at, 2), 1.0, "paper", label.text, label.colour, **style))
    return annotations


def shapes(chart_data: ChartData, window: Window) -> list[dict[str, Any]]:
    """Build the shapes that overlay the bands.

    Args:
        chart_data: The figure's data.
        window: The period shown.

    Returns:
        Plotly shapes: shaded spans for incidents and stalls, lines for leader changes, sand-coloured spans for
        predictions, and brackets for the client's pauses.
    """
    begin = chart_data.begin or 0.0
    result: list[dict[str, Any]] = []
    for mark in chart_data.shown_marks():
        start = mark.at - begin
        default_seconds = FOR_EVER_SECONDS if mark.is_incident else 0.0  # any other mark without an end is a moment
        end = mark.until - begin if mark.until is not None else start + default_seconds
        if end < window.begin or start > window.end:
            continue
        result.append(rectangle((start, end), FULL_HEIGHT, "paper", SHADE))
        edges = [start] if mark.until is None else [start, end]
        result += [line((at, at), FULL_HEIGHT, "paper", FAINT, 1.2, dash="dot") for at in edges]
        band = _predicted_band(mark, chart_data)
        if band is not None:
            result.append(rectangle((start + band[0], start + band[1]), FULL_HEIGHT, "y3 domain", PALE_SAND))
            result += run_ticks([start + at for at in mark.simulated], RUNS_AT, "y3 domain")
    stalls = [(stall, axis) for stall in chart_data.unwatched for axis in ("y", "y2")]
    for stall, axis in [*stalls, *((stall, "y3") for stall in chart_data.unmeasured)]:
        period = (stall.begin - begin, stall.end - begin)
        result.append(rectangle(period, FULL_HEIGHT, f"{axis} domain", HATCH, opacity=0.35))
    for at, holder in chart_data.key.changes:
        if window.begin <= at - begin <= window.end:
            colour = member_colour(holder, chart_data.members)
            result.append(line((at - begin, at - begin), FULL_HEIGHT, "paper", colour, 1.4, dash="solid"))
    for first, last in _gaps(chart_data):
        result += _bracket(first - begin, last - begin)
    return result


def run_ticks(times: Sequence[float], height: tuple[float, float], axis: str) -> list[dict[str, Any]]:
    """Build a short vertical line for each simulated run.

    Args:
        times: The positions on the time axis, in seconds.
        height: The lower and the upper end of the lines.
        axis: Plotly's ``yref`` for ``height``.

    Returns:
        Plotly shapes.
    """
    return [line((at, at), height, axis, SAND_TEXT, 1, dash="solid") for at in times]


def _predicted_band(mark: Mark, chart_data: ChartData) -> tuple[float, float] | None:
    """Return the predicted interval in seconds after the mark; None if another incident began before it."""
    if mark.low_seconds is None or mark.high_seconds is None:
        return None
    due = mark.at + mark.low_seconds
    if any(other.is_incident and mark.at < other.at < due for other in chart_data.marks.values()):
        return None
    return mark.low_seconds, mark.high_seconds


def _bracket(first: float, last: float) -> list[dict[str, Any]]:
    tick = (BRACKET_AT - 0.05, BRACKET_AT + 0.05)
    strokes = [((first, last), (BRACKET_AT, BRACKET_AT)), ((first, first), tick), ((last, last), tick)]
    return [line(x, y, "y3 domain", RED, 2) for x, y in strokes]


def _gaps(chart_data: ChartData) -> list[tuple[float, float]]:
    """Return the start and end of the client's longest pauses."""
    gaps = chart_data.measured_gaps
    if chart_data.waiting_since is not None:
        gaps.append((chart_data.waiting_since, chart_data.end))
    return sorted(sorted(gaps, key=lambda gap: gap[0] - gap[1])[:SHOWN_GAPS])


def band_annotations(chart_data: ChartData, window: Window) -> list[dict[str, Any]]:
    """Build the texts in the client's band: the length of each pause, and the predictions.

    Args:
        chart_data: The figure's data.
        window: The period shown.

    Returns:
        Plotly annotations.
    """
    begin = chart_data.begin or 0.0
    annotations: list[dict[str, Any]] = []
    for first, last in _gaps(chart_data):
        start, end = first - begin, last - begin
        if end < window.begin or start > window.end:
            continue
        text = f"<b>{in_seconds(last - first)}</b>" + tr(" without a commit")
        left = max(start, window.begin)
        right_edge = left + (len(text) - 7) * PIXELS_A_CHARACTER * window.span / window.pixels > window.end
        annotations.append(_annotation(end if right_edge else left, BRACKET_TEXT_AT, text, RED, right_edge))
    for mark in chart_data.shown_marks():
        band = _predicted_band(mark, chart_data)
        if band is None:
            continue
        low, high = band
        if mark.measured_seconds is not None:
            dot = _annotation(mark.at - begin + mark.measured_seconds, sum(RUNS_AT) / 2, DOT, RED, right_edge=False)
            annotations.append({**dot, "xanchor": "center", "xshift": 0})
        at = mark.at - begin + high
        if not window.begin <= at <= window.end + window.span * 0.3:
            continue
        interval = f"{low:g}–{high:g} s"
        text = predicted_words(interval, mark.leaders, has_caveat=mark.has_caveat)
        if _width(text, window) > max(window.end - at, min(at, window.end) - window.begin):
            # There is no room for a longer text on either side.
            text = predicted_words(interval, has_caveat=mark.has_caveat)
        right_edge = at + _width(text, window) > window.end
        annotations.append(_annotation(min(at, window.end), 0.93, text, SAND_TEXT, right_edge))
    return annotations


def _width(text: str, window: Window) -> float:
    """Return the text's width in seconds of the time axis."""
    return len(text) * PIXELS_A_CHARACTER * window.span / window.pixels


def predicted_words(interval: str, leaders: Sequence[str] | None = None, *, has_caveat: bool = False) -> str:
    """Build the label of a prediction, such as ``predicted 20–43 s: pg-2 or pg-3``.

    Args:
        interval: The predicted interval, as text.
        leaders: The possible next leaders; empty for no leader, None to leave them out.
        has_caveat: Whether something that bears on the prediction was not simulated.

    Returns:
        The translated label.
    """
    text = (tr("predicted (incomplete model)") if has_caveat else tr("predicted")) + f" {interval}"
    if leaders is None:
        return text
    names = tr(" or ").join(sorted(leaders)) or tr("no leader")
    return f"{text}{tr(':')} {names}"


def _annotation(at: float, height: float, text: str, colour: str, right_edge: bool) -> dict[str, Any]:
    anchor, shift = ("right", -4) if right_edge else ("left", 4)
    return annotation(round(at, 2), height, "y3 domain", text, colour, xanchor=anchor, xshift=shift)
