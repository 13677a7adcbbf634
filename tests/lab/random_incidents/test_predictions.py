"""Predictions against the real cluster: a dozen pairs with every run of the tests; many by
``python -m tests.lab.random_incidents.predictions``."""

from __future__ import annotations

import pytest

from labhelpers import incidents
from labhelpers.lab.lab import Lab
from labhelpers.simulation import Fault
from labhelpers.simulation.patroni_versions import code_directory
from tests.lab.random_incidents.outcomes import judge
from tests.lab.random_incidents.predictions import COPY, Trial, run_trial
from tests.support.cluster_lab import inside
from tests.support.scenes import predict

SOURCE = "/usr/lib/python3/dist-packages/patroni"
PAIRS = (
    ("synchronous, nosync on one replica", ("primary-power-cut",)),
    ("synchronous, nosync on both replicas", ("primary-shutdown",)),
    ('failover_priority: "0" on both replicas', ("primary-shutdown",)),
    ('ttl: "25"', ("primary-frozen",)),
    ('primary_start_timeout: "0"', ("postgres-crash",)),
    ("ttl: 5", ("patroni-crash",)),
    ("quorum", ("replica-power-cut", "primary-power-cut")),
    ("Patroni's own", ("patroni-frozen", "dcs-lost")),
    ("failsafe_mode", ("replica-power-cut", "dcs-majority-lost")),
    ("Patroni's own", (COPY, "primary-frozen")),
    ("Patroni's own", ("postgres-hung",)),
    ("synchronous", ("postgres-hung",)),
)
"""None of them is among the records with which the simulation was made."""


def test_slowness_factor_tolerates_a_client_pause_without_a_fault(monkeypatch: pytest.MonkeyPatch) -> None:
    acknowledged = {"pg-1": [9.0, 12.0, 13.0, 14.0], "pg-2": [], "pg-3": []}
    monkeypatch.setenv("WORKSHOP_SLOWNESS", "1")
    assert not judge(predict("none"), "pg-1", acknowledged, 10.0, 15.0).right
    monkeypatch.setenv("WORKSHOP_SLOWNESS", "2")
    assert judge(predict("none"), "pg-1", acknowledged, 10.0, 15.0).right
    assert not judge(predict("none"), "pg-1", {**acknowledged, "pg-1": [4.0, 14.0]}, 5.0, 15.0).right


def test_nodes_run_the_simulated_patroni_version(lab: Lab) -> None:
    """Predictions cite lines of this file."""
    query = incidents.engine(lab).lab_state().as_predicted_from().ask(Fault("freeze", ("pg-1",)))
    assert query.nodes_patroni == inside(lab, "pg-1", "patroni --version").stdout.split()[-1]
    ours = (code_directory(query.release) / "patroni/ha.py").read_text(encoding="utf-8")
    assert inside(lab, "pg-1", f"cat {SOURCE}/ha.py").stdout == ours


@pytest.mark.parametrize("trial", [Trial(number, *pair) for number, pair in enumerate(PAIRS, 1)], ids=str)
def test_lab_outcome_matches_the_prediction(lab: Lab, trial: Trial) -> None:
    """The interval is judged by the long draw: here another lab may keep the processors busy."""
    result = run_trial(lab, trial)
    assert result.right, result
