"""What the commands of ``workshop class`` share: the inventory, the choice of machines, progress and answers."""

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
from labhelpers.trainer.classroom.selection import CLASS_FILE, VARIABLE, select

if TYPE_CHECKING:
    from labhelpers.trainer.classroom.ansible import HostProgressCallback, HostResult
    from labhelpers.trainer.classroom.inventory import Classroom

ALL = "all"

STEPS = {
    "Install git": LazyText("Installing git"),
    "Copy the course": LazyText("Copying the course"),
    "Unpack the course": LazyText("Unpacking the course"),
    "See whether the image is needed": LazyText("Looking at the image"),
    "Copy the image": LazyText("Copying the image"),
    "Unpack the image": LazyText("Unpacking the image"),
    "Install the course": LazyText("Installing the course"),
    "Start the lab": LazyText("Starting the lab"),
}
"""The steps of ``setup.yml``, as they are shown."""


def _read(ctx: click.Context, param: click.Parameter, value: Path) -> Classroom:
    from labhelpers.trainer.classroom.inventory import read_class

    select(value)
    return read_class(value)


def complete_hosts(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
    """The machines of the class; after a comma, the next one."""
    classroom = ctx.params.get("classroom")  # None: it can't be read, and a shell that completes has no place for it
    names = [seat.name for seat in classroom.seats] if classroom else []
    before, comma, _ = incomplete.rpartition(",")
    found = (f"{before}{comma}{name}" for name in ([] if comma else [ALL]) + names)
    return [name for name in found if name.startswith(incomplete)]


def class_option(command: Callable[..., Any]) -> Any:
    """``--inventory FILE``: the class; the command gets it as ``classroom``."""
    return click.option(
        "-i",
        "--inventory",
        "classroom",
        metavar="FILE",
        type=click.Path(path_type=Path),
        envvar=VARIABLE,
        default=CLASS_FILE,
        show_default=True,
        callback=_read,
        help=tr("The class's machines: an Ansible inventory."),
    )(command)


def _names(ctx: click.Context, param: click.Parameter, value: str | None) -> list[str]:
    """The names in ``ada,bob``; no name means all machines.

    An empty value is refused: it may come from a script's variable that was not set.
    """
    if value is None or value == ALL:
        return []
    names = [name.strip() for name in value.split(",") if name.strip()]
    if not names:
        raise click.BadParameter(tr("Name a machine, or all."))
    return names


hosts_option = click.option(
    "--only",
    "seats",
    metavar="HOSTS",
    callback=_names,
    shell_complete=complete_hosts,
    help=tr("Only these machines, such as ada,bob."),
)


def hosts_argument(*, required: bool = True) -> Callable[[Callable[..., Any]], Any]:
    """``HOSTS``: the names of machines, with commas, or ``all``; the command gets a list, which is empty for all."""
    return click.argument(
        "seats",
        metavar="HOSTS" if required else "[HOSTS]",
        required=required,
        callback=_names,
        shell_complete=complete_hosts,
        help=tr("Machines of the class, such as ada or ada,bob; or all."),
    )


@contextmanager
def host_steps(names: Sequence[str], playbook: str) -> Iterator[HostProgressCallback]:
    """The function to which that playbook reports its steps. A terminal shows a bar for each machine, a log a
    line for each step."""
    if not sys.stderr.isatty():
        started = time.monotonic()

        def tell(seat: str, step: str) -> None:
            if step:
                log_line(started, f"{seat}: {_shown(step)}")

        yield tell
        return

    from rich.console import Console
    from rich.progress import BarColumn, Progress, TextColumn, TimeElapsedColumn

    from labhelpers.trainer.classroom.ansible import task_count

    steps = task_count(playbook)
    columns = (TextColumn("{task.description}"), BarColumn(), TimeElapsedColumn(), TextColumn("{task.fields[step]}"))
    with Progress(*columns, console=Console(stderr=True), transient=True) as shown:
        bars = {name: shown.add_task(name, total=steps, step="") for name in names}
        begun: set[str] = set()

        def advance(seat: str, step: str) -> None:
            if not step:
                shown.stop_task(bars[seat])
                shown.update(bars[seat], step=tr("failed"))
                return
            shown.update(bars[seat], step=_shown(step), advance=1 if seat in begun else 0)
            begun.add(seat)

        yield advance


def log_line(began: float, text: str) -> None:
    """Print on stderr, after the time since ``began`` (monotonic seconds)."""
    click.echo(f"{duration(time.monotonic() - began):>10}  {text}", err=True)


def _shown(step: str) -> str:
    return str(STEPS.get(step, step))


def print_answers(answers: Mapping[str, HostResult]) -> int:
    """Print what each machine answered, and below it which failed and why. Returns the exit status: 1 if one failed."""
    good = [(name, (answer.text.splitlines() or [tr("done")])[-1]) for name, answer in answers.items() if answer.ok]
    if good:
        print_table((tr("Machine"), tr("Answer")), good)
    return print_problems({name: answer.problem for name, answer in answers.items() if not answer.ok})


def print_problems(problems: Mapping[str, str]) -> int:
    """Name the machines that failed, and why, on stderr. Returns the exit status: 1 if there is one."""
    for name, problem in problems.items():
        click.echo(printable(f"workshop: {name}: {problem}"), err=True)
    return 1 if problems else 0
