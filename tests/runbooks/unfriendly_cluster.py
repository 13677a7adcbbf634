"""Builds a cluster on which a careless procedure fails.

``pg-2`` is the leader, ``pg-3`` the synchronous standby, and ``pg-1`` is stopped and lacks commits. The settings are
not the defaults, and are newer than the last backup. WAL is archived, and there is a logical slot.
"""

from __future__ import annotations

from functools import partial

from labhelpers.common.waiting import wait_until
from labhelpers.course.execution import start_states
from labhelpers.lab.lab import Lab
from tests.runbooks.cluster_state import LOGICAL_SLOT, psql
from tests.runbooks.writing_client import TABLE, WritingClient
from tests.support.cluster_lab import ensure_rewind
from tests.support.instance import SCOPE

PARAMETERS = {
    "max_connections": 150,
    "max_locks_per_transaction": 128,
    "max_prepared_transactions": 10,
    "max_worker_processes": 12,
    "wal_level": "logical",
    "work_mem": "12MB",
}
PATRONI_SETTINGS = {"ttl": 25, "loop_wait": 2, "retry_timeout": 8, "synchronous_mode": True}
SLOTS = {LOGICAL_SLOT: {"type": "logical", "database": "app", "plugin": "test_decoding"}}


def build(lab: Lab) -> None:
    """Build the cluster from the start of chapter 10, which has a backup. All members still run."""
    start_states.prepare(lab, "10", keep=False)
    lab.patroni.switchover("pg-2")
    lab.patroni.wait_for_healthy()
    lab.patroni.patch_config({**PATRONI_SETTINGS, "postgresql": {"parameters": PARAMETERS}})
    ensure_rewind(lab)
    for node in ("pg-1", "pg-3", "pg-2"):
        lab.nodes[node].run(f"until curl -s {node}:8008/patroni | grep max_connections; do sleep 0.2; done")
        lab.nodes[node].run(f"patronictl restart {SCOPE} {node} --force", user="postgres", login=True)
    lab.patroni.wait_for_healthy()
    add_table_and_slot(lab)


def add_table_and_slot(lab: Lab) -> None:
    """Create the client's table and the logical slot in a healthy cluster."""
    leader = lab.patroni.wait_for_leader()
    psql(lab, leader, f"create table {TABLE} (id integer primary key); alter table {TABLE} owner to app")
    lab.patroni.patch_config({"slots": SLOTS})
    for node in lab.topology.postgres:
        wait_until(partial(_has_logical_slot, lab, node), goal=f"the logical slot on {node}", timeout=90)
    lab.patroni.wait_for_healthy()


def _has_logical_slot(lab: Lab, node: str) -> bool:
    # Not with SQL: Patroni restarts a replica to give it the slot.
    return lab.nodes[node].try_run(f"test -d {lab.topology.data_directory}/pg_replslot/{LOGICAL_SLOT}").ok


def make_pg_1_stale(lab: Lab, client: WritingClient) -> None:
    """Stop ``pg-1``, and wait until the client has committed rows that it lacks."""
    lab.patroni.wait_for_healthy()
    lab.patroni.wait_for_leader("pg-2")
    lab.nodes["pg-1"].run(f"systemctl stop {lab.topology.patroni_unit}")
    wait_until(
        lambda: (lab.patroni.node_status("pg-3") or {}).get("sync_standby"), goal="pg-3 to be synchronous", timeout=60
    )
    client.wait_for_commits()
    psql(lab, "pg-2", "select pg_switch_wal()")
    client.wait_for_commits()
