"""Chapter 22: etcd is recreated empty while a diverged former leader runs, whose WAL position is the highest."""

from __future__ import annotations

import time

import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.lab.clients.etcd import patroni_key
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import orders, place
from tests.lab.advice.quotes import Sentence, proves
from tests.support.instance import SCOPE, UNIT
from tests.support.sql import psql, wait_for_sql

STOP_FIRST = Sentence("22", "Patroni is stopped on any member that was not streaming from it.")
NO_REPAIR = dict.fromkeys(
    ("use_pg_rewind", "remove_data_directory_on_diverged_timelines", "remove_data_directory_on_rewind_failure"), False
)
"""Patroni's defaults, which Debian's template changes."""
RECREATE = """\
rm -r /var/lib/etcd/default/member
sed -i /^ETCD_INITIAL_CLUSTER_TOKEN=/d /etc/default/etcd
echo ETCD_INITIAL_CLUSTER_TOKEN=recreated >> /etc/default/etcd
systemctl start etcd"""
ORDERS = set(range(100))


def diverge(lab: Lab) -> str:
    """Cut ``pg-1`` off during a bulk insert, and return the new leader once ``pg-1`` runs as a replica."""
    lab.patroni.patch_config({"postgresql": NO_REPAIR})
    with incidents.incident(lab, "partition", "pg-1", "pg-2,pg-3,e1,e2,e3"):
        psql(lab, "pg-1", "create table bulk as select generate_series(1, 500000)")
        leader = lab.patroni.wait_for_leader("pg-2", "pg-3", timeout=90)
        wait_for_sql(lab, "pg-1", "pg_is_in_recovery()")
    wait_for_sql(lab, leader, "not pg_is_in_recovery()")
    wait_for_sql(lab, "pg-1", "current_setting('primary_conninfo') <> ''")
    wait_until_known(lab, "pg-1")
    position = psql(lab, leader, "select pg_current_wal_lsn()")
    wait_for_sql(lab, "pg-1", f"pg_last_wal_replay_lsn() > '{position}'")
    return leader


def wait_until_known(lab: Lab, node: str) -> None:
    """Wait until every Patroni has read the member's key, which had expired: only known members are compared."""
    key = patroni_key(SCOPE, f"members/{node}")
    wait_until(lambda: lab.etcd.get(key), goal=f"the key of {node}", timeout=60)
    written_at = time.time()

    def has_read_since(member: str) -> bool:
        return bool((lab.patroni.node_status(member) or {}).get("dcs_last_seen", 0) > written_at + 1)

    wait_until(lambda: all(map(has_read_since, lab.topology.postgres)), goal="an HA loop cycle", timeout=60)


@proves(STOP_FIRST)
@pytest.mark.parametrize(("is_stopped", "kept"), [(True, ORDERS), (False, set())], ids=["advice", "control"])
def test_the_orders_survive_only_if_the_diverged_member_is_stopped(lab: Lab, is_stopped: bool, kept: set[int]) -> None:
    former_leader = diverge(lab)
    place(lab, former_leader, ORDERS)
    lab.nodes.run(["etcd"], "systemctl stop etcd")
    wait_for_sql(lab, former_leader, "pg_is_in_recovery()")
    if is_stopped:
        lab.nodes["pg-1"].run(f"systemctl stop {UNIT}", timeout=120)

    lab.nodes.run(["etcd"], RECREATE)

    leader = lab.patroni.wait_for_leader(timeout=90)
    wait_for_sql(lab, leader, "not pg_is_in_recovery()")
    assert orders(lab, leader) == kept
