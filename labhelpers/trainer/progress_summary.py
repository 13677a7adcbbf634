"""Sums up a trainee's ledger, chapter by chapter.

A check that has passed once stays passed, because later chapters change what it looks at. Only the first answer to a
question counts, because the outcome is known afterwards.
"""

from __future__ import annotations

import datetime
import statistics
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from labhelpers.course.checks import chapters, checks_of
from labhelpers.lab.progress_log import (
    AnswerEntry,
    ChallengeEntry,
    CheckEntry,
    HintEntry,
    Line,
    OutageEntry,
    ShiftEntry,
    SolutionEntry,
)

SECONDS = "s"
"""The unit of a predicted duration (``%outcome … --unit s``)."""


@dataclass(frozen=True, slots=True)
class ChapterTally:
    """The sums for one chapter. ``last``: the time of its latest entry; None: there is none."""

    chapter: str
    checks: int
    passed: int
    hints: int
    solutions: int
    right: int
    wrong: int
    last: datetime.datetime | None


@dataclass(frozen=True, slots=True)
class Calibration:
    """How good the predictions were. ``off_seconds``: the median error of the wrong durations."""

    answers: int
    right: int
    durations: int
    durations_right: int
    off_seconds: float | None


@dataclass(frozen=True, slots=True)
class Stuck:
    """The check that the trainee has not got past, and since when. ``failures``: how often it has failed since then;
    ``hints``: taken since then."""

    check: str
    since: datetime.datetime
    failures: int
    hints: int


@dataclass(frozen=True, slots=True)
class Tally:
    """The whole ledger: all chapters that have checks or were worked on, the first answer to each question, and what
    was measured, the oldest first."""

    chapters: tuple[ChapterTally, ...]
    calibration: Calibration
    outages: tuple[OutageEntry, ...]
    challenges: tuple[ChallengeEntry, ...]
    answers: tuple[AnswerEntry, ...] = ()
    stuck: Stuck | None = None
    shifts: tuple[ShiftEntry, ...] = ()


def tally(lines: Sequence[Line]) -> Tally:
    answers = first_answers(lines)
    worked_on = {line.chapter for line in lines if line.chapter}
    return Tally(
        tuple(_of_chapter(number, lines, answers) for number in sorted({*chapters(), *worked_on})),
        calibration(answers),
        tuple(line for line in lines if isinstance(line, OutageEntry)),
        tuple(line for line in lines if isinstance(line, ChallengeEntry)),
        tuple(answers),
        stuck(lines),
        tuple(line for line in lines if isinstance(line, ShiftEntry)),
    )


def first_answers(lines: Iterable[Line]) -> list[AnswerEntry]:
    """The first answer to each question, given before its outcome was known."""
    found: dict[tuple[str | None, str], AnswerEntry] = {}
    for line in lines:
        if isinstance(line, AnswerEntry):
            found.setdefault((line.chapter, line.name), line)
    return list(found.values())


def calibration(answers: Sequence[AnswerEntry]) -> Calibration:
    durations = [answer for answer in answers if answer.unit == SECONDS and answer.off is not None]
    off = [answer.off for answer in durations if answer.off is not None and not answer.right]
    return Calibration(
        answers=len(answers),
        right=sum(answer.right for answer in answers),
        durations=len(durations),
        durations_right=sum(answer.right for answer in durations),
        off_seconds=statistics.median(off) if off else None,
    )


def stuck(lines: Iterable[Line]) -> Stuck | None:
    """The check that has failed since the last step forward; None if there is none.

    A step forward is a check that passes and did not before, an experiment that has its outcome, a solved challenge, or
    work on another chapter: a trainer may have taken the whole class there.
    """
    passes: dict[str, bool] = {}
    since_then: list[CheckEntry | HintEntry] = []
    for line in lines:
        if since_then and line.chapter != since_then[-1].chapter:
            since_then.clear()
        match line:
            case CheckEntry(passed=True):
                if not passes.get(line.name, False):
                    since_then.clear()
            case CheckEntry() | HintEntry():
                since_then.append(line)
            case AnswerEntry() | OutageEntry() | ChallengeEntry(solved=True):
                since_then.clear()
        if isinstance(line, CheckEntry):
            passes[line.name] = line.passed
    failures = [line for line in since_then if isinstance(line, CheckEntry)]
    if not failures:
        return None
    first = failures[0]
    return Stuck(
        first.name,
        first.at,
        failures=sum(line.name == first.name for line in failures),
        hints=len(since_then) - len(failures),
    )


def _of_chapter(number: str, lines: Sequence[Line], answers: Sequence[AnswerEntry]) -> ChapterTally:
    its = [line for line in lines if line.chapter == number]
    names = {check.name for check in checks_of(number)}
    passed = {line.name for line in its if isinstance(line, CheckEntry) and line.passed}
    right = [answer.right for answer in answers if answer.chapter == number]
    return ChapterTally(
        chapter=number,
        checks=len(names),
        passed=len(names & passed),
        hints=sum(isinstance(line, HintEntry) for line in its),
        solutions=sum(isinstance(line, SolutionEntry) for line in its),
        right=sum(right),
        wrong=len(right) - sum(right),
        last=max((line.at for line in its), default=None),
    )
