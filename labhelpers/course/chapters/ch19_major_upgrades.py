"""Declares chapter 19, on major upgrades: the application's database has current sequences and statistics."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch18_standalone_conversion import SHOP, shop_query
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import BadPractice, Challenge, Guidance, RepairableFault, Script, run_sql
from labhelpers.course.toolkit.check_helpers import leader_or_first, postgres_cell, query_rows
from labhelpers.course.toolkit.conditions import expect_leader
from labhelpers.course.toolkit.probes import failing_nodes
from labhelpers.course.toolkit.tasks import END, NotDoneError, task
from labhelpers.lab.edition import OLD_POSTGRES_VERSION
from labhelpers.lab.lab import Lab

_SEQUENCES_BEHIND = r"""
select format('select %L from %s where last_value + is_called::int <= (select max(%I) from %s)',
  format('select setval(%L, max(%I)) from %s', name, attname, attrelid::regclass), name, attname, attrelid::regclass)
from pg_attribute join pg_stat_user_tables on relid = attrelid,
  pg_get_serial_sequence(attrelid::regclass::text, case when attnum > 0 and not attisdropped then attname end) as name
where name is not null \gexec
"""
_TABLES_WITHOUT_STATISTICS = """
select oid::regclass from pg_class where relkind = 'r' and reloptions::text ~ 'autovacuum_enabled=(off|false)'
and pg_relation_size(oid) > 0 and not exists (select from pg_statistic where starelid = pg_class.oid)
"""
"""A query for tables without statistics and with autovacuum off.

Autovacuum analyses the other tables by itself, once enough of their rows have changed.
"""


@check("19.sequences", title=LazyText("Each sequence is ahead of its table"))
def sequences(lab: Lab) -> Findings:
    """Check that the next value of each serial sequence is above the highest value in its column."""
    for node, repair in query_rows(lab, [leader_or_first(lab)], _SEQUENCES_BEHIND):
        yield Finding(
            "sequence-behind",
            node,
            observed=tr("a sequence of {table} gives numbers that are taken", table=repair.split()[-1]),
            expected=tr("the sequence returns unused numbers"),
            hint=tr("Insert a row, and read the error."),
            remedy=tr("Set the sequence to the highest number in the table."),
            command=postgres_cell(node, f'psql -d app -c "{repair}"'),
        )


@check("19.statistics", title=LazyText("Every table has planner statistics"))
def statistics(lab: Lab) -> Findings:
    """Check that no table with data lacks statistics while its autovacuum is off."""
    for node, table in query_rows(lab, [leader_or_first(lab)], _TABLES_WITHOUT_STATISTICS):
        yield Finding(
            "no-statistics",
            node,
            observed=tr("{table} has no statistics", table=table),
            expected=tr("rows in pg_stats"),
            hint=tr("Compare the estimated rows with the real ones: EXPLAIN ANALYZE."),
            remedy=tr("Collect the statistics."),
            command=postgres_cell(node, "psql -d app -c analyze"),
        )


def _rows_deleted(table: str) -> BadPractice:
    """Build the bad practice of emptying or dropping the table that a fault has filled."""
    count = f"psql -XAt -d app -c 'select count(*) from {table}'"
    exists = f"psql -XAt -d app -c \"select to_regclass('{table}')\""
    return BadPractice(
        Script("leader", f'name=$({exists})\n[ -n "$name" ] && [ "$({count})" -ge $rows ] || echo {table}', "postgres"),
        LazyText("Rows of the table {found} are gone. This fault can be repaired without deleting any data."),
    )


SEQUENCE_BEHIND = RepairableFault(
    causes=("postgresql",),
    draws={"rows": ("120", "350", "800")},
    injection=(
        run_sql("create table if not exists invoices (id serial primary key)",
             "insert into invoices select generate_series(1, $rows) on conflict do nothing",
             "alter sequence invoices_id_seq restart", database="app"),
    ),
    repair=(run_sql("select setval('invoices_id_seq', max(id)) from invoices", database="app"),),
    bad_practices=(_rows_deleted("invoices"),),
)  # fmt: skip

NO_STATISTICS = RepairableFault(
    causes=("postgresql",),
    draws={"rows": ("20000", "30000", "50000")},
    injection=(
        run_sql("create table if not exists articles (id int) with (autovacuum_enabled = off)",
             "insert into articles select generate_series(1, $rows)",
             "delete from pg_statistic where starelid = 'articles'::regclass", database="app"),
    ),
    repair=(run_sql("analyze", database="app"),),
    bad_practices=(_rows_deleted("articles"),),
)  # fmt: skip

_OLD_DATA = f"/var/lib/postgresql/{OLD_POSTGRES_VERSION}/shop"
_SUBSCRIBER_LAG = """select max(pg_current_wal_lsn() - replay_lsn) from pg_stat_replication
where application_name = 'upgrade'"""
_CHANGED_ORDERS = "select count(*) from (select n, n::text from generate_series(1, 20000) n except table orders) t"
_AMCHECK_VERSIONS = "select installed_version, default_version from pg_available_extensions where name = 'amcheck'"
_INDEX_FILE = """select min(pg_relation_filepath(indexrelid)) from pg_index
where indrelid = 'orders'::regclass and indisunique and 'fr'::regcollation = any(indcollation)"""
_COLLATION_IS_CURRENT = "select collversion = pg_collation_actual_version(oid) from pg_collation where collname = 'fr'"


@task(
    "shop-cut-off",
    LazyText("The application is locked out of the old version, and the subscriber has caught up"),
    LazyText("Changing a role does not end its open sessions. pg_stat_replication lists the subscriber too."),
    "ALTER ROLE; pg_terminate_backend(); pg_current_wal_lsn()",
    holds_until="task.shop-sequence",
)
def shop_cut_off(lab: Lab) -> None:
    if shop_query(lab, "pg-1", "select rolcanlogin from pg_roles where rolname = 'app'") != "f":
        raise NotDoneError(tr("on pg-1, port 5433, the role app still has the right to log in"))
    if shop_query(lab, "pg-1", "select pid from pg_stat_activity where usename = 'app'"):
        raise NotDoneError(tr("app can no longer log in, but it still has an open session"))
    if not (lag := shop_query(lab, "pg-1", _SUBSCRIBER_LAG)):
        raise NotDoneError(tr("the subscriber is not connected to pg-1, so it may lack commits"))
    if int(lag) > 0:
        raise NotDoneError(tr("the subscriber is {lag} bytes behind", lag=lag))


@task(
    "shop-sequence",
    LazyText("The next order gets a new number"),
    LazyText("Compare the sequence orders_id_seq with the highest id in the table orders."),
    "setval()",
)
def shop_sequence(lab: Lab) -> None:
    if (count := shop_query(lab, "pg-3", _CHANGED_ORDERS)) != "0":
        raise NotDoneError(
            tr("existing orders were changed or deleted on pg-3 ({count}); pg-1 has the originals", count=count)
        )
    number = shop_query(lab, "pg-3", "select last_value + is_called::int from orders_id_seq")
    if int(number) <= int(last := shop_query(lab, "pg-3", "select max(id) from orders")):
        raise NotDoneError(
            tr("on pg-3, the next order would get the number {number}; the last has {last}", number=number, last=last)
        )


@task(
    "shop-upgraded",
    LazyText("The shop's only leader runs the new version, and pg-2 keeps the old one"),
    LazyText("A member that is stopped cannot take over."),
    "systemctl disable --now patroni@$old_version-shop; upgrade; shop join $version",
    holds_until=END,
)
def shop_upgraded(lab: Lab) -> None:
    if failing_nodes(lab, "pg-2", f"test -f {_OLD_DATA}/global/pg_control"):
        raise NotDoneError(tr("pg-2 has lost its data in {path}; the backup on pg-3 has a copy", path=_OLD_DATA))
    if failing_nodes(lab, "pg-2", f"test -f {_OLD_DATA}/standby.signal"):
        # Once pg-1 is upgraded, there is no leader to switch back to.
        raise NotDoneError(
            tr(
                "pg-2 was promoted, and only the blocking of app has prevented a loss of commits. In the lab, you can "
                "stop the shop's Patroni on pg-2, create {path}/standby.signal there, and continue",
                path=_OLD_DATA,
            )
        )
    is_stopped = "ended patroni@$old_version-shop && ! pg_ctlcluster $old_version shop status"
    if nodes := failing_nodes(lab, "pg-1 pg-2", is_stopped):
        raise NotDoneError(tr("the old version's Patroni or PostgreSQL is still running on {nodes}", nodes=nodes))
    if failing_nodes(lab, "pg-1", f"active patroni@{SHOP}"):
        raise NotDoneError(tr("the new version's Patroni is not running on pg-1"))
    expect_leader(lab.for_instance(lab.topology.fill(SHOP), 5433), "pg-1")
    if failing_nodes(lab, "pg-1", "holds \"select true from pg_database where datname = 'app'\" -p 5433"):
        raise NotDoneError(tr("the new instance on pg-1 has no database app: pg_upgrade has not transferred the data"))


@task(
    "shop-tuned",
    LazyText("Extension, index, collation and statistics are up to date"),
    LazyText(
        "Work in the database app. Rebuild the indexes that use the collation fr, then record the "
        "collation's new version."
    ),
    "update_extensions.sql; reindexdb; ALTER COLLATION; ANALYZE",
)
def shop_tuned(lab: Lab) -> None:
    installed, _, available = shop_query(lab, "pg-1", _AMCHECK_VERSIONS).partition("|")
    if not installed:
        raise NotDoneError(tr("the database app has lost the extension amcheck"))
    if installed != available:
        raise NotDoneError(tr("in the database app, amcheck still has version {version}", version=installed))
    if not (index_file := shop_query(lab, "pg-1", _INDEX_FILE)):
        raise NotDoneError(tr("orders.customer has lost its unique index with the collation fr"))
    # pg_upgrade keeps the names of the files. Every way to rebuild an index creates one that the old version lacks.
    if failing_nodes(lab, "pg-2", f"! test -e {_OLD_DATA}/{index_file}"):
        raise NotDoneError(tr("the index on orders.customer is still the one that was built in the old sort order"))
    if shop_query(lab, "pg-1", _COLLATION_IS_CURRENT) != "t":
        raise NotDoneError(tr("the recorded version of the collation fr is still the old one"))
    if int(shop_query(lab, "pg-1", "select count(*) from pg_stats where tablename = 'orders'")) < 2:
        raise NotDoneError(tr("the planner lacks statistics on the table orders"))


CHAPTER = ChapterSpec(
    "19",
    requires=("start.nodes", "start.healthy"),
    checks=(sequences, statistics, cluster_findings.alias("19.cluster")),
    leaves_no_trace=True,
    min_postgres_version=OLD_POSTGRES_VERSION + 1,
    tasks=(shop_cut_off, shop_sequence, shop_upgraded, shop_tuned),
    challenges=(
        Challenge(
            "first-invoice",
            LazyText("Since the upgrade, no new row goes into the table invoices. All the old ones are there."),
            (SEQUENCE_BEHIND,),
            ("19.sequences", "19.cluster"),
            guidance=Guidance(
                hint=LazyText("In the database app, run INSERT INTO invoices DEFAULT VALUES, and read the error."),
                problem=LazyText("The sequence of invoices has restarted at 1, so it returns numbers that are taken."),
                repair=LazyText("In the database app, run: SELECT setval('invoices_id_seq', max(id)) FROM invoices"),
            ),
        ),
        Challenge(
            "slow-monday",
            LazyText("Since the upgrade, queries on the table articles get bad plans. Its rows have not changed."),
            (NO_STATISTICS,),
            ("19.statistics", "19.cluster"),
            guidance=Guidance(
                hint=LazyText("In the database app, look for the table articles in pg_stats."),
                problem=LazyText("The table articles has no planner statistics, and autovacuum is off for it."),
                repair=LazyText("On the leader, collect the statistics: psql -d app -c analyze"),
            ),
        ),
    ),
)
