"""``workshop class run``: runs a batch on every machine of a class, and writes one report."""

from __future__ import annotations

import time
from collections.abc import Mapping
from contextlib import closing
from typing import TYPE_CHECKING

import click

from labhelpers.cli.class_options import class_option, host_steps, hosts_option, log_line, print_problems
from labhelpers.cli.help_format import command_help
from labhelpers.cli.options import chapters_argument, language_option
from labhelpers.cli.printing import print_table
from labhelpers.common.i18n import Language, duration, language, tr
from labhelpers.trainer.classroom.current_inventory import class_command

if TYPE_CHECKING:
    from labhelpers.trainer.batch.statistics import Summary
    from labhelpers.trainer.classroom.batches import Batch, BatchState
    from labhelpers.trainer.classroom.inventory import Classroom

POLL_SECONDS = 10

UNREACHABLE_TIMEOUT_SECONDS = 180
"""Seconds to wait for an unreachable machine after the last running batch was observed.

The machine may only be under load, or the network down for a moment.
"""


@click.command(
    help=command_help(
        tr("Run chapters as a batch on each machine, and write one report."),
        tr(
            "The batches run on the machines themselves, so a lost connection or Ctrl-C here does not stop them. "
            "--resume looks at them again, and continues those that were interrupted."
        ),
        examples={
            "class run 06 07": "",
            "class run 06 07 --repeat 20": tr("twenty runs on each machine"),
            "class run --resume": tr("the last one, continued"),
        },
    )
)
@class_option
@hosts_option
@chapters_argument
@language_option
@click.option(
    "--repeat", type=click.IntRange(min=1), default=1, metavar="N", help=tr("Run everything N times on each machine.")
)
@click.option("--resume", is_flag=True, help=tr("Look at the last batch again, and continue what was interrupted."))
def run(
    classroom: Classroom,
    seats: list[str],
    chapters: tuple[str, ...],
    spoken: Language | None,
    repeat: int,
    resume: bool,
) -> int:
    from labhelpers.course.authoring.chapter_index import chapter_files, choose
    from labhelpers.trainer.classroom import batches

    if resume:
        if chapters or seats or spoken or repeat > 1:
            raise click.UsageError(tr("--resume keeps what was asked of the last batch; leave out the rest."))
        batch = batches.last_batch(classroom)
    else:
        choose(chapters, chapter_files())  # names an unknown one before anything is started
        batch = batches.new_batch(classroom, seats, chapters, repeat, spoken or language())
    try:
        problems = _run_batch(classroom, batch)
    except KeyboardInterrupt:
        resume_hint = class_command("run --resume")
        click.echo(tr("\nThe batches go on without this command. Look at them again: {again}", again=resume_hint))
        return 130
    summary = batches.class_summary(classroom, batch)
    _print(summary)
    click.echo(tr("Report: {report}", report=batch.local_directory(classroom) / "summary.html"))
    exit_status = print_problems(problems)
    if problems:
        click.echo(tr("Continue it: {resumed}", resumed=class_command("run --resume")))
    return exit_status or (0 if summary.passed else 1)


def _run_batch(classroom: Classroom, batch: Batch) -> dict[str, str]:
    """Start the batch everywhere, await its end and fetch the reports. Returns the problems, by machine."""
    from labhelpers.trainer.classroom import batches

    with host_steps(batch.seats, "start_batch.yml") as report:
        start_results = batches.start(classroom, batch, report)
    problems = {name: answer.problem for name, answer in start_results.items() if not answer.ok}
    running_hosts = [name for name in batch.seats if name not in problems]
    if running_hosts:
        problems |= _follow(classroom, batch, running_hosts)
        collect_results = batches.collect(classroom, batch, running_hosts)
        problems |= {name: answer.problem for name, answer in collect_results.items() if not answer.ok}
    return problems


def _follow(classroom: Classroom, batch: Batch, names: list[str]) -> Mapping[str, str]:
    """Wait until no batch runs any more, and return the problems of the machines that have no result.

    An unreachable machine is awaited while another one still runs, and for ``UNREACHABLE_TIMEOUT_SECONDS`` more.
    """
    from labhelpers.trainer.classroom import batches
    from labhelpers.trainer.classroom.status import Lookout

    started_at = last_active_at = time.monotonic()
    last_line = ""
    with closing(Lookout(classroom.chosen(names))) as monitor:
        while True:
            states = batches.states(monitor, batch)
            line = ", ".join(f"{name} {_progress_text(state)}" for name, state in states.items())
            if line != last_line:
                log_line(started_at, line)
                last_line = line
            reachable_states = [state for state in states.values() if isinstance(state, batches.BatchState)]
            if any(state.active for state in reachable_states):
                last_active_at = time.monotonic()
            elif (
                len(reachable_states) == len(states) or time.monotonic() - last_active_at > UNREACHABLE_TIMEOUT_SECONDS
            ):
                return {
                    name: problem
                    for name, state in states.items()
                    if (problem := state if isinstance(state, str) else state.problem)
                }
            time.sleep(POLL_SECONDS)


def _progress_text(state: BatchState | str) -> str:
    return "?" if isinstance(state, str) else str(state.chapters)


def _print(summary: Summary) -> None:
    passed_count = sum(run.passed for run in summary.runs)
    click.echo(tr("{passed} of {planned} runs passed.", passed=passed_count, planned=summary.planned))
    if summary.causes:
        print_table(
            (tr("Failures"), tr("Chapter"), tr("Cause")),
            [(str(cause.count), cause.chapter, cause.reason or cause.step) for cause in summary.causes],
            right=(0,),
        )
    if summary.outages:
        print_table(
            (tr("Outage"), tr("Chapter"), tr("Measured"), tr("Median"), "95 %"),
            [
                (
                    f"{outage.title} ({outage.name})",
                    outage.chapter,
                    str(outage.count),
                    duration(outage.median),
                    duration(outage.percentile_95),
                )
                for outage in summary.outages
            ],
            right=(2, 3, 4),
        )
