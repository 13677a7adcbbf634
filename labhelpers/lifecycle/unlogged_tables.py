"""Warns of unlogged tables that have rows, before the lab's nodes are stopped.

After a full stop, Patroni starts the former leader as a standby and then promotes it. PostgreSQL resets all unlogged
tables whenever it starts in recovery, even after a clean shutdown (``ResetUnloggedRelations`` in
https://github.com/postgres/postgres/blob/master/src/backend/access/transam/xlog.c).
"""

from __future__ import annotations

from labhelpers.common.errors import LONGEST_QUOTE
from labhelpers.common.i18n import tr
from labhelpers.common.output_buffer import CommandResult, shortened
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.warnings import warn

TIMEOUT_SECONDS = 10
"""Seconds for all databases of one node. The nodes are searched in parallel."""

_LIST_TABLES = r"""
shopt -s nullglob
export PGCLIENTENCODING=UTF8 PGCONNECT_TIMEOUT=$((3 * TIME_FACTOR))
export PGOPTIONS='-c lock_timeout=2s -c search_path=pg_catalog'
for cache in /var/lib/postgresql/*/*/patroni.dynamic.json; do  # an instance without Patroni keeps its rows
  pid_file=${cache%/*}/postmaster.pid
  [ -e "$pid_file" ] || continue
  export PGPORT=$(sed -n 4p "$pid_file")
  psql -XAtw0 -d postgres -c 'select datname from pg_database where datallowconn and not pg_is_in_recovery()' |
    while IFS= read -rd '' database; do
      PGDATABASE=$database psql -XAtw <<'SQL'
select format(
  'select %L where exists (select from only %s)',
  format('%s (%s, %s)', oid::regclass, current_database(), current_setting('cluster_name')), oid::regclass
) from pg_class where relpersistence = 'u' and relkind = 'r' order by relname \gexec
SQL
    done
done
"""
"""Prints ``schema.table (database, cluster)`` for each such table of the node's primaries; errors go to stderr."""


def warn_of_unlogged_tables(lab: Lab) -> None:
    """Print on stderr the unlogged tables whose rows a restart will delete, and the nodes that could not be searched.

    It takes about ``TIMEOUT_SECONDS`` at most. A node that is frozen or does not answer causes a warning, not an error.

    Args:
        lab: The lab that is about to stop. All databases of all its Patroni clusters are searched.
    """
    nodes = [node for node in lab.topology.postgres if lab.containers.state(node) in ("running", "frozen")]
    if not nodes:
        return
    results = lab.nodes.try_run(nodes, _LIST_TABLES, user="postgres", timeout=TIMEOUT_SECONDS)
    if tables := "; ".join(line for result in results for line in result.stdout.splitlines()):
        message = tr(
            "These unlogged tables lose their rows, because Patroni restarts the leader as a standby first: {tables}. "
            "To keep a table's rows in future: ALTER TABLE … SET LOGGED",
            tables=shortened(tables, LONGEST_QUOTE),
        )
        warn(message)
    for result in results:
        if result.failed or result.stderr.strip():
            message = tr(
                "Could not check all unlogged tables on {node} ({reason}). If it has any, they lose their rows.",
                node=result.node,
                reason=shortened(_reason(result), LONGEST_QUOTE),
            )
            warn(message)


def _reason(result: CommandResult) -> str:
    reason = result.error or result.stderr.strip() or tr("exit status {exited}", exited=result.exited)
    return reason.partition("\n")[0]
