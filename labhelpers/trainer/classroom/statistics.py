"""Adds up a class: how far it is in each chapter, everybody's outage of the same incident, and its predictions."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from labhelpers.lab.progress_log import AnswerEntry, OutageEntry
from labhelpers.recording.findings import known_title
from labhelpers.trainer.batch.statistics import nearest_rank
from labhelpers.trainer.classroom.inventory import TraineeHost
from labhelpers.trainer.classroom.trainee_progress import TraineeProgress
from labhelpers.trainer.progress_summary import Calibration, calibration
from labhelpers.trainer.titles import Titles

FAR_OUT = 3
"""An outage of more than so many third quartiles would press the others together: it stands beyond the axis."""
PLACES = 100
"""Dots on the same hundredth of the axis stand on top of each other."""


@dataclass(frozen=True, slots=True)
class Progress:
    """How many trainees have passed all checks of a chapter, have begun it, and work on it now."""

    chapter: str
    title: str
    done: int
    begun: int
    here: int


@dataclass(frozen=True, slots=True)
class Wait:
    """How long a trainee's clients waited."""

    trainee: str
    seconds: float


@dataclass(frozen=True, slots=True)
class Dot:
    """A wait on the axis. ``place``: 0 to 100, from left to right. ``level``: how many others stand below it."""

    wait: Wait
    place: int
    level: int


@dataclass(frozen=True, slots=True)
class Experiment:
    """Everybody's outage in the same experiment.

    ``waits``: those that ended, the shortest first. ``unfinished``: the trainees whose clients were still waiting when
    the recording ended. ``losers``: how many lost acknowledged commits.
    """

    chapter: str
    name: str
    title: str
    waits: tuple[Wait, ...]
    unfinished: tuple[str, ...]
    losers: int

    @property
    def median(self) -> float:
        """In seconds. Raises ValueError if no outage ended."""
        return nearest_rank((wait.seconds for wait in self.waits), 50)

    @property
    def axis_end(self) -> float:
        """The longest wait on the axis, in seconds. Raises ValueError if no outage ended."""
        limit = FAR_OUT * nearest_rank((wait.seconds for wait in self.waits), 75)
        return max((wait.seconds for wait in self.waits if wait.seconds <= limit), default=0.0) or 1.0

    @property
    def dots(self) -> list[Dot]:
        """The waits that the axis has place for."""
        return list(_dots(self.waits, self.axis_end)) if self.waits else []

    @property
    def beyond(self) -> tuple[Wait, ...]:
        """The waits that are too long for the axis."""
        return self.waits[len(self.dots) :]


@dataclass(frozen=True, slots=True)
class QuestionStatistics:
    """How the class answered a question. ``text``: its name, if this version of the course does not have it."""

    chapter: str
    text: str
    answers: Calibration

    @property
    def share(self) -> float:
        """The right answers, from 0 to 1."""
        return self.answers.right / self.answers.answers


def progress(standings: Sequence[TraineeProgress], titles: Titles) -> list[Progress]:
    """The chapters up to the last one that somebody has begun, in the order of the course."""
    here = Counter(present.chapter for each in standings if (present := each.present))
    done, begun = Counter[str](), Counter[str]()
    for each in standings:
        for chapter in each.tally.chapters if each.tally else ():
            done[chapter.chapter] += 0 < chapter.checks == chapter.passed
            begun[chapter.chapter] += chapter.last is not None
    last = max((number for number, count in begun.items() if count), default="")
    return [
        Progress(number, titles.chapters.get(number, ""), done[number], begun[number], here[number])
        for number in sorted(begun)
        if number <= last
    ]


def experiments(standings: Sequence[TraineeProgress]) -> list[Experiment]:
    """The experiments that were measured, in the order of the course. Of a trainee's outages, the last one counts."""
    found: dict[tuple[str, str, str], dict[TraineeHost, OutageEntry]] = defaultdict(dict)
    for each in standings:
        for outage in each.tally.outages if each.tally else ():
            title = known_title(outage.fault) or outage.fault
            found[outage.chapter or "", outage.name, title][each.seat] = outage
    return [
        Experiment(
            chapter,
            name,
            title,
            waits=tuple(sorted(_waits(outages), key=lambda wait: wait.seconds)),
            unfinished=tuple(seat.trainee for seat, outage in outages.items() if outage.seconds is None),
            losers=sum(bool(outage.lost) for outage in outages.values()),
        )
        for (chapter, name, title), outages in sorted(found.items(), key=lambda item: item[0])
    ]


def _waits(outages: dict[TraineeHost, OutageEntry]) -> Iterator[Wait]:
    for seat, outage in outages.items():
        if outage.seconds is not None:
            yield Wait(seat.trainee, outage.seconds)


def _dots(waits: Sequence[Wait], end: float) -> Iterator[Dot]:
    taken = Counter[int]()
    for wait in waits:
        if wait.seconds <= end:
            place = round(PLACES * wait.seconds / end)
            yield Dot(wait, place, taken[place])
            taken[place] += 1


def questions(standings: Sequence[TraineeProgress], titles: Titles) -> list[QuestionStatistics]:
    """The questions that were answered, chapter by chapter."""
    found: dict[tuple[str, str], list[AnswerEntry]] = defaultdict(list)
    for each in standings:
        for answer in each.tally.answers if each.tally else ():
            found[answer.chapter or "", answer.name].append(answer)
    return [
        QuestionStatistics(chapter, titles.questions.get((chapter, name), name), calibration(answers))
        for (chapter, name), answers in sorted(found.items(), key=lambda item: item[0][0])
    ]
