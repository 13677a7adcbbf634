"""Computes a class's statistics: its progress in each chapter, the outages of each experiment, and its predictions.

It also lays out each experiment's dot chart: the end of the axis, and the position and stacking of the dots.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from labhelpers.lab.progress import AnswerEntry, OutageEntry
from labhelpers.recording.analysis.summary import known_title
from labhelpers.trainer.batch.statistics import nearest_rank
from labhelpers.trainer.classroom.inventory import TraineeHost
from labhelpers.trainer.classroom.progress import TraineeProgress
from labhelpers.trainer.progress import Calibration, calibration
from labhelpers.trainer.titles import Titles

OUTLIER_FACTOR = 3
"""An outage longer than this multiple of the third quartile is left off the axis, where it would squeeze the others."""
AXIS_POSITIONS = 100
"""The number of positions on the axis. Dots at the same position are stacked."""


@dataclass(frozen=True, slots=True)
class Progress:
    """The progress of a class in one chapter.

    Attributes:
        chapter: The chapter's number.
        title: The chapter's title.
        done: The number of trainees who have passed all its checks.
        begun: The number of trainees who have begun it.
        here: The number of trainees who work on it now.
    """

    chapter: str
    title: str
    done: int
    begun: int
    here: int


@dataclass(frozen=True, slots=True)
class Wait:
    """The outage that one trainee measured.

    Attributes:
        trainee: The trainee's name.
        seconds: The time for which the trainee's clients waited.
    """

    trainee: str
    seconds: float


@dataclass(frozen=True, slots=True)
class Dot:
    """An outage, placed on the axis.

    Attributes:
        wait: The trainee's outage.
        place: The position, from 0 (left) to 100 (right).
        level: The number of dots below it.
    """

    wait: Wait
    place: int
    level: int


@dataclass(frozen=True, slots=True)
class Experiment:
    """All trainees' outages in the same experiment.

    Attributes:
        chapter: The chapter's number.
        name: The experiment's name.
        title: The title of its incident.
        waits: The outages that ended, the shortest first.
        unfinished: The trainees whose clients were still waiting when the recording ended.
        trainees_with_losses: The number of trainees who lost acknowledged commits.
    """

    chapter: str
    name: str
    title: str
    waits: tuple[Wait, ...]
    unfinished: tuple[str, ...]
    trainees_with_losses: int

    @property
    def median(self) -> float:
        """The median outage in seconds. Raises ``ValueError`` if no outage ended."""
        return nearest_rank((wait.seconds for wait in self.waits), 50)

    @property
    def axis_end(self) -> float:
        """The longest wait on the axis, in seconds. Raises ValueError if no outage ended."""
        limit = OUTLIER_FACTOR * nearest_rank((wait.seconds for wait in self.waits), 75)
        return max((wait.seconds for wait in self.waits if wait.seconds <= limit), default=0.0) or 1.0

    @property
    def dots(self) -> list[Dot]:
        """The outages that fit on the axis."""
        return list(_dots(self.waits, self.axis_end)) if self.waits else []

    @property
    def beyond(self) -> tuple[Wait, ...]:
        """The waits that are too long for the axis."""
        return self.waits[len(self.dots) :]


@dataclass(frozen=True, slots=True)
class QuestionStatistics:
    """The class's answers to one question.

    Attributes:
        chapter: The chapter's number.
        text: The question, or its name if this version of the course does not have it.
        answers: The counts of the answers.
    """

    chapter: str
    text: str
    answers: Calibration

    @property
    def share(self) -> float:
        """The fraction of right answers, from 0 to 1."""
        return self.answers.right / self.answers.answers


def progress(trainees: Sequence[TraineeProgress], titles: Titles) -> list[Progress]:
    """Count the trainees who have finished, have begun and are working on each chapter.

    Returns:
        The chapters up to the last one that somebody has begun, in course order.
    """
    working = Counter(current.chapter for trainee in trainees if (current := trainee.present))
    finishers, starters = Counter[str](), Counter[str]()
    for trainee in trainees:
        for chapter in trainee.tally.chapters if trainee.tally else ():
            finishers[chapter.chapter] += 0 < chapter.checks == chapter.passed
            starters[chapter.chapter] += chapter.last is not None
    last = max((number for number, count in starters.items() if count), default="")
    return [
        Progress(number, titles.chapters.get(number, ""), finishers[number], starters[number], working[number])
        for number in sorted(starters)
        if number <= last
    ]


def experiments(trainees: Sequence[TraineeProgress]) -> list[Experiment]:
    """Group the trainees' outages by experiment. Only a trainee's last outage in each counts.

    Returns:
        The experiments that were measured, in course order.
    """
    by_experiment: dict[tuple[str, str, str], dict[TraineeHost, OutageEntry]] = defaultdict(dict)
    for trainee in trainees:
        for outage in trainee.tally.outages if trainee.tally else ():
            title = known_title(outage.fault) or outage.fault
            by_experiment[outage.chapter or "", outage.name, title][trainee.host] = outage
    return [
        Experiment(
            chapter,
            name,
            title,
            waits=tuple(sorted(_waits(outages), key=lambda wait: wait.seconds)),
            unfinished=tuple(host.trainee for host, outage in outages.items() if outage.seconds is None),
            trainees_with_losses=sum(bool(outage.lost) for outage in outages.values()),
        )
        for (chapter, name, title), outages in sorted(by_experiment.items(), key=lambda item: item[0])
    ]


def _waits(outages: dict[TraineeHost, OutageEntry]) -> Iterator[Wait]:
    for host, outage in outages.items():
        if outage.seconds is not None:
            yield Wait(host.trainee, outage.seconds)


def _dots(waits: Sequence[Wait], end: float) -> Iterator[Dot]:
    heights = Counter[int]()
    for wait in waits:
        if wait.seconds <= end:
            place = round(AXIS_POSITIONS * wait.seconds / end)
            yield Dot(wait, place, heights[place])
            heights[place] += 1


def questions(trainees: Sequence[TraineeProgress], titles: Titles) -> list[QuestionStatistics]:
    """Group the trainees' answers by question.

    Returns:
        The questions that were answered, ordered by chapter.
    """
    by_question: dict[tuple[str, str], list[AnswerEntry]] = defaultdict(list)
    for trainee in trainees:
        for answer in trainee.tally.answers if trainee.tally else ():
            by_question[answer.chapter or "", answer.name].append(answer)
    return [
        QuestionStatistics(chapter, titles.questions.get((chapter, name), name), calibration(answers))
        for (chapter, name), answers in sorted(by_question.items(), key=lambda item: item[0][0])
    ]
