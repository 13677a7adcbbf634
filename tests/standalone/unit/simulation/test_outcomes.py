"""Several simulated runs become one summary, and one prediction for the lab."""

from __future__ import annotations

import pytest

from labhelpers.simulation.outcomes import SimulationSummary, prediction_from
from labhelpers.simulation.patroni_versions import patroni_version
from labhelpers.simulation.prediction import Prediction
from labhelpers.simulation.report.results import ScenarioResult
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.trace import LeaderKeyChange, LogLine, Outcome, Trace

PROMOTION = "promoted self to leader by acquiring session lock"


def run(seed: int, outcome: Outcome, *lines: LogLine, leader: str | None = "pg-1") -> Trace:
    return Trace(seed, leader, outcome, {}, (LeaderKeyChange(0, None),), (), lines, (), 120)


def failover(seed: int, seconds: float, new_leader: str = "pg-2", lost: int = 0, source: str = "ha.py:1331") -> Trace:
    outcome = Outcome("another", (new_leader,), seconds, seconds, lost, two_writers_seconds=0)
    return run(seed, outcome, LogLine(seconds - 0.52, new_leader, PROMOTION, source))


def steady(seed: int, leader: str | None = "pg-1") -> Trace:
    return run(seed, Outcome("steady", ("pg-1",), None, 0.25, lost=0, two_writers_seconds=0), leader=leader)


READ_ONLY = run(9, Outcome("read-only", (), 12.0, None, lost=0, two_writers_seconds=0))
MOSTLY_FAILOVERS = [READ_ONLY, failover(1, 33.72, "pg-3"), failover(2, 24.31, lost=1), failover(3, 28.24)]


def test_summary_describes_the_most_frequent_outcome() -> None:
    summary = SimulationSummary.of(MOSTLY_FAILOVERS)
    assert summary.kind == "another"
    assert summary.shares == {"another": 0.75, "read-only": 0.25}
    assert summary.seconds == (24.31, 28.24, 33.72)
    assert summary.leaders == pytest.approx({"pg-2": 2 / 3, "pg-3": 1 / 3})


def test_typical_run_is_the_median_of_the_most_frequent_outcome() -> None:
    assert SimulationSummary.of(MOSTLY_FAILOVERS).typical.seed == 3


def test_interval_is_rounded_outwards_with_half_a_second_for_the_client() -> None:
    assert SimulationSummary.of(MOSTLY_FAILOVERS).interval == (24, 35)


def test_a_single_lost_commit_counts_as_a_run_with_losses() -> None:
    assert SimulationSummary.of(MOSTLY_FAILOVERS).loses == 0.25


def test_summary_of_runs_without_an_outage_has_no_time_interval() -> None:
    summary = SimulationSummary.of([steady(1), steady(2)])
    assert (summary.seconds, summary.interval, summary.loses) == ((), None, 0)


def test_result_of_a_scenario_keeps_all_outcomes_and_puts_the_worst_first() -> None:
    scenario = Scenario("primary-frozen", "The leader freezes.", ())
    result = ScenarioResult.of(scenario, MOSTLY_FAILOVERS)
    assert result.scenario == scenario
    assert result.outcomes == tuple(trace.outcome for trace in MOSTLY_FAILOVERS)
    assert [effect.kind for effect in result.effects] == ["read-only", "another"]
    assert result.typical and result.typical.outcome.kind == "read-only"


def test_prediction_gives_the_most_frequent_outcome_and_lists_the_alternatives() -> None:
    assert prediction_from(MOSTLY_FAILOVERS) == Prediction(
        "failover",
        low_seconds=24,
        high_seconds=35,
        leaders=("pg-2", "pg-3"),
        loses=True,
        old_leader="pg-1",
        reason=LogLine(27.7, "pg-2", PROMOTION, "ha.py:1331"),
        url=f"https://github.com/patroni/patroni/blob/v{patroni_version()}/patroni/ha.py#L1331",
        runs=3,
        simulated=(24.3, 28.2, 33.7),
        seed=3,
        otherwise=(Prediction("read-only", 12, 13, old_leader="pg-1", runs=1, simulated=(12.0,), seed=9),),
    )


def test_prediction_that_writes_continue_has_no_interval_and_no_reason() -> None:
    expected = Prediction("none", leaders=("pg-1",), old_leader="pg-1", runs=1, seed=4)
    assert prediction_from([steady(4)]) == expected


def test_prediction_for_a_leaderless_cluster_has_no_old_leader() -> None:
    assert prediction_from([steady(4, leader=None)]).old_leader == ""


def test_only_lines_of_the_ha_loop_link_to_patronis_source() -> None:
    assert prediction_from([failover(1, 30, source="etcd3.py:80")]).url == ""
