"""Prints tables, and the progress of long operations, on a terminal or into a log."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import click

from labhelpers.common.errors import printable
from labhelpers.common.i18n import duration, state_text, tr

if TYPE_CHECKING:
    from rich.text import Text

MAX_TABLE_WIDTH = 1_000
"""Maximum width of a table's row, in characters."""
MIN_REPORTED_SECONDS = 1.0


class Steps:
    """A progress callback that prints a line for each step, with its duration: ``Starting the nodes … 3.1 s``.

    In a log, the step appears as soon as it begins. On a terminal, the time counts up beside the nodes' states, and a
    step that takes less than a second leaves no line.
    """

    def __init__(self) -> None:
        self._step = ""
        self._nodes = ""
        self._started_at = 0.0
        self._created_at = time.monotonic()
        self._live = None
        if sys.stderr.isatty():
            from rich.console import Console
            from rich.live import Live

            console = Console(stderr=True)
            self._live = Live(console=console, get_renderable=self._render, refresh_per_second=5, transient=True)

    @property
    def seconds(self) -> float:
        """The seconds since the operation began."""
        return time.monotonic() - self._created_at

    def __call__(self, step: str, nodes: Mapping[str, str]) -> None:
        """Record the current step and each node's state, and end the previous step if it differs."""
        self._nodes = by_state(nodes)
        if step != self._step:
            self.end()
            self._step, self._started_at = step, time.monotonic()
            if self._live:
                self._live.start()
            else:
                print(f"{step} … ", end="", file=sys.stderr, flush=True)

    def end(self) -> None:
        """End the present step, whether it succeeded or not."""
        if not self._step:
            return
        seconds = time.monotonic() - self._started_at
        if self._live is None:
            print(duration(seconds), file=sys.stderr, flush=True)
        else:
            self._live.stop()
            if seconds >= MIN_REPORTED_SECONDS:
                print(f"{self._step} … {duration(seconds)}", file=sys.stderr, flush=True)
        self._step = ""

    def _render(self) -> Text:
        from rich.text import Text

        elapsed = duration(time.monotonic() - self._started_at)
        return Text(f"{self._step} … {elapsed}  ", no_wrap=True, overflow="ellipsis").append(self._nodes, "dim")


@contextmanager
def steps() -> Iterator[Steps]:
    """Show the progress of a long operation on stderr, for the duration of a ``with`` block.

    Yields:
        The callback to which the operation reports its current step and each node's state.
    """
    printer = Steps()
    try:
        yield printer
    finally:
        printer.end()


def print_table(headings: Sequence[str], rows: Iterable[Sequence[str]], *, right: Collection[int] = ()) -> None:
    """Print a table on stdout.

    Each column is as wide as its contents, so that names that the user must type again are never truncated.

    Args:
        rows: The cells of each row. Control characters are escaped, because some cells come from other machines.
        right: The indexes of the columns that are aligned to the right.
    """
    from rich.console import Console
    from rich.table import Table

    table = Table(box=None, pad_edge=False, header_style="bold")
    for index, heading in enumerate(headings):
        table.add_column(heading, justify="right" if index in right else "left", no_wrap=True)
    for row in rows:
        table.add_row(*map(printable, row))
    console = Console(markup=False, highlight=False, soft_wrap=True, emoji=False)
    table_width = console.measure(table, options=console.options.update(width=MAX_TABLE_WIDTH)).maximum
    console.width = max(console.width, table_width)
    console.print(table)


def host_path(path: Path) -> str:
    """Name a file for a program on the user's own machine, which may run this command in a container.

    Args:
        path: The file's path where this command runs.

    Returns:
        The path outside the container if ``WORKSHOP_HOST_NOTEBOOKS`` names the folder that is mounted at
        ``WORKSHOP_NOTEBOOKS`` and has the file; otherwise the path itself.
    """
    inside, outside = os.environ.get("WORKSHOP_NOTEBOOKS"), os.environ.get("WORKSHOP_HOST_NOTEBOOKS")
    if inside and outside and path.is_relative_to(inside):
        return str(outside / path.relative_to(inside))
    return str(path)


def page_address(path: Path) -> str:
    """Return what the user opens in a browser to see an HTML file.

    Args:
        path: The file's absolute path.

    Returns:
        Its ``file://`` address, or its ``host_path`` if that differs: it may be relative to the clone.
    """
    outside = host_path(path)
    return path.as_uri() if outside == str(path) else outside


def warn(message: object) -> None:
    """Print a translated message on stderr, apart from the command's result."""
    click.echo(message, err=True)


def confirm(warning: str, question: str) -> bool:
    """Say what a command will destroy, and ask the user at the terminal whether to go on.

    Args:
        warning: The translated sentences about what will be lost.
        question: The translated yes-or-no question.

    Returns:
        True if the answer is yes, in English or French. An empty answer, or the end of the input, means no.
    """
    click.echo(warning)
    try:
        answer: str = click.prompt(f"{question} {tr('[y/N]')}", default="", show_default=False)
    except click.Abort as abort:
        if not isinstance(abort.__context__, EOFError):
            raise KeyboardInterrupt from None
        click.echo()
        answer = ""
    is_confirmed = answer.strip().lower() in ("y", "yes", "o", "oui")
    if not is_confirmed:
        click.echo(tr("Nothing was changed."))
    return is_confirmed


def by_state(nodes: Mapping[str, str]) -> str:
    """Summarise the nodes' states in one line.

    >>> by_state({"e1": "running", "e2": "running", "pg-1": "absent"})
    'running e1 e2, absent pg-1'

    Args:
        nodes: The state of each node, by name.

    Returns:
        Each translated state, followed by the names of the nodes in that state.
    """
    names: dict[str, list[str]] = {}
    for name, state in nodes.items():
        names.setdefault(state, []).append(name)
    return ", ".join(" ".join([state_text(state), *state_names]) for state, state_names in names.items())
