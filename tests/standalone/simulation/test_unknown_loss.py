"""The loss is unknown exactly if it depends on a manual promotion."""

from __future__ import annotations

from typing import Any

import pytest

from labhelpers.simulation import Fault, InitialState, SimulatedCluster, simulate

PAUSED = {"pause": True}
STRICT = {"synchronous_mode": True, "synchronous_mode_strict": True}


@pytest.mark.parametrize(
    ("settings", "fault", "lost"),
    [
        (PAUSED, Fault("power-cut", ("a",)), None),
        (PAUSED, Fault("freeze", ("a",)), None),
        (PAUSED, Fault("shutdown", ("a",)), None),
        (STRICT, Fault("power-cut", ("a", "e1", "e2")), None),
        (STRICT, Fault("power-cut", ("a",)), 0),  # the standby is promoted, and its commits wait
        ({}, Fault("power-cut", ("b", "e1", "e2")), 0),
        ({}, Fault("freeze-dcs", ("e1", "e2")), 0),
    ],
)
def test_loss_when_nobody_writes(settings: dict[str, Any], fault: Fault, lost: int | None) -> None:
    cluster = SimulatedCluster({"a": {}, "b": {}}, settings=settings)
    outcome = simulate(cluster, [fault], InitialState("a")).outcome
    assert (outcome.writers, outcome.lost) == ((), lost)


def test_leader_that_takes_over_without_a_dcs_majority_does_not_count_as_a_writer() -> None:
    cluster = SimulatedCluster({"a": {}, "b": {}}, etcd=("a", "b"))
    trace = simulate(cluster, [Fault("shutdown", ("a",))], InitialState("a"))
    assert trace.acknowledged["b"] and (trace.outcome.writers, trace.outcome.lost) == ((), None)
