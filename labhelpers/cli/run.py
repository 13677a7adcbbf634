"""``workshop run``: executes the course's notebooks as a batch, and writes a report."""

from __future__ import annotations

import datetime
import os
import sys
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.lab import ensure_up
from labhelpers.cli.options import DIRECTORY, chapters_argument, lab_option, language_option, postgres_option
from labhelpers.cli.printing import host_path
from labhelpers.cli.selection import path_option, warn_left_out
from labhelpers.common import i18n
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import Language, duration, tr
from labhelpers.common.suggested_commands import program, selecting
from labhelpers.course.authoring.catalogue import (
    PATHS,
    chapter_files,
    choose,
    foundations,
    own_folder,
    read_valid_chapters,
    select_chapters,
)
from labhelpers.lab.edition import (
    EDITIONS,
    Edition,
    lab_edition,
)

if TYPE_CHECKING:
    from labhelpers.course.execution.results import RunRecord
    from labhelpers.trainer.batch.resume import RunRequest

LAST = "\0last"
"""The value of ``--resume`` without a directory."""


@workshop_command(
    tr("Run the course as a batch, and write a report."),
    tr(
        "CHAPTER is a number (05); without one, the whole course is run. An automatic snapshot is taken "
        "first. The lab is then put into the state that each chapter starts from. A chapter that builds on a "
        "failed one starts from a checkpoint, or is skipped if there is none. The exit status is 0 only if "
        "every chapter passed, except those that need a newer PostgreSQL."
    ),
    examples={
        "run": tr("the whole course"),
        "run 03 04 --language fr": "",
        "run --path two-hours": "",
        "run 07 -p ttl 60": tr("with another setting"),
        "run 07 -p ttl 20 -p ttl 60": tr("compare two values"),
        "run 06 07 --repeat 20": tr("twenty runs and their summary"),
        "run --resume": tr("continue after an interruption"),
    },
)
@lab_option
@postgres_option
@chapters_argument
@path_option
@language_option
@click.option(
    "--output",
    type=DIRECTORY,
    help=tr("Where the executed notebooks and the report go. Default: runs/DATE, in your folder."),
)
@click.option(
    "-p",
    "parameters",
    nargs=2,
    multiple=True,
    metavar="NAME VALUE",
    help=tr(
        "A parameter of the notebooks: ttl, pace (06, 07, 11 to 17), target (06), or one that a chapter of your "
        "own declares. Repeat a name to run each of its values, in every combination with the values of other "
        "parameters."
    ),
)
@click.option(
    "--repeat",
    type=click.IntRange(min=1),
    default=1,
    metavar="N",
    help=tr("Run everything N times, and summarise the runs."),
)
@click.option(
    "--resume",
    "resumed_run",
    is_flag=False,
    flag_value=LAST,
    metavar="[DIR]",
    help=tr("Continue the run in DIR, or the last one that was interrupted. What passed is not run again."),
)
def run(
    lab: str,
    edition: Edition | None,
    chapters: tuple[str, ...],
    path: str | None,
    language: Language | None,
    output: Path | None,
    parameters: tuple[tuple[str, str], ...],
    repeat: int,
    resumed_run: str | None,
) -> None:
    from labhelpers.course.validation import select_usable
    from labhelpers.trainer.batch import resume
    from labhelpers.trainer.batch.parameters import parse_parameters, require_known

    if resumed_run is not None:
        _reject_options_with_resume(click.get_current_context())
        directory = (
            resume.last_unfinished(own_folder() / "runs") if resumed_run == LAST else Path(resumed_run).resolve()
        )
        request = resume.read_request(directory)
        resume.require_something_to_do(request, directory)
    else:
        edition = lab_edition(lab, edition)
        selected, errors = select_usable((*PATHS[path], *chapters) if path else chapters, edition=edition)
        warn_left_out(errors)
        names = tuple(chapter.name for chapter in selected)
        fixed, sweep = parse_parameters(parameters)
        request = resume.RunRequest(lab, language or i18n.language(), names, fixed, repeat, edition.name, sweep)
        require_known(request.runs, selected)
        directory = fresh_directory(output)
    os.environ["WORKSHOP_LANGUAGE"] = request.language
    with resume.held(directory), selecting(request.lab):
        if resumed_run is None:
            resume.begin(request, directory)
        records = _run_request(request, directory)
    if resume.is_unfinished(request, directory):
        resume_hint = f"{program()} run --resume {directory}"  # without --lab, which the request file contains
        click.echo(tr("Continue it: {resumed}", resumed=resume_hint))
        sys.exit(130)
    sys.exit(0 if all(record.passed for record in records) else 1)


def _reject_options_with_resume(context: click.Context) -> None:
    """Reject options that conflict with ``--resume``."""
    names = ", ".join(
        parameter.opts[0] if isinstance(parameter, click.Option) else "CHAPTER"
        for parameter in context.command.params
        if parameter.name != "resumed_run"
        and context.get_parameter_source(str(parameter.name)) is click.core.ParameterSource.COMMANDLINE
    )
    if names:
        raise click.UsageError(tr("--resume keeps the options of the interrupted run; leave out {names}.", names=names))


def _run_request(request: RunRequest, directory: Path) -> list[RunRecord]:
    """Execute those of a request's runs that have not passed, until Ctrl-C. Return the records of all runs so far."""
    from labhelpers.course.chapters.loader import load_chapter
    from labhelpers.lab.nodes.host import require_root_without_terminal
    from labhelpers.trainer.batch import runner
    from labhelpers.trainer.batch.checkpoints import LabCheckpoints, NoCheckpoints
    from labhelpers.trainer.batch.parameters import parameters_text
    from labhelpers.trainer.batch.progress import watcher
    from labhelpers.trainer.batch.report import write_report, write_summary
    from labhelpers.trainer.batch.resume import SUMMARY_PAGE, is_interrupted, read_record
    from labhelpers.trainer.book.report_pages import ensure_chapter_pages

    edition = EDITIONS[request.edition]
    course, _ = read_valid_chapters(edition=edition)
    by_name = {chapter.name: chapter for chapter in select_chapters(request.chapters, edition=edition)[0]}
    selected_chapters = [(file, by_name[file.name]) for file in choose(request.chapters, chapter_files())]
    outputs = request.directories(directory)
    records = {output: record for output in outputs if (record := read_record(output))}
    has_summary = len(outputs) > 1
    if has_summary:
        click.echo(_plan_text(request))
    needs_lab = any(load_chapter(chapter.number).needs_lab for _, chapter in selected_chapters)
    if needs_lab:
        ensure_up(request.lab, edition)
        require_root_without_terminal()
    checkpoints: runner.Checkpoints = LabCheckpoints(request.lab) if needs_lab else NoCheckpoints()

    def save(record: RunRecord, output: Path) -> None:
        records[output] = record
        if has_summary:  # first, because after the last report there is nothing to resume
            write_summary(records, request, directory)
        ensure_chapter_pages(record, output)
        write_report(record, output)

    with suppress(KeyboardInterrupt):  # between two runs; the reports say what remains
        for number, (output, parameters) in enumerate(zip(outputs, request.runs, strict=True), start=1):
            previous_record = records.get(output)
            if previous_record and previous_record.passed and not is_interrupted(request, previous_record):
                continue
            if has_summary:
                position = tr("Run {number} of {count}", number=number, count=len(outputs))
                click.echo(f"\n{position} ({parameters_text(parameters)})" if parameters else f"\n{position}")
            with watcher() as progress_watcher:
                record = runner.run_batch(
                    selected_chapters,
                    foundations=foundations(course),
                    lab=request.lab,
                    language=request.language,
                    output=output,
                    parameters=parameters,
                    watcher=progress_watcher,
                    checkpoints=checkpoints,
                    after_each=partial(save, output=output),
                    earlier=previous_record,
                )
            _print_summary(record, output)
            if record.interrupted:
                break
    if has_summary and records:
        click.echo(f"{tr('Summary')}{tr(':')} {host_path(directory / SUMMARY_PAGE)}")
    return list(records.values())


def _plan_text(request: RunRequest) -> str:
    """Return the sentence that says how many runs a request makes, and why."""
    from labhelpers.trainer.batch.parameters import sweep_text

    factors = [sweep_text(request.sweep), f"--repeat {request.repeat}" if request.repeat > 1 else ""]
    return tr(
        "The batch has {count} runs ({factors}).", count=len(request.runs), factors=" × ".join(filter(None, factors))
    )


def fresh_directory(directory: Path | None) -> Path:
    """Create the output directory of a batch, and check that it is writable.

    Args:
        directory: The directory from ``--output``; None for a new ``runs/DATE`` in the user's folder.

    Returns:
        The directory's absolute path.

    Raises:
        LabError: The directory can't be created or written.
    """
    if directory is None:
        directory = own_folder() / "runs" / datetime.datetime.now().strftime("%Y-%m-%d_%H-%M-%S")
    try:
        directory.mkdir(parents=True, exist_ok=True)
        (directory / ".writable").touch()
        (directory / ".writable").unlink()
    except OSError as error:
        message = tr(
            "{wanted} can't be written ({reason}). Name another directory: --output DIR",
            wanted=directory,
            reason=error.strerror,
        )
        raise LabError(message) from None
    return directory.resolve()


def _print_summary(record: RunRecord, directory: Path) -> None:
    from rich.console import Console
    from rich.table import Table

    from labhelpers.course.execution.results import OUTCOMES
    from labhelpers.trainer.batch.report import counts

    table = Table(box=None, pad_edge=False, header_style="bold")
    table.add_column(tr("Chapter"))
    table.add_column(tr("Result"))
    table.add_column(tr("Cells"), justify="right")
    table.add_column(tr("Duration"), justify="right")
    for chapter in record.chapters:
        passed_count = sum(cell.outcome == "passed" for cell in chapter.cells)
        cells = f"{passed_count}/{len(chapter.cells)}" if chapter.cells else ""
        elapsed = duration(chapter.seconds) if chapter.started_at else ""
        table.add_row(f"{chapter.number} {chapter.title}", str(OUTCOMES[chapter.outcome]), cells, elapsed)
    console = Console(markup=False, highlight=False, emoji=False, soft_wrap=True)
    console.print()
    console.print(table)
    report = host_path(directory / "report.html")
    console.print(f"\n{counts(record)}, {duration(record.seconds)}. {tr('Report')}{tr(':')} {report}")
