"""Declares chapter 19, on major upgrades: the application's database has current sequences and statistics."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster import cluster_findings
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge_spec import Challenge, Guidance, RepairableFault, run_sql
from labhelpers.course.toolkit.check_helpers import leader_or_first, postgres_cell, query_rows
from labhelpers.course.toolkit.rest_conditions import LEADS, api, in_shop
from labhelpers.course.toolkit.transient_task_checks import LookupTask, on, question, task
from labhelpers.lab.clients.etcd import patroni_key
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
        yield Finding("sequence-behind", node, observed, tr("new numbers"), hint, remedy, command)


@check("19.statistics", title=LazyText("No table waits in vain for statistics"))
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

_RUNS_17 = api("patroni", lambda status: status["server_version"] >= 170000)


def _second_node_is_not_primary(lab: Lab, _: str) -> bool:
    return not any(in_shop(api("primary"), version)(lab, "pg-2") for version in (15, 17))


CHAPTER = ChapterSpec(
    "19",
    requires=("start.nodes", "start.healthy"),
    checks=(sequences, statistics, cluster_findings.alias("19.cluster")),
    leaves_no_trace=True,
    tasks=(
        task(
            "fifteen-installed",
            LazyText("PostgreSQL 15 is installed"),
            on("pg-1 pg-2", "installed postgresql-15"),
            LazyText("apt-get also takes the paths of files."),
            "apt-get install /srv/packages/…/*.deb",
        ),
        question(
            "old-shop-leader",
            LazyText("Find the leader of 15-shop"),
            LookupTask("e1", lambda lab, node: [lab.etcd.get(patroni_key("15-shop", "leader"), node)]),
            LazyText("patronictl can show any cluster of the same DCS."),
            "patronictl list 15-shop",
        ),
        task(
            "shop-published",
            LazyText("The shop publishes its tables"),
            on(
                "pg-1",
                "holds \"select count(*) >= 2 from pg_publication_tables where pubname = 'upgrade'\" -p 5433 -d app",
            ),
            LazyText("Connect to the database app on pg-1, port 5433, as postgres."),
            "CREATE PUBLICATION … FOR ALL TABLES",
        ),
        task(
            "shop-sequence",
            LazyText("The next order gets a new number"),
            on(
                "pg-3",
                "holds 'select last_value + is_called::int > (select max(id) from orders) from orders_id_seq' -p 5433 "
                "-d app",
            ),
            LazyText("Compare orders_id_seq with the highest id."),
            "setval()",
        ),
        task(
            "shop-upgraded",
            LazyText("The shop's only leader runs version 17"),
            on("pg-1", in_shop(LEADS), in_shop(_RUNS_17), _second_node_is_not_primary),
            LazyText("A member that is stopped cannot take over."),
            "systemctl stop patroni@15-shop; upgrade; shop join 17",
        ),
        task(
            "shop-tuned",
            LazyText("Statistics, index and collation are up to date"),
            on(
                "pg-1",
                'holds "select collversion = pg_collation_actual_version(c.oid) and exists (select from '
                "pg_stats where tablename = 'orders') and exists (select from pg_class where relname = "
                "'orders_customer_key' and relfilenode <> oid) from pg_collation c where collname = 'fr'\""
                " -p 5433 -d app",
            ),
            LazyText("The warning above names the last of three commands."),
            "ANALYZE; REINDEX; ALTER COLLATION",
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
