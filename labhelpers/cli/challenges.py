"""``workshop challenge`` and ``case-study``: exercises in repairing a fault and in configuring the cluster."""

from __future__ import annotations

import sys
from functools import partial

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import lab_option, seed_option, warn_if_unfinished
from labhelpers.cli.printing import steps
from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import program


def complete_challenges(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
    """Complete the name of a challenge in a shell."""
    from labhelpers.course.challenges.catalogue import CHALLENGES

    return [name for name in CHALLENGES if name.startswith(incomplete)]


@workshop_command(
    tr("Find and repair a fault from its symptom."),
    tr(
        "A snapshot is taken first, and the lab is prepared if necessary. Find the cause and repair it; the challenge "
        "ends once the lab stays healthy. In JupyterLab the terminal stays free; elsewhere, work in another one. After "
        "an interruption, the same command continues it."
    ),
    examples={
        "challenge": tr("list them"),
        "challenge 06": tr("the symptoms of a chapter's challenges"),
        "challenge noon-reboot": tr("begin one"),
        "challenge --hint": tr("a hint for the current challenge"),
        "challenge --give-up": tr("give up and restore the lab"),
    },
)
@lab_option
@seed_option
@click.option(
    "--no-wait",
    is_flag=True,
    help=tr("Start the challenge and exit; `{program} challenge` resumes it.", program=program()),
)
@click.option("--hint", is_flag=True, help=tr("Give the next hint."))
@click.option("--status", is_flag=True, help=tr("Repeat the symptom, and say how long it has lasted."))
@click.option("--give-up", is_flag=True, help=tr("Return the lab to its state before the challenge."))
@click.argument(
    "name", required=False, shell_complete=complete_challenges, help=tr("The challenge's name, as in the list.")
)
def challenge(
    lab: str, seed: int | None, no_wait: bool, hint: bool, status: bool, give_up: bool, name: str | None
) -> int:
    from labhelpers.course.challenges.commands import answer
    from labhelpers.lab import progress
    from labhelpers.lab.lab import open_lab

    if sys.stdout.isatty():  # otherwise a program reads the output
        progress.begin()
    warn_if_unfinished(lab)
    run = partial(answer, lab, lambda: open_lab(lab), click.echo, steps=steps)
    return 0 if run(name=name, seed=seed, wait=not no_wait, hint=hint, status=status, give_up=give_up) else 1


@workshop_command(
    tr("Configure the cluster for a customer, and have it tested."),
    tr(
        "You choose the settings. The lab then injects three faults, and measures the outage and the lost "
        "commits. That takes up to five minutes."
    ),
    examples={
        "case-study 11": tr("what the customer asks"),
        "case-study 11 --test": tr("have your settings tested"),
        "case-study --reset": tr("undo your changes"),
    },
)
@lab_option
@click.option("--test", is_flag=True, help=tr("Inject three faults, and evaluate the result."))
@seed_option
@click.option("--reset", is_flag=True, help=tr("Undo your changes since the case study began."))
@click.argument("chapter", required=False, help=tr("A chapter's number; without it, the case studies are listed."))
def case_study(lab: str, test: bool, seed: int | None, reset: bool, chapter: str | None) -> int:
    from labhelpers.course.case_studies.runner import answer
    from labhelpers.lab.lab import open_lab

    return 0 if answer(lambda: open_lab(lab), click.echo, chapter, test=test, reset=reset, seed=seed) else 1
