"""Finds a restore that is in progress: from ``pgbackrest restore`` until the restored node is the leader.

Meanwhile Patroni is stopped on purpose. Started on the restored node, it removes the recovery settings; started on
another, it makes the data from before the restore the leader's. Only the operator can continue, so healing starts no
Patroni, and the diagnosis gives no other advice about the members.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from labhelpers.common.errors import quoted
from labhelpers.common.i18n import LazyText
from labhelpers.lab.diagnosis.node_reports import IS_CUT, SECONDS, Runs, log_path
from labhelpers.lab.diagnosis.problem import Problem
from labhelpers.lab.nodes.topology import Topology

RESTORE_IN_PROGRESS = "restore-in-progress"
"""The kind of the problem."""
HAS_RECOVERY_TARGET = (
    "exists (select from pg_settings where name similar to 'recovery_target(_(lsn|name|time|xid))?' and setting <> '')"
)
"""An SQL condition, which can stand between a shell's double quotes."""

_PREFIX = "restore: "
# The timeout is inside runuser, which takes two more seconds to end after a signal. pgBackRest writes its settings to
# postgresql.auto.conf, and Patroni writes patroni.dynamic.json whenever it starts. A history file ends with the reason
# for its timeline, which is "no recovery target specified" after an ordinary promotion.
_PROBE = """\
(
fact() {{ echo "{prefix}$*"; }}
patroni=; ! systemctl is-active -q {unit} || {{ patroni=yes; fact patroni; }}
data={data} bin={bin}
{is_cut}cd $data 2>/dev/null && [ -e PG_VERSION ] && ! is_cut || exit 0
fact data
if pgrep -F postmaster.pid -x postgres >/dev/null 2>&1; then
  fact running
  runuser -u postgres -- timeout $((3 * TIME_FACTOR)) psql -wXAtp {port} -c "select '{prefix}paused'
    where pg_is_in_recovery() and pg_is_wal_replay_paused() and {has_target}" 2>/dev/null </dev/null
fi
if [ -z "$patroni" ] && [ ! -e standby.signal ] && {{ [ -e recovery.signal ] || {{
  grep -qs ^restore_command postgresql.auto.conf && [ postgresql.auto.conf -nt patroni.dynamic.json ]; }}; }}; then
  if [ -e recovery.signal ]; then fact recovering; else fact promoted; fi
  ! grep -qsE '^recovery_target(_(lsn|name|time|xid))? ' postgresql.auto.conf || fact target
  [ ! postmaster.opts -nt postgresql.auto.conf ] || fact started
  fact error "$(tail -n 200 {log} 2>/dev/null | grep -vE 'FATAL:  (the database system|terminating)' |
    grep -E 'starting PostgreSQL|(FATAL|PANIC):  |shutdown at recovery target' | tail -n 1 | grep -v 'LOG:  starting')"
fi
history=$(ls pg_wal/*.history 2>/dev/null | tail -n 1)
if [ -s "$history" ] && ! tail -n 1 "$history" | grep -q 'no recovery target'; then fact forked; fi
)
"""

_WARNING = LazyText("Do not start Patroni yet: that can undo the recovery")
_STAGES = {
    "restored": (
        LazyText("its data was restored from a backup, and PostgreSQL has not recovered it yet. {warning}"),
        LazyText("continue as in chapter 10, without Patroni: systemctl start postgresql@{instance}"),
    ),
    "recovering": (
        LazyText("its data was restored from a backup, and PostgreSQL is replaying the archived WAL. {warning}"),
        LazyText("wait until {log} says that the recovery has ended, then continue as in chapter 10"),
    ),
    "failed": (
        LazyText("its data was restored from a backup, but PostgreSQL stopped before it was promoted. {warning}"),
        LazyText(
            "restore again as in chapter 10. The target must be a time, with its time zone, between the end of a "
            "backup and the last archived commit"
        ),
    ),
    "paused": (
        LazyText(
            "PostgreSQL has a recovery target, and waits with its replay paused. Do not resume or start Patroni yet: "
            "that can undo the recovery"
        ),
        LazyText(
            "check the data there. If it is right, promote the server with psql -c 'select pg_wal_replay_resume()', "
            "and continue as in chapter 10; otherwise, restore again"
        ),
    ),
    "promoted": (
        LazyText("its recovery has ended, and PostgreSQL accepts writes without Patroni. {warning}"),
        LazyText(
            "check the data there. Then, as in chapter 10: systemctl stop postgresql@{instance}; patronictl remove "
            "{scope}; and start Patroni on this node first"
        ),
    ),
    "recovered": (
        LazyText("it has the recovered data, and is not the leader yet. Start Patroni on no other node before it is"),
        LazyText(
            "as in chapter 10, run patronictl remove {scope} unless you have done so, and start Patroni on this node. "
            "Once it leads, rebuild the replicas"
        ),
    ),
    "starting": (
        LazyText("it has the recovered data, and is not the leader yet. Start Patroni on no other node before it is"),
        LazyText(
            "if it does not lead within 30 s, etcd may have the keys from before the restore. As in chapter 10, stop "
            "Patroni, run patronictl remove {scope}, and start Patroni on this node again"
        ),
    ),
}


def restore_probe(topology: Topology) -> str:
    """Return a shell command that prints the facts for :func:`restores_in`. It changes nothing on the node."""
    return _PROBE.format(
        prefix=_PREFIX,
        unit=topology.patroni_unit,
        data=topology.data_directory,
        bin=topology.bin_directory,
        is_cut=IS_CUT,
        port=topology.port,
        log=log_path(topology),
        has_target=HAS_RECOVERY_TARGET,
    )


def find_restores(nodes: Runs, names: Sequence[str], topology: Topology) -> list[Problem]:
    """Return a problem for each of these nodes on which a restore is in progress."""
    results = nodes.try_run(names, restore_probe(topology), timeout=SECONDS)
    return restores_in({result.node: result.stdout for result in results}, topology)


def restores_in(outputs: Mapping[str, str], topology: Topology) -> list[Problem]:
    """Return the restores in progress, with their next steps, given each node's output of :func:`restore_probe`."""
    facts = {node: _facts(output) for node, output in outputs.items()}
    names = {"instance": topology.instance, "scope": topology.scope, "log": log_path(topology), "warning": _WARNING}
    problems = []
    for node, own in facts.items():
        if stage := _stage(own, [other for name, other in facts.items() if name != node]):
            text, remedy = (message.translate(**names) for message in _STAGES[stage])
            log, line = (log_path(topology), quoted(own["error"])) if stage == "failed" else ("", "")
            problems.append(
                Problem(RESTORE_IN_PROGRESS, node, text, log, line, remedy, is_permanent=True, affects_clients=True)
            )
    return problems


def _facts(output: str) -> dict[str, str]:
    lines = (line.removeprefix(_PREFIX).partition(" ") for line in output.splitlines() if line.startswith(_PREFIX))
    return {name: value for name, _, value in lines}


def _stage(own: Mapping[str, str], others: Sequence[Mapping[str, str]]) -> str | None:
    """Return the key in ``_STAGES`` of a node's restore, or None if it has none in progress."""
    if "paused" in own:
        return "paused"
    others_run = any("patroni" in other for other in others)
    if others_run and "target" not in own:
        return None  # a backup is one way to rebuild a replica
    if "recovering" in own:
        return "recovering" if "running" in own else "failed" if "started" in own and own["error"] else "restored"
    if "promoted" in own:
        return "promoted" if "running" in own else "recovered"
    # Patroni has run here, and has not promoted the node: its newest timeline is still the one that the recovery began.
    others_with_data = [other for other in others if "data" in other]
    if "forked" in own and others_with_data and not any("forked" in other for other in others_with_data):
        return "starting" if "patroni" in own else "recovered"
    return None
