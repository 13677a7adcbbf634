"""Options and arguments that several commands share, with their completion."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from pathlib import Path
from typing import Any

import click

from labhelpers.common.i18n import LANGUAGES, parse_number, tr
from labhelpers.common.paths import LabPaths, validate_lab_name
from labhelpers.common.suggested_commands import default_lab, selecting
from labhelpers.lab.edition import DEFAULT_EDITION, EDITION_VARIABLE, NEXT_EDITION, find_edition

FILE = click.Path(dir_okay=False, path_type=Path)
DIRECTORY = click.Path(file_okay=False, path_type=Path)
EXISTING_FILE = click.Path(exists=True, dir_okay=False, path_type=Path)


class _Number(click.ParamType):
    """Like ``click.FLOAT``, with a decimal comma too."""

    name = "number"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        try:
            return parse_number(str(value))
        except ValueError as error:
            self.fail(f"{error}.", param, ctx)


NUMBER = _Number()


def _resolve_lab(ctx: click.Context, param: click.Parameter, value: str | None) -> str:
    return validate_lab_name(value or default_lab())


def complete_nodes(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
    """Complete the name of a node in a shell."""
    from labhelpers.lab.nodes.topology import load_topology

    return [name for name in load_topology().names if name.startswith(incomplete)]


def complete_labs(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
    """Complete the name of a lab in a shell."""
    from labhelpers.lifecycle.labs import lab_names

    return [name for name in lab_names() if name.startswith(incomplete)]


def warn_if_unfinished(lab: str) -> None:
    """Warn on stderr if a ``goto`` or a ``snapshot`` is in progress or was interrupted.

    Args:
        lab: The name of the lab that the command is about to use.
    """
    from labhelpers.lifecycle.snapshots.results import unfinished_text

    if warning := unfinished_text(lab):
        click.echo(warning, err=True)


def lab_option(command: Callable[..., Any]) -> Any:
    """Add ``--lab NAME`` as ``any_lab_option`` does, and wait for the lab's build."""

    @wraps(command)
    def with_usable_lab(*arguments: Any, lab: str, **options: Any) -> Any:
        from labhelpers.common.locks import await_release  # `simulate` also runs on systems without fcntl

        await_release(
            LabPaths(lab).build_lock,
            lambda: click.echo(tr("The lab is being started: waiting until it is up."), err=True),
        )
        return command(*arguments, lab=lab, **options)

    return any_lab_option(with_usable_lab)


def any_lab_option(command: Callable[..., Any]) -> Any:
    """Add the option ``--lab NAME`` to a command, and make that lab the default while the command runs.

    Args:
        command: The command's function, which receives the validated name as ``lab``.
    """

    @wraps(command)
    def with_selected_lab(*arguments: Any, lab: str, **options: Any) -> Any:
        with selecting(lab):
            return command(*arguments, lab=lab, **options)

    help_text = tr("Another lab on this machine, with its own nodes and network (default: $WORKSHOP_LAB, else 'main').")
    option = click.option("--lab", metavar="NAME", callback=_resolve_lab, shell_complete=complete_labs, help=help_text)
    return option(with_selected_lab)


postgres_option = click.option(
    "--postgres",
    "edition",
    metavar="VERSION",
    envvar=EDITION_VARIABLE,
    callback=lambda ctx, param, name: None if name is None else find_edition(name),
    help=tr(
        "`default` ({default}), `next` ({next}), or a major version from PostgreSQL's own APT repository. A lab keeps "
        "the versions with which it was built.",
        default=DEFAULT_EDITION,
        next=NEXT_EDITION,
    ),
)

json_option = click.option("--json", "as_json", is_flag=True, help=tr("For programs: one JSON document."))

yes_option = click.option("--yes", is_flag=True, help=tr("Do not ask for confirmation."))
force_option = click.option("--force", is_flag=True, help=tr("Replace a snapshot of that name."))
seed_option = click.option(
    "--seed", metavar="NUMBER", type=click.IntRange(0), help=tr("The random seed: the same seed gives the same faults.")
)

chapters_argument = click.argument(
    "chapters", nargs=-1, metavar="[CHAPTER]...", help=tr("A chapter's number, such as 05.")
)

language_option = click.option(
    "--language", type=click.Choice(LANGUAGES), help=tr("Default: the locale's language, else English.")
)
