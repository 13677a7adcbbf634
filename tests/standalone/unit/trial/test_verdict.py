"""A trial's figures, its verdict, and how the text, the document and the page tell them."""

from __future__ import annotations

import json
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

import pytest

from labhelpers.cli.trial.report import Report
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.recording.analysis.times import Pace
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.records import ProgramEnd
from labhelpers.simulation.sources.release import PatroniChoice
from labhelpers.trial.plan import Layout, Limits, Plan
from labhelpers.trial.verdict import EXIT_STATUSES, Figures, Run, worst
from tests.standalone.unit.trial.plans import FAILOVER, NOBODY, SITES, case_of, layout_of

GOOD, WAITS = Figures("writes", 30.0, 0), Figures("waits", 70.0, 0)
BOTH, NONE = Limits(45, 0), Limits()


@pytest.fixture
def layout(tmp_path: Path) -> Layout:
    return layout_of(tmp_path, {"etcd3": {"password": "hunter2"}}, {"synchronous_mode": True}, **SITES)


@pytest.fixture
def run(layout: Layout) -> Run:
    return Run(case_of(layout, "site-A-lost", FAILOVER, "db3"), "replica", GOOD)


def outage(last: float | None, first: float | None, **fields: Any) -> Outage:
    return Outage(10.0, "mark", "app", last_commit_at=last, first_commit_at=first, observed_until=80.0, **fields)


@pytest.mark.parametrize(
    ("outages", "figures"),
    [
        ([outage(None, None)], Figures("writes", 0.0)),
        ([outage(10, 40), outage(50, 52)], Figures("writes", 30.0)),
        ([outage(10, 40), outage(10, 40, is_inherited=True)], Figures("writes", 30.0)),
        ([outage(10, 12), outage(20, None)], Figures("waits", 60.0)),
        ([outage(10, 40, pace=Pace(idle_workers=("pool-2",)))], Figures("waits", 30.0)),
        ([outage(10, 40, program_end=ProgramEnd(60.0, "app", 1))], Figures("exited")),
        ([outage(10, None, program_end=ProgramEnd(60.0, "app", 0))], Figures("exited")),
        ([outage(None, None, died_with_site="A")], Figures("died")),
        ([outage(10, 40, is_damaged=True)], Figures("writes")),
        ([], Figures("writes")),
    ],
)
def test_figures_cover_all_rows_of_a_recording(outages: list[Outage], figures: Figures) -> None:
    assert Figures.of(outages) == figures


@pytest.mark.parametrize(
    ("changes", "limits", "status"),
    [
        ({}, BOTH, 0),
        ({}, Limits(30, 0), 0),
        ({}, Limits(29.9), 3),
        ({"built_in": Figures("writes", 30.0, 1)}, BOTH, 3),
        ({"built_in": Figures("writes", 30.0, 1), "program": GOOD}, BOTH, 3),
        ({"built_in": Figures("writes", 60.0, 0), "program": GOOD}, BOTH, 0),
        ({"built_in": Figures("writes", 30.0, None)}, BOTH, 1),
        ({"built_in": Figures("writes", 50.0, None)}, BOTH, 3),
        ({"built_in": Figures("writes", 30.0, None)}, Limits(45), 0),
        ({"built_in": Figures("writes", None, 0)}, NONE, 1),
        ({"built_in": WAITS}, Limits(1000), 3),
        ({"built_in": WAITS}, Limits(lost_commits=0), 3),
        ({"built_in": WAITS}, NONE, 0),
        ({"program": WAITS}, BOTH, 3),
        ({"program": Figures("exited", None, 0)}, BOTH, 3),
        ({"program": Figures("exited", None, 0)}, NONE, 1),
        ({"program": Figures("died", None, 0)}, BOTH, 0),
        ({"program": Figures("died", None, 2)}, BOTH, 3),
        ({"program": Figures("died", None, 0), "built_in": WAITS}, BOTH, 3),
        ({"writers": "both"}, Limits(45), 3),
        ({"writers": "refused"}, Limits(45), 3),
        ({"failure": "no answer"}, NONE, 1),
    ],
)
def test_exit_status(run: Run, changes: dict[str, Any], limits: Limits, status: int) -> None:
    assert EXIT_STATUSES[replace(run, **changes).verdict(limits)] == status


def test_missed_limit_outweighs_a_failed_run_and_nothing_passes_nothing() -> None:
    assert [worst(["unknown", "missed", "passed"]), worst(["passed", "unknown"]), worst([])] == [
        "missed",
        "unknown",
        "unknown",
    ]


@pytest.mark.parametrize(
    ("changes", "disagrees"),
    [
        ({"built_in": Figures("writes", 38.0, 0)}, False),
        ({"built_in": Figures("writes", 38.1, 0)}, True),
        ({"built_in": Figures("writes", 17.9, 0)}, True),
        ({"built_in": Figures("writes", 30.0, 1)}, True),
        ({"built_in": WAITS}, True),
        ({"writers": "same-leader"}, True),
    ],
)
def test_disagreement_with_the_simulation(run: Run, changes: dict[str, Any], disagrees: bool) -> None:
    assert replace(run, **changes).disagrees is disagrees


def test_text_document_and_page_tell_the_same_runs(
    layout: Layout, run: Run, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    bad = case_of(layout, "site-A-lost", NOBODY, "db2")
    plan = Plan(layout, [[bad, run.case]], runs=4, limits=BOTH)
    report = Report(plan, PatroniChoice("4.0.7", "default"), load_topology("test-try"))
    report.runs = [
        Run(bad, "nobody", WAITS, WAITS),
        replace(run, program=Figures("writes", 31.0, 0), is_busy=True),
        Run(bad, failure="the program said: hunter2"),
        replace(run, built_in=Figures("writes", 41.0, 0), program=Figures("writes", 42.5, 0)),
    ]
    report.print_results()
    report.write_page(tmp_path / "trial.html")
    text, page = " ".join(capsys.readouterr().out.split()), (tmp_path / "trial.html").read_text()
    for words in (
        *("2 runs, standby db2", "still waiting at the end, unknown", "1 run failed", "until an operator intervenes"),
        *("30.0–41.0 s", "31.0–42.5 s", "23–33 s", "≠ differs", "too busy", "Missed in site-A-lost."),
    ):
        assert words in text and words in page
    assert "hunter2" not in page and "left out: etcd3." in page
    document = json.loads(json.dumps(report.document(), default=asdict))
    assert [one["verdict"] for one in document["runs"]] == ["missed", "passed", "unknown", "passed"]
    assert [one["clients"]["built-in"]["outage_seconds"] for one in document["runs"]] == [1e9, 30, "unknown", 41]
