"""Chapter 24: a failover after the leader has decoded a transaction that no replica has.

Each consumer is a subscription on ``backup``, to a table that has the name of its slot.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import partial

import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import fail_over, is_acknowledged, make_synchronous
from tests.lab.advice.quotes import Cell, Sentence, proves
from tests.lab.advice.shop import create_shop
from tests.support.instance import EDITION, SCOPE, UNIT
from tests.support.production_cluster import as_postgres
from tests.support.sql import psql, wait_for_sql

SYNCHRONISE_SLOTS = Cell("24", "-p sync_replication_slots=on -p hot_standby_feedback=on")
SET_STANDBY_SLOTS = Cell("24", "-p synchronized_standby_slots=$slots")
DECLARE_CALLBACK = Cell("24", f"set-standby-slots on_role_change primary {SCOPE}")
KEEP_LIST = Cell("24", '[ -n "$slots" ] ||')
NOT_COVERED = Sentence("24", "`synchronized_standby_slots` does not cover such a slot")

with_callback = pytest.mark.skipif(EDITION.patroni_version >= "5.0", reason="the chapter lets Patroni manage the list")

CONNINFO = (
    "host=pg-1,pg-2,pg-3 target_session_attrs=read-write dbname=app user=replicator password=rep-pass"
    " connect_timeout=2 tcp_user_timeout=3000 keepalives_idle=2 keepalives_interval=1"
)
OPTIONS = {"warehouse": "failover", "permanent": "create_slot = false"}
UNREPLICATED, ACKNOWLEDGED = range(1000, 11_000), range(200)


def subscribe(lab: Lab, slots: Collection[str]) -> Lab:
    """Create the consumers, wait until both replicas could serve them, and return the view of their server."""
    shop = create_shop(lab, "backup")
    for slot in slots:
        psql(lab, "pg-1", f"set role app; create table {slot} (key int); create publication {slot} for table {slot}")
    as_postgres(lab, "pg-1", SYNCHRONISE_SLOTS.script)
    if "permanent" in slots:  # after its publication, which decoding looks up as of the slot's position
        lab.patroni.patch_config({"slots": {"permanent": {"type": "logical", "database": "app", "plugin": "pgoutput"}}})
        wait_for_sql(lab, "pg-1", "confirmed_flush_lsn is not null from pg_replication_slots where plugin = 'pgoutput'")
    for slot in slots:
        source = f"connection '{CONNINFO}' publication {slot} with (copy_data = false, {OPTIONS[slot]})"
        psql(shop, "backup", f"create table {slot} (key int); create subscription {slot} {source}")
    for node in ("pg-2", "pg-3"):
        copies = f"count(*) = {len(slots)} from pg_replication_slots where plugin = 'pgoutput' and not temporary"
        wait_for_sql(lab, node, copies)
    lab.patroni.wait_for_healthy()
    return shop


def install_callback(lab: Lab, script: str) -> None:
    for node in lab.topology.postgres:
        lab.nodes[node].write("/usr/local/bin/set-standby-slots", script, mode="755")
    as_postgres(lab, "pg-1", DECLARE_CALLBACK.script)
    for node in lab.topology.postgres:
        wait_for_sql(lab, node, "current_setting('synchronized_standby_slots') <> ''")


def restart_cluster(lab: Lab) -> None:
    """Stop the members until their keys have expired. The leader starts first, so its callback sees no other member."""

    def callback_has_run() -> bool:
        has_refused = lab.nodes["pg-1"].try_run(f"journalctl -qu {UNIT} -g 'No other member is up'").ok
        return has_refused or psql(lab, "pg-1", "show synchronized_standby_slots") == ""

    for nodes in (["pg-2", "pg-3"], ["pg-1"]):
        lab.nodes.run(nodes, f"systemctl stop {UNIT}")
    members = "patronictl list -f json | jq length"
    wait_until(lambda: as_postgres(lab, "pg-1", members) == "0", goal="an empty list of members", timeout=60)
    lab.nodes["pg-1"].run(f"systemctl start {UNIT}")
    wait_for_sql(lab, "pg-1", "not pg_is_in_recovery()")
    wait_until(callback_has_run, goal="the callback", timeout=30)
    lab.nodes.run(["pg-2", "pg-3"], f"systemctl start {UNIT}")
    lab.patroni.wait_for_healthy()
    wait_for_sql(lab, "pg-1", "active from pg_replication_slots where plugin = 'pgoutput'")


def insert(slots: Collection[str], keys: range) -> str:
    rows = f"select generate_series({keys.start}, {keys.stop - 1})"
    return f"begin; {''.join(f'insert into {slot} {rows}; ' for slot in slots)} commit"


def is_sent_or_held_back(lab: Lab, shop: Lab, slot: str) -> bool:
    wait_event = psql(lab, "pg-1", f"select wait_event from pg_stat_activity where application_name = '{slot}'")
    return wait_event == "WaitForStandbyConfirmation" or psql(shop, "backup", f"table {slot} limit 1") != ""


def received_after_a_failover(lab: Lab, shop: Lab, slots: Collection[str]) -> dict[str, set[int]]:
    """Lose ``UNREPLICATED`` in a failover, and commit ``ACKNOWLEDGED``. Return the rows of each consumer."""
    make_synchronous(lab)
    incidents.inject(lab, "partition", "pg-1", "pg-2,pg-3")
    assert not is_acknowledged(lab, "pg-1", insert(slots, UNREPLICATED))
    for slot in slots:
        wait_until(partial(is_sent_or_held_back, lab, shop, slot), goal=f"{slot} to decode the rows", timeout=15)
    leader = fail_over(lab)
    psql(lab, leader, insert(slots, ACKNOWLEDGED))
    psql(lab, leader, "select pg_switch_wal()")  # beyond any position of the former leader
    psql(lab, leader, insert(slots, range(-1, 0)))
    for slot in slots:
        wait_for_sql(shop, "backup", f"exists (select from {slot} where key = -1)")
    return {slot: set(map(int, psql(shop, "backup", f"table {slot}").split())) - {-1} for slot in slots}


@with_callback
@proves(SYNCHRONISE_SLOTS, SET_STANDBY_SLOTS, DECLARE_CALLBACK, NOT_COVERED)
def test_synchronized_standby_slots_protects_a_failover_slot_but_no_permanent_slot(lab: Lab) -> None:
    shop = subscribe(lab, OPTIONS)
    install_callback(lab, SET_STANDBY_SLOTS.script)
    received = received_after_a_failover(lab, shop, OPTIONS)
    assert received == {"warehouse": set(ACKNOWLEDGED), "permanent": set(UNREPLICATED)}


@proves(SET_STANDBY_SLOTS)
def test_control_a_failover_slot_alone_skips_the_new_leaders_first_commits(lab: Lab) -> None:
    shop = subscribe(lab, ["warehouse"])
    assert received_after_a_failover(lab, shop, ["warehouse"]) == {"warehouse": set(UNREPLICATED)}


@with_callback
@proves(KEEP_LIST)
@pytest.mark.parametrize("is_advised", [True, False], ids=["advice", "control"])
def test_the_consumer_still_waits_for_the_replicas_after_a_restart_of_the_cluster(lab: Lab, is_advised: bool) -> None:
    shop = subscribe(lab, ["warehouse"])
    lines = SET_STANDBY_SLOTS.script.splitlines(keepends=True)
    install_callback(lab, "".join(line for line in lines if is_advised or KEEP_LIST.text not in line))
    restart_cluster(lab)
    received = received_after_a_failover(lab, shop, ["warehouse"])
    assert received == {"warehouse": set(ACKNOWLEDGED if is_advised else UNREPLICATED)}
