"""``workshop progress``: prints a summary of the trainee's progress log."""

from __future__ import annotations

import datetime
from typing import TYPE_CHECKING

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import json_option, lab_option
from labhelpers.cli.printing import print_table
from labhelpers.common import schemas
from labhelpers.common.errors import LabNotFoundError
from labhelpers.common.i18n import duration, number, tr
from labhelpers.common.paths import LabPaths

if TYPE_CHECKING:
    from labhelpers.lab.progress import ChallengeEntry, OutageEntry
    from labhelpers.trainer.progress import Calibration, ChapterTally, Tally

SHOWN_OUTAGES = 20
"""Number of the latest outages that the table shows; ``--json`` has all of them."""


@workshop_command(
    tr("Show what you have done and how good your predictions were."),
    tr(
        "The lab's directory has a progress log, `progress.jsonl`. It holds your answers to the course's questions, "
        "checks, hints, solutions, challenges and the measured outages, from JupyterLab and from `check` in a "
        "terminal. Neither what you type nor what a batch does is recorded."
    ),
    tr("The log stays on this machine, and is removed with the lab."),
    examples={"progress": ""},
)
@lab_option
@json_option
def progress(lab: str, as_json: bool) -> None:
    import msgspec

    from labhelpers.lab import progress as lab_progress
    from labhelpers.trainer.progress import tally

    paths = LabPaths(lab)
    if not paths.exists:
        raise LabNotFoundError(lab)
    lines = lab_progress.read(paths)
    summary = tally(lines)
    if as_json:
        schemas.print_document({"lab": lab, **msgspec.to_builtins(summary)})
    elif not lines:
        click.echo(tr("Nothing yet. Open a chapter in JupyterLab, answer its questions and run its checks."))
    else:
        _print(summary)


def _print(summary: Tally) -> None:
    totals = (tr("Checks"), tr("Hints"), "Solutions", tr("Right answers"), tr("Wrong answers"))
    print_table(
        (tr("Chapter"), *totals, tr("Last activity")), map(_chapter_row, summary.chapters), right=(1, 2, 3, 4, 5)
    )
    impact = (tr("Clients waited"), tr("Commits lost"), tr("When"))
    if summary.calibration.answers:
        click.echo(f"\n{calibration_text(summary.calibration)}")
    if summary.outages:
        click.echo()
        rows = map(_outage_row, summary.outages[-SHOWN_OUTAGES:])
        print_table((tr("Outage"), tr("Chapter"), *impact), rows, right=(2, 3))
    if summary.challenges:
        click.echo()
        headings = (tr("Challenge"), tr("Solved"), tr("Time"), tr("Hints"), *impact)
        print_table(headings, map(_challenge_row, summary.challenges), right=(2, 3, 4, 5))
    for shift in summary.shifts:
        points = tr("Points: {points} of {most}.", points=shift.points, most=shift.most)
        click.echo(f"\n{tr('On call')}, {_moment(shift.at)}. {points}")


def _chapter_row(chapter: ChapterTally) -> tuple[str, ...]:
    counts = map(_count, (chapter.hints, chapter.solutions, chapter.right, chapter.wrong))
    return chapter.chapter, f"{chapter.passed}/{chapter.checks}", *counts, _moment(chapter.last)


def _outage_row(outage: OutageEntry) -> tuple[str, ...]:
    from labhelpers.recording.analysis.summary import known_title

    outage_text = tr("in progress") if outage.seconds is None else duration(outage.seconds)
    lost_commits = "?" if outage.lost is None else number(outage.lost)
    title = known_title(outage.fault) or outage.fault
    return title, outage.chapter or "", outage_text, lost_commits, _moment(outage.at)


def _challenge_row(challenge: ChallengeEntry) -> tuple[str, ...]:
    solved = tr("yes") if challenge.solved else tr("no")
    elapsed = "" if challenge.seconds is None else duration(challenge.seconds)
    outage = "" if challenge.outage_seconds is None else duration(challenge.outage_seconds)
    lost_commits = "" if challenge.lost is None else number(challenge.lost)
    return challenge.name, solved, elapsed, _count(challenge.hints), outage, lost_commits, _moment(challenge.at)


def calibration_text(calibration: Calibration) -> str:
    """Describe how accurate the trainee's predictions were.

    Args:
        calibration: The counts of right and wrong answers, with at least one answer.

    Returns:
        Translated sentences with the share of right predictions and, if there were any about durations, their accuracy.
    """
    right = calibration.right
    answers = calibration.answers
    share = round(100 * calibration.right / calibration.answers)
    text = tr("Right predictions: {right} of {answers} ({share} %).", right=right, answers=answers, share=share)
    if durations := calibration.durations:
        right = calibration.durations_right
        text += tr(
            " Predicted durations that were right: {durations_right} of {durations}",
            durations_right=right,
            durations=durations,
        )
        if calibration.off_seconds is not None:
            text += tr("; the others were off by {off} (median)", off=duration(calibration.off_seconds))
        text += "."
    return text


def _count(value: int) -> str:
    """Format a number; zero is left blank."""
    return number(value) if value else ""


def _moment(at: datetime.datetime | None) -> str:
    return f"{at.astimezone():%Y-%m-%d %H:%M %Z}" if at else ""
