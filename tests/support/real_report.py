"""Compares the report of a batch with the notebook that was executed on a lab."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from pathlib import Path

import nbformat
from bs4 import BeautifulSoup

from labhelpers.course.checks import checks_of
from labhelpers.course.execution.results import ChapterRecord, RunRecord
from labhelpers.recording.charts.embedding import PLOTLY_MIME
from labhelpers.trainer.batch.measurements import measurements_of
from labhelpers.trainer.batch.report import write_report


def assert_reported(chapter: ChapterRecord, directory: Path) -> None:
    """Assert that a chapter's report has its checks and charts, and that a summary would have its outages."""
    chapter = replace(chapter, notebook=f"{chapter.name}.ipynb")
    run = RunRecord("test", chapter.language, str(chapter.started_at), chapter.seconds, chapters=(chapter,))
    cells = nbformat.read(directory / f"{chapter.name}.ipynb", as_version=4).cells
    code = "\n".join(cell.source for cell in cells if cell.cell_type == "code")
    names = set(re.findall(r"(?m)^%check (\S+\.\S+)", code))
    if re.search(r"(?m)^%check$", code):
        names |= {check.name for check in checks_of(chapter.number)}
    write_report(run, directory)
    page = BeautifulSoup((directory / "report.html").read_text(encoding="utf-8"), "html.parser")
    findings = json.loads((directory / "report.json").read_text(encoding="utf-8"))["chapters"][0]["findings"]
    assert names <= {finding["name"] for finding in findings if finding["kind"] == "check" and finding["passed"]}
    assert names <= {tag.get_text() for tag in page.select("td code")}
    charts = [output for cell in cells for output in cell.get("outputs", ()) if PLOTLY_MIME in output.get("data", ())]
    assert len(page.select("figure.chart .still svg")) == len(charts)
    if " --outage" in code:
        assert any(row.seconds is not None for row in measurements_of([run]))
