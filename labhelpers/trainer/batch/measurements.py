"""The table of a sweep: a row for each outage of each run, and one more for each program in it."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

import msgspec

from labhelpers.course.execution.results import ChapterRecord, Outcome, RunRecord
from labhelpers.recording.tables import FIGURES
from labhelpers.trainer.batch.parameters import value_text

SAME_START_SECONDS = 1.0
"""Predictions are in whole seconds, so writes that stop within this time of the fault count as stopping with it."""
_OF_THE_EXPERIMENT = ("kind", "name", "title", "ttl_seconds", "loop_wait_seconds", "retry_timeout_seconds")
"""The fields of an outage that hold for its programs too. The prediction is for the built-in client only."""
_FORMULA = re.compile(r"""(?:^|(?<=[;\t\r\n]))(?=[\s"]*[-=+@])""")
"""The start of a formula. A spreadsheet that splits at semicolons or tabs does so inside our fields, quoted or not."""
_NUMBER = re.compile(r"[-+]?\d*\.?\d+(e[-+]?\d+)?")


@dataclass(frozen=True, slots=True)
class Measurement:
    """One outage of one run, or a chapter that measured none. None means unknown.

    Attributes:
        run: The run's number, from 1.
        parameters: Those of the run's parameters that the chapter has.
        chapter: The chapter's number.
        outcome: The chapter's result. It may have failed after the measurement.
        name: The experiment's name.
        title: The translated title of its incident.
        seconds: The time between the client's last acknowledged commit and its next; 0 if it noticed nothing.
        lost: The number of acknowledged commits that were lost.
        ttl_seconds: Patroni's ``ttl`` when the experiment began.
        loop_wait_seconds: Its ``loop_wait``.
        retry_timeout_seconds: Its ``retry_timeout``.
        measure: The event that the simulator predicted: ``first commit``, ``last commit`` or ``promotion``.
        predicted: The simulated range of the time from the fault to that event, in seconds.
        measured: The measured time from the fault to that event, in seconds.
        client: The translated name of the client that waited, if there were several.
        client_name: Its name in ``results``. The lost commits of a built-in client are those of all built-in ones.
        recovered: Whether it was back to its earlier rate, with all its workers.
        figures: Further columns of ``results``, by their names.
    """

    run: int
    parameters: dict[str, Any]
    chapter: str
    outcome: Outcome
    name: str | None = None
    title: str | None = None
    seconds: float | None = None
    lost: int | None = None
    ttl_seconds: float | None = None
    loop_wait_seconds: float | None = None
    retry_timeout_seconds: float | None = None
    measure: str | None = None
    predicted: tuple[float, float] | None = None
    measured: float | None = None
    client: str | None = None
    client_name: str | None = None
    recovered: bool | None = None
    figures: dict[str, Any] = field(default_factory=dict)

    @property
    def predicts_wait(self) -> bool:
        """True if ``predicted`` is a range for ``seconds``: it ends when writes resume, and begins when they stop."""
        if self.predicted is None or self.measure != "first commit" or self.seconds is None or self.measured is None:
            return False
        return abs(self.measured - self.seconds) <= SAME_START_SECONDS


def outages_of(chapter: ChapterRecord) -> Iterator[dict[str, Any]]:
    """Yield a chapter's outages: that of each experiment's built-in client, and then that of each of its programs."""
    for finding in chapter.findings:
        if finding["kind"] == "outage":
            yield finding
            shared = {name: finding[name] for name in _OF_THE_EXPERIMENT if name in finding}
            yield from (shared | program for program in finding.get("programs", ()))


def measurements_of(runs: Sequence[RunRecord]) -> list[Measurement]:
    """Return the rows of several runs, in order. A chapter without an outage has a row too, to show the gap."""
    rows = []
    for number, run in enumerate(runs, start=1):
        for chapter in run.chapters:
            parameters = run.parameters_of(chapter)
            origin = {"run": number, "parameters": parameters, "chapter": chapter.number, "outcome": chapter.outcome}
            outages = list(outages_of(chapter))
            rows += [msgspec.convert(outage | origin, Measurement) for outage in outages or [{}]]
    return rows


def to_csv(measurements: Sequence[Measurement], parameter_names: Sequence[str]) -> str:
    """Return one or more rows as CSV, which is the same in every language. An unknown value is an empty field."""
    rows = [_csv_row(measurement, parameter_names) for measurement in measurements]
    text = io.StringIO()
    writer = csv.DictWriter(text, list(rows[0]), lineterminator="\n")
    writer.writeheader()
    writer.writerows({name: _as_text(value) for name, value in row.items()} for row in rows)
    return text.getvalue()


def _as_text(value: object) -> object:
    """Put an apostrophe before text that a spreadsheet would execute as a formula. A number stays one."""
    return _FORMULA.sub("'", value) if isinstance(value, str) and not _NUMBER.fullmatch(value) else value


def _csv_row(row: Measurement, parameter_names: Sequence[str]) -> dict[str, object]:
    values = {name: value_text(value) for name, value in row.parameters.items()}
    low, high = row.predicted or (None, None)
    return {
        "run": row.run,
        **{f"parameter_{name}": values.get(name) for name in parameter_names},
        "chapter": row.chapter,
        "outcome": row.outcome,
        "experiment": row.name,
        "outage_seconds": _seconds(row.seconds),
        "lost_commits": row.lost,
        "ttl_seconds": _seconds(row.ttl_seconds),
        "loop_wait_seconds": _seconds(row.loop_wait_seconds),
        "retry_timeout_seconds": _seconds(row.retry_timeout_seconds),
        "predicted_event": row.measure if row.predicted else None,
        "predicted_low_seconds": _seconds(low),
        "predicted_high_seconds": _seconds(high),
        "event_seconds": _seconds(row.measured) if row.predicted else None,
        "client": row.client_name,
        "recovered": row.recovered,
        **{name: row.figures.get(name) for name in FIGURES},
    }


def _seconds(value: float | None) -> str | None:
    return None if value is None else f"{round(value, 2):g}"
