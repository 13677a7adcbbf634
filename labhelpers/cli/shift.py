"""``workshop shift``: begins an on-call shift, or sends the trainee's actions to a running one."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import lab_option, seed_option, warn_if_unfinished
from labhelpers.cli.printing import steps
from labhelpers.common.i18n import tr


def complete_causes(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
    """Complete the cause of an alert in a shell."""
    from labhelpers.course.oncall.scenarios import CAUSES

    return [cause for cause in CAUSES if cause.startswith(incomplete)]


def shift_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that define a shift, for one trainee or for a class.

    Args:
        command: The command's function, which receives ``minutes``, ``seed``, ``chapters``, ``exam`` and
            ``real_time``.
    """
    for option in (
        click.option("--real-time", is_flag=True, help=tr("Keep quiet periods of several minutes between the alerts.")),
        click.option("--exam", is_flag=True, help=tr("No hints, no heal and no goto.")),
        click.option(
            "--chapters",
            metavar="LIST",
            help=tr(
                "Use only the faults of these chapters, such as 03-09,11. Default: the chapters done; for a class, "
                "those of the three-day path."
            ),
        ),
        seed_option,
        click.option(
            "--minutes",
            metavar="N",
            type=click.IntRange(3, 120),
            help=tr("The shift's maximum length in minutes. Default: 45, or less with few chapters."),
        ),
    ):
        command = option(command)
    return command


@workshop_command(
    tr("Be on call: answer the pager, find the cause, repair it."),
    tr(
        "A snapshot is taken first. A shop writes continuously, and one fault follows another. The shift "
        "continues if you close the terminal; the same command returns to it."
    ),
    tr("During a shift, the commands that you type on the nodes are recorded for its report."),
    examples={
        "shift": tr("begin one, or return to it"),
        "shift --exam --seed 7": tr("an exam that can be repeated"),
        "shift --cause network": tr("name the cause"),
        "shift --give-up": tr("give up and restore the lab"),
    },
)
@lab_option
@shift_options
@click.option("--no-wait", is_flag=True, help=tr("Show the alerts so far, and exit."))
@click.option("--ack", "action", flag_value="ack", help=tr("Acknowledge the current alert."))
@click.option("--cause", metavar="WORD", shell_complete=complete_causes, help=tr("Name the cause of the alert."))
@click.option("--hint", "action", flag_value="hint", help=tr("Give the next hint."))
@click.option(
    "--next", "action", flag_value="next", help=tr("Leave the current alert unresolved, and get the next one.")
)
@click.option("--report", "action", flag_value="report", help=tr("Show the last shift again."))
@click.option("--give-up", "action", flag_value="give-up", help=tr("Return the lab to its state before the shift."))
def shift(
    lab: str,
    no_wait: bool,
    cause: str | None,
    action: str | None,
    minutes: int | None,
    seed: int | None,
    chapters: str | None,
    exam: bool,
    real_time: bool,
) -> None:
    from labhelpers.course.oncall import commands, schedule
    from labhelpers.lab import exam as lab_exam
    from labhelpers.lab.lab import open_lab

    chapter_numbers = schedule.chapters_in(chapters) if chapters else None
    opened_lab = open_lab(lab)
    paths = opened_lab.paths
    warn_if_unfinished(lab)
    if cause is not None:
        click.echo(commands.name_cause(paths, cause))
    if action == "hint":
        click.echo(commands.hint(paths))
    elif action == "report":
        commands.listen(paths, click.echo, wait=False)
    elif action == "give-up":
        with steps() as progress:
            result = commands.give_up(opened_lab, progress=progress)
        click.echo(result.describe())
    elif action:
        (commands.skip if action == "next" else commands.acknowledge)(paths)
        click.echo(tr("Noted."))
    elif cause is None:
        if minutes or chapters or exam or real_time or seed is not None or not (no_wait or commands.has_news(paths)):
            with steps() as progress:
                commands.begin(
                    opened_lab, minutes, seed, chapter_numbers, exam=exam, real_time=real_time, progress=progress
                )
        try:
            commands.listen(paths, click.echo, wait=not no_wait)
        except KeyboardInterrupt:
            click.echo(f"\n{lab_exam.reminder()}")
