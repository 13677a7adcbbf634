"""Chapter 06: the way back to Patroni after a node was promoted by hand, without the DCS."""

from __future__ import annotations

from collections.abc import Collection

import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import is_acknowledged, make_synchronous, orders, place, wait_for_order
from tests.lab.advice.quotes import Command, Sentence, proves
from tests.support.instance import DATA, PG_CTLCLUSTER, UNIT, VERSION
from tests.support.sql import wait_for_sql

PROMOTED_NODE_FIRST = Sentence("06", "start Patroni on that node first")
FORMER_LEADER = Sentence("06", "Continue on the former leader")
DISABLE = Command("06", "systemctl disable --now")
NO_STANDBY = Command("06", f"pg_conftool {VERSION} main remove synchronous_standby_names")
START_PRIMARY = f"{PG_CTLCLUSTER} start && {{ test ! -e {DATA}/standby.signal || {PG_CTLCLUSTER} promote; }}"
ORDERS = set(range(200))


def promote_by_hand(lab: Lab, node: str = "pg-2", keys: Collection[int] = ORDERS, stop: str = DISABLE.text) -> None:
    """Commit orders on a node while etcd is down. Return when etcd is back, and the old leader key has expired."""
    with incidents.incident(lab, "dcs-lost"):
        lab.nodes.run(["postgres"], f"{stop} {UNIT}", timeout=120)
        lab.nodes[node].run(f"{NO_STANDBY.text} && {START_PRIMARY}")
        place(lab, node, keys)
    wait_until(lab.etcd.has_quorum, goal="etcd's quorum", timeout=60)
    wait_until(lambda: not lab.etcd.leader_key(), goal="the leader key to expire", timeout=60)


def start_patroni(lab: Lab, first: str) -> None:
    lab.nodes[first].run(f"systemctl enable --now {UNIT}")
    lab.patroni.wait_for_leader(first, timeout=90)
    lab.nodes.run(["postgres"], f"systemctl enable --now {UNIT}")


def reboot(lab: Lab, node: str) -> None:
    lab.containers.kill(node)
    lab.containers.start(node)
    has_booted = "systemctl is-system-running | grep -E 'running|degraded'"
    wait_until(lambda: lab.nodes.try_run([node], has_booted)[0].ok, goal=f"{node} to boot", timeout=90)


@proves(PROMOTED_NODE_FIRST, DISABLE)
def test_the_orders_survive_if_patroni_starts_on_the_promoted_node_first(lab: Lab) -> None:
    promote_by_hand(lab)
    reboot(lab, "pg-1")
    start_patroni(lab, first="pg-2")
    lab.patroni.wait_for_healthy(timeout=120)
    place(lab, "pg-2", [1000])
    for node in lab.topology.postgres:
        wait_for_order(lab, node, 1000)
        assert orders(lab, node) == ORDERS | {1000}


@proves(PROMOTED_NODE_FIRST)
def test_control_the_former_leader_takes_over_without_the_orders(lab: Lab) -> None:
    promote_by_hand(lab)
    start_patroni(lab, first="pg-1")
    wait_for_sql(lab, "pg-2", "pg_is_in_recovery()")
    wait_for_sql(lab, "pg-1", "not pg_is_in_recovery()")
    assert orders(lab, "pg-1") == set()


@proves(DISABLE)
def test_control_a_reboot_starts_a_patroni_that_was_only_stopped_and_a_second_primary(lab: Lab) -> None:
    promote_by_hand(lab, stop="systemctl stop")
    reboot(lab, "pg-1")
    wait_for_sql(lab, "pg-1", "not pg_is_in_recovery()")
    for node in ("pg-1", "pg-2"):
        place(lab, node, [1000])


@proves(FORMER_LEADER)
@pytest.mark.parametrize(("node", "kept"), [("pg-1", ORDERS), ("pg-2", set())], ids=["former leader", "control"])
def test_only_the_former_leader_is_sure_to_have_the_earlier_orders(lab: Lab, node: str, kept: set[int]) -> None:
    lab.nodes["pg-2"].run(f"systemctl stop {UNIT}")
    place(lab, "pg-1", ORDERS)
    promote_by_hand(lab, node, [1000])
    start_patroni(lab, first=node)
    for member in lab.topology.postgres:
        wait_for_order(lab, member, 1000)
        assert orders(lab, member) == kept | {1000}


@proves(NO_STANDBY)
def test_a_leader_that_crashed_acknowledges_commits_only_without_its_synchronous_standby(lab: Lab) -> None:
    make_synchronous(lab)
    # A demotion would clear the setting.
    lab.nodes.run(["postgres"], f"systemctl kill -s KILL {UNIT}; {DISABLE.text} {UNIT}")
    wait_until(lambda: not lab.nodes["pg-1"].try_run(f"{PG_CTLCLUSTER} status").ok, goal="the crash", timeout=30)

    lab.nodes["pg-1"].run(START_PRIMARY)  # the control
    assert not is_acknowledged(lab, "pg-1", "insert into orders values (1)")

    lab.nodes["pg-1"].run(f"{PG_CTLCLUSTER} stop && {NO_STANDBY.text} && {START_PRIMARY}")
    assert is_acknowledged(lab, "pg-1", "insert into orders values (2)")
