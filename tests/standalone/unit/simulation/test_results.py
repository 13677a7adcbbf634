"""How simulated runs are summed up, and which results are marked as bad, different or surprising."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from labhelpers.simulation.model import Fault
from labhelpers.simulation.report.comparison import SIGNIFICANCE, chance_of
from labhelpers.simulation.report.results import (
    OutcomeSummary,
    ScenarioResult,
    Surprise,
    effects,
    surprises,
)
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.trace import WATCHDOG_RESET, LogLine, Outcome, Trace

pytestmark = pytest.mark.usefixtures("english")

FAILOVER = OutcomeSummary(
    "another", 1.0, ("pg-2",), outage=(25, 35), stops_after=None, lost_seconds=0, two_writers_seconds=0
)
READ_ONLY = OutcomeSummary(
    "read-only", 1.0, (), outage=None, stops_after=(10, 20), lost_seconds=0, two_writers_seconds=0
)
FAILOVER_RUN = Outcome("another", ("pg-2",), seconds=30.2, outage_seconds=30.2, lost=0, two_writers_seconds=0)
READ_ONLY_RUN = Outcome("read-only", (), seconds=12.2, outage_seconds=None, lost=0, two_writers_seconds=0)


@pytest.mark.parametrize(("lost_seconds", "is_bad"), [(0, False), (0.25, True), (1, True)])
def test_synchronous_cluster_may_lose_no_commit(lost_seconds: float, is_bad: bool) -> None:
    assert replace(FAILOVER, lost_seconds=lost_seconds).is_bad(synchronous=True) is is_bad


@pytest.mark.parametrize(("lost_seconds", "is_bad"), [(0, False), (1, False), (1.25, True)])
def test_asynchronous_cluster_may_lose_one_second_of_commits(lost_seconds: float, is_bad: bool) -> None:
    assert replace(FAILOVER, lost_seconds=lost_seconds).is_bad(synchronous=False) is is_bad


@pytest.mark.parametrize("synchronous", [False, True])
def test_endless_outage_and_split_brain_are_bad_in_every_mode(synchronous: bool) -> None:
    assert READ_ONLY.is_bad(synchronous)
    assert replace(FAILOVER, two_writers_seconds=1).is_bad(synchronous)
    assert not replace(FAILOVER, two_writers_seconds=0.75).is_bad(synchronous)


def test_runs_are_summed_up_by_kind_with_the_worst_loss() -> None:
    """The simulated client commits four times a second. Intervals are rounded outwards to whole seconds."""
    outcomes = [
        READ_ONLY_RUN,
        replace(FAILOVER_RUN, outage_seconds=25.4, lost=8),
        replace(FAILOVER_RUN, writers=("pg-3",), two_writers_seconds=3),
        replace(FAILOVER_RUN, writers=("pg-3",), lost=2),
    ]
    assert effects(outcomes) == (
        OutcomeSummary(
            "another", 0.75, ("pg-3", "pg-2"), outage=(25, 31), stops_after=None, lost_seconds=2, two_writers_seconds=3
        ),
        OutcomeSummary("read-only", 0.25, (), outage=None, stops_after=(12, 13), lost_seconds=0, two_writers_seconds=0),
    )


def test_equally_frequent_writers_are_sorted_by_name() -> None:
    [effect] = effects([replace(FAILOVER_RUN, writers=("pg-3",)), FAILOVER_RUN])
    assert effect.writers == ("pg-2", "pg-3")


@pytest.mark.parametrize(
    ("outages", "interval"),
    [((0.25, 0.75), (0, 0)), ((0.25, 1), (0, 2)), ((0.25, None), None), ((30, None), None)],
    ids=["unnoticed", "noticed in one run", "endless in one run", "long or endless"],
)
def test_outage_is_that_of_the_worst_run(outages: tuple[float | None, ...], interval: tuple[int, int] | None) -> None:
    [effect] = effects([replace(FAILOVER_RUN, outage_seconds=seconds) for seconds in outages])
    assert effect.outage == interval


@pytest.mark.parametrize(("seconds", "interval"), [(None, None), (0.75, None), (1, (1, 2))])
def test_time_until_writes_stop_is_omitted_below_one_second(
    seconds: float | None, interval: tuple[int, int] | None
) -> None:
    [effect] = effects([replace(READ_ONLY_RUN, seconds=seconds)])
    assert effect.stops_after == interval


RUN = Outcome("another", ("pg-2",), 25, 25, 0, 0)


@pytest.mark.parametrize(
    ("changes", "is_different"),
    [
        ({}, False),
        ({"writers": ("pg-3",)}, False),
        ({"outage_seconds": 25.9}, False),
        ({"outage_seconds": 27}, True),
        ({"outage_seconds": None}, True),
        ({"kind": "resumed"}, True),
        ({"lost": 1}, True),
        ({"lost": None}, True),
        ({"two_writers_seconds": 2}, True),
        ({"stranded": ("pg-1",)}, True),
    ],
)
def test_paired_runs_differ_significantly_by_outcome_loss_or_one_second(
    changes: dict[str, Any], is_different: bool
) -> None:
    first, second = [RUN] * 16, [replace(RUN, **changes)] * 16
    assert (chance_of(first, second) <= SIGNIFICANCE) is is_different
    assert (chance_of(second, first) <= SIGNIFICANCE) is is_different


def test_mixed_or_rare_differences_are_not_significant() -> None:
    shorter, longer = replace(RUN, outage_seconds=20), replace(RUN, outage_seconds=30)
    assert chance_of([RUN] * 16, [shorter, longer] * 8) > 0.5
    assert chance_of([RUN] * 16, [longer] * 3 + [RUN] * 13) == 1 / 8


def result_of(
    name: str, *run_effects: OutcomeSummary, fault_count: int = 1, trace: Trace | None = None
) -> ScenarioResult:
    return ScenarioResult(Scenario(name, name, (Fault("freeze", ("pg-1",)),) * fault_count), (), run_effects, trace)


def test_ordinary_failovers_produce_no_findings() -> None:
    results = [
        result_of("one-loss", FAILOVER),
        result_of("two-losses", FAILOVER, fault_count=2),
        result_of("asynchronous-loss", replace(FAILOVER, lost_seconds=1, two_writers_seconds=0.75)),
        result_of("simulation-failed"),
    ]
    assert list(surprises(results, synchronous=False)) == []
    assert list(surprises(results[:2], synchronous=True)) == []


def test_every_unending_outage_is_a_finding() -> None:
    results = [result_of("one-loss", READ_ONLY), result_of("dcs-lost", READ_ONLY)]
    findings = {finding.kind: finding.scenarios for finding in surprises(results, synchronous=False)}
    assert findings == {"no-failover": ("one-loss",), "no-dcs": ("dcs-lost",)}


@pytest.mark.parametrize("synchronous", [False, True])
def test_loss_that_is_unknown_in_one_run_is_unknown_and_no_finding(synchronous: bool) -> None:
    [effect] = effects([READ_ONLY_RUN, replace(READ_ONLY_RUN, lost=None)])
    assert effect.lost_seconds is None
    assert [finding.kind for finding in surprises([result_of("site-a-lost", effect)], synchronous)] == ["no-failover"]


def test_split_brain_and_synchronous_loss_name_their_scenarios() -> None:
    results = [
        result_of("harmless", FAILOVER),
        result_of("split", FAILOVER, replace(FAILOVER, two_writers_seconds=1)),
        result_of("loss", FAILOVER, replace(FAILOVER, lost_seconds=0.25)),
    ]
    assert list(surprises(results, synchronous=True)) == [
        Surprise(
            "two-writers",
            "Two nodes accept writes at once, and what one of them acknowledges will be lost.",
            ("split",),
        ),
        Surprise("synchronous-loss", "Acknowledged commits are lost, although the cluster is synchronous.", ("loss",)),
    ]


@pytest.mark.parametrize("has_trace", [False, True])
def test_missing_failover_after_losing_two_members_is_reported_with_patronis_log_line(has_trace: bool) -> None:
    line = LogLine(40, "pg-3", "following a different leader because i am not the healthiest node", "ha.py:1")
    trace = Trace(0, "pg-1", replace(READ_ONLY_RUN, kind="nobody"), {}, (), (), (line,), (), 90)
    result = result_of("two-losses", FAILOVER, READ_ONLY, fault_count=2, trace=trace if has_trace else None)
    text = "After two members are lost, none is promoted." + (f" pg-3 logs: “{line.text}”" if has_trace else "")
    assert list(surprises([result], synchronous=False)) == [Surprise("nobody-leads", text, ("two-losses",))]
    assert result.log == ([line] if has_trace else [])


def test_an_outage_that_only_some_runs_have_is_explained_by_one_of_those() -> None:
    steady = Trace(0, "pg-1", Outcome("steady", ("pg-1",), None, 0.25, 0, 0), {}, (), (), (), (), 90)
    reset = replace(steady, outcome=READ_ONLY_RUN, lines=(LogLine(24, "pg-1", WATCHDOG_RESET, ""),))
    result = ScenarioResult.of(Scenario("dcs-lost", "", ()), [steady, reset, steady])
    assert [finding.kind for finding in surprises([result], synchronous=False)] == ["watchdog-reset"]


@pytest.mark.parametrize("kind", ["power-cut", "freeze", "shutdown"])
def test_stopped_machine_that_takes_the_dcs_majority_with_it_is_blamed_on_the_dcs(kind: Any) -> None:
    trace = Trace(0, "pg-1", READ_ONLY_RUN, {}, (), (), (), (), 90, (Fault(kind, ("pg-1",)),))
    [finding] = surprises([result_of("primary-lost", READ_ONLY, trace=trace)], False, dcs_nodes=("pg-1", "pg-2"))
    assert finding.kind == "no-quorum"
