"""Reads a seat's documents: how far its trainee is, since when somebody has been stuck, and what its lab lacks.

The documents come from trainees' machines, which may have another version of the course: one that can't be read is that
seat's problem, and no other's.
"""

from __future__ import annotations

import datetime
from collections import Counter
from dataclasses import dataclass, field
from typing import Any, TypeVar

import msgspec

from labhelpers.common.i18n import state_text, tr
from labhelpers.recording.findings import known_title
from labhelpers.trainer.classroom.inventory import TraineeHost
from labhelpers.trainer.classroom.status import HostStatus
from labhelpers.trainer.progress_summary import ChapterTally, Stuck, Tally

T = TypeVar("T")

STUCK_AFTER = datetime.timedelta(minutes=5)
"""Somebody who has not got past a check for so long is stuck: most repair what it found within a minute or two."""

HIGHEST = 1e15
"""No number in a ledger comes near it, be it of seconds or of bytes."""


class _Named(msgspec.Struct, frozen=True):
    name: str
    state: str


class _Incident(msgspec.Struct, frozen=True):
    kind: str


class _Problem(msgspec.Struct, frozen=True):
    text: str


class _Lab(msgspec.Struct, frozen=True):
    """What a trainer needs of the document of ``workshop status --json``."""

    nodes: tuple[_Named, ...] = ()
    incidents: tuple[_Incident, ...] = ()
    troubles: tuple[_Problem, ...] = ()


@dataclass(frozen=True, slots=True)
class TraineeProgress:
    """A seat's state. ``problem``: why something of it is unknown; empty if nothing is.

    ``lab``: the state of the nodes, in words; empty if unknown. ``incidents``: the titles of those under way.
    ``troubles``: what keeps the cluster from being whole, one sentence each. ``tally`` None: unknown.
    """

    seat: TraineeHost
    reachable: bool
    problem: str = ""
    lab: str = ""
    incidents: tuple[str, ...] = ()
    troubles: tuple[str, ...] = ()
    tally: Tally | None = field(default=None, repr=False)

    @property
    def present(self) -> ChapterTally | None:
        """The chapter that the trainee worked on last; None: nothing was done yet."""
        begun = [chapter for chapter in self.tally.chapters if chapter.last] if self.tally else []
        return max(begun, key=lambda chapter: (chapter.last, chapter.chapter), default=None)

    @property
    def passed(self) -> int:
        """The checks that passed, in all chapters."""
        return sum(chapter.passed for chapter in self.tally.chapters) if self.tally else 0

    def stuck(self, now: datetime.datetime) -> Stuck | None:
        """The check that the trainee has not got past for :data:`STUCK_AFTER`; None if there is none."""
        found = self.tally.stuck if self.tally else None
        return found if found and now - found.since >= STUCK_AFTER else None


def standing(status: HostStatus) -> TraineeProgress:
    """What the seat's documents say. Never raises: what can't be read is the standing's ``problem``."""
    try:
        lab = _converted(status.status, _Lab)
        tally = _converted(status.progress, Tally)
        readable = _is_sound(msgspec.to_builtins(tally, builtin_types=(datetime.datetime,)))
    except msgspec.ValidationError:
        readable = False
    if not readable:
        said = tr("It has another version of the course: its answers can't be read.")
        return TraineeProgress(status.seat, status.reachable, status.problem or said)
    return TraineeProgress(
        status.seat,
        status.reachable,
        status.problem,
        lab=_state_of(lab) if lab else "",
        incidents=tuple(known_title(each.kind) or each.kind for each in lab.incidents) if lab else (),
        troubles=tuple(each.text for each in lab.troubles) if lab else (),
        tally=tally,
    )


def _converted(document: dict[str, Any] | None, kind: type[T]) -> T | None:
    return None if document is None else msgspec.convert(document, kind)


def _is_sound(value: Any) -> bool:
    """Whether all times and numbers in it can be compared and drawn. What a trainee writes by hand need not be so."""
    match value:
        case datetime.datetime():
            return value.tzinfo is not None and 2000 <= value.year < 3000
        case int() | float():
            return abs(value) < HIGHEST
        case dict():
            return all(map(_is_sound, value.values()))
        case list() | tuple():
            return all(map(_is_sound, value))
    return True


def _state_of(lab: _Lab) -> str:
    """``running``, or how many nodes are in which state: ``running 6, frozen 1``."""
    states = Counter(node.state for node in lab.nodes)
    if len(states) == 1:
        return state_text(next(iter(states)))
    return ", ".join(f"{state_text(state)} {count}" for state, count in states.most_common())
