"""Draws the phases of an outage, one below the other, and compares their end with the simulated runs."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labhelpers.common.i18n import seconds, tr
from labhelpers.recording.analysis.times import LEAST_GAP_SECONDS, Phase
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.charts import palette
from labhelpers.recording.charts.axes import TimeAxis
from labhelpers.recording.charts.frame import NARROWEST_PIXELS, PADDING, RIGHT_MARGIN, Frame, horizontal_axis, row_axis
from labhelpers.recording.charts.headline import Headline, not_simulated
from labhelpers.recording.charts.palette import BLUE, GREY, GRID, ORANGE, PURPLE, RED, VERMILION
from labhelpers.recording.charts.shapes import line, rectangle
from labhelpers.recording.charts.text_layout import text_width
from labhelpers.simulation.prediction import Prediction

if TYPE_CHECKING:
    from plotly.graph_objects import Figure

ROW_PIXELS = 28
HALF_BAR = 0.36
COLOURS = {
    "writes go on": "#9AA3AD", "detect": GREY, "elect": ORANGE, "promote": VERMILION, "reconnect": BLUE, "wait": PURPLE,
}  # fmt: skip


def phases_figure(outage: Outage) -> Figure:
    """Draw a bar for each phase from the fault to the first commit, and below them the simulated runs.

    Args:
        outage: The measured outage.

    Returns:
        A Plotly figure.
    """
    from labhelpers.recording.charts.figure import Chart  # it imports Plotly, which loads slowly

    prediction = outage.prediction if outage.prediction and outage.prediction.has_interval else None
    phases = [phase for phase in outage.phases if phase.seconds > 0]
    total = sum(phase.seconds for phase in phases)
    begin = phases[0].begin_seconds if phases else 0.0  # negative if the wait began before the incident
    axis = TimeAxis(begin, max(begin + total, prediction.high_seconds if prediction else 0.0, 0.5) * 1.04, 0)
    rows = [f"{phase.title}{tr(':')} {seconds(phase.seconds)}" for phase in phases]
    shapes = [_bar(row, phase, axis) for row, phase in enumerate(phases)]
    details = [tr("Detect: the leader key expires after its ttl.") for phase in phases if phase.name == "detect"]
    legend = []
    if prediction is not None:
        shapes += _simulated_runs(len(rows), prediction, outage.measured_seconds)
        rows.append(f"{tr('simulated')}{tr(':')} {prediction.interval}")
        legend = [tr("Thin strokes: the simulated runs."), tr("Red line: the measurement.")]
        details += not_simulated(prediction.unmodelled)
    left = round(max(map(text_width, rows), default=0)) + 2 * PADDING
    frame = Frame.wrapped(Headline((_title(outage, total),), tuple(details)), legend, NARROWEST_PIXELS)
    ticks = axis.ticks(NARROWEST_PIXELS - left - RIGHT_MARGIN)
    time_axis = horizontal_axis(begin, axis.end, ticks, tr("seconds since the incident"))
    layout = frame.layout(left, PADDING, ROW_PIXELS * max(len(rows), 1), []) | {
        "template": "none",
        "shapes": shapes,
        "xaxis": {**time_axis, "showgrid": True, "gridcolor": GRID, "fixedrange": True},
        "yaxis": row_axis(rows or [""]),
    }
    return Chart(data=[_hover(phases)], layout=layout)


def _title(outage: Outage, total: float) -> str:
    if not outage.was_observed or not outage.is_measured:
        return tr("The outage was not measured")
    if not outage.interrupted:
        return tr("Nobody had to wait")
    if outage.first_commit_at is None:
        return tr("The outage is not over")
    if outage.client_seconds is not None and abs(outage.client_seconds - total) < LEAST_GAP_SECONDS:
        total = outage.client_seconds  # the number that the other chart and the summary give
    return tr("Phases of the outage ({total})", total=seconds(total))


def _bar(row: int, phase: Phase, axis: TimeAxis) -> dict[str, Any]:
    period = phase.begin_seconds, phase.begin_seconds + max(phase.seconds, axis.span / 200)
    return rectangle(period, (row - HALF_BAR, row + HALF_BAR), "y", COLOURS[phase.name], layer="above")


def _simulated_runs(row: int, prediction: Prediction, measured_seconds: float | None) -> list[dict[str, Any]]:
    height = row - HALF_BAR, row + HALF_BAR
    shapes = [rectangle((prediction.low_seconds, prediction.high_seconds), height, "y", palette.PALE_SAND)]
    shapes += [line((at, at), height, "y", palette.SAND_LINE, 1) for at in prediction.simulated]
    if measured_seconds is not None:
        shapes.append(line((measured_seconds, measured_seconds), (row - 0.5, row + 0.5), "y", RED, 3))
    return shapes


def _hover(phases: list[Phase]) -> dict[str, Any]:
    """Return a trace of invisible points whose hover texts give each phase's duration and source."""
    x = [round(phase.begin_seconds + phase.seconds / 2, 3) for phase in phases]
    texts = [f"{phase.title}<br>{seconds(phase.seconds)} ({phase.source})" for phase in phases]
    style = {"type": "scatter", "mode": "markers", "marker": {"size": 26, "opacity": 0}, "hoverinfo": "text"}
    return {**style, "x": x, "y": list(range(len(phases))), "hovertext": texts}
