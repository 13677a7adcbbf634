"""Formats the result of a shift: for the terminal, as JSON, and as a self-contained HTML page."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from labhelpers.common import state_files
from labhelpers.common.html_templates import environment
from labhelpers.common.i18n import duration, language, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.oncall.host_commands import HOST
from labhelpers.course.oncall.scenarios import CASES, FALSE_ALERT
from labhelpers.course.oncall.score import describe_harm, explain
from labhelpers.course.oncall.state import BUDGET_SECONDS, POINTS, Call, ShellCommand, ShiftState
from labhelpers.recording.records import Mark

if TYPE_CHECKING:
    from labhelpers.recording.analysis.audit import Account
    from labhelpers.recording.storage import Recording

CHART_MARGIN_SECONDS = 15.0
"""Seconds that a chart shows before the fault and after the call."""
UNLISTED_COMMANDS = ("clear", "exit", "logout", "reset")
"""Commands that only concern the terminal."""


def heading(number: int, call: Call) -> str:
    """Return the heading of a call in the report.

    Args:
        number: The call's number, from 1.
        call: A closed call.
    """
    return tr("Alert {number}: {points} of {most} points", number=number, points=call.points, most=POINTS)


def verdict(shift: ShiftState) -> str:
    """Return the overall result of a shift."""
    points = tr("Points: {points} of {most}.", points=shift.points, most=POINTS * shift.planned)
    outage = duration(shift.outage_seconds)
    if shift.outage_seconds <= BUDGET_SECONDS:
        return f"{points} " + tr("Outage: {outage}, within the budget of five minutes.", outage=outage)
    return f"{points} " + tr("Outage: {outage}, over the budget of five minutes.", outage=outage)


def facts(call: Call) -> dict[str, str]:
    """Return what happened in a call, apart from the points.

    Args:
        call: A call of a shift that is over.

    Returns:
        The texts by their translated labels, without empty ones.
    """
    texts = {
        tr("The alert"): call.page,
        tr("The problem"): call.found,
        tr("Cost of the fault"): describe_harm(call.by_fault),
        tr("Bad practice"): " ".join(call.remarks),
        tr("A good repair"): call.good_repair,
    }
    return {label: text for label, text in texts.items() if text}


def text(paths: LabPaths, shift: ShiftState) -> str:
    """Format the report for the terminal.

    Args:
        shift: The state of a shift that is over.

    Returns:
        The figures of each call, the verdict, the address of the HTML page, and the command that restores the lab.
    """
    lines = []
    for number, call in enumerate(shift.calls, start=1):
        lines += [
            "",
            heading(number, call),
            *(f"  {name:27}{value}" for name, value in facts(call).items()),
            *(f"  {line.title:21}{line.figure:>4}  {line.reason}" for line in explain(call)),
        ]
    page = tr("The report: {page}", page=page_of(paths, shift).as_uri())
    restore_hint = tr(
        "Return the lab to its state before the shift: {back}", back=command_hint(f"goto {shift.snapshot_name}")
    )
    return "\n".join([*lines, "", *filter(None, (shift.problem, verdict(shift), page, restore_hint))])


def page_of(paths: LabPaths, shift: ShiftState) -> Path:
    """Return the path of a shift's HTML report.

    Args:
        shift: The shift's state, whose start time names the file.

    Returns:
        A path in the lab's log directory. The JSON report has the same path with the suffix ``.json``.
    """
    return paths.log / time.strftime("shift-%Y%m%d-%H%M%S.html", time.localtime(shift.began))


def write(paths: LabPaths, shift: ShiftState, recording: Recording, accounts: Sequence[Account]) -> None:
    """Write the report as an HTML page and as JSON.

    Args:
        shift: The state of a shift that is over.
        recording: The shift's recording, which gets a mark for each fault, page and completed repair.
        accounts: The commit audits, whose lost commits are highlighted.
    """
    for call in shift.calls:
        for mark in _marks(call, recording.begin):
            recording.add(mark)
    ends = [*(call.fault_at for call in shift.calls[1:]), shift.now]
    calls = [
        (call, _picture(recording, accounts, call, end), _commands(shift, begin, end))
        for call, begin, end in zip(shift.calls, [0.0, *ends], ends, strict=False)
    ]
    template = environment(language(), "labhelpers.course.oncall").get_template("shift.html.j2")
    page = template.render(
        shift=shift, calls=calls, verdict=verdict(shift), heading=heading, facts=facts, explain=explain, host=HOST
    )
    state_files.write_text(page_of(paths, shift), page)
    state_files.write(page_of(paths, shift).with_suffix(".json"), shift)


def _marks(call: Call, began: float) -> Iterator[Mark]:
    def mark(at: float, label: str) -> Mark:
        return Mark(began + at, f"shift-{at}", "shift", (), label, label, is_incident=False)

    yield mark(call.paged_at, tr("alert sent"))
    if call.case in CASES and CASES[call.case].challenge:  # an incident has marked itself
        until = began + (call.repaired_at or call.closed_at or call.due_at)
        yield replace(mark(call.fault_at, tr("fault injected")), is_incident=True, until=until)
    elif call.case != FALSE_ALERT and call.repaired_at is not None:
        yield mark(call.repaired_at, tr("all checks pass"))


def _commands(shift: ShiftState, begin: float, end: float) -> list[ShellCommand]:
    return [
        command
        for command in shift.commands
        if begin <= command.at < end and command.text.strip() not in UNLISTED_COMMANDS
    ]


def _picture(recording: Recording, accounts: Sequence[Account], call: Call, latest: float) -> str:
    from labhelpers.recording.charts.incident import incident_figure
    from labhelpers.recording.charts.svg import picture

    end = min(latest, (call.closed_at or latest) + CHART_MARGIN_SECONDS)
    figure = incident_figure(
        recording, None, accounts, title="", begin=max(0.0, call.fault_at - CHART_MARGIN_SECONDS), end=end
    )
    return picture(json.loads(figure.to_json()), f"call-{call.paged_at:.0f}")
