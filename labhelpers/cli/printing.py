"""Prints the steps of long work, and tables."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING

from labhelpers.common.errors import printable
from labhelpers.common.i18n import duration, state_text

if TYPE_CHECKING:
    from rich.live import Live
    from rich.text import Text

    from labhelpers.lifecycle.provision import ProgressCallback

WIDEST = 1_000
"""Characters of a table's row."""
TOLD_FROM_SECONDS = 1.0


class Steps:
    """A line for each step of long work, with the time that it took: ``Starting the nodes … 3.1 s``.

    In a log, the step appears as soon as it begins. On a terminal, the time counts up beside the nodes' states, and a
    step that takes less than a second leaves no line.
    """

    def __init__(self) -> None:
        self._step, self._nodes, self._began = "", "", 0.0
        self._live = _live(self._under_way) if sys.stderr.isatty() else None

    def __call__(self, step: str, nodes: Mapping[str, str]) -> None:
        self._nodes = by_state(nodes)
        if step != self._step:
            self.end()
            self._step, self._began = step, time.monotonic()
            if self._live:
                self._live.start()
            else:
                print(f"{step} … ", end="", file=sys.stderr, flush=True)

    def end(self) -> None:
        """End the present step, whether it succeeded or not."""
        if not self._step:
            return
        seconds = time.monotonic() - self._began
        if self._live is None:
            print(duration(seconds), file=sys.stderr, flush=True)
        else:
            self._live.stop()
            if seconds >= TOLD_FROM_SECONDS:
                print(f"{self._step} … {duration(seconds)}", file=sys.stderr, flush=True)
        self._step = ""

    def _under_way(self) -> Text:
        from rich.text import Text

        line = Text(f"{self._step} … {duration(time.monotonic() - self._began)}  ", no_wrap=True, overflow="ellipsis")
        return line.append(self._nodes, "dim")


def _live(render: Callable[[], Text]) -> Live:
    from rich.console import Console
    from rich.live import Live

    return Live(console=Console(stderr=True), get_renderable=render, refresh_per_second=5, transient=True)


@contextmanager
def steps() -> Iterator[ProgressCallback]:
    """The function to which long work reports its steps and each node's state."""
    reported = Steps()
    try:
        yield reported
    finally:
        reported.end()


def print_table(headings: Sequence[str], rows: Iterable[Sequence[str]], *, right: Collection[int] = ()) -> None:
    """Print columns below their headings. Each is as wide as its contents, so that names to be typed again are never
    cut. ``right``: the columns that are aligned to the right. Some cells come from other machines: none controls the
    terminal."""
    from rich.console import Console
    from rich.table import Table

    table = Table(box=None, pad_edge=False, header_style="bold")
    for place, heading in enumerate(headings):
        table.add_column(heading, justify="right" if place in right else "left", no_wrap=True)
    for row in rows:
        table.add_row(*map(printable, row))
    console = Console(highlight=False, soft_wrap=True, emoji=False)
    console.width = max(console.width, console.measure(table, options=console.options.update(width=WIDEST)).maximum)
    console.print(table, markup=False)


def by_state(nodes: Mapping[str, str]) -> str:
    """The nodes' names, grouped by state, in one line.

    >>> by_state({"e1": "running", "e2": "running", "pg-1": "absent"})
    'running e1 e2, absent pg-1'
    """
    names: dict[str, list[str]] = {}
    for name, state in nodes.items():
        names.setdefault(state, []).append(name)
    return ", ".join(" ".join([state_text(state), *those]) for state, those in names.items())
