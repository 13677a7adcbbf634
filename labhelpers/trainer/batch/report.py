"""Writes a batch's record as ``report.json`` and as ``report.html``, which needs no other file and no network. Several
runs are summed up in ``summary.html`` and ``summary.json``.

The page contains plotly.js (4.6 MB), so that the charts are interactive.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from labhelpers.common import html_pages
from labhelpers.common.i18n import Language
from labhelpers.common.state_files import write, write_text
from labhelpers.course.execution.results import MARKS, OUTCOMES, ChapterRecord, Outcome, RunRecord
from labhelpers.trainer.batch.report_charts import charts_of, plotly_js
from labhelpers.trainer.batch.resume import REPORT, RunRequest

if TYPE_CHECKING:
    from jinja2 import Environment

    from labhelpers.trainer.batch.statistics import MachineOutages, Summary

LOG_CHARACTERS = 12_000
"""The page has the end of a failure's log; the file beside it has all of it."""


class ReportItem(msgspec.Struct, frozen=True):
    """What the page needs of a check or an outage (:func:`labhelpers.course.execution.execute.findings`). Durations are
    in seconds."""

    title: str | None = None
    name: str | None = None
    passed: bool = False
    findings: tuple[str, ...] = ()
    seconds: float | None = None
    layers: tuple[tuple[str, float], ...] = ()
    predicted: tuple[float, float] | None = None
    measured: float | None = None
    as_predicted: bool | None = None
    lost: int | None = None
    acknowledged: int | None = None


def write_report(record: RunRecord, directory: Path) -> None:
    """``report.json`` and ``report.html`` in that directory, each replaced in one step."""
    write_text(directory / "report.html", report_html(record, directory))
    # Written last, because chapters recorded here are not run again.
    write(directory / REPORT, record.to_json(), otherwise=str)


def write_summary(summary: Summary, request: RunRequest, directory: Path) -> None:
    """``summary.json`` and ``summary.html`` in that directory, above the runs' own reports."""
    names = [each.name for each in request.directories(directory)]
    write(directory / "summary.json", summary.to_json())
    write_text(directory / "summary.html", summary_html(summary, request, names))


def summary_html(
    summary: Summary, request: RunRequest, directories: Sequence[str], machines: Sequence[MachineOutages] = ()
) -> str:
    """The page of that summary, in the language of the runs.

    ``directories``: where each run's own report is, relative to the page. ``machines``: the outages of each machine, if
    several took part.
    """
    template = _environment(request.language).get_template("summary.html.j2")
    return template.render(summary=summary, request=request, directories=directories, machines=machines)


def report_html(record: RunRecord, directory: Path) -> str:
    """The page of that record, in the language of the run; charts and logs are read in ``directory``.

    Raises ``ValueError`` and ``KeyError`` if a finding or a time in the record is not what it should be.
    """
    outages = [(chapter, found) for chapter, found in _of_kind(record, "outage") if found.seconds is not None]
    checks = list(_of_kind(record, "check"))
    drawn = [(c, charts_of(directory / c.notebook)) for c in record.chapters if c.notebook]
    charts = [(chapter, its) for chapter, its in drawn if its]
    return (
        _environment(record.language)
        .get_template("report.html.j2")
        .render(
            run=record,
            marks=MARKS,
            started=html_pages.moment(record.started_at, record.language),
            outages=outages,
            longest=max([found.seconds or 0.0 for _, found in outages], default=0.0) or 1.0,
            checks=checks,
            of_chapter=lambda pairs, chapter: [found for its, found in pairs if its is chapter],
            charts=charts,
            plotly=plotly_js() if charts else "",
            logs=[(c, _end_of(directory / c.log)) for c in record.chapters if c.log and (directory / c.log).exists()],
        )
    )


def counts(record: RunRecord) -> str:
    """``5 passed, 1 failed``, in the language of the run."""
    words = _outcomes(record.language)
    return ", ".join(f"{record.count(outcome)} {words[outcome]}" for outcome in words if record.count(outcome))


def _outcomes(language: Language) -> dict[Outcome, str]:
    return {outcome: word.translate(language) for outcome, word in OUTCOMES.items()}


@cache
def _environment(language: Language) -> Environment:
    made = html_pages.environment(language, "labhelpers.trainer.batch")
    made.globals.update(outcomes=_outcomes(language))
    return made


def _of_kind(record: RunRecord, kind: str) -> Iterator[tuple[ChapterRecord, ReportItem]]:
    """The findings of that kind."""
    for chapter in record.chapters:
        for found in chapter.findings:
            if found["kind"] == kind:
                yield chapter, msgspec.convert(found, ReportItem)


def _end_of(log: Path) -> str:
    text = log.read_text(encoding="utf-8")
    return text if len(text) <= LOG_CHARACTERS else f"…{text[-LOG_CHARACTERS:]}"
