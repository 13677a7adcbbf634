"""Summarises a trainee's progress log, chapter by chapter.

A check that has passed once stays passed, because later chapters change what it looks at. Only the first answer to a
question counts, because the outcome is known afterwards.
"""

from __future__ import annotations

import datetime
import statistics
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from labhelpers.course.checks import chapters, checks_of
from labhelpers.lab import progress
from labhelpers.lab.progress import AnswerEntry, ChallengeEntry, CheckEntry, HintEntry, Line, OutageEntry

SECONDS = "s"
"""The unit of a predicted duration (``%outcome … --unit s``)."""


@dataclass(frozen=True, slots=True)
class ChapterTally:
    """A trainee's totals for one chapter.

    Attributes:
        chapter: The chapter's number.
        checks: The number of checks that the chapter has.
        passed: The number of those that have passed.
        hints: The number of hints taken.
        solutions: The number of solutions shown.
        right: The number of right predictions.
        wrong: The number of wrong predictions.
        last: The time of the chapter's latest entry; None if there is none.
    """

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
    """The accuracy of a set of predictions.

    Attributes:
        answers: The number of predictions.
        right: The number of right ones.
        durations: The number of predicted durations.
        durations_right: The number of right ones among these.
        off_seconds: The median error of the wrong durations; None if there are none.
    """

    answers: int
    right: int
    durations: int
    durations_right: int
    off_seconds: float | None


@dataclass(frozen=True, slots=True)
class Stuck:
    """A check that the trainee has not got past.

    Attributes:
        check: The check's name.
        since: The time of its first failure after the last step forward.
        failures: The number of its failures since then.
        hints: The number of hints taken since the last step forward.
    """

    check: str
    since: datetime.datetime
    failures: int
    hints: int


@dataclass(frozen=True, slots=True)
class Tally:
    """The summary of a whole progress log. Entries are ordered from the oldest.

    Attributes:
        chapters: The totals of all chapters that have checks or were worked on.
        calibration: The accuracy of the trainee's predictions.
        outages: The measured outages.
        challenges: The challenges that were solved or given up.
        answers: The first answer to each question.
        stuck: The check that the trainee has not got past, if any.
        shifts: The on-call shifts.
    """

    chapters: tuple[ChapterTally, ...]
    calibration: Calibration
    outages: tuple[OutageEntry, ...]
    challenges: tuple[ChallengeEntry, ...]
    answers: tuple[AnswerEntry, ...] = ()
    stuck: Stuck | None = None
    shifts: tuple[progress.ShiftEntry, ...] = ()


def tally(lines: Sequence[Line]) -> Tally:
    """Summarise a progress log.

    Args:
        lines: The log's entries, the oldest first.
    """
    answers = first_answers(lines)
    worked_on = {line.chapter for line in lines if line.chapter}
    return Tally(
        tuple(_of_chapter(number, lines, answers) for number in sorted({*chapters(), *worked_on})),
        calibration(answers),
        tuple(line for line in lines if isinstance(line, OutageEntry)),
        tuple(line for line in lines if isinstance(line, ChallengeEntry)),
        tuple(answers),
        stuck(lines),
        tuple(line for line in lines if isinstance(line, progress.ShiftEntry)),
    )


def first_answers(lines: Iterable[Line]) -> list[AnswerEntry]:
    """Select the answers that were given before their outcome was known.

    Args:
        lines: The log's entries, the oldest first.

    Returns:
        The first answer to each question.
    """
    answers: dict[tuple[str | None, str], AnswerEntry] = {}
    for line in lines:
        if isinstance(line, AnswerEntry):
            answers.setdefault((line.chapter, line.name), line)
    return list(answers.values())


def calibration(answers: Sequence[AnswerEntry]) -> Calibration:
    """Compute the accuracy of predictions."""
    durations = [answer for answer in answers if answer.unit == SECONDS and answer.off is not None]
    errors = [answer.off for answer in durations if answer.off is not None and not answer.right]
    return Calibration(
        answers=len(answers),
        right=sum(answer.right for answer in answers),
        durations=len(durations),
        durations_right=sum(answer.right for answer in durations),
        off_seconds=statistics.median(errors) if errors else None,
    )


def stuck(lines: Iterable[Line]) -> Stuck | None:
    """Find the check that has failed since the trainee's last step forward.

    A step forward is a check that passes and did not before, an experiment that has its outcome, a solved challenge,
    or work on another chapter: a trainer may have taken the whole class there.

    Returns:
        The first such check, or None if there is none.
    """
    passes: dict[str, bool] = {}
    pending: list[CheckEntry | HintEntry] = []
    for line in lines:
        if pending and line.chapter != pending[-1].chapter:
            pending.clear()
        match line:
            case CheckEntry(passed=True):
                if not passes.get(line.name, False):
                    pending.clear()
            case CheckEntry() | HintEntry():
                pending.append(line)
            case AnswerEntry() | OutageEntry() | ChallengeEntry(solved=True):
                pending.clear()
        if isinstance(line, CheckEntry):
            passes[line.name] = line.passed
    failures = [line for line in pending if isinstance(line, CheckEntry)]
    if not failures:
        return None
    first = failures[0]
    failure_count = sum(line.name == first.name for line in failures)
    return Stuck(first.name, first.at, failures=failure_count, hints=len(pending) - len(failures))


def _of_chapter(number: str, lines: Sequence[Line], answers: Sequence[AnswerEntry]) -> ChapterTally:
    entries = [line for line in lines if line.chapter == number]
    names = {check.name for check in checks_of(number)}
    passed = {line.name for line in entries if isinstance(line, CheckEntry) and line.passed}
    right = [answer.right for answer in answers if answer.chapter == number]
    return ChapterTally(
        chapter=number,
        checks=len(names),
        passed=len(names & passed),
        hints=sum(isinstance(line, HintEntry) for line in entries),
        solutions=sum(isinstance(line, progress.SolutionEntry) for line in entries),
        right=sum(right),
        wrong=len(right) - sum(right),
        last=max((line.at for line in entries), default=None),
    )
