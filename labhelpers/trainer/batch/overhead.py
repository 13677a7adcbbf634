"""Measures how long a batch takes beyond its waits for the lab.

The lab's time is what :func:`labhelpers.common.waiting.physical_wait` accounts for, in the batch and in its kernels:
waits, and commands on the nodes and on this machine. The rest is overhead: starting kernels, imports, figures, saving
notebooks.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from labhelpers.common.waiting import WAITS

HIGHEST_OVERHEAD = 1.15
"""The longest time that a batch may take, as a multiple of its waits."""

Wait = tuple[float, float]
"""Begin and end, in monotonic seconds."""


def waits_in(path: Path) -> list[Wait]:
    """The waits in a file; an incomplete last line is left out."""
    lines = path.read_text(encoding="ascii").splitlines() if path.exists() else []
    pairs = [line.split() for line in lines]
    return [(float(pair[0]), float(pair[1])) for pair in pairs if len(pair) == 2]


def seconds_within(waits: Iterable[Wait], begin: float, end: float) -> float:
    """For how long at least one process waited within that span."""
    total, reached = 0.0, begin
    for began, ended in sorted(waits):
        began, ended = max(began, reached), min(ended, end)
        if ended > began:
            total += ended - began
            reached = ended
    return total


@contextmanager
def accounted(path: Path) -> Iterator[Path]:
    """Record the waits of this process and its children in that file, which is removed at the end."""
    before = os.environ.get(WAITS)
    path.write_text("", encoding="ascii")
    os.environ[WAITS] = str(path.resolve())
    try:
        yield path
    finally:
        if before is None:
            del os.environ[WAITS]
        else:
            os.environ[WAITS] = before
        path.unlink(missing_ok=True)
