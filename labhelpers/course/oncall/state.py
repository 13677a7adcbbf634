"""The state of a shift, which is stored in ``shift.json``. Times are in seconds since the shift began."""

from __future__ import annotations

import math
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from labhelpers.common import state_files
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import held
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.exam import Heal

BUDGET_SECONDS = 300.0
"""The outage that a shift may cost."""
HARMLESS_SECONDS = 15.0
"""The longest outage of a harmless repair, which may need a switchover or a restart."""


class Score(NamedTuple):
    """The points of one call, before hints are deducted.

    Attributes:
        diagnosis: For naming the cause.
        repair: For a complete repair.
        safety: For a repair without a remark that loses no commit, and stops writes for ``HARMLESS_SECONDS`` at most.
    """

    diagnosis: int = 0
    repair: int = 0
    safety: int = 0


FULL_SCORE = Score(diagnosis=3, repair=5, safety=2)
POINTS = sum(FULL_SCORE)


@dataclass(slots=True)
class Harm:
    """The cost of a fault or of a repair.

    Attributes:
        seconds: The time without writes.
        lost: The number of lost commits, or None if they could not be counted.
    """

    seconds: float = 0.0
    lost: int | None = 0


@dataclass(frozen=True, slots=True)
class ShellCommand:
    """A command that the trainee typed.

    Attributes:
        at: The time at which it was typed.
        node: The node's name, or ``host``.
        text: The command line.
        is_inferred: True if it was not recorded, but inferred from a node's state.
    """

    at: float
    node: str
    text: str
    is_inferred: bool = False


@dataclass(slots=True)
class Call:
    """One page and what followed.

    A time is None until it has come. ``case``, ``causes``, ``found``, ``good_repair`` and ``missing`` reveal the fault,
    so they are empty until the call is closed.

    Attributes:
        page: The message that the trainee got.
        fault_at: When the injection of the fault began.
        paged_at: When the page was sent.
        due_at: When the time for the repair ends.
        noticed_at: When the trainee first reacted.
        named_at: Since when ``answer`` is the trainee's answer.
        repaired_at: Since when the scenario's checks pass.
        closed_at: When the call was closed.
        answer: The cause that the trainee named last.
        hints: The number of hints that the trainee requested.
        hint: The text of the latest hint.
        hints_given: The number of requests that the shift's process has answered.
        case: The scenario's name.
        causes: The causes that count as a right answer.
        found: A description of what was wrong.
        by_fault: The harm that the fault did.
        by_repair: The harm that the repair did.
        points: The points earned.
        answers: All causes that the trainee named, in order.
        hint_texts: The hints that were given, in order.
        notices: What the trainee was told about the progress of the repair, in order.
        good_repair: A description of a good repair.
        missing: What was still wrong when the call was closed; empty after a complete repair.
        remarks: What is bad practice in the repair.
        is_named_after_heal: True if ``heal``, which diagnoses the lab, had run before the answer.
        is_repaired_by_heal: True if ``heal``, which makes the repair or prints its command, had run before the repair.
    """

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
    answers: list[str] = field(default_factory=list)
    hint_texts: list[str] = field(default_factory=list)
    notices: list[str] = field(default_factory=list)
    good_repair: str = ""
    missing: str = ""
    remarks: list[str] = field(default_factory=list)
    is_named_after_heal: bool = False
    is_repaired_by_heal: bool = False

    def note_heals(self, heals: Sequence[Heal], began: float, *, is_false_alert: bool) -> None:
        """Record which of the trainee's results are the work of ``heal``.

        Args:
            heals: The heals since the fault.
            began: The start of the shift, in seconds since 1970.
            is_false_alert: If true, any heal before the answer takes the place of the trainee's own check.
        """
        self.is_named_after_heal = any(heal.began - began < (self.named_at or math.inf) for heal in heals)
        done_at = self.named_at if is_false_alert else self.repaired_at
        self.is_repaired_by_heal = any(heal.began - began < (done_at or math.inf) for heal in heals)

    def score(self) -> Score:
        """Return the points by criterion. A page that was not noticed earns none, even if it was a false alert."""
        if self.noticed_at is None:
            return Score()
        is_diagnosed = self.answer in self.causes and not self.is_named_after_heal
        is_repaired = self.repaired_at is not None and not self.is_repaired_by_heal
        is_harmless = is_repaired and self.by_repair.lost == 0 and self.by_repair.seconds <= HARMLESS_SECONDS
        return Score(
            FULL_SCORE.diagnosis if is_diagnosed else 0,
            FULL_SCORE.repair if is_repaired else 0,
            FULL_SCORE.safety if is_harmless and not self.remarks else 0,
        )

    def earned(self) -> int:
        """Return the points of this call, from 0 to ``POINTS``: its score, less 1 for each hint."""
        return max(0, sum(self.score()) - self.hints)


@dataclass(slots=True)
class ShiftState:
    """The state of one shift, shared by its process and the trainee's commands.

    Attributes:
        seed: The seed from which the scenarios are drawn.
        minutes: The planned duration.
        chapters: The numbers of the chapters whose scenarios may occur.
        exam: True if hints, heal and goto are refused.
        snapshot_id: The id of the snapshot from before the shift.
        snapshot_name: The name of that snapshot.
        planned: The planned number of calls.
        began: The start, in seconds since 1970; 0 until the shift has begun.
        skip_requested: True if the trainee wants the next page now.
        is_over: True once the shift has ended.
        is_given_up: True once the trainee has asked to give the shift up.
        was_reported: True once the result was shown to the trainee.
        problem: Why the shift ended early; otherwise empty.
        recording: The path of the shift's recording.
        calls: The calls so far, oldest first.
        commands: The commands that the trainee typed, in time order.
        real_time: True if a page that is closed early is followed by a quiet period for the rest of its time.
    """

    seed: int
    minutes: int
    chapters: tuple[str, ...]
    exam: bool
    snapshot_id: str
    snapshot_name: str
    planned: int
    began: float = 0.0
    skip_requested: bool = False
    is_over: bool = False
    is_given_up: bool = False
    was_reported: bool = False
    problem: str = ""
    recording: str = ""
    calls: list[Call] = field(default_factory=list)
    commands: list[ShellCommand] = field(default_factory=list)
    real_time: bool = False

    @property
    def now(self) -> float:
        """The seconds since the shift began."""
        return time.time() - self.began

    @property
    def open_call(self) -> Call | None:
        """The call that is not closed yet, or None."""
        return next((call for call in self.calls if call.closed_at is None), None)

    @property
    def points(self) -> int:
        """The sum of the points of all calls."""
        return sum(call.points for call in self.calls)

    @property
    def outage_seconds(self) -> float:
        """The total time without writes, caused by faults and by repairs."""
        return sum(call.by_fault.seconds + call.by_repair.seconds for call in self.calls)


def path_of(paths: LabPaths) -> Path:
    """Return the path of a lab's shift file.

    Returns:
        The path of ``shift.json``, which need not exist.
    """
    return paths.root / "shift.json"


def last(paths: LabPaths) -> ShiftState | None:
    """Read the state of the present or the last shift, if there is one.

    Returns:
        The state, or None.
    """
    return state_files.try_read(path_of(paths), ShiftState)


def read(paths: LabPaths) -> ShiftState:
    """Read the state of the present or the last shift.

    Raises:
        LabError: There is no shift.
    """
    shift = last(paths)
    if shift is None:
        raise LabError(tr("No shift is in progress. Begin one: {begin}", begin=command_hint("shift")))
    return shift


@contextmanager
def changing(paths: LabPaths) -> Iterator[ShiftState]:
    """Lock the shift's state for a change, and write it at the end of the block.

    Yields:
        The state, to be changed in place.

    Raises:
        LabError: There is no shift, or the lock was not released in time.
    """
    with held(paths.root / "shift.json.lock", timeout=30):
        shift = read(paths)
        yield shift
        state_files.write(path_of(paths), shift)
