"""Turns the cluster of the production file into one on which a careless procedure fails.

``pg-2`` is the leader. The settings are not the defaults, and are newer than the last backup. There is a logical slot.
"""

from __future__ import annotations

import sys
from contextlib import closing
from functools import partial

from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lifecycle.packages import DIRECTORY, provide
from tests.lab.runbooks.cluster_state import LOGICAL_SLOT
from tests.lab.runbooks.execute import install_functions
from tests.support import production_cluster
from tests.support.instance import DATA, SCOPE, UNIT
from tests.support.production_cluster import as_postgres
from tests.support.sql import psql
from tests.support.writing_client import TABLE, WritingClient

PARAMETERS = {
    "max_connections": 150,
    "max_locks_per_transaction": 128,
    "max_prepared_transactions": 10,
    "max_worker_processes": 12,
    "wal_level": "logical",
    "work_mem": "12MB",
}
FASTER = {"checkpoint_completion_target": 0, "authentication_timeout": "5s"}
"""A replica's copy starts at once, and an abandoned connection to the virtual IP does not delay a shutdown."""
PATRONI_SETTINGS = {"ttl": 20, "loop_wait": 2, "retry_timeout": 8}
SLOTS = {LOGICAL_SLOT: {"type": "logical", "database": "app", "plugin": "test_decoding"}}


def restore(lab: Lab) -> None:
    """Go to the cluster's snapshot, which is built if necessary, and install the runbooks' functions."""
    production_cluster.restore(lab, "unfriendly", _build)
    install_functions(lab)


def _build(lab: Lab) -> None:
    production_cluster.restore(lab)
    lab.patroni.patch_config({**PATRONI_SETTINGS, "postgresql": {"parameters": PARAMETERS | FASTER}})
    lab.nodes.run(["postgres"], f"until grep -q work_mem {DATA}/patroni.dynamic.json; do sleep 0.5; done")
    as_postgres(lab, "pg-2", f"patronictl restart {SCOPE} --force")
    lead_from(lab, "pg-2")
    add_table_and_slot(lab)
    psql(lab, "pg-2", "alter role app replication")
    # The nodes may have no mirror. The runbook's apt-get configures the unpacked packages.
    provide(lab, "virtual-ip")
    lab.nodes.run(["postgres"], f"dpkg --unpack {DIRECTORY}/virtual-ip/{{iputils,vip}}*.deb", login=True)


def lead_from(lab: Lab, node: str) -> None:
    """Switch over to a member, which has to be the synchronous standby for that."""
    lab.patroni.wait_for_healthy()
    if lab.patroni.wait_for_leader() != node:
        lab.patroni.patch_config({"synchronous_node_count": 2})
        wait_until(
            lambda: (lab.patroni.node_status(node) or {}).get("sync_standby"),
            goal=f"{node} to be synchronous",
            timeout=60,
        )
        lab.patroni.switchover(node)
        lab.patroni.patch_config({"synchronous_node_count": None})
        lab.patroni.wait_for_healthy()


def crash(lab: Lab, *nodes: str) -> None:
    """Kill Patroni and PostgreSQL, so that neither writes anything more, and keep systemd from restarting Patroni."""
    processes = f"$(systemctl show -P MainPID {UNIT}) $postmaster $(pgrep -P $postmaster)"
    # A child may exit by itself before the signal arrives.
    script = f"postmaster=$(head -n 1 {DATA}/postmaster.pid) && kill -KILL {processes}; systemctl stop {UNIT}"
    lab.nodes.run(nodes, f"{script}; tail --pid $postmaster -f /dev/null")


def add_table_and_slot(lab: Lab) -> None:
    """Create the client's table and the logical slot in a healthy cluster."""
    leader = lab.patroni.wait_for_leader()
    psql(lab, leader, f"create table {TABLE} (id integer primary key, note text); alter table {TABLE} owner to app")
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


def stop_receiving(lab: Lab, standby: str, primary: str, client: WritingClient) -> int:
    """Freeze and disconnect a WAL receiver, so that promoting its server would lose commits. Return its process ID."""
    receiver = int(psql(lab, standby, "select pid from pg_stat_wal_receiver"))
    lab.nodes[standby].run(f"kill -STOP {receiver}")
    senders = f"pg_stat_replication where application_name = '{standby}'"
    psql(lab, primary, f"select pg_terminate_backend(pid, 5000) from {senders}")
    client.wait_for_commits()
    assert psql(lab, standby, f"select count(*) from {TABLE} where id = {max(client.acknowledged.copy())}") == "0"
    return receiver


if __name__ == "__main__":  # for executing runbooks by hand
    with closing(open_lab(sys.argv[1])) as chosen_lab:
        restore(chosen_lab)
