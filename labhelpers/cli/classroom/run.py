"""``workshop class run``: runs a batch on every machine of a class, and writes one report."""

from __future__ import annotations

import time
from collections.abc import Mapping
from contextlib import closing
from typing import TYPE_CHECKING

import click

from labhelpers.cli.classroom.common import (
    class_option,
    host_steps,
    hosts_option,
    log_line,
    print_problems,
    problems_of,
)
from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import chapters_argument, language_option
from labhelpers.cli.printing import print_table
from labhelpers.common import i18n
from labhelpers.common.i18n import Language, duration, tr
from labhelpers.course.authoring.catalogue import chapter_files, choose
from labhelpers.trainer.classroom.suggestions import class_command

if TYPE_CHECKING:
    from labhelpers.trainer.batch.statistics import OutageStatistics, Summary
    from labhelpers.trainer.classroom.batch import Batch, BatchState
    from labhelpers.trainer.classroom.inventory import Classroom

POLL_SECONDS = 10

UNREACHABLE_TIMEOUT_SECONDS = 180
"""Seconds to wait for an unreachable machine after the last running batch was observed.

The machine may only be under load, or the network down for a moment.
"""


@workshop_command(
    tr("Run chapters as a batch on each machine, and write one report."),
    tr(
        "The batches run on the machines themselves, so a lost connection or Ctrl-C here does not stop them. --resume "
        "follows them again, and continues those that were interrupted."
    ),
    examples={
        "class run 06 07": "",
        "class run 06 07 --repeat 20": tr("twenty runs on each machine"),
        "class run --resume": tr("resume the last batch"),
    },
)
@class_option
@hosts_option
@chapters_argument
@language_option
@click.option(
    "--repeat", type=click.IntRange(min=1), default=1, metavar="N", help=tr("Run everything N times on each machine.")
)
@click.option(
    "--resume", is_flag=True, help=tr("Reattach to the last batch, and continue the runs that were interrupted.")
)
def run(
    classroom: Classroom,
    hosts: list[str],
    chapters: tuple[str, ...],
    language: Language | None,
    repeat: int,
    resume: bool,
) -> int:
    from labhelpers.trainer.classroom import batch as classroom_batch

    if resume:
        if chapters or hosts or language or repeat > 1:
            raise click.UsageError(
                tr("--resume reuses the chapters and options of the last batch; do not give them again.")
            )
        batch = classroom_batch.last_batch(classroom)
    else:
        choose(chapters, chapter_files())  # names an unknown one before anything is started
        batch = classroom_batch.new_batch(classroom, hosts, chapters, repeat, language or i18n.language())
    resume_hint = class_command("run --resume")
    try:
        problems = _run_batch(classroom, batch)
    except KeyboardInterrupt:
        click.echo(tr("\nThe batches continue in the background. To follow them again: {again}", again=resume_hint))
        return 130
    summary = classroom_batch.class_summary(classroom, batch)
    _print(summary)
    click.echo(tr("Report: {report}", report=batch.local_directory(classroom) / "summary.html"))
    exit_status = print_problems(problems)
    if problems:
        click.echo(tr("Continue it: {resumed}", resumed=resume_hint))
    return exit_status or (0 if summary.passed else 1)


def _run_batch(classroom: Classroom, batch: Batch) -> dict[str, str]:
    """Start the batch everywhere, await its end and fetch the reports. Returns the problems, by machine."""
    from labhelpers.trainer.classroom import batch as classroom_batch

    with host_steps(batch.hosts, "start_batch.yml") as report:
        problems = problems_of(classroom_batch.start(classroom, batch, report))
    running_hosts = [name for name in batch.hosts if name not in problems]
    if running_hosts:
        problems |= _follow(classroom, batch, running_hosts)
        problems |= problems_of(classroom_batch.collect(classroom, batch, running_hosts))
    return problems


def _follow(classroom: Classroom, batch: Batch, names: list[str]) -> Mapping[str, str]:
    """Wait until no batch runs any more, and return the problems of the machines that have no result.

    An unreachable machine is awaited while another one still runs, and for ``UNREACHABLE_TIMEOUT_SECONDS`` more.
    """
    from labhelpers.trainer.classroom import batch as classroom_batch
    from labhelpers.trainer.classroom.status import HostConnections

    started_at = last_active_at = time.monotonic()
    last_line = ""
    with closing(HostConnections(classroom.chosen(names))) as connections:
        while True:
            states = classroom_batch.states(connections, batch)
            line = ", ".join(f"{name} {_progress_text(state)}" for name, state in states.items())
            if line != last_line:
                log_line(started_at, line)
                last_line = line
            reachable = [state for state in states.values() if isinstance(state, classroom_batch.BatchState)]
            if any(state.active for state in reachable):
                last_active_at = time.monotonic()
            elif len(reachable) == len(states) or time.monotonic() - last_active_at > UNREACHABLE_TIMEOUT_SECONDS:
                problems = {name: state if isinstance(state, str) else state.problem for name, state in states.items()}
                return {name: problem for name, problem in problems.items() if problem}
            time.sleep(POLL_SECONDS)


def _progress_text(state: BatchState | str) -> str:
    return "?" if isinstance(state, str) else str(state.chapters)


def _print(summary: Summary) -> None:
    passed_count = sum(run.passed for run in summary.runs)
    click.echo(tr("{passed} of {planned} runs passed.", passed=passed_count, planned=summary.planned))
    if summary.causes:
        causes = [(str(cause.count), cause.chapter, cause.reason or cause.step) for cause in summary.causes]
        print_table((tr("Failures"), tr("Chapter"), tr("Cause")), causes, right=(0,))
    if summary.outages:
        headings = (tr("Outage"), tr("Chapter"), tr("Measured"), tr("Median"), "95 %")
        print_table(headings, map(_outage_row, summary.outages), right=(2, 3, 4))


def _outage_row(outage: OutageStatistics) -> tuple[str, ...]:
    durations = map(duration, (outage.median, outage.percentile_95))
    return f"{outage.title} ({outage.name})", outage.chapter, str(outage.count), *durations
