"""Options, progress display and result tables that the commands of ``workshop class`` share."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from labhelpers.cli.printing import print_table
from labhelpers.common.errors import printable
from labhelpers.common.i18n import LazyText, duration, tr
from labhelpers.trainer.classroom.suggestions import CLASS_FILE, VARIABLE, select

if TYPE_CHECKING:
    from labhelpers.trainer.classroom.inventory import Classroom
    from labhelpers.trainer.classroom.playbook import HostProgressCallback, HostResult

ALL = "all"

STEPS = {
    "Install git": LazyText("Installing git"),
    "Copy the course": LazyText("Copying the course"),
    "Unpack the course": LazyText("Unpacking the course"),
    "Copy your chapters": LazyText("Copying your chapters"),
    "Unpack your chapters": LazyText("Unpacking your chapters"),
    "See whether the image is needed": LazyText("Inspecting the image"),
    "Copy the image": LazyText("Copying the image"),
    "Unpack the image": LazyText("Unpacking the image"),
    "Install the course": LazyText("Installing the course"),
    "Start the lab": LazyText("Starting the lab"),
    "Start JupyterLab": LazyText("Starting JupyterLab"),
    "Install Caddy": LazyText("Installing Caddy"),
    "Create the gateway's key": LazyText("Creating the gateway's key"),
    "Look for JupyterLab": LazyText("Looking for JupyterLab"),
    "Copy the token": LazyText("Copying the token"),
    "Authorise the gateway": LazyText("Authorising the gateway"),
    "Copy the gateway's files": LazyText("Copying the gateway's files"),
    "Describe the tunnels": LazyText("Configuring the tunnels"),
    "Configure Caddy": LazyText("Configuring Caddy"),
    "Start Caddy and the tunnels": LazyText("Starting Caddy and the tunnels"),
    "Fetch the CA's certificate": LazyText("Fetching the CA's certificate"),
    "Try the links": LazyText("Testing the links"),
    "Close the link": LazyText("Closing the link"),
}
"""The translated labels of the playbooks' tasks."""


def _read_inventory(ctx: click.Context, param: click.Parameter, value: Path) -> Classroom:
    from labhelpers.trainer.classroom.inventory import read_class

    select(value)
    return read_class(value)


def _complete_hosts(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
    """Complete a comma-separated list of the class's machines in a shell."""
    classroom = ctx.params.get("classroom")  # None: unreadable, and completion can't show an error
    names = [host.name for host in classroom.hosts] if classroom else []
    prefix, comma, _ = incomplete.rpartition(",")
    candidates = (f"{prefix}{comma}{name}" for name in ([] if comma else [ALL]) + names)
    return [name for name in candidates if name.startswith(incomplete)]


class_option = click.option(
    "-i",
    "--inventory",
    "classroom",
    metavar="FILE",
    type=click.Path(path_type=Path),
    envvar=VARIABLE,
    default=CLASS_FILE,
    show_default=True,
    callback=_read_inventory,
    help=tr("The class's machines: an Ansible inventory."),
)
"""Adds ``--inventory FILE``; the command receives the parsed inventory as ``classroom``."""


def _parse_hosts(ctx: click.Context, param: click.Parameter, value: str | None) -> list[str]:
    """Split a list such as ``ada,bob`` into names; an empty result means all machines.

    An empty value is refused: it may come from a script's variable that was not set.
    """
    if value is None or value == ALL:
        return []
    names = [name.strip() for name in value.split(",") if name.strip()]
    if not names:
        raise click.BadParameter(tr("Name a machine, or all."))
    return names


_HOST_LIST: dict[str, Any] = {"callback": _parse_hosts, "shell_complete": _complete_hosts}
hosts_option = click.option(
    "--only", "hosts", metavar="HOSTS", help=tr("Only these machines, such as ada,bob."), **_HOST_LIST
)


def hosts_argument(*, required: bool = True) -> Callable[[Callable[..., Any]], Any]:
    """Return a decorator that adds the argument ``HOSTS``: comma-separated names of machines, or ``all``.

    Args:
        required: False if the argument may be omitted, which selects all machines.

    Returns:
        The decorator. The command receives a list of names, which is empty for all machines.
    """
    help_text = tr("Machines of the class, such as ada or ada,bob; or all.")
    metavar = "HOSTS" if required else "[HOSTS]"
    return click.argument("hosts", metavar=metavar, required=required, help=help_text, **_HOST_LIST)


@contextmanager
def host_steps(names: Sequence[str], playbook: str) -> Iterator[HostProgressCallback]:
    """Show a playbook's progress: a bar for each machine on a terminal, otherwise a line for each step.

    Args:
        names: The machines on which the playbook runs.
        playbook: The playbook's file name, such as ``setup.yml``.

    Yields:
        The callback to which the playbook reports each machine's steps.
    """
    if not sys.stderr.isatty():
        yield log_steps()
        return

    from rich.console import Console
    from rich.progress import BarColumn, Progress, TextColumn, TimeElapsedColumn

    from labhelpers.trainer.classroom.playbook import task_count

    step_count = task_count(playbook)
    name_column, step_column = (
        TextColumn(text, markup=False) for text in ("{task.description}", "{task.fields[step]}")
    )
    columns = (name_column, BarColumn(), TimeElapsedColumn(), step_column)
    with Progress(*columns, console=Console(stderr=True), transient=True) as progress:
        bars = {name: progress.add_task(name, total=step_count, step="") for name in names}
        started_hosts: set[str] = set()

        def advance(host: str, step: str) -> None:
            if not step:
                progress.stop_task(bars[host])
                progress.update(bars[host], step=tr("failed"))
                return
            progress.update(bars[host], step=_step_label(step), advance=1 if host in started_hosts else 0)
            started_hosts.add(host)

        yield advance


def log_steps() -> HostProgressCallback:
    """Return a callback that prints a line for each step of each machine."""
    started = time.monotonic()

    def log_step(host: str, step: str) -> None:
        if step:
            log_line(started, f"{host}: {_step_label(step)}")

    return log_step


def log_line(started_at: float, text: str) -> None:
    """Print a line on stderr, prefixed with the elapsed time.

    Args:
        started_at: The start of the work, in seconds of ``time.monotonic()``.
    """
    click.echo(f"{duration(time.monotonic() - started_at):>10}  {text}", err=True)


def _step_label(step: str) -> str:
    return str(STEPS.get(step, step))


def print_answers(answers: Mapping[str, HostResult]) -> int:
    """Print a table of each machine's last line of output, then the machines that failed and why.

    Args:
        answers: The result of a playbook, by machine name.

    Returns:
        The exit status: 1 if a machine failed, else 0.
    """
    rows = [(name, (answer.text.splitlines() or [tr("done")])[-1]) for name, answer in answers.items() if answer.ok]
    if rows:
        print_table((tr("Machine"), tr("Answer")), rows)
    return print_problems(problems_of(answers))


def problems_of(answers: Mapping[str, HostResult]) -> dict[str, str]:
    """Return why each machine failed, by name, given the result of a playbook."""
    return {name: answer.problem for name, answer in answers.items() if not answer.ok}


def print_problems(problems: Mapping[str, str]) -> int:
    """Print on stderr the machines that failed, and why.

    Args:
        problems: The reason for the failure, by machine name.

    Returns:
        The exit status: 1 if there is a problem, else 0.
    """
    for name, problem in problems.items():
        click.echo(printable(f"workshop: {name}: {problem}"), err=True)
    return 1 if problems else 0
