"""Sums up several runs of the same request: failures by cause, and statistics of the outages.

The percentiles are by nearest rank: the smallest measured value that at least so many percent of the values do not
exceed. So each is a measured value, even with few runs (https://en.wikipedia.org/wiki/Percentile).
"""

from __future__ import annotations

import dataclasses
import math
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from labhelpers.course.execution.results import ChapterRecord, RunRecord

NUMBERS = re.compile(r"\d+(?:[.,]\d+)?")


@dataclass(frozen=True, slots=True)
class OutageStatistics:
    """One outage of the course over the runs that measured it, in seconds."""

    chapter: str
    name: str
    title: str
    count: int
    least: float
    median: float
    percentile_95: float
    most: float


@dataclass(frozen=True, slots=True)
class MachineOutages:
    """What one machine of a class measured."""

    machine: str
    outages: tuple[OutageStatistics, ...]


@dataclass(frozen=True, slots=True)
class Cause:
    """One cause of failures."""

    chapter: str
    step: str
    """The failed cell's first line; empty where the chapter did not begin."""
    reason: str
    """The failure's sentence with ``#`` for each number, so that failures that differ only in numbers count as one
    cause."""
    count: int
    runs: tuple[int, ...]
    """Counted from 1."""


@dataclass(frozen=True, slots=True)
class Summary:
    """All runs of a request."""

    planned: int
    runs: tuple[RunRecord, ...]
    outages: tuple[OutageStatistics, ...]
    causes: tuple[Cause, ...]

    @property
    def passed(self) -> bool:
        """Whether every planned run was made and passed."""
        return len(self.runs) == self.planned and all(run.passed for run in self.runs)

    def to_json(self) -> dict[str, Any]:
        """The summary as JSON, without the chapters, which are in each run's own report."""
        runs = [
            {
                "passed": run.passed,
                "seconds": run.seconds,
                "started_at": run.started_at,
                "outcomes": {chapter.number: chapter.outcome for chapter in run.chapters},
            }
            for run in self.runs
        ]
        return {
            "passed": self.passed,
            "planned": self.planned,
            "runs": runs,
            "outages": [dataclasses.asdict(each) for each in self.outages],
            "causes": [dataclasses.asdict(each) for each in self.causes],
            "percentiles": "nearest rank",
        }


def summarise(runs: Sequence[RunRecord], planned: int) -> Summary:
    """Sum up the finished runs; ``planned`` is the number of requested ones."""
    return Summary(planned, tuple(runs), tuple(outage_statistics(runs)), tuple(causes(runs)))


def nearest_rank(values: Iterable[float], percent: float) -> float:
    """The percentile of these values, one of them. Raises ValueError where there are none."""
    ordered = sorted(values)
    if not ordered:
        raise ValueError("no values")
    return ordered[max(math.ceil(percent / 100 * len(ordered)), 1) - 1]


def outage_statistics(runs: Sequence[RunRecord]) -> list[OutageStatistics]:
    """The statistics of each outage, in the order of the course."""
    measured: dict[tuple[str, str], list[float]] = {}
    titles: dict[tuple[str, str], str] = {}
    for run in runs:
        for chapter in run.chapters:
            for found in chapter.findings:
                seconds = found.get("seconds")
                if found["kind"] != "outage" or not isinstance(seconds, int | float):
                    continue
                key = (chapter.number, str(found.get("name")))
                measured.setdefault(key, []).append(float(seconds))
                titles.setdefault(key, str(found.get("title") or found.get("name")))
    return [
        OutageStatistics(
            chapter=key[0],
            name=key[1],
            title=titles[key],
            count=len(values),
            least=min(values),
            median=nearest_rank(values, 50),
            percentile_95=nearest_rank(values, 95),
            most=max(values),
        )
        for key, values in sorted(measured.items(), key=lambda item: item[0][0])
    ]


def causes(runs: Sequence[RunRecord]) -> list[Cause]:
    """The most frequent first. Chapters skipped because of another's failure do not count."""
    where: dict[tuple[str, str, str], list[int]] = {}
    for number, run in enumerate(runs, start=1):
        for chapter in run.chapters:
            if chapter.outcome == "failed":
                where.setdefault(_cause(chapter), []).append(number)
    found = [Cause(*cause, count=len(numbers), runs=tuple(numbers)) for cause, numbers in where.items()]
    return sorted(found, key=lambda cause: -cause.count)


def _cause(chapter: ChapterRecord) -> tuple[str, str, str]:
    step = chapter.failed_cell.first_line if chapter.failed_cell else ""
    return chapter.number, step, NUMBERS.sub("#", chapter.reason or "")
