"""Formats the result of a shift: for the terminal, as JSON, and as a self-contained HTML page."""

from __future__ import annotations

import json
import time
from pathlib import Path
from typing import TYPE_CHECKING

from labhelpers.common import state_files
from labhelpers.common.command_hints import command_hint
from labhelpers.common.html_templates import environment
from labhelpers.common.i18n import duration, language, tr
from labhelpers.common.paths import LabPaths
from labhelpers.course.oncall.scenarios import CAUSES, FALSE_ALERT
from labhelpers.course.oncall.state import BUDGET_SECONDS, POINTS, Call, Harm, ShellCommand, ShiftState
from labhelpers.recording.record_types import Mark

if TYPE_CHECKING:
    from labhelpers.recording.recording_file import Recording

AROUND_SECONDS = 15.0
"""Seconds that a chart shows before the fault and after the call."""


def describe_cause(call: Call) -> str:
    """Return the sentence that reveals the cause of a call.

    Args:
        call: A closed call.

    Returns:
        The causes that count as right, and what was wrong.
    """
    causes = "; ".join(str(CAUSES.get(cause, cause)) for cause in call.causes)
    return tr("The cause: {causes}.", causes=f"{causes} ({call.found})" if call.found else causes)


def verdict(shift: ShiftState) -> str:
    """Return the overall result of a shift.

    Args:
        shift: The shift's state.

    Returns:
        The points, the total outage, and whether the outage budget was kept.
    """
    points = tr("Points: {points} of {most}.", points=shift.points, most=POINTS * shift.planned)
    outage = duration(shift.outage_seconds)
    if shift.outage_seconds <= BUDGET_SECONDS:
        return f"{points} " + tr("Outage: {outage}. The budget of five minutes is kept.", outage=outage)
    return f"{points} " + tr("Outage: {outage}. The budget of five minutes is spent.", outage=outage)


def figures(call: Call) -> dict[str, str]:
    """Return the figures of a call, formatted for the report.

    Args:
        call: A closed call.

    Returns:
        The values by their translated labels. Times count from the page.
    """

    def after(moment: float | None) -> str:
        return "—" if moment is None else duration(moment - call.paged_at)

    def harm(cost: Harm) -> str:
        lost = "?" if cost.lost is None else cost.lost
        return tr("{outage} without writes, commits lost: {lost}", outage=duration(cost.seconds), lost=lost)

    answer = f" ({call.answer} {'✓' if call.answer in call.causes else '✗'})" if call.answer else ""
    return {
        tr("noticed after"): after(call.noticed_at),
        tr("named after"): after(call.named_at) + answer,
        tr("repaired after"): after(None if call.case == FALSE_ALERT else call.repaired_at),
        tr("by the fault"): harm(call.by_fault),
        tr("by the repair"): harm(call.by_repair),
        tr("points earned"): f"{call.points}/{POINTS}",
    }


def text(paths: LabPaths, shift: ShiftState) -> str:
    """Format the report for the terminal.

    Args:
        paths: The lab's paths.
        shift: The state of a shift that is over.

    Returns:
        The figures of each call, the verdict, the path of the HTML page, and the command that restores the lab.
    """
    lines = []
    for number, call in enumerate(shift.calls, start=1):
        lines += [
            "",
            f"{number}. {describe_cause(call)}",
            *(f"   {name:20}{value}" for name, value in figures(call).items()),
        ]
    page = tr("The report: {page}", page=page_of(paths, shift))
    restore_hint = tr(
        "Return the lab to its state before the shift: {back}", back=command_hint(f"goto {shift.kept_as}")
    )
    return "\n".join([*lines, "", *filter(None, (shift.problem, verdict(shift), page, restore_hint))])


def page_of(paths: LabPaths, shift: ShiftState) -> Path:
    """Return the path of a shift's HTML report.

    Args:
        paths: The lab's paths.
        shift: The shift's state, whose start time names the file.

    Returns:
        A path in the lab's log directory. The JSON report has the same path with the suffix ``.json``.
    """
    return paths.log / time.strftime("shift-%Y%m%d-%H%M%S.html", time.localtime(shift.began))


def write(paths: LabPaths, shift: ShiftState, recording: Recording) -> None:
    """Write the report as an HTML page and as JSON.

    Args:
        paths: The lab's paths.
        shift: The state of a shift that is over.
        recording: The shift's recording, which gets a mark for each page and each command.
    """
    labels = {command.at: str(number) for number, command in enumerate(shift.commands, start=1)}
    for at, label in (labels | {call.paged_at: tr("pager") for call in shift.calls}).items():
        moment = recording.begin + at
        recording.add(Mark(moment, f"shift-{at}", "shift", (), label, label, is_incident=False))
    ends = [*(call.fault_at for call in shift.calls[1:]), shift.now]
    calls = [
        (call, _picture(recording, call, end), _commands(shift, begin, end))
        for call, begin, end in zip(shift.calls, [0.0, *ends], ends, strict=False)
    ]
    template = environment(language(), "labhelpers.course.oncall").get_template("shift.html.j2")
    page = template.render(
        shift=shift, calls=calls, verdict=verdict(shift), describe_cause=describe_cause, figures=figures
    )
    state_files.write_text(page_of(paths, shift), page)
    state_files.write(page_of(paths, shift).with_suffix(".json"), shift)


def _commands(shift: ShiftState, begin: float, end: float) -> list[tuple[int, ShellCommand]]:
    return [(number, command) for number, command in enumerate(shift.commands, start=1) if begin <= command.at < end]


def _picture(recording: Recording, call: Call, latest: float) -> str:
    from labhelpers.recording.charts.incident import incident_figure
    from labhelpers.recording.charts.plotly_to_svg import picture

    end = min(latest, (call.closed_at or latest) + AROUND_SECONDS)
    figure = incident_figure(recording, title="", begin=max(0.0, call.fault_at - AROUND_SECONDS), end=end)
    return picture(json.loads(figure.to_json()), f"call-{call.paged_at:.0f}")
