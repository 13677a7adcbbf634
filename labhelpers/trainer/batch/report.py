"""Writes the reports of a batch: ``report.json`` and ``report.html`` for a run, and a summary of several runs.

The summary is in ``summary.json``, ``summary.html`` and, for a sweep, ``summary.csv``. A page needs no other file and
no network: it contains plotly.js (4.6 MB), so that the charts are interactive.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec

from labhelpers.common import html_templates
from labhelpers.common.i18n import Language, LazyText, speaking
from labhelpers.common.state_files import write, write_text
from labhelpers.course.execution.results import MARKS, OUTCOMES, ChapterRecord, Outcome, RunRecord
from labhelpers.incidents.strength import BY_NAME
from labhelpers.recording.charts.embedding import script_json
from labhelpers.trainer.batch.charts import charts_of, plotly_js
from labhelpers.trainer.batch.measurements import measurements_of, outages_of, to_csv
from labhelpers.trainer.batch.parameters import parameters_text, sweep_text, value_text
from labhelpers.trainer.batch.resume import REPORT, SUMMARY_CSV, SUMMARY_JSON, SUMMARY_PAGE, RunRequest
from labhelpers.trainer.batch.statistics import MachineOutages, Summary, summarise
from labhelpers.trainer.batch.sweep_chart import sweep_figure

if TYPE_CHECKING:
    from jinja2 import Environment

LOG_CHARACTERS = 12_000
"""The page has the end of a failure's log; the file beside it has all of it."""


class ReportItem(msgspec.Struct, frozen=True):
    """The fields of a check or an outage that the page shows (see ``executor.findings``).

    Attributes:
        title: The title of the check or of the outage.
        name: The name of the check or of the experiment.
        passed: True if the check passed.
        findings: The problems that the check found.
        seconds: The duration of the outage.
        client: The client that waited so long, if there were several.
        phases: The outage's phases, each with its seconds.
        predicted: The bounds of the predicted duration, in seconds.
        measure: The event whose time was predicted, such as ``promotion``.
        measured: The seconds that are compared with the prediction.
        as_predicted: True if the measurement matches the prediction.
        lost: The number of lost commits.
        acknowledged: The number of acknowledged commits.
        remark: What happened to a user's program, or to a client that had several pauses or did not recover.
        figures: Further columns of ``results``, by their names.
    """

    title: str | None = None
    name: str | None = None
    passed: bool = False
    findings: tuple[str, ...] = ()
    seconds: float | None = None
    client: str | None = None
    phases: tuple[tuple[str, float], ...] = ()
    predicted: tuple[float, float] | None = None
    measure: str | None = None
    measured: float | None = None
    as_predicted: bool | None = None
    lost: int | None = None
    acknowledged: int | None = None
    remark: str | None = None
    figures: dict[str, Any] = {}

    @property
    def least_seconds(self) -> float | None:
        """The duration of the outage or, for a client that still waited, its lower bound."""
        return (self.figures.get("waited_seconds") or None) if self.seconds is None else self.seconds

    @property
    def incident(self) -> str:
        """The title of an outage, with the nodes and the strength of its incident."""
        strengths = [kind.words(value) for name, kind in BY_NAME.items() if (value := self.figures.get(name))]
        return " · ".join(filter(None, [self.title, self.figures.get("nodes"), *strengths]))


def write_report(record: RunRecord, directory: Path) -> None:
    """Write ``report.json`` and ``report.html``, replacing each atomically."""
    write_text(directory / "report.html", report_html(record, directory))
    # Written last, because chapters recorded here are not run again.
    write(directory / REPORT, record.to_json(), otherwise=str)


def chapter_page(notebook: str) -> str:
    """Return the name of the page beside the report that shows an executed notebook."""
    return f"report-{Path(notebook).stem}.html"


def write_summary(records: Mapping[Path, RunRecord], request: RunRequest, directory: Path) -> None:
    """Write the summary of a request's runs so far.

    ``summary.json`` has the fields of ``Summary.to_json``, the request's ``sweep``, and ``measurements``: objects of
    the class ``Measurement``, which are also the rows of ``summary.csv``.

    Args:
        records: The record of each run that has one, by the run's directory.
    """
    outputs = [output for output in request.directories(directory) if output in records]
    summary = summarise([records[output] for output in outputs], len(request.runs), request.sweep)
    measurements = measurements_of(summary.runs)
    rows = [asdict(measurement) for measurement in measurements]
    write(directory / SUMMARY_JSON, {**summary.to_json(), "sweep": request.sweep, "measurements": rows})
    write_text(directory / SUMMARY_PAGE, summary_html(summary, request, [output.name for output in outputs]))
    if request.sweep:
        write_text(directory / SUMMARY_CSV, to_csv(measurements, [*request.sweep, *request.parameters]))


def summary_html(
    summary: Summary, request: RunRequest, directories: Sequence[str], machines: Sequence[MachineOutages] = ()
) -> str:
    """Render the page of a summary, in the language of the runs.

    Args:
        directories: The directory of each run's own report, relative to the page.
        machines: The outages of each machine, if several took part.
    """
    measurements = measurements_of(summary.runs) if request.sweep else []
    with speaking(request.language):
        figure = sweep_figure(measurements, request.sweep)
    template = _environment(request.language).get_template("summary.html.j2")
    return template.render(
        summary=summary,
        request=request,
        directories=directories,
        machines=machines,
        measurements=measurements,
        csv_file=SUMMARY_CSV,
        chart=script_json(figure) if figure else "",
        plotly=plotly_js() if figure else "",
    )


def report_html(record: RunRecord, directory: Path) -> str:
    """Render the page of a run, in the language of the run.

    Raises:
        ValueError: A finding or a time in the record is malformed.
        KeyError: A finding lacks a field.
    """
    outages = [
        (chapter, item) for chapter, item in _of_kind(record, "outage") if item.seconds is not None or item.remark
    ]
    checks = list(_of_kind(record, "check"))
    chapter_charts = [(c, charts_of(directory / c.notebook)) for c in record.chapters if c.notebook]
    charts = [(chapter, figures) for chapter, figures in chapter_charts if figures]
    template = _environment(record.language).get_template("report.html.j2")
    return template.render(
        run=record,
        marks=MARKS,
        started=html_templates.moment(record.started_at, record.language),
        outages=outages,
        longest=max([item.least_seconds or 0.0 for _, item in outages], default=0.0) or 1.0,
        checks=checks,
        of_chapter=lambda pairs, chapter: [item for owner, item in pairs if owner is chapter],
        charts=charts,
        plotly=plotly_js() if charts else "",
        logs=[(c, _end_of(directory / c.log)) for c in record.chapters if c.log and (directory / c.log).exists()],
    )


def counts(record: RunRecord) -> str:
    """Count a run's chapters by outcome.

    Returns:
        A text such as ``5 passed, 1 failed``, in the language of the run.
    """
    return ", ".join(
        LazyText("{count} {outcome}").translate(record.language, count=count, outcome=word)
        for outcome, word in _outcomes(record.language).items()
        if (count := record.count(outcome))
    )


def _outcomes(language: Language) -> dict[Outcome, str]:
    return {outcome: word.translate(language) for outcome, word in OUTCOMES.items()}


@cache
def _environment(language: Language) -> Environment:
    return html_templates.environment(
        language,
        "labhelpers.trainer.batch",
        outcomes=_outcomes(language),
        page_name=chapter_page,
        parameters_text=parameters_text,
        sweep_text=sweep_text,
        value_text=value_text,
    )


def _of_kind(record: RunRecord, kind: str) -> Iterator[tuple[ChapterRecord, ReportItem]]:
    """Yield the findings of one kind, each with its chapter."""
    for chapter in record.chapters:
        for finding in outages_of(chapter) if kind == "outage" else chapter.findings:
            if finding["kind"] == kind:
                yield chapter, msgspec.convert(finding, ReportItem)


def _end_of(log: Path) -> str:
    text = log.read_text(encoding="utf-8")
    return text if len(text) <= LOG_CHARACTERS else f"…{text[-LOG_CHARACTERS:]}"
