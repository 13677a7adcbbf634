"""Several runs summed up: the statistics of outages, and failures by cause."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from bs4 import BeautifulSoup

from labhelpers.course.execution.results import CellRecord, ChapterRecord, Outcome, RunRecord
from labhelpers.trainer.batch.report import report_html, write_summary
from labhelpers.trainer.batch.resume import RunRequest
from labhelpers.trainer.batch.statistics import nearest_rank, summarise
from tests.support import sweeps


def chapter(
    outcome: Outcome = "passed",
    seconds: float | None = None,
    reason: str | None = None,
    step: str = "%watch pg-1",
    number: str = "07",
) -> ChapterRecord:
    findings = (
        () if seconds is None else ({"kind": "outage", "name": "07-freeze", "title": "Freeze", "seconds": seconds},)
    )
    cells = (CellRecord("a", 1, step, outcome, 1.0, reason),)
    return ChapterRecord(
        number, f"{number}_x", "x", "en", outcome, 1.0, "2026-01-01T00:00:00+00:00", cells, reason, findings=findings
    )


def run(*chapters: ChapterRecord) -> RunRecord:
    return RunRecord("test-none", "en", "2026-01-01T00:00:00+00:00", 60.0, chapters)


@pytest.mark.parametrize(
    ("values", "percent", "expected"),
    [
        ([15, 20, 35, 40, 50], 30, 20),  # the example of https://en.wikipedia.org/wiki/Percentile
        ([15, 20, 35, 40, 50], 40, 20),
        ([15, 20, 35, 40, 50], 50, 35),
        ([15, 20, 35, 40, 50], 100, 50),
        ([3.5], 95, 3.5),
        (list(range(1, 101)), 95, 95),
        (list(range(20, 0, -1)), 95, 19),
        ([1, 2, 3, 4], 0, 1),
    ],
)
def test_percentile_is_the_nearest_rank(values: list[float], percent: float, expected: float) -> None:
    assert nearest_rank(values, percent) == expected


def test_no_values_have_no_percentile() -> None:
    with pytest.raises(ValueError, match="no values"):
        nearest_rank([], 50)


def test_outages_of_the_same_name_are_counted_over_the_runs() -> None:
    [outage] = summarise([run(chapter(seconds=s)) for s in (31.0, 29.0, 35.0)], planned=3).outages
    assert (outage.count, outage.least, outage.median, outage.percentile_95, outage.most) == (3, 29, 31, 35, 35)
    assert (outage.chapter, outage.name, outage.title) == ("07", "07-freeze", "Freeze")


def test_unfinished_outage_is_excluded_from_statistics() -> None:
    finding = {"kind": "outage", "name": "x", "seconds": None}
    record = ChapterRecord("07", "07_x", "x", "en", "passed", 1.0, None, findings=(finding,))
    assert summarise([run(record)], planned=1).outages == ()


def test_failure_causes_are_grouped_ignoring_numbers_and_sorted_by_count() -> None:
    late = [run(chapter("failed", reason=f"WaitTimeoutError: no leader within {s} s")) for s in (40, 41.5)]
    other = run(chapter("failed", reason="CommandFailedError: pg-1", step="%%on pg-1"))
    first, second = summarise([other, *late, run(chapter())], planned=4).causes
    assert (first.count, first.runs, first.reason) == (2, (2, 3), "WaitTimeoutError: no leader within # s")
    assert (second.count, second.runs, second.step) == (1, (1,), "%%on pg-1")


def test_skipped_chapter_is_not_a_failure_cause() -> None:
    assert summarise([run(chapter("skipped", reason="it builds on 04"))], planned=1).causes == ()


def test_runs_that_never_started_do_not_count_as_passed() -> None:
    assert not summarise([run(chapter())], planned=2).passed
    assert summarise([run(chapter()), run(chapter())], planned=2).passed


def test_summary_is_written_as_html_and_json(tmp_path: Path) -> None:
    runs = [run(chapter(seconds=30.0)), run(chapter("failed", reason="<b> 7 s"))]
    request = RunRequest("test-none", "fr", ("07_x",), {"ttl": 20}, repeat=2)
    write_summary(dict(zip(request.directories(tmp_path), runs, strict=True)), request, tmp_path)
    document = json.loads((tmp_path / "summary.json").read_text(encoding="utf-8"))
    assert document["passed"] is False and document["outages"][0]["median"] == 30.0
    assert document["causes"][0]["reason"] == "<b> # s" and document["percentiles"] == "nearest rank"
    page = (tmp_path / "summary.html").read_text(encoding="utf-8")
    assert "30,0 s" in page and "run-2/report.html" in page and "&lt;b&gt; #" in page


def test_report_names_the_client_and_the_event_of_its_times(tmp_path: Path) -> None:
    prediction: dict[str, Any] = {"measure": "promotion", "predicted": [14, 22], "measured": 19.0, "as_predicted": True}
    outage = sweeps.outage(28.0, client="multi-host", lost=0, **prediction)
    page = BeautifulSoup(report_html(run(sweeps.chapter(outage)), tmp_path), "html.parser")
    cells = [" ".join(cell.get_text(" ").split()) for cell in page.select("td.number")]
    assert {"28.0 s client multi-host", "19.0 s promotion"} <= set(cells)
