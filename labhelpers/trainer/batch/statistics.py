"""Summarises several runs of the same request: failures by cause, and statistics of the outages.

The percentiles are by nearest rank: percentile P is the smallest measured value that at least P percent of the values
do not exceed. So each is a measured value, even with few runs (https://en.wikipedia.org/wiki/Percentile).
"""

from __future__ import annotations

import dataclasses
import math
import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from labhelpers.course.execution.results import ChapterRecord, RunRecord
from labhelpers.trainer.batch.measurements import outages_of
from labhelpers.trainer.batch.parameters import identity

NUMBERS = re.compile(r"\d+(?:[.,]\d+)?")


@dataclass(frozen=True, slots=True)
class OutageStatistics:
    """The statistics of one experiment's outage over several runs with the same parameters.

    Attributes:
        chapter: The chapter's number.
        name: The experiment's name.
        title: The outage's title, or its name if it has none.
        parameters: The values of those swept parameters that the chapter has.
        count: The number of measurements.
        least: The shortest outage, in seconds.
        median: The median, in seconds.
        percentile_95: The 95th percentile, in seconds.
        most: The longest outage, in seconds.
        client: The client that waited, if there were several.
        unmeasured: The number of further runs in which its outage is unknown, as when it did not resume.
    """

    chapter: str
    name: str
    title: str
    parameters: dict[str, Any]
    count: int
    least: float
    median: float
    percentile_95: float
    most: float
    client: str | None = None
    unmeasured: int = 0


@dataclass(frozen=True, slots=True)
class MachineOutages:
    """The outages that one machine of a class measured.

    Attributes:
        machine: The machine's name.
        outages: The statistics over its runs, in course order.
    """

    machine: str
    outages: tuple[OutageStatistics, ...]


@dataclass(frozen=True, slots=True)
class Cause:
    """One cause of failures.

    Attributes:
        chapter: The number of the failed chapter.
        step: The failed cell's first line; empty if the chapter did not begin.
        reason: The error message with ``#`` for each number, so that failures that differ only in numbers count as
            one cause.
        count: The number of failures.
        runs: The numbers of the runs that failed, from 1.
    """

    chapter: str
    step: str
    reason: str
    count: int
    runs: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Summary:
    """The summary of all runs of a request.

    Attributes:
        planned: The number of requested runs.
        runs: The records of the runs that were made.
        outages: The statistics of each outage, in course order.
        causes: The causes of failures, the most frequent first.
    """

    planned: int
    runs: tuple[RunRecord, ...]
    outages: tuple[OutageStatistics, ...]
    causes: tuple[Cause, ...]

    @property
    def passed(self) -> bool:
        """True if every planned run was made and passed."""
        return len(self.runs) == self.planned and all(run.passed for run in self.runs)

    def to_json(self) -> dict[str, Any]:
        """Return the summary as JSON data, without the chapters, which are in each run's own report."""
        runs = [
            {
                "passed": run.passed,
                "parameters": run.parameters,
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
            "outages": [dataclasses.asdict(outage) for outage in self.outages],
            "causes": [dataclasses.asdict(cause) for cause in self.causes],
            "percentiles": "nearest rank",
        }


def summarise(runs: Sequence[RunRecord], planned: int, swept: Collection[str] = ()) -> Summary:
    """Summarise several runs.

    Args:
        planned: The number of requested runs.
        swept: The names of the parameters that differ between the runs.
    """
    return Summary(planned, tuple(runs), tuple(outage_statistics(runs, swept)), tuple(causes(runs)))


def nearest_rank(values: Iterable[float], percent: float) -> float:
    """Return a percentile, from 0 to 100; ``ValueError`` without values. NumPy would delay ``class status``."""
    ordered = sorted(values)
    if not ordered:
        raise ValueError("no values")
    return ordered[max(math.ceil(percent / 100 * len(ordered)), 1) - 1]


def outage_statistics(runs: Sequence[RunRecord], swept: Collection[str] = ()) -> list[OutageStatistics]:
    """Compute the statistics of each outage in course order, separately for each value of the ``swept`` parameters."""
    durations: dict[tuple[str, str, str | None, str], list[object]] = {}
    labels: dict[tuple[str, str, str | None, str], tuple[str, str, str, dict[str, Any]]] = {}
    for run in runs:
        for chapter in run.chapters:
            parameters = {name: value for name, value in run.parameters_of(chapter).items() if name in swept}
            for finding in outages_of(chapter):
                name = str(finding.get("name"))
                key = (chapter.number, name, finding.get("client"), identity(parameters))
                durations.setdefault(key, []).append(finding.get("seconds"))
                labels.setdefault(key, (chapter.number, name, str(finding.get("title") or name), parameters))
    statistics = []
    for key, results in sorted(durations.items(), key=lambda item: item[0][0]):
        if values := [float(seconds) for seconds in results if isinstance(seconds, int | float)]:
            least, median, percentile_95, most = (nearest_rank(values, percent) for percent in (0, 50, 95, 100))
            chapter_number, name, title, parameters = labels[key]
            figures = len(values), least, median, percentile_95, most, key[2], len(results) - len(values)
            statistics.append(OutageStatistics(chapter_number, name, title, parameters, *figures))
    return statistics


def causes(runs: Sequence[RunRecord]) -> list[Cause]:
    """Group the failed chapters by cause. Chapters skipped because of another's failure do not count.

    Args:
        runs: The records of the runs, in order.

    Returns:
        The causes, the most frequent first.
    """
    runs_by_cause: dict[tuple[str, str, str], list[int]] = {}
    for number, run in enumerate(runs, start=1):
        for chapter in run.chapters:
            if chapter.outcome == "failed":
                runs_by_cause.setdefault(_cause(chapter), []).append(number)
    all_causes = [Cause(*cause, count=len(numbers), runs=tuple(numbers)) for cause, numbers in runs_by_cause.items()]
    return sorted(all_causes, key=lambda cause: -cause.count)


def _cause(chapter: ChapterRecord) -> tuple[str, str, str]:
    step = chapter.failed_cell.first_line if chapter.failed_cell else ""
    return chapter.number, step, NUMBERS.sub("#", chapter.reason or "")
