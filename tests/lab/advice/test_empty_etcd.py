"""Chapter 22: etcd is recreated empty, with Patroni stopped everywhere or, in the controls, still running."""

from __future__ import annotations

import time

import pytest

from labhelpers import incidents
from labhelpers.common.errors import WaitTimeoutError
from labhelpers.common.waiting import wait_until
from labhelpers.lab.clients.etcd import patroni_key
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import TIMES, orders, place, wait_for_order
from tests.lab.advice.quotes import Cell, Sentence, proves
from tests.support.instance import CONFIG, SCOPE, UNIT
from tests.support.sql import psql, wait_for_sql

STOP_FIRST = Sentence("22", "stop it everywhere, recreate etcd and its users, and choose the leader")
USERS = Cell("22", "etcdctl user add root:root-pass")
NO_REPAIR = dict.fromkeys(
    ("use_pg_rewind", "remove_data_directory_on_diverged_timelines", "remove_data_directory_on_rewind_failure"), False
)
"""Patroni's defaults, which Debian's template changes."""
RECREATE = """\
rm -r /var/lib/etcd/default/member
sed -i /^ETCD_INITIAL_CLUSTER_TOKEN=/d /etc/default/etcd
echo ETCD_INITIAL_CLUSTER_TOKEN=recreated >> /etc/default/etcd
systemctl start etcd"""
AGE_ETCD = """curl -sSf -Z -d '{"key": "eA=="}' 'localhost:2379/v3/kv/put?[1-1000]'"""
"""A login ends in a Raft index, and etcd waits to reach that index before it judges the login."""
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


def stop_patroni(lab: Lab) -> None:
    lab.nodes.run(["postgres"], f"systemctl stop {UNIT}", timeout=120)


def start_patroni(lab: Lab, first: str) -> None:
    lab.nodes[first].run(f"systemctl start {UNIT}")
    lab.patroni.wait_for_leader(first, timeout=90)
    lab.nodes.run(["postgres"], f"systemctl start {UNIT}")


@proves(STOP_FIRST)
@pytest.mark.parametrize(("is_stopped", "kept"), [(True, ORDERS), (False, set())], ids=["advice", "control"])
def test_a_diverged_member_wins_unless_you_choose_the_leader(lab: Lab, is_stopped: bool, kept: set[int]) -> None:
    former_leader = diverge(lab)
    place(lab, former_leader, ORDERS)
    lab.nodes.run(["etcd"], "systemctl stop etcd")
    wait_for_sql(lab, former_leader, "pg_is_in_recovery()")
    if is_stopped:
        stop_patroni(lab)

    lab.nodes.run(["etcd"], RECREATE)
    if is_stopped:
        start_patroni(lab, first=former_leader)

    leader = lab.patroni.wait_for_leader(timeout=90)
    wait_for_sql(lab, leader, "not pg_is_in_recovery()")
    assert orders(lab, leader) == kept


def create_users(lab: Lab) -> None:
    lab.nodes["e1"].run(f"set -e\n{USERS.script}etcdctl auth enable", env={"ETCDCTL_COMMAND_TIMEOUT": "30s"})


def lose_etcd_with_authentication(lab: Lab) -> None:
    """Let each Patroni log in to an etcd that has been in use for a while. Then stop that etcd."""
    stop_patroni(lab)
    lab.nodes["e1"].run(AGE_ETCD, timeout=120)
    create_users(lab)
    lab.nodes.run(["postgres"], rf"sed -i '/^etcd3:/a\  username: patroni\n  password: dcs-pass' {CONFIG}")
    start_patroni(lab, first="pg-1")
    lab.patroni.wait_for_healthy()
    place(lab, "pg-1", ORDERS)
    lab.nodes.run(["etcd"], "systemctl kill -s KILL etcd; systemctl stop etcd")


def has_primary(lab: Lab) -> bool:
    results = lab.nodes.try_run(["postgres"], "psql -XAtc 'select pg_is_in_recovery()'", user="postgres")
    return any(result.stdout.strip() == "f" for result in results)


@proves(STOP_FIRST, USERS)
def test_the_primary_stays_if_patroni_starts_after_the_users_are_back(lab: Lab) -> None:
    lose_etcd_with_authentication(lab)
    stop_patroni(lab)
    lab.nodes.run(["etcd"], RECREATE)
    create_users(lab)
    start_patroni(lab, first="pg-1")
    lab.patroni.wait_for_healthy()

    with pytest.raises(WaitTimeoutError):
        wait_until(lambda: not has_primary(lab), goal="a demotion", timeout=2 * TIMES["ttl"], every=1)
    place(lab, "pg-1", [1000])
    for node in lab.topology.postgres:
        wait_for_order(lab, node, 1000)
        assert orders(lab, node) == ORDERS | {1000}


@proves(STOP_FIRST, USERS)
def test_control_a_patroni_that_kept_running_is_locked_out_once_the_users_are_back(lab: Lab) -> None:
    lose_etcd_with_authentication(lab)
    lab.nodes.run(["etcd"], RECREATE)
    has_leader_key = f"etcdctl get {patroni_key(SCOPE, 'leader')} | grep pg-"
    wait_until(lambda: lab.nodes["e1"].try_run(has_leader_key).ok and has_primary(lab), goal="a primary", timeout=90)
    create_users(lab)

    wait_until(lambda: not has_primary(lab), goal="a demotion", timeout=90, every=1)
    with pytest.raises(WaitTimeoutError):
        wait_until(lambda: has_primary(lab), goal="a primary", timeout=2 * TIMES["ttl"], every=1)
    lab.nodes["e1"].run("etcdctl --user root:root-pass --dial-timeout 20s endpoint health --cluster")
