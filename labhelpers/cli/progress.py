"""``workshop progress``: what the trainee's ledger adds up to."""

from __future__ import annotations

import datetime
from typing import TYPE_CHECKING

import click

from labhelpers.cli.help_format import command_help
from labhelpers.cli.options import json_option, lab_option
from labhelpers.cli.printing import print_table
from labhelpers.common import json_output
from labhelpers.common.i18n import duration, number, tr

if TYPE_CHECKING:
    from labhelpers.lab.progress_log import ChallengeEntry, OutageEntry
    from labhelpers.trainer.progress_summary import Calibration, ChapterTally, Tally

SHOWN_OUTAGES = 20
"""So many of the latest outages are shown; ``--json`` has all."""


@click.command(
    help=command_help(
        tr("Show what you have done and how good your predictions were."),
        tr(
            "The lab's directory has a ledger, `ledger.jsonl`. It holds your answers to the course's questions, "
            "checks, hints, solutions, challenges and the measured outages, from JupyterLab and from `check` in a "
            "terminal. Neither what you type nor what a batch does is recorded."
        ),
        tr("It stays on this machine, and is removed with the lab."),
        examples={"progress": ""},
    )
)
@lab_option
@json_option
def progress(lab: str, as_json: bool) -> None:
    import msgspec

    from labhelpers.common.errors import LabNotFoundError
    from labhelpers.common.paths import LabPaths
    from labhelpers.lab import progress_log
    from labhelpers.trainer.progress_summary import tally

    paths = LabPaths(lab)
    if not paths.exists:
        raise LabNotFoundError(lab)
    lines = progress_log.read(paths)
    counted = tally(lines)
    if as_json:
        json_output.print_document({"lab": lab, **msgspec.to_builtins(counted)})
    elif not lines:
        click.echo(tr("Nothing yet. Open a chapter in JupyterLab, answer its questions and run its checks."))
    else:
        _print(counted)


def _print(counted: Tally) -> None:
    print_table(
        (tr("Chapter"), tr("Checks"), tr("Hints"), "Solutions", tr("Right answers"), tr("Wrong answers"), tr("Last")),
        map(_chapter_row, counted.chapters),
        right=(1, 2, 3, 4, 5),
    )
    if counted.calibration.answers:
        click.echo(f"\n{calibration_text(counted.calibration)}")
    if counted.outages:
        click.echo()
        print_table(
            (tr("Outage"), tr("Chapter"), tr("Clients waited"), tr("Commits lost"), tr("When")),
            map(_outage_row, counted.outages[-SHOWN_OUTAGES:]),
            right=(2, 3),
        )
    if counted.challenges:
        click.echo()
        print_table(
            (tr("Challenge"), tr("Solved"), tr("Time"), tr("Hints"),
             tr("Clients waited"), tr("Commits lost"), tr("When")),
            map(_challenge_row, counted.challenges),
            right=(2, 3, 4, 5),
        )  # fmt: skip
    for shift in counted.shifts:
        points = tr("Points: {points} of {most}.", points=shift.points, most=shift.most)
        click.echo(f"\n{tr('On call')}, {_moment(shift.at)}. {points}")


def _chapter_row(of: ChapterTally) -> tuple[str, ...]:
    counts = map(_count, (of.hints, of.solutions, of.right, of.wrong))
    return of.chapter, f"{of.passed}/{of.checks}", *counts, _moment(of.last)


def _outage_row(outage: OutageEntry) -> tuple[str, ...]:
    from labhelpers.recording.findings import known_title

    waited = tr("not over") if outage.seconds is None else duration(outage.seconds)
    lost = "?" if outage.lost is None else number(outage.lost)
    return known_title(outage.fault) or outage.fault, outage.chapter or "", waited, lost, _moment(outage.at)


def _challenge_row(challenge: ChallengeEntry) -> tuple[str, ...]:
    solved = tr("yes") if challenge.solved else tr("no")
    took, waited = (
        "" if seconds is None else duration(seconds) for seconds in (challenge.seconds, challenge.outage_seconds)
    )
    lost = "" if challenge.lost is None else number(challenge.lost)
    return challenge.name, solved, took, _count(challenge.hints), waited, lost, _moment(challenge.at)


def calibration_text(of: Calibration) -> str:
    """How good the predictions were, in words."""
    share = round(100 * of.right / of.answers)
    said = tr("Right predictions: {right} of {answers} ({share} %).", right=of.right, answers=of.answers, share=share)
    if of.durations:
        said += tr(
            " For durations: {durations_right} of {durations}",
            durations_right=of.durations_right,
            durations=of.durations,
        )
        if of.off_seconds is not None:
            off = duration(of.off_seconds)
            said += tr("; the others were off by {off} (median)", off=off)
        said += "."
    return said


def _count(value: int) -> str:
    """The number, or nothing for zero."""
    return number(value) if value else ""


def _moment(at: datetime.datetime | None) -> str:
    return f"{at.astimezone():%Y-%m-%d %H:%M}" if at else ""
