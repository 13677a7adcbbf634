"""Declares chapter 19, on major upgrades: the application's database has current sequences and statistics."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, run_sql
from labhelpers.course.toolkit.check_helpers import leader_or_first, postgres_cell, query_rows
from labhelpers.course.toolkit.legacy import on, task
from labhelpers.course.toolkit.observations import listing
from labhelpers.course.toolkit.probes import script_output
from labhelpers.course.toolkit.rest_conditions import LEADS, SHOP, api, in_shop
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
        observed = tr("a sequence of {table} gives numbers that are taken", table=repair.split()[-1])
        hint = tr("Insert a row, and read the error.")
        remedy = tr("Set the sequence to the highest number in the table.")
        command = postgres_cell(node, f'psql -d app -c "{repair}"')
        yield Finding(
            "sequence-behind", node, observed, tr("the sequence returns unused numbers"), hint, remedy, command
        )


@check("19.statistics", title=LazyText("Every table has planner statistics"))
def statistics(lab: Lab) -> Findings:
    """Check that no table with data lacks statistics while its autovacuum is off."""
    for node, table in query_rows(lab, [leader_or_first(lab)], _TABLES_WITHOUT_STATISTICS):
        observed = tr("{table} has no statistics", table=table)
        hint = tr("Compare the estimated rows with the real ones: EXPLAIN ANALYZE.")
        remedy = tr("Collect the statistics.")
        command = postgres_cell(node, "vacuumdb --all --analyze-only")
        yield Finding("no-statistics", node, observed, tr("rows in pg_stats"), hint, remedy, command)


SEQUENCE_BEHIND = RepairableFault(
    cause="postgresql",
    draws={"rows": ("120", "350", "800")},
    injection=(
        run_sql("create table if not exists invoices (id serial primary key)",
             "insert into invoices select generate_series(1, $rows) on conflict do nothing",
             "alter sequence invoices_id_seq restart", database="app"),
    ),
    repair=(run_sql("select setval('invoices_id_seq', max(id)) from invoices", database="app"),),
)  # fmt: skip

NO_STATISTICS = RepairableFault(
    cause="postgresql",
    draws={"rows": ("20000", "30000", "50000")},
    injection=(
        run_sql("create table if not exists articles (id int) with (autovacuum_enabled = off)",
             "insert into articles select generate_series(1, $rows)",
             "delete from pg_statistic where starelid = 'articles'::regclass", database="app"),
    ),
    repair=(run_sql("analyze", database="app"),),
)  # fmt: skip

_IS_UPGRADED = api("patroni", lambda status: status["server_version"] // 10000 > OLD_POSTGRES_VERSION)


def _second_node_is_not_primary(lab: Lab, _: str) -> bool:
    return not any(in_shop(api("primary"), shop)(lab, "pg-2") for shop in ("$old_version-shop", SHOP))


def _second_node_keeps_old_data(lab: Lab, _: str) -> bool:
    return not on("pg-2", "test -f /var/lib/postgresql/$old_version/shop/global/pg_control")(lab)


def _shop_sql(query: str) -> str:
    """Return the script that runs a query in the shop's database."""
    return f'sql "{query}" -p 5433 -d app'


_APP_SESSIONS = "select count(*) from pg_stat_activity where usename = 'app'"
_SUBSCRIBER_LAG = "select pg_current_wal_lsn() - replay_lsn from pg_stat_replication where application_name = 'upgrade'"
_NEXT_ORDER = "select last_value + is_called::int from orders_id_seq"
_HAS_STATISTICS = "exists (select from pg_stats where tablename = 'orders')"
_EXTENSIONS_ARE_CURRENT = "not exists (select from pg_available_extensions where installed_version <> default_version)"
_COLLATION_IS_CURRENT = (
    "(select collversion = pg_collation_actual_version(oid) from pg_collation where collname = 'fr')"
)


def _outdated_objects(lab: Lab, node: str) -> list[str]:
    """Return the names of the objects that still need an update after pg_upgrade."""
    conditions = {"amcheck": _EXTENSIONS_ARE_CURRENT, "pg_stats": _HAS_STATISTICS, "collversion": _COLLATION_IS_CURRENT}
    columns = ", ".join(f"case when {condition} then '{name}' end" for name, condition in conditions.items())
    query = f"select pg_relation_filepath(to_regclass('orders_customer_key')), {columns}"
    index_file, *current = script_output(lab, node, _shop_sql(query)).split("|")
    # pg_upgrade keeps the names of the files. Every way to rebuild an index creates one that the old version lacks.
    if script_output(lab, "pg-2", f"test -e /var/lib/postgresql/$old_version/shop/{index_file} || echo new"):
        current.append("orders_customer_key")
    return [name for name in (*conditions, "orders_customer_key") if name not in current]


CHAPTER = ChapterSpec(
    "19",
    opens_panel=True,
    requires=("start.nodes", "start.healthy"),
    checks=(sequences, statistics, cluster_findings.alias("19.cluster")),
    leaves_no_trace=True,
    min_postgres_version=OLD_POSTGRES_VERSION + 1,
    tasks=(
        task(
            "shop-cut-off",
            LazyText("The application is locked out of the old version, and the subscriber has caught up"),
            on(
                "pg-1",
                f'holds "select not rolcanlogin and ({_APP_SESSIONS}) = 0 and ({_SUBSCRIBER_LAG}) <= 0 '
                "from pg_roles where rolname = 'app'\" -p 5433",
            ),
            LazyText("Changing a role does not end its open sessions. pg_stat_replication lists the subscriber too."),
            "ALTER ROLE; pg_terminate_backend(); pg_current_wal_lsn()",
            observe=listing(
                LazyText("app can still log in or has a session, or the subscriber lags ({values})"),
                "pg-1",
                _shop_sql(
                    f"select format('rolcanlogin=%s, sessions=%s, lag=%s', rolcanlogin, ({_APP_SESSIONS}), "
                    f"({_SUBSCRIBER_LAG})) from pg_roles where rolname = 'app'"
                ),
            ),
        ),
        task(
            "shop-sequence",
            LazyText("The next order gets a new number"),
            on("pg-3", f'holds "select ({_NEXT_ORDER}) > max(id) from orders" -p 5433 -d app'),
            LazyText("Compare the sequence orders_id_seq with the highest id in the table orders."),
            "setval()",
            observe=listing(LazyText("the next order would get the number {values}"), "pg-3", _shop_sql(_NEXT_ORDER)),
        ),
        task(
            "shop-upgraded",
            LazyText("The shop's only leader runs the new version, and pg-2 keeps the old one"),
            on("pg-1", in_shop(LEADS), in_shop(_IS_UPGRADED), _second_node_is_not_primary, _second_node_keeps_old_data),
            LazyText("A member that is stopped cannot take over."),
            "systemctl disable --now patroni@$old_version-shop; upgrade; shop join $version",
            observe=listing(
                LazyText("the shop runs on: {values}"),
                "pg-1 pg-2",
                _shop_sql(
                    "select current_setting('server_version_num')::int / 10000 || "
                    "case when pg_is_in_recovery() then ' replica' else ' primary' end"
                ),
            ),
        ),
        task(
            "shop-tuned",
            LazyText("Extension, index, collation and statistics are up to date"),
            on("pg-1", lambda lab, node: not _outdated_objects(lab, node)),
            LazyText(
                "Work in the database app. Rebuild the indexes that use the collation fr, then record the "
                "collation's new version."
            ),
            "update_extensions.sql; reindexdb; ALTER COLLATION; vacuumdb",
            observe=listing(LazyText("not up to date: {values}"), "pg-1", _outdated_objects),
        ),
    ),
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
                repair=LazyText("On the leader, collect the statistics: vacuumdb --all --analyze-only"),
            ),
        ),
    ),
)
