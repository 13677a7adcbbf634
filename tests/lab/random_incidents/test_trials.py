"""A few trials with every run of the tests; many by ``python -m tests.lab.random_incidents``."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.reinit.steps import keep_old_data
from labhelpers.lab.lab import Lab
from tests.lab.random_incidents.judge import complaints_of_status, kept_copies, needless_rebuilds
from tests.lab.random_incidents.trial import run_trial, wait_until_clean
from tests.support.cluster_lab import command, left_behind, replica_of, sql
from tests.support.dice import dice


def test_check_detects_a_deliberate_leftover(lab: Lab) -> None:
    """The positive control of every trial's verdict."""
    assert left_behind(lab) == []
    command("lxc-freeze", "-P", str(lab.topology.lxc_path), "-n", "e2")
    assert left_behind(lab) == ["e2: FROZEN"]
    assert any("e2" in line for line in complaints_of_status(lab))
    incidents.heal(lab)
    assert left_behind(lab) == []


def test_judge_detects_a_deliberate_rebuild_of_a_healthy_replica(lab: Lab) -> None:
    earlier_copies, node = kept_copies(lab), replica_of(lab)
    path = keep_old_data(lab.topology, lab.nodes, node)
    assert incidents.heal(lab).ok
    assert needless_rebuilds(lab, earlier_copies) == [f"{node} was rebuilt, but {path} had not diverged"]


@pytest.fixture
def without_rewind_role(lab: Lab) -> Iterator[None]:
    """As before chapter 07: Patroni can't rewind, so ``heal`` does not wait for it."""
    lab.nodes[lab.patroni.wait_for_leader()].run("psql -Xc 'alter role rewind rename to unused'", user="postgres")
    yield
    incidents.heal(lab)
    lab.nodes[lab.patroni.wait_for_leader()].run("psql -Xc 'alter role unused rename to rewind'", user="postgres")


@pytest.mark.usefixtures("without_rewind_role")
@pytest.mark.parametrize("attempt", range(1, 4))
def test_heal_at_the_demotion_rebuilds_no_replica(lab: Lab, attempt: int) -> None:
    """After the promotion, a replica's Patroni reports its former timeline with a position on the new one.

    For how long depends on the phases of the HA loops, hence several attempts.
    """
    earlier_copies, leader = kept_copies(lab), lab.patroni.wait_for_leader()
    incidents.inject(lab, "dcs-majority-lost")
    wait_until(lambda: sql(lab, leader, "select pg_is_in_recovery()") != "f", goal="the demotion", timeout=60)
    report = incidents.heal(lab)
    assert report.ok and needless_rebuilds(lab, earlier_copies) == [], report
    assert complaints_of_status(lab) == []


@pytest.mark.usefixtures("without_rewind_role")
def test_former_leader_that_has_diverged_is_rebuilt_and_the_judge_agrees(lab: Lab) -> None:
    earlier_copies, old = kept_copies(lab), lab.patroni.wait_for_leader()
    _lose_leader_with_unsent_wal(lab, old)
    assert incidents.heal(lab).ok
    assert [node for node, _ in kept_copies(lab) - earlier_copies] == [old]
    assert needless_rebuilds(lab, earlier_copies) == [] and complaints_of_status(lab) == []


@pytest.mark.parametrize("number", range(1, 6))
def test_lab_recovers_after_each_trial(lab: Lab, number: int) -> None:
    outcome = run_trial(lab, number, dice(number))
    assert outcome.passed, outcome


def test_leader_that_had_not_sent_its_last_wal_comes_back_by_itself(lab: Lab) -> None:
    """Any trial with a power cut may meet this by chance: PostgreSQL writes some WAL without a client."""
    old = lab.patroni.wait_for_leader(timeout=60)
    _lose_leader_with_unsent_wal(lab, old)
    wait_until_clean(lab)
    assert sql(lab, old, "select count(*) from pg_class where relname = 'unsent'") == "0"


def _lose_leader_with_unsent_wal(lab: Lab, leader: str) -> None:
    lab.nodes[leader].run("kill -STOP $(psql -XAtc 'select pid from pg_stat_replication')", user="postgres")
    lab.nodes[leader].run("psql -Xc 'create table unsent ()'", user="postgres")
    with incidents.incident(lab, "primary-power-cut"):
        lab.patroni.wait_for_leader(*lab.topology.replicas(leader), timeout=60)
