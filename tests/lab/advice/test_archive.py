"""Chapters 09 and 10: what keeps the archive usable. The judge is a restore, on the node ``backup``."""

from __future__ import annotations

import psycopg

from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import orders, place, take_backup
from tests.lab.advice.quotes import Cell, Command, Sentence, proves
from tests.support.instance import DATA, PG_CTLCLUSTER, VERSION
from tests.support.production_cluster import as_postgres
from tests.support.sql import psql, wait_for_sql

REPAIR_FIRST = Sentence("09", "Repair archiving before a switchover")
NEW_BACKUP = Sentence("09", "take a new backup")
ARCHIVE_MODE_OFF = Command("10", "--archive-mode=off")
WHOLE_TABLES = Sentence("10", "export the changed tables whole")
STOP_APPLICATION = Sentence("10", "Blocking the application's login in PostgreSQL is not enough")
RELOAD = Cell("10", "select * from late_orders except select * from orders")
CHECK = "pgbackrest --stanza main check"
"""Also waits until the leader's WAL so far is in the archive."""


def start_a_copy(lab: Lab, options: str) -> None:
    """Restore the cluster with its ``postgresql.conf``, and promote the copy."""
    files = lab.nodes["pg-1"].run(f"tar -czC / etc/postgresql/{VERSION}/main | base64").stdout
    lab.nodes["backup"].run(f"base64 -d | tar -xzC / && install -d -m 700 -o postgres -g postgres {DATA}", input=files)
    as_postgres(lab, "backup", f"pgbackrest --stanza main {options} restore && pg_ctlcluster {VERSION} main start")
    wait_for_sql(lab, "backup", "not pg_is_in_recovery()")


def orders_in_a_copy(lab: Lab, options: str = ARCHIVE_MODE_OFF.text) -> set[int]:
    """Start a copy, read its orders, and delete it."""
    start_a_copy(lab, options)
    keys = orders(lab, "backup")
    lab.nodes["backup"].run(f"{PG_CTLCLUSTER} stop && rm -r {DATA}")
    return keys


def break_archiving(lab: Lab) -> None:
    """Archive orders 0 to 99, make the repository inaccessible, and commit 100 to 399 in three segments."""
    place(lab, "pg-1", range(100))
    as_postgres(lab, "pg-1", CHECK)
    as_postgres(lab, "backup", "chmod 0 /var/lib/pgbackrest/archive")
    for first in (100, 200, 300):
        place(lab, "pg-1", range(first, first + 100))
        psql(lab, "pg-1", "select pg_switch_wal()")
    wait_for_sql(lab, "pg-1", "last_failed_time > last_archived_time from pg_stat_archiver")


def repair_archiving(lab: Lab) -> None:
    as_postgres(lab, "backup", "chmod 750 /var/lib/pgbackrest/archive")


@proves(REPAIR_FIRST)
def test_a_switchover_after_archiving_is_repaired_leaves_no_gap(lab: Lab) -> None:
    break_archiving(lab)
    repair_archiving(lab)
    as_postgres(lab, "pg-1", CHECK)
    lab.patroni.switchover("pg-2")
    place(lab, "pg-2", range(400, 500))
    as_postgres(lab, "pg-2", CHECK)
    assert orders_in_a_copy(lab) == set(range(500))


@proves(REPAIR_FIRST, NEW_BACKUP)
def test_a_switchover_while_archiving_fails_leaves_a_gap_until_a_new_backup(lab: Lab) -> None:
    break_archiving(lab)
    lab.patroni.switchover("pg-2")
    lab.patroni.wait_for_healthy()
    repair_archiving(lab)
    place(lab, "pg-2", range(400, 500))
    as_postgres(lab, "pg-2", CHECK)  # it passes, in spite of the gap

    assert orders_in_a_copy(lab) == set(range(100))  # the control of both tests

    take_backup(lab)
    assert orders_in_a_copy(lab) == set(range(500))


@proves(ARCHIVE_MODE_OFF)
def test_a_copy_with_archive_mode_off_leaves_the_archive_intact(lab: Lab) -> None:
    place(lab, "pg-1", range(100))
    target = f"--type=time --target='{psql(lab, 'pg-1', 'select now()')}' --target-action=promote"
    place(lab, "pg-1", range(100, 500))
    as_postgres(lab, "pg-1", CHECK)

    assert orders_in_a_copy(lab, f"{target} {ARCHIVE_MODE_OFF.text}") == set(range(100))
    assert orders_in_a_copy(lab) == set(range(500))

    assert orders_in_a_copy(lab, target) == set(range(100))  # the control
    as_postgres(lab, "pg-1", CHECK)
    assert orders_in_a_copy(lab) == set(range(100))  # the cluster's restore follows the copy's timeline


@proves(WHOLE_TABLES)
def test_only_an_export_of_the_whole_table_has_the_order_that_was_committed_late(lab: Lab) -> None:
    psql(lab, "pg-1", "alter table orders add at timestamptz default now()")
    place(lab, "pg-1", [1])
    with psycopg.connect(lab.postgres.conninfo(["pg-1"])) as late_client:
        late_client.execute("insert into orders values (2)")
        target = psql(lab, "pg-1", "select now()")
    place(lab, "pg-1", [3])
    as_postgres(lab, "pg-1", CHECK)
    filtered = set(map(int, psql(lab, "pg-1", f"select key from orders where at > '{target}'").split()))

    recovered = orders_in_a_copy(
        lab, f"--type=time --target='{target}' --target-action=promote {ARCHIVE_MODE_OFF.text}"
    )

    assert recovered | orders(lab, "pg-1") == {1, 2, 3}
    assert recovered | filtered == {1, 3}  # the control


@proves(STOP_APPLICATION)
def test_control_a_role_that_was_blocked_after_the_target_logs_in_after_the_recovery(lab: Lab) -> None:
    place(lab, "pg-1", [1])
    target = psql(lab, "pg-1", "select now() from pg_sleep(1)")  # pgBackRest compares whole seconds
    psql(lab, "pg-1", "alter user app nologin")
    as_postgres(lab, "pg-1", CHECK)
    start_a_copy(lab, f"--type=time --target='{target}' --target-action=promote {ARCHIVE_MODE_OFF.text}")
    may_log_in = "select rolcanlogin from pg_roles where rolname = 'app'"
    assert [psql(lab, node, may_log_in) for node in ("pg-1", "backup")] == ["f", "t"]


@proves(RELOAD)
def test_reload_refuses_to_drop_a_saved_order_whose_number_was_given_again(lab: Lab) -> None:
    psql(
        lab, "pg-1", "drop table orders; create table orders (id int generated always as identity primary key, at date)"
    )
    psql(lab, "pg-1", "insert into orders (at) values ('2030-01-02')")
    as_postgres(lab, "pg-1", "echo 1,2030-01-01 > late_orders.csv")

    advised = lab.nodes["pg-1"].try_run(RELOAD.script, user="postgres", login=True)
    assert advised.failed and "duplicate key" in advised.stderr

    as_postgres(lab, "pg-1", RELOAD.script.replace("except select * from orders", "on conflict do nothing"))
    assert psql(lab, "pg-1", "select at from orders") == "2030-01-02"  # the control succeeds without the saved order
