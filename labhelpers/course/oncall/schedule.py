"""Plans a shift: the chapters that it draws from, its length, and the scenario of each page."""

from __future__ import annotations

import random
from collections.abc import Collection, Sequence

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.chapters.loader import all_chapters
from labhelpers.course.oncall.scenarios import CASES, FALSE_ALERT, OnCallScenario
from labhelpers.course.toolkit.check import TASK
from labhelpers.lab.progress import CheckEntry, Line, SolutionEntry

MINUTES, MINUTES_A_CALL = 45, 7.5
FIRST_YEAR = "03-12,14,16,17,20,23,26"
"""The chapters of a class's shift by default. All trainees get the same pages, whatever each has done."""
_OUTAGE, _LATENT = "outage", "latent"
_MIX = (_OUTAGE, _LATENT, _OUTAGE, FALSE_ALERT, _OUTAGE, _LATENT)
"""The kinds of page. However many are taken from the start, at least half stop the client's writes."""


def chapters_in(text: str) -> tuple[str, ...]:
    """Parse the value of ``--chapters``.

    Args:
        text: Chapters and ranges with commas between them, such as ``03-09,11``.

    Returns:
        The sorted numbers of those chapters that have scenarios.

    Raises:
        UsageError: A part names no chapter, or none of the chapters has a scenario.
    """
    numbers = [chapter.number for chapter in all_chapters()]
    selected: set[str] = set()
    for part in text.split(","):
        first, _, last = part.strip().partition("-")
        matches = {chapter for chapter in numbers if f"{first:0>2}" <= chapter <= f"{last or first:0>2}"}
        if not matches or not (first + last).isdecimal():
            raise _no_faults_error(part)
        selected |= {scenario.chapter for scenario in _scenarios_of(matches)}
    if not selected:
        raise _no_faults_error(text)
    return tuple(sorted(selected))


def _no_faults_error(part: str) -> UsageError:
    return UsageError(tr("{part!r} names no chapter with faults. For example: --chapters 03-09,11", part=part))


def chapters_done(log: Sequence[Line]) -> tuple[str, ...]:
    """Find the chapters with scenarios that a trainee has done.

    A chapter is done if each of its checks has passed, and half of its tasks. The checks alone prove little: they also
    pass after ``goto``.

    Returns:
        The chapters' numbers, in course order.
    """
    passes = [line for line in log if isinstance(line, CheckEntry) and line.passed]
    passed_names = {line.name for line in passes}
    tasks = {(line.chapter, line.name) for line in passes if line.name.startswith(f"{TASK}.")}
    tasks |= {(line.chapter, line.name) for line in log if isinstance(line, SolutionEntry)}
    return tuple(
        chapter.number
        for chapter in all_chapters()
        if _scenarios_of([chapter.number])
        and all(check.name in passed_names for check in chapter.checks)
        and 2 * sum(number == chapter.number for number, _ in tasks) >= len(chapter.tasks)
    )


def pages_in(minutes: int) -> int:
    """Return the number of pages of a shift.

    Args:
        minutes: The shift's duration.

    Returns:
        At least 1.
    """
    return max(1, round(minutes / MINUTES_A_CALL))


def choose_minutes(chapters: Sequence[str], minutes: int | None) -> int:
    """Return the duration of a shift in which no fault occurs twice, and half of the pages stop the client's writes.

    Args:
        minutes: The duration that the trainee wants; None for ``MINUTES``, or less if the chapters have too few faults.

    Returns:
        The duration in minutes.

    Raises:
        LabError: The chapters have too few faults.
    """
    scenarios = _scenarios_of(chapters)
    outages = sum(scenario.stops_writes for scenario in scenarios)
    pages = 0
    while (kinds := _kinds(pages + 1)).count(_OUTAGE) <= outages and (
        len(kinds) - kinds.count(FALSE_ALERT) <= len(scenarios)
    ):
        pages += 1
    longest = int(pages * MINUTES_A_CALL)
    listed, wider = ", ".join(chapters) or tr("none"), command_hint("shift --chapters 03-11")
    if not pages:
        message = tr(
            "A shift draws its faults from the chapters that you have done or named ({listed}), and these have too "
            "few. Do chapter 06 or 07 up to its last check, or name more chapters: {wider}",
            listed=listed,
            wider=wider,
        )
        raise LabError(message)
    if minutes and pages_in(minutes) > pages:
        message = tr(
            "The faults of these chapters ({listed}) fill only {longest} minutes. Use --minutes {longest}, or name "
            "more chapters with --chapters.",
            listed=listed,
            longest=longest,
        )
        raise LabError(message)
    return minutes or min(MINUTES, longest)


def draw(seed: int, count: int, chapters: Collection[str]) -> list[list[OnCallScenario]]:
    """Draw the scenarios of a shift. The first page, and at least half of all, stop the client's writes.

    Args:
        seed: The same seed gives the same result.

    Returns:
        For each call, the candidates in order of preference, because a lab may lack what the first needs, such as a
        backup. The last candidate is always the false alert.
    """
    rng, scenarios = random.Random(seed), _scenarios_of(chapters)
    first, *others = _kinds(count)

    def candidates(kind: str) -> list[OnCallScenario]:
        shuffled = [] if kind == FALSE_ALERT else rng.sample(scenarios, len(scenarios))
        return [*sorted(shuffled, key=lambda scenario: scenario.stops_writes != (kind == _OUTAGE)), CASES[FALSE_ALERT]]

    return [candidates(kind) for kind in (first, *rng.sample(others, len(others)))]


def _kinds(count: int) -> list[str]:
    return [_MIX[number % len(_MIX)] for number in range(count)]


def _scenarios_of(chapters: Collection[str]) -> list[OnCallScenario]:
    return [scenario for scenario in CASES.values() if scenario.chapter in chapters]
