"""The runbooks that operate on the PostgreSQL members lose no commit, and change no setting and no slot."""

from __future__ import annotations

import time

import pytest

from labhelpers.lab.lab import Lab
from tests.runbooks.cluster_state import Baseline, psql
from tests.runbooks.execute import Runbook
from tests.support.instance import DATA

pytestmark = pytest.mark.live


def test_switchover(lab: Lab, baseline: Baseline) -> None:
    runbook = Runbook(lab, "switchover")
    runbook.run("Preconditions", "Steps", "Verification")
    baseline.assert_intact("pg-3")
    runbook.run("Rollback")
    baseline.assert_intact("pg-2")


def test_replace_replica(lab: Lab, baseline: Baseline) -> None:
    old_file = f"{DATA}/only_in_the_old_copy"
    lab.nodes["pg-1"].run(f"touch {old_file}", user="postgres")
    runbook = Runbook(lab, "replace-replica")
    runbook.run("Preconditions", "Steps", "Verification")
    baseline.assert_intact("pg-2")
    lab.patroni.wait_for_healthy()
    assert not lab.nodes["pg-1"].try_run(f"test -e {old_file}").ok
    runbook.run("Rollback")
    baseline.assert_intact("pg-2")
    lab.nodes["pg-1"].run(f"test -e {old_file}")


def test_configuration_change(lab: Lab, baseline: Baseline) -> None:
    def running_values() -> set[str]:
        return {psql(lab, node, "show max_connections") for node in ("pg-2", "pg-3")}

    runbook = Runbook(lab, "configuration-change")
    runbook.run("Preconditions", "Steps", "Verification")
    baseline.assert_intact("pg-2", changed=["max_connections", "dcs.postgresql.parameters.max_connections"])
    assert running_values() == {"200"}
    runbook.run("Rollback")
    baseline.assert_intact("pg-2")
    assert running_values() == {"150"}


def _make_a_mistake(lab: Lab, baseline: Baseline) -> float:
    """Drop a table. Return the time just before, which is also in the file that the runbook reads."""
    psql(lab, "pg-2", "create table customers as select generate_series(1, 1000) as id")
    baseline.client.wait_for_commits()
    before_the_mistake = time.time()
    lab.nodes["pg-2"].run("psql -XAtc 'select clock_timestamp()' > ~/recovery_target", user="postgres", login=True)
    baseline.client.wait_for_commits()
    psql(lab, "pg-2", "drop table customers")
    return before_the_mistake


def test_point_in_time_recovery(lab: Lab, baseline: Baseline) -> None:
    target = _make_a_mistake(lab, baseline)
    Runbook(lab, "point-in-time-recovery").run("Preconditions", "Steps", "Verification")
    lost = baseline.client.lost()
    assert lost
    assert min(baseline.client.acknowledged[number] for number in lost) > target
    baseline.assert_same_configuration("pg-2")
    lab.patroni.wait_for_healthy()
    assert {psql(lab, node, "select count(*) from customers") for node in lab.topology.postgres} == {"1000"}


def test_point_in_time_recovery_is_abandoned_before_the_promotion(lab: Lab, baseline: Baseline) -> None:
    _make_a_mistake(lab, baseline)
    Runbook(lab, "point-in-time-recovery").run("Preconditions", "Stop the cluster", "Restore and inspect", "Rollback")
    baseline.assert_intact("pg-2")
