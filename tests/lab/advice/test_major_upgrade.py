"""Chapter 19. Both ends have the lab's version of PostgreSQL: none of these losses depends on an older one."""

from __future__ import annotations

import json

from labhelpers import incidents
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import fail_over, make_synchronous, orders, place, wait_for_order
from tests.lab.advice.quotes import Cell, Command, Sentence, proves
from tests.lab.advice.shop import PORT, create_shop, shop_conninfo
from tests.support.instance import VERSION
from tests.support.production_cluster import as_postgres
from tests.support.sql import psql, wait_for_sql

READ_ALL = Cell("19", "grant pg_read_all_data to replicator")
BYPASS_RLS = Cell("19", "alter role replicator bypassrls")
SUBSCRIBE = Cell("19", "create subscription upgrade")
SYNCHRONOUS_COMMIT = Cell("19", "with (synchronous_commit = on)")
SYNCHRONOUS_MODE = Sentence("19", "run it in synchronous mode")
ANALYZE = Command("19", "psql -p 5433 -d app -c analyze")
COPIED = "bool_and(srsubstate = 'r') from pg_subscription_rel"


def orders_after_initial_copy(shop: Lab) -> set[int]:
    """Create the new instance on ``pg-3`` as the chapter does, read its orders, and delete it."""
    as_postgres(shop, "pg-3", SUBSCRIBE.script)
    wait_for_sql(shop, "pg-3", COPIED)
    keys = orders(shop, "pg-3")
    psql(shop, "pg-3", "drop subscription upgrade")
    as_postgres(shop, "pg-3", f"pg_dropcluster --stop {VERSION} shop")
    return keys


@proves(READ_ALL, BYPASS_RLS, SUBSCRIBE)
def test_with_bypassrls_the_initial_copy_has_the_rows_that_a_policy_hides(lab: Lab) -> None:
    shop = create_shop(lab, "pg-1")
    place(shop, "pg-1", range(1000))
    policy = "create policy tenant on orders using (key::text = current_setting('shop.tenant', true))"
    psql(shop, "pg-1", f"alter table orders enable row level security; {policy}")
    psql(shop, "pg-1", f"create publication upgrade for all tables; {READ_ALL.text}")

    assert orders_after_initial_copy(shop) == set()  # the control

    psql(shop, "pg-1", BYPASS_RLS.text)
    assert orders_after_initial_copy(shop) == set(range(1000))


@proves(SYNCHRONOUS_COMMIT, SYNCHRONOUS_MODE)
def test_a_synchronous_subscription_loses_no_row_when_the_new_cluster_fails_over(lab: Lab) -> None:
    shop = create_shop(lab, "backup")
    psql(shop, "backup", f"{READ_ALL.text}; alter system set wal_sender_timeout = '10s'; select pg_reload_conf()")
    old = shop_conninfo("backup")
    psql(shop, "backup", "create table control (like orders including all)")
    psql(lab, "pg-1", "create table control (like orders including all)")
    for table, options in (("orders", SYNCHRONOUS_COMMIT.text), ("control", "")):
        psql(shop, "backup", f"create publication {table} for table {table}")
        psql(lab, "pg-1", f"create subscription {table} connection '{old}' publication {table} {options}")
    wait_for_sql(lab, "pg-1", COPIED)
    make_synchronous(lab, strict=True)

    incidents.inject(lab, "partition", "pg-1", "pg-2,pg-3")
    place(shop, "backup", range(500))
    lsn = psql(shop, "backup", "insert into control table orders; select pg_current_wal_lsn()")
    wait_for_sql(
        shop, "backup", f"confirmed_flush_lsn >= '{lsn}' from pg_replication_slots where slot_name = 'control'"
    )
    wait_for_sql(lab, "pg-1", "exists (select from pg_stat_activity where wait_event = 'SyncRep')")
    leader = fail_over(lab)

    psql(shop, "backup", "insert into orders values (500); insert into control values (500)")
    wait_for_order(lab, leader, 500)
    wait_for_sql(lab, leader, "exists (select from control where key = 500)")
    assert orders(lab, leader) == set(range(501))
    assert psql(lab, leader, "table control") == "500"


@proves(ANALYZE)
def test_analyze_gives_the_planner_statistics_of_a_partitioned_table(lab: Lab) -> None:
    def estimated_weekdays() -> int:
        [plan] = json.loads(psql(shop, "pg-1", "explain (format json) select distinct weekday from sales"))
        return int(plan["Plan"]["Plan Rows"])

    shop = create_shop(lab, "pg-1")
    psql(shop, "pg-1", "create table sales (id int, weekday int) partition by hash (id)")
    for part in range(2):
        psql(
            shop, "pg-1", f"create table sales_{part} partition of sales for values with (modulus 2, remainder {part})"
        )
    psql(shop, "pg-1", "insert into sales select id, id % 7 from generate_series(1, 20000) id")

    as_postgres(lab, "pg-1", f"vacuumdb -p {PORT} --all --analyze-in-stages")
    assert estimated_weekdays() == 200  # the control: the planner's guess without statistics

    as_postgres(lab, "pg-1", ANALYZE.text)
    assert estimated_weekdays() == 7
