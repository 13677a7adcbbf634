"""The file of a shift, ``shift.json``. Its times are seconds since the shift began."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from labhelpers.common import state_files
from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import held
from labhelpers.common.paths import LabPaths

BUDGET_SECONDS = 300.0
"""The outage that a shift may cost."""
NOTICE_SECONDS = 120.0
HARMLESS_SECONDS = 15.0
"""A repair may need a switchover or a restart."""
POINTS = 10


@dataclass(slots=True)
class Harm:
    """Seconds without writes, and lost commits; None: they could not be counted."""

    seconds: float = 0.0
    lost: int | None = 0


@dataclass(frozen=True, slots=True)
class ShellCommand:
    at: float
    node: str
    text: str


@dataclass(slots=True)
class Call:
    """One page and what followed. ``case``, ``causes`` and ``found`` give it away, so they are empty until it is
    closed. A time that is None has not come."""

    page: str
    fault_at: float
    paged_at: float
    due_at: float
    noticed_at: float | None = None
    named_at: float | None = None
    repaired_at: float | None = None
    closed_at: float | None = None
    answer: str = ""
    hints: int = 0
    hint: str = ""
    hints_given: int = 0
    case: str = ""
    causes: tuple[str, ...] = ()
    found: str = ""
    by_fault: Harm = field(default_factory=Harm)
    by_repair: Harm = field(default_factory=Harm)
    points: int = 0

    def earned(self) -> int:
        """1 for noticing within two minutes, 3 for the cause, 4 for the repair, 2 if it did no harm; a hint costs 1.

        Whoever has not noticed a page earns nothing, even if there was nothing to repair.
        """
        if self.noticed_at is None:
            return 0
        repaired = self.repaired_at is not None
        harmless = repaired and self.by_repair.lost == 0 and self.by_repair.seconds <= HARMLESS_SECONDS
        soon = self.noticed_at - self.paged_at <= NOTICE_SECONDS
        return max(0, soon + 3 * (self.answer in self.causes) + 4 * repaired + 2 * harmless - self.hints)


@dataclass(slots=True)
class Logbook:
    """``back``, ``kept_as``: the id and the name of the save from before. ``began``: seconds since 1970.

    ``hurry``: the trainee wants the next page now. ``problem``: why the shift ended early.
    """

    seed: int
    minutes: int
    chapters: tuple[str, ...]
    exam: bool
    back: str
    kept_as: str
    planned: int
    began: float = 0.0
    hurry: bool = False
    is_over: bool = False
    was_reported: bool = False
    problem: str = ""
    recording: str = ""
    calls: list[Call] = field(default_factory=list)
    commands: list[ShellCommand] = field(default_factory=list)

    @property
    def now(self) -> float:
        return time.time() - self.began

    @property
    def open_call(self) -> Call | None:
        return next((call for call in self.calls if call.closed_at is None), None)

    @property
    def points(self) -> int:
        return sum(call.points for call in self.calls)

    @property
    def outage_seconds(self) -> float:
        return sum(call.by_fault.seconds + call.by_repair.seconds for call in self.calls)


def path_of(paths: LabPaths) -> Path:
    return paths.root / "shift.json"


def last(paths: LabPaths) -> Logbook | None:
    """The present shift, or the last one, if there is any."""
    return state_files.try_read(path_of(paths), Logbook)


def read(paths: LabPaths) -> Logbook:
    """The present shift, or the last one. Raises :class:`LabError` if there is none."""
    book = last(paths)
    if book is None:
        raise LabError(tr("No shift is under way. Begin one: {begin}", begin=command_hint("shift")))
    return book


@contextmanager
def changing(paths: LabPaths) -> Iterator[Logbook]:
    """The logbook, which is written at the end of the block. Raises :class:`LabError`."""
    with held(paths.root / "shift.json.lock", timeout=30):
        book = read(paths)
        yield book
        state_files.write(path_of(paths), book)
