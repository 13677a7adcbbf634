"""Interprets the status of a trainee's machine: the trainee's progress, and the state and problems of the lab.

The documents come from trainees' machines, which may have another version of the course. An unreadable document is
reported as a problem of that machine, and does not affect the others.
"""

from __future__ import annotations

import datetime
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

import msgspec

from labhelpers.common.i18n import state_text, tr
from labhelpers.recording.analysis.summary import known_title
from labhelpers.trainer.classroom.inventory import TraineeHost
from labhelpers.trainer.classroom.status import HostStatus
from labhelpers.trainer.progress import ChapterTally, Stuck, Tally

STUCK_AFTER = datetime.timedelta(minutes=5)
"""A trainee who has not got past a check for this long is stuck. Most repair a finding within a minute or two."""

MAX_NUMBER = 1e15
"""An upper bound far above any number in a progress log, whether seconds or bytes."""


class _Named(msgspec.Struct, frozen=True):
    name: str
    state: str


class _Incident(msgspec.Struct, frozen=True):
    kind: str


class _Problem(msgspec.Struct, frozen=True):
    text: str


class _Lab(msgspec.Struct, frozen=True):
    """The part of the output of ``workshop status --json`` that a trainer needs."""

    nodes: tuple[_Named, ...] = ()
    incidents: tuple[_Incident, ...] = ()
    problems: tuple[_Problem, ...] = ()


@dataclass(frozen=True, slots=True)
class TraineeProgress:
    """The state of one trainee's work and lab.

    Attributes:
        host: The trainee's machine.
        reachable: True if SSH reached the machine.
        problem: The reason why part of the state is unknown; empty if nothing is.
        lab: The state of the nodes, in words; empty if unknown.
        incidents: The titles of the active incidents.
        cluster_problems: The cluster's problems, one sentence each.
        tally: The summary of the trainee's progress log; None if unknown.
    """

    host: TraineeHost
    reachable: bool
    problem: str = ""
    lab: str = ""
    incidents: tuple[str, ...] = ()
    cluster_problems: tuple[str, ...] = ()
    tally: Tally | None = field(default=None, repr=False)

    @property
    def present(self) -> ChapterTally | None:
        """The chapter that the trainee worked on last, or None if nothing was done yet."""
        started_chapters = [chapter for chapter in self.tally.chapters if chapter.last] if self.tally else []
        return max(started_chapters, key=lambda chapter: (chapter.last, chapter.chapter), default=None)

    @property
    def passed(self) -> int:
        """The number of passed checks, in all chapters."""
        return sum(chapter.passed for chapter in self.tally.chapters) if self.tally else 0

    def stuck(self, now: datetime.datetime) -> Stuck | None:
        """Return the check that the trainee has not got past for ``STUCK_AFTER``.

        Args:
            now: The current time, with a time zone.

        Returns:
            The check with its failures and hints, or None if the trainee is not stuck.
        """
        check = self.tally.stuck if self.tally else None
        return check if check and now - check.since >= STUCK_AFTER else None


def progress_of(status: HostStatus) -> TraineeProgress:
    """Interpret the documents of a machine's status. This never raises.

    Returns:
        The trainee's progress, whose ``problem`` says so if a document cannot be read.
    """
    try:
        lab = _convert(status.status, _Lab)
        tally = _convert(status.progress, Tally)
        readable = _is_sound(msgspec.to_builtins(tally, builtin_types=(datetime.datetime,)))
    except msgspec.ValidationError:
        readable = False
    if not readable:
        message = tr("This machine has another version of the course, so its progress can't be read.")
        return TraineeProgress(status.host, status.reachable, status.problem or message)
    return TraineeProgress(
        status.host,
        status.reachable,
        status.problem,
        lab=_state_of(lab) if lab else "",
        incidents=tuple(known_title(incident.kind) or incident.kind for incident in lab.incidents) if lab else (),
        cluster_problems=tuple(problem.text for problem in lab.problems) if lab else (),
        tally=tally,
    )


def _convert[T](document: dict[str, Any] | None, kind: type[T]) -> T | None:
    return None if document is None else msgspec.convert(document, kind)


def _is_sound(value: Any) -> bool:
    """Return whether all times and numbers in a value can be compared and drawn; a trainee may have edited them."""
    match value:
        case datetime.datetime():
            return value.tzinfo is not None and 2000 <= value.year < 3000
        case int() | float():
            return abs(value) < MAX_NUMBER
        case dict():
            return all(map(_is_sound, value.values()))
        case list() | tuple():
            return all(map(_is_sound, value))
    return True


def _state_of(lab: _Lab) -> str:
    """Return ``running``, or the number of nodes in each state: ``running 6, frozen 1``."""
    states = Counter(node.state for node in lab.nodes)
    if len(states) == 1:
        return state_text(next(iter(states)))
    return ", ".join(f"{state_text(state)} {count}" for state, count in states.most_common())
