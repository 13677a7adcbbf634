"""Chapter 19: what an upgrade leaves behind is not missing in the application's database."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import leader_or_first, on_cell, selected
from labhelpers.course.checks.registry import alias_check, check

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LEAVES_NO_TRACE = True

_BEHIND = r"""
select format('select %L from %s where last_value + is_called::int <= (select max(%I) from %s)',
  format('select setval(%L, max(%I)) from %s', name, attname, attrelid::regclass), name, attname, attrelid::regclass)
from pg_attribute join pg_stat_user_tables on relid = attrelid,
  pg_get_serial_sequence(attrelid::regclass::text, case when attnum > 0 and not attisdropped then attname end) as name
where name is not null \gexec
"""
_UNKNOWN = """
select oid::regclass from pg_class where relkind = 'r' and reloptions::text ~ 'autovacuum_enabled=(off|false)'
and pg_relation_size(oid) > 0 and not exists (select from pg_statistic where starelid = pg_class.oid)
"""
"""Autovacuum analyses the other tables by itself, once enough of their rows have changed."""


@check("19.sequences", title=LazyText("Each sequence is ahead of its table"))
def sequences(lab: Lab) -> Iterator[Finding]:
    for node, repair in selected(lab, [leader_or_first(lab)], _BEHIND):
        yield Finding(
            "sequence-behind",
            node,
            tr("a sequence of {table} gives numbers that are taken", table=repair.split()[-1]),
            tr("new numbers"),
            tr("Insert a row, and read the error."),
            tr("Set the sequence to the highest number in the table."),
            on_cell(node, f'psql -d app -c "{repair}"', "--user postgres"),
        )


@check("19.statistics", title=LazyText("No table waits in vain for statistics"))
def statistics(lab: Lab) -> Iterator[Finding]:
    for node, table in selected(lab, [leader_or_first(lab)], _UNKNOWN):
        yield Finding(
            "no-statistics",
            node,
            tr("{table} has no statistics", table=table),
            tr("rows in pg_stats"),
            tr("Compare the estimated rows with the real ones: EXPLAIN ANALYZE."),
            tr("Collect the statistics."),
            on_cell(node, "vacuumdb --all --analyze-only", "--user postgres"),
        )


alias_check("19.cluster", of="04.cluster")
