"""The lab's results in ``experiments.csv`` agree with what was predicted before, and with today's simulation."""

from __future__ import annotations

from dataclasses import replace

import pytest

from labhelpers.simulation import Fault, InitialState, SimulatedCluster, predict, simulate
from tests.support.recorded_experiments import EXPERIMENTS, Result, read_results

KNOWN_MISSES = {("sender-timeout-standby-frozen", "4.3"): "4.3 s, not 5-12 s"}
"""The runs outside the predicted time, by experiment and seconds. ``docs/simulator-accuracy.md`` reports them."""
SYNCHRONOUS = SimulatedCluster({"pg-1": {}, "pg-2": {}, "pg-3": {}}, settings={"synchronous_mode": True})
WITH_STANDBY = InitialState("pg-1", synchronous=("pg-2",))


@pytest.mark.parametrize("result", read_results(), ids=lambda result: result.experiment)
def test_lab_outcome_matches_the_prediction_and_the_simulation(result: Result) -> None:
    assert result.disagreement == KNOWN_MISSES.get((result.experiment, result.seconds), "")
    assert EXPERIMENTS[result.experiment].simulate(seed=0).outcome == result.outcome


@pytest.mark.long
@pytest.mark.parametrize("name", EXPERIMENTS)
def test_simulation_reproduces_the_recorded_predictions(name: str) -> None:
    result = next(result for result in read_results() if result.experiment == name)
    assert replace(result, **EXPERIMENTS[name].predict()) == result


def standby_cut(at: float, until: float) -> Fault:
    return Fault("partition", groups=(("pg-1",), ("pg-2",)), at=at, until=until)


@pytest.mark.parametrize(("seconds", "measured"), [(4, (6.6, 6.7, 6.8)), (15, (26.7, 26.8)), (30, (52.9, 54.4))])
def test_commits_wait_for_the_retransmission_as_on_the_lab(seconds: int, measured: tuple[float, ...]) -> None:
    low, high = predict(SYNCHRONOUS, [standby_cut(0, seconds)], WITH_STANDBY, runs=4).interval
    assert seconds + 1 < low <= min(measured) and max(measured) <= high


def test_link_that_is_up_only_between_two_retransmissions_stays_silent() -> None:
    outcome = simulate(SYNCHRONOUS, [standby_cut(0, 8), standby_cut(12, 16)], WITH_STANDBY).outcome
    assert 26 < outcome.outage_seconds < 30


def test_standby_reconnects_if_its_timeout_precedes_the_retransmission() -> None:
    settings = {"synchronous_mode": True, "postgresql": {"parameters": {"wal_receiver_timeout": "16s"}}}
    outcome = simulate(replace(SYNCHRONOUS, settings=settings), [standby_cut(0, 15)], WITH_STANDBY).outcome
    assert 16 <= outcome.outage_seconds < 22
