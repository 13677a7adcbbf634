"""A sweep: its runs, and the statistics, the table and the chart of its summary."""

from __future__ import annotations

import csv
import json
import re
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from labhelpers.cli.classroom.run import run as class_run
from labhelpers.cli.run import run as run_command
from labhelpers.common.errors import UsageError
from labhelpers.course.execution.results import RunRecord
from labhelpers.recording.findings import outage_finding
from labhelpers.trainer.batch.parameters import parse_parameters
from labhelpers.trainer.batch.report import report_html
from labhelpers.trainer.batch.resume import RunRequest, begin, read_request
from tests.support.incident_series import Series
from tests.support.sweeps import STARTED_AT, chapter, failover, outage, write_sweep


def page(directory: Path) -> str:
    return (directory / "summary.html").read_text(encoding="utf-8")


def document(directory: Path) -> Any:
    return json.loads((directory / "summary.json").read_text(encoding="utf-8"))


def table(directory: Path) -> list[dict[str, str]]:
    return list(csv.DictReader((directory / "summary.csv").read_text(encoding="utf-8").splitlines()))


def figure(directory: Path) -> Any:
    [data] = re.findall(r'<script type="application/json">(.*?)</script></figure>', page(directory))
    return json.loads(data)


def series(directory: Path) -> dict[str, list[float]]:
    return {trace["name"]: trace["y"] for trace in figure(directory)["data"] if "name" in trace}


def unnamed_lines(directory: Path) -> list[list[float | None]]:
    """The simulated ranges, and the lines through the medians."""
    return [trace["y"] for trace in figure(directory)["data"] if "name" not in trace]


@pytest.mark.parametrize(
    ("texts", "values"),
    [
        (["60", "20", "60", "20.0"], [60, 20]),
        (["true", "1", "false", "0", "True"], [True, 1, False, 0]),
        (["e1", "", "[1, 2]", '{"1": "a"}'], ["e1", "", [1, 2], {"1": "a"}]),
        (["off", "yes", "10:30", "09:30", "0600"], ["off", "yes", "10:30", "09:30", "0600"]),
        (["NaN", "1e999", "2026-01-01", "null", "["], ["NaN", "1e999", "2026-01-01", "null", "["]),
    ],
)
def test_values_are_distinct_and_the_same_after_a_resume(tmp_path: Path, texts: list[str], values: list[Any]) -> None:
    fixed, sweep = parse_parameters(("x", text) for text in texts)
    begin(RunRequest("test-none", "en", (), fixed, sweep=sweep), tmp_path)
    assert repr(sweep) == repr(read_request(tmp_path).sweep) == repr({"x": values})


def test_every_combination_runs_before_any_is_repeated() -> None:
    request = RunRequest("test-none", "en", (), {"pace": 5}, 2, sweep={"ttl": [20, 60], "target": ["e1", "e2"]})
    combinations = [(20, "e1", 5), (20, "e2", 5), (60, "e1", 5), (60, "e2", 5)]
    assert [tuple(parameters.values()) for parameters in request.runs] == combinations * 2
    assert len(set(request.directories(Path()))) == 8


@pytest.mark.parametrize("values", [("20", "30", "61"), ("19", "30"), ("20", "true")])
def test_one_bad_value_is_reported_before_anything_runs(tmp_path: Path, values: tuple[str, ...]) -> None:
    options = [word for value in values for word in ("-p", "ttl", value)]
    result = CliRunner().invoke(run_command, ["07", *options, "--lab", "test-none", "--output", str(tmp_path / "out")])
    assert isinstance(result.exception, UsageError) and "ttl" in str(result.exception)
    assert not (tmp_path / "out").exists()


def test_class_run_refuses_parameters() -> None:
    result = CliRunner().invoke(class_run, ["07", "-p", "ttl", "20", "-p", "ttl", "60"])
    assert result.exit_code == 2 and "No such option" in result.output and "-p" in result.output


def test_repetitions_are_pooled_but_different_values_are_not(tmp_path: Path) -> None:
    durations = iter([61.0, 21.0, 55.0, 19.0, 58.0, 25.0])
    write_sweep(tmp_path, {"ttl": [60, 20]}, lambda ttl: [chapter(outage(next(durations)))], repeat=3)
    statistics = [(entry["parameters"], entry["count"], entry["median"]) for entry in document(tmp_path)["outages"]]
    assert statistics == [({"ttl": 60}, 3, 58), ({"ttl": 20}, 3, 21)]
    assert series(tmp_path) == {"07-freeze": [21, 19, 25, 61, 55, 58]}
    assert unnamed_lines(tmp_path) == [[21, 58]]


def test_chart_has_a_series_for_each_experiment_and_each_other_value(tmp_path: Path) -> None:
    sweep = {"ttl": [20, 60], "pace": [5, 50]}
    write_sweep(tmp_path, sweep, lambda ttl, pace: [chapter(outage(ttl + pace), outage(ttl, "07-rewind"))])
    assert series(tmp_path) == {
        "07-freeze, pace = 5": [25, 65],
        "07-freeze, pace = 50": [70, 110],
        "07-rewind, pace = 5": [20, 60],
        "07-rewind, pace = 50": [20, 60],
    }


def test_chapter_without_the_parameter_is_not_shown_at_its_values(tmp_path: Path) -> None:
    switchover = chapter(outage(3.0, "05-switchover"), number="05", unused=("ttl",))
    write_sweep(tmp_path, {"ttl": [20, 30, 60]}, lambda ttl: [switchover, chapter(failover(ttl))])
    assert series(tmp_path) == {"05-switchover (has no parameter ttl)": [3, 3], "07-freeze": [21, 31, 61]}
    assert [row["parameter_ttl"] for row in table(tmp_path)] == ["", "20", "", "30", "", "60"]
    assert [entry["count"] for entry in document(tmp_path)["outages"]] == [3, 1, 1, 1]


@pytest.mark.parametrize(
    ("values", "labels"), [([True, False], ["true", "false"]), (["", "</script>", 3], ['""', "&lt;/script&gt;", "3"])]
)
def test_values_that_are_not_numbers_are_not_joined(tmp_path: Path, values: list[Any], labels: list[str]) -> None:
    write_sweep(tmp_path, {"mode": values}, lambda mode: [chapter(outage(5.0))])
    assert figure(tmp_path)["layout"]["xaxis"]["ticktext"] == labels
    assert series(tmp_path) == {"07-freeze": [5] * len(values)} and unnamed_lines(tmp_path) == []


def test_unknown_outage_is_a_gap_and_not_zero(tmp_path: Path) -> None:
    chapters = {20: chapter(outage(0.0, lost=0)), 30: chapter(outcome="failed"), 40: chapter(outage(None))}
    write_sweep(tmp_path, {"ttl": [20, 30, 40]}, lambda ttl: [chapters[ttl]])
    rows = [(row["outcome"], row["outage_seconds"], row["lost_commits"]) for row in table(tmp_path)]
    assert rows == [("passed", "0", "0"), ("failed", "", ""), ("passed", "", "")]
    assert series(tmp_path) == {"07-freeze": [0]} and unnamed_lines(tmp_path) == [[0, None, None]]
    assert page(tmp_path).count("<b>?</b>") == 2


def test_sweep_without_an_outage_has_no_chart(tmp_path: Path) -> None:
    write_sweep(tmp_path, {"ttl": [20, 30]}, lambda ttl: [chapter()])
    assert "There is no chart" in page(tmp_path) and "<script" not in page(tmp_path)


@pytest.mark.parametrize(
    ("change", "ranges", "remark"),
    [
        ({}, [[13, 23], [53, 63]], "13–23 s"),
        ({"measure": "last commit"}, [], "until writes stop"),
        ({"measure": "promotion"}, [], "until the promotion"),
        ({"seconds": 8.0}, [], "from the fault until writes resume"),
    ],
)
def test_range_is_drawn_only_if_it_predicts_the_outage(
    tmp_path: Path, change: dict[str, Any], ranges: list[list[int]], remark: str
) -> None:
    write_sweep(tmp_path, {"ttl": [20, 60]}, lambda ttl: [chapter(failover(ttl) | change)])
    assert unnamed_lines(tmp_path)[:-1] == ranges and remark in page(tmp_path)


def test_french_summary_has_the_same_csv_and_json(tmp_path: Path) -> None:
    write_sweep(tmp_path, {"ttl": [20, 60]}, lambda ttl: [chapter(failover(ttl))], language="fr")
    assert "21,0 s" in page(tmp_path) and "20 / 6 / 5" in page(tmp_path)
    assert figure(tmp_path)["layout"]["yaxis"]["title"]["text"] == "Interruption (s)"
    assert (tmp_path / "summary.csv").read_text(encoding="utf-8").splitlines()[:2] == [
        "run,parameter_ttl,chapter,outcome,experiment,outage_seconds,lost_commits,ttl_seconds,loop_wait_seconds,"
        "retry_timeout_seconds,predicted_event,predicted_low_seconds,predicted_high_seconds,event_seconds,"
        "client,recovered,waited_seconds,outages,downtime_seconds,demotions,failed_attempts,rate_during,latency_ms,"
        "latency_during_ms,nodes,roles,round_trip_ms,loss_percent,fsync_ms,cpu_percent,cpu_pressure_percent",
        "1,20,07,passed,07-freeze,21,4,20,6,5,first commit,13,23,20.95,," + "," * 15,
    ]
    summary = document(tmp_path)
    assert summary.pop("format") == 1
    assert set(summary) == {"passed", "planned", "runs", "outages", "causes", "percentiles", "sweep", "measurements"}
    assert [run["parameters"] for run in summary["runs"]] == [{"ttl": 20}, {"ttl": 60}]
    assert (summary["sweep"], summary["measurements"][1]["seconds"]) == ({"ttl": [20, 60]}, 61)


def test_report_names_its_parameters_in_the_heading(tmp_path: Path) -> None:
    chapters = (chapter(number="05", unused=("ttl",)), chapter())
    html = report_html(RunRecord("test-none", "en", STARTED_AT, 1.0, chapters, {"ttl": 60, "x": "<b>"}), tmp_path)
    assert "<h1>Patroni Workshop · Report · ttl = 60, x = &lt;b&gt;</h1>" in html
    assert html.count("has no parameter ttl") == 1


def test_report_table_statistics_and_chart_have_each_program(tmp_path: Path) -> None:
    series_of_one = Series().failover("primary-power-cut", {"multi-host": 8, "reports": 8, "shop": 11}, lost=3)
    finding: Any = outage_finding(series_of_one.session())
    hung = {"client": "<hung>", "client_name": "=hung", "seconds": None, "recovered": False, "remark": "It hung."}
    finding["programs"].append(hung)
    write_sweep(tmp_path, {"ttl": [20, 30]}, lambda ttl: [chapter(finding)], repeat=2)
    rows = [(row["client"], row["outage_seconds"], row["lost_commits"], row["recovered"]) for row in table(tmp_path)]
    assert rows[:3] == [("multi-host", "8", "6", ""), ("shop", "11", "3", ""), ("'=hung", "", "", "False")]
    assert list(series(tmp_path)) == ["series, multi-host", "series, shop", "series, &lt;hung&gt; (not measured: 4)"]
    assert {(row["client"], round(row["median"])) for row in document(tmp_path)["outages"]} == {
        ("multi-host", 8),
        ("shop", 11),
    }
    assert "client shop" in page(tmp_path) and "not recovered" in page(tmp_path)
    html = report_html(RunRecord("test-none", "en", STARTED_AT, 1.0, (chapter(finding),)), tmp_path)
    assert re.findall(r'<span class="failed">(\d+)</span>', html) == ["6", "3"]
    assert "client shop" in html and "client &lt;hung&gt;" in html and "It hung." in html


def test_report_counts_real_outages_names_their_incidents_and_has_no_empty_column(tmp_path: Path) -> None:
    findings = [outage(seconds, figures={"nodes": node, "fsync_ms": 500.0}) for seconds, node in ((0, "e1"), (9, "e2"))]
    html = report_html(RunRecord("test-none", "en", STARTED_AT, 60.0, (chapter(*findings),)), tmp_path)
    assert "<b>1</b><span>outages measured" in html
    assert "Freeze · e1 · 500 ms per fsync" in html and "Freeze · e2" in html
    assert [word for word in ("After the fault", "Predicted", "Lost") if word in html] == []


def test_spreadsheet_gets_no_formula_and_negative_numbers_stay_numbers(tmp_path: Path) -> None:
    values = ["=1+1", "@SUM(A1)", "-1+1", "\t=1", -5, -0.25, "a=b", "a;=1+1"]
    write_sweep(tmp_path, {"x": values}, lambda x: [chapter(outage(1, '=HYPERLINK("x")'))])
    rows = table(tmp_path)
    assert [row["parameter_x"] for row in rows] == [
        "'=1+1", "'@SUM(A1)", "'-1+1", "'\t'=1", "-5", "-0.25", "a=b", "a;'=1+1",
    ]  # fmt: skip
    assert rows[0]["experiment"] == """'=HYPERLINK("x")"""
