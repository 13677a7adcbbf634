"""``workshop class fetch`` and ``return``: copy a trainee's lab to the trainer's machine, and send it back."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from labhelpers.cli.class_options_and_output import (
    class_option,
    complete_hosts,
    host_steps,
    print_answers,
    print_problems,
)
from labhelpers.cli.command_decorator import workshop_command
from labhelpers.cli.options import lab_option
from labhelpers.cli.printing import steps
from labhelpers.common.errors import WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.trainer.classroom.suggested_class_commands import inventory_option

if TYPE_CHECKING:
    from labhelpers.trainer.classroom.read_ansible_inventory import Classroom

host_argument = click.argument(
    "host", metavar="HOST", shell_complete=complete_hosts, help=tr("A machine of the class, such as ada.")
)


@workshop_command(
    tr("Open a trainee's lab here, as it stands."),
    tr(
        "The lab is copied as a snapshot and replaces your own, which `class return` restores. The trainee's "
        "lab keeps running."
    ),
    examples={"class fetch ada": "", "class return ada": tr("send it back, repaired")},
)
@class_option
@lab_option
@host_argument
def fetch(classroom: Classroom, host: str, lab: str) -> int:

    from labhelpers.lab.lab import open_lab
    from labhelpers.trainer.classroom import fetch_and_return_lab

    local_lab = open_lab(lab)
    with host_steps([host], "give_lab.yml") as host_report:
        answer, file = fetch_and_return_lab.fetch(classroom, host, host_report)
    if not answer.ok:
        return print_problems({host: answer.problem})
    try:
        with steps() as report:
            fetch_and_return_lab.open_here(classroom, local_lab, host, file, report)
    except WaitTimeoutError as problem:
        if fetch_and_return_lab.guest(classroom, local_lab) is None:
            raise  # the trainer's own lab could not be kept, and is still here
        click.echo(tr("It is as broken here as it was there: {problem}", problem=problem))
    guest = fetch_and_return_lab.guest(classroom, local_lab)
    assert guest is not None
    message = tr(
        "The lab of {host} stands here now; yours is kept. Look at it: {look}\nOnce it is repaired: {back}\n"
        "If there is nothing to return: {own}",
        host=host,
        look=command_hint("status", lab),
        back=command_hint(f"class return {host}{inventory_option()}", lab),
        own=command_hint(f"goto {guest.own}", lab),
    )
    click.echo(message)
    return 0


@workshop_command(
    tr("Send a lab that was fetched back to its trainee."),
    tr("An automatic snapshot of the trainee's lab is taken first."),
    examples={"class return ada": ""},
    name="return",
)
@class_option
@lab_option
@host_argument
def return_(classroom: Classroom, host: str, lab: str) -> int:
    from labhelpers.lab.lab import open_lab
    from labhelpers.trainer.classroom import fetch_and_return_lab

    classroom.chosen([host])
    local_lab = open_lab(lab)
    fetch_and_return_lab.require_guest(classroom, local_lab, host)
    remote_snapshots = fetch_and_return_lab.snapshots_there(classroom, host)
    if not remote_snapshots.ok:
        return print_problems({host: remote_snapshots.problem})
    with steps() as report:
        file = fetch_and_return_lab.pack(classroom, local_lab, host, remote_snapshots, report)
    with host_steps([host], "take_lab.yml") as host_report:
        answer = fetch_and_return_lab.give_back(classroom, host, file, host_report)
    exit_status = print_answers({host: answer})
    if answer.ok:
        with steps() as report:
            result = fetch_and_return_lab.restore_own_state(classroom, local_lab, report)
        click.echo(result.describe())
    return exit_status
