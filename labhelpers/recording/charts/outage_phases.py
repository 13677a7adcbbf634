"""Draws the phases of an outage as one bar, beside the predicted interval."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labhelpers.common.i18n import in_seconds, seconds, tr
from labhelpers.recording.charts import palette
from labhelpers.recording.charts.axes import fits, second_ticks
from labhelpers.recording.charts.incident import FONT
from labhelpers.recording.charts.overlays import DOT, predicted_words, run_ticks
from labhelpers.recording.charts.palette import BLUE, CLEAR, GRID, ORANGE, PURPLE, RED, TEXT, VERMILION
from labhelpers.recording.charts.plotly_shapes import annotation, rectangle
from labhelpers.recording.outage import Outage, Phase

if TYPE_CHECKING:
    from plotly.graph_objects import Figure

HEIGHT = 230
PIXELS = 860.0
COLOURS = {
    "writes go on": "#9AA3AD", "detect": "#6B7480", "elect": ORANGE, "promote": VERMILION, "reconnect": BLUE,
    "wait": PURPLE,
}  # fmt: skip
BAR = (0.30, 0.62)
PREDICTION = (0.72, 0.80)
BELOW = -0.14
LABEL_GAP_PIXELS = 14


def phases_figure(outage: Outage) -> Figure:
    """Draw one bar from the fault to the first commit, divided by phase, with the predicted interval above it.

    A phase that is too short for its name is labelled below the bar.

    Args:
        outage: The measured outage.

    Returns:
        A Plotly figure.
    """
    from plotly.graph_objects import Figure

    prediction = outage.prediction if outage.prediction and outage.prediction.has_interval else None
    phases = [phase for phase in outage.phases if phase.seconds > 0]
    total = sum(phase.seconds for phase in phases)
    highest = max(total, prediction.high_seconds if prediction else 0.0, 0.5) * 1.18
    shapes: list[dict[str, Any]] = []
    annotations: list[dict[str, Any]] = []
    labelled_below: list[Phase] = []
    for phase in phases:
        colour = COLOURS[phase.name]
        shapes.append(_box(phase.begin_seconds, phase.begin_seconds + phase.seconds, BAR, colour))
        text = f"{phase.explained_title} {in_seconds(phase.seconds)}"
        if fits(text, phase.seconds, highest, PIXELS):
            at = phase.begin_seconds + phase.seconds / 2
            annotations.append(annotation(at, sum(BAR) / 2, "y", text, "#FFFFFF"))
        else:
            labelled_below.append(phase)
    annotations += _below(labelled_below, highest)
    if prediction is not None:
        shapes.append(_box(prediction.low_seconds, prediction.high_seconds, PREDICTION, palette.PALE_SAND, opacity=1))
        text = predicted_words(prediction.interval, prediction.leaders, has_caveat=bool(prediction.unmodelled))
        text += "<br>" + tr("(a stroke for each simulated run; the dot was measured)")
        shapes += run_ticks(prediction.simulated, PREDICTION, "y")
        if outage.measured_seconds is not None:
            annotations.append(annotation(outage.measured_seconds, sum(PREDICTION) / 2, "y", DOT, RED))
        middle = (prediction.low_seconds + prediction.high_seconds) / 2
        annotations.append(annotation(middle, PREDICTION[1] + 0.18, "y", text, palette.SAND_TEXT))
    return Figure(
        data=[_hover(phases)],
        layout={
            "template": "none", "autosize": True, "height": HEIGHT, "showlegend": False, "shapes": shapes,
            "annotations": annotations, "paper_bgcolor": CLEAR, "plot_bgcolor": CLEAR,
            "font": {"family": FONT, "size": 12, "color": TEXT},
            "margin": {"l": 30, "r": 24, "t": 46, "b": 46},
            "title": {"text": _title(outage, total), "x": 0.01, "xanchor": "left", "y": 0.97, "yanchor": "top",
                      "font": {"size": 15, "color": TEXT}},
            "xaxis": {"range": [0, highest], "tickvals": second_ticks(0, highest), "gridcolor": GRID,
                      "zeroline": False, "fixedrange": True,
                      "title": {"text": tr("seconds after the fault"), "standoff": 4}},
            "yaxis": {"range": [-0.32, 1], "visible": False, "fixedrange": True},
        },
    )  # fmt: skip


def _title(outage: Outage, total: float) -> str:
    if not outage.wrote_before or not outage.is_measured:
        return tr("The outage was not measured")
    if not outage.interrupted:
        return tr("Nobody had to wait")
    if outage.first_commit_at is None:
        return tr("The outage is not over")
    return tr("Where the {total} went", total=seconds(total))


def _box(begin: float, end: float, height: tuple[float, float], colour: str, opacity: float = 0.95) -> dict[str, Any]:
    return rectangle((begin, end), height, "y", colour, opacity=opacity, layer="above")


def _below(phases: list[Phase], highest: float) -> list[dict[str, Any]]:
    """Return labels below the bar, each with a line to its phase, moved apart so that they do not touch."""

    def width(phase: Phase) -> float:
        longest = max(len(phase.name) + 2, len(phase.explained_title), 6)
        return (min(longest, 16) * 6.8 + LABEL_GAP_PIXELS) * highest / PIXELS

    centres: list[float] = []
    for phase in phases:
        position = phase.begin_seconds + phase.seconds / 2
        if centres:
            previous = phases[len(centres) - 1]
            position = max(position, centres[-1] + (width(previous) + width(phase)) / 2)
        centres.append(position)
    if phases:
        overhang = max(centres[-1] + width(phases[-1]) / 2 - highest, 0.0)
        first = phases[0].begin_seconds + phases[0].seconds / 2
        room = (centres[0] - width(phases[0]) / 2) if centres else 0.0
        shift = max(overhang, min(centres[-1] - first, room) * 0.35 if len(phases) > 1 else 0.0)
        centres = [centre - shift for centre in centres]
    annotations: list[dict[str, Any]] = []
    for phase, centre in zip(phases, centres, strict=True):
        middle, colour = round(phase.begin_seconds + phase.seconds / 2, 3), COLOURS[phase.name]
        ends = {"x": middle, "y": BAR[0], "ax": round(centre, 3), "ay": BELOW + 0.14}
        axes = {"xref": "x", "yref": "y", "axref": "x", "ayref": "y"}
        arrow = {"showarrow": True, "arrowhead": 0, "arrowwidth": 1.2, "arrowcolor": colour, "text": ""}
        annotations.append({**ends, **axes, **arrow})
        annotations.append(annotation(centre, BELOW, "y", f"{phase.title}<br>{seconds(phase.seconds)}", colour))
    return annotations


def _hover(phases: list[Phase]) -> dict[str, Any]:
    """Return a trace of invisible points whose hover texts give each phase's duration and source."""
    x = [round(phase.begin_seconds + phase.seconds / 2, 3) for phase in phases]
    texts = [f"{phase.explained_title}<br>{seconds(phase.seconds)} ({phase.source})" for phase in phases]
    style = {"type": "scatter", "mode": "markers", "marker": {"size": 26, "opacity": 0}, "hoverinfo": "text"}
    return {**style, "x": x, "y": [sum(BAR) / 2] * len(phases), "hovertext": texts}
