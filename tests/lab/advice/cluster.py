"""The cluster on which each test starts, and the orders by which it judges.

It is chapter 10's, with ``pg_rewind``, logical decoding and a short lease. ``pg-1`` is the leader. The node ``backup``
also has PostgreSQL's programs, and stands for any machine outside the cluster.
"""

from __future__ import annotations

from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor

import psycopg

from labhelpers.common.waiting import wait_until
from labhelpers.course.execution import start_states
from labhelpers.lab.lab import Lab
from tests.support import production_cluster
from tests.support.cluster_lab import ensure_rewind
from tests.support.instance import DATA, SCOPE, VERSION
from tests.support.production_cluster import as_postgres
from tests.support.sql import psql, wait_for_sql

ORDERS = "create table orders (key int primary key)"
TIMES = {"ttl": 20, "loop_wait": 2, "retry_timeout": 8}
PARAMETERS = {"wal_level": "logical", "checkpoint_completion_target": 0}
REPLICATOR = "host all replicator samenet scram-sha-256"
WAITING_FOR_STANDBY = "from pg_stat_activity where wait_event = 'SyncRep' and backend_type = 'client backend'"


def restore(lab: Lab) -> None:
    """Go to the cluster's snapshot, which is built if necessary."""
    production_cluster.restore(lab, "advice", _build)
    lab.patroni.switchover("pg-1")
    lab.patroni.wait_for_healthy()


def _build(lab: Lab) -> None:
    start_states.prepare(lab, "10", keep=False)
    rules = [*lab.patroni.config()["postgresql"]["pg_hba"], REPLICATOR]
    lab.patroni.patch_config({**TIMES, "postgresql": {"parameters": PARAMETERS, "pg_hba": rules}})
    lab.nodes["backup"].run(
        f"apt-get install -y postgresql-{VERSION} && pg_dropcluster --stop {VERSION} main", timeout=300
    )
    lab.nodes.run(["postgres"], f"until grep -q '{REPLICATOR}' {DATA}/patroni.dynamic.json; do sleep 0.5; done")
    ensure_rewind(lab)
    lab.patroni.switchover("pg-1")
    as_postgres(lab, "pg-1", f"patronictl restart {SCOPE} --force")
    lab.patroni.wait_for_healthy()
    psql(lab, "pg-1", f"{ORDERS}; alter table orders owner to app; grant select on orders to replicator")
    take_backup(lab)


def take_backup(lab: Lab) -> None:
    as_postgres(lab, "backup", "pgbackrest --stanza main --pg1-host=$(./leader.sh) backup")


def place(lab: Lab, node: str, keys: Collection[int]) -> None:
    """Commit these orders in one transaction."""
    psql(lab, node, f"insert into orders select unnest(array{list(keys)})")


def orders(lab: Lab, node: str) -> set[int]:
    return set(map(int, psql(lab, node, "select key from orders").split()))


def wait_for_order(lab: Lab, node: str, key: int) -> None:
    wait_for_sql(lab, node, f"exists (select from orders where key = {key})")


def is_acknowledged(lab: Lab, node: str, statement: str, conninfo: str = "") -> bool:
    """Run a statement as a client with a timeout does: if its commit waits for a standby, cancel the wait.

    The client connects to ``node``, or with ``conninfo`` to a proxy in front of it.
    """
    cancel = f"select pg_cancel_backend(pid) {WAITING_FOR_STANDBY} and query_start < now() - interval '2 s'"
    warnings: list[str | None] = []
    conninfo = conninfo or lab.postgres.conninfo([node])
    with psycopg.connect(conninfo, autocommit=True) as connection, ThreadPoolExecutor() as pool:
        connection.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
        client = pool.submit(connection.execute, statement)
        wait_until(lambda: client.done() or psql(lab, node, cancel), goal="a commit, or its wait", timeout=30)
        client.result()
    return not any("canceling wait for synchronous replication" in str(warning) for warning in warnings)


def make_synchronous(lab: Lab, *, strict: bool = False) -> str:
    """Turn synchronous mode on, and return the synchronous standby once the DCS names it."""
    no_lag_limit = {"maximum_lag_on_failover": 2**40}  # as in the production file
    lab.patroni.patch_config({"synchronous_mode": True, "synchronous_mode_strict": strict, **no_lag_limit})
    return wait_until(lambda: synchronous_standby(lab), goal="a synchronous standby", timeout=60)


def synchronous_standby(lab: Lab) -> str | None:
    return next((member.node for member in lab.patroni.cluster().members if member.is_synchronous), None)


def fail_over(lab: Lab) -> str:
    """Cut the power of ``pg-1``, and return the new leader once it is a primary."""
    lab.containers.kill("pg-1")
    leader = lab.patroni.wait_for_leader("pg-2", "pg-3", timeout=90)
    wait_for_sql(lab, leader, "not pg_is_in_recovery()")
    return leader


def wait_for_health_checks(lab: Lab) -> None:
    """Wait until chapter 17's HAProxy has marked the replicas down. A new process takes every node for up."""
    marked_down = "curl -s 'localhost:7000/;csv' | grep -c '^leader-closes,pg-.*,DOWN'"
    wait_until(lambda: lab.nodes["backup"].try_run(marked_down).stdout.strip() == "2", goal="health checks", timeout=30)
