"""Finds the servers whose point-in-time recovery is paused.

Resuming the replay promotes such a server, and its Patroni may make it follow a member that has the unwanted commits.
Only the operator can choose, so healing does neither, and the diagnosis gives no other advice about the members.
"""

from __future__ import annotations

from collections.abc import Sequence

from labhelpers.common.i18n import tr
from labhelpers.lab.diagnosis.node_reports import SECONDS, Runs
from labhelpers.lab.diagnosis.problem import Problem
from labhelpers.lab.nodes.topology import Topology

AT_RECOVERY_TARGET = "at-recovery-target"
"""The kind of the problem."""
HAS_RECOVERY_TARGET = (
    "exists (select from pg_settings where name similar to 'recovery_target(_(lsn|name|time|xid))?' and setting <> '')"
)
"""An SQL condition, which can stand between a shell's double quotes."""


def recovery_target_probe(topology: Topology) -> str:
    """Return a shell command that prints ``AT_RECOVERY_TARGET`` on a node whose server waits there."""
    # The timeout is inside, because runuser takes two more seconds to end after a signal.
    return (
        f"pgrep -x postgres >/dev/null && runuser -u postgres -- timeout 3 psql -wXAtp {topology.port} -c "
        f"\"select '{AT_RECOVERY_TARGET}' where pg_is_in_recovery() and pg_is_wal_replay_paused() "
        f'and {HAS_RECOVERY_TARGET}" 2>/dev/null </dev/null'
    )


def paused_recoveries(nodes: Runs, names: Sequence[str], topology: Topology) -> list[Problem]:
    """Return a problem for each of these nodes whose server waits at its recovery target."""
    text = tr(
        "PostgreSQL has a recovery target, and waits with its replay paused. Do not resume or start Patroni yet: "
        "that can undo the recovery"
    )
    remedy = tr(
        "check the data there. If it is right, promote the server with {promote}, and continue as in chapter 10; "
        "otherwise, restore again",
        promote="psql -c 'select pg_wal_replay_resume()'",
    )
    return [
        Problem(AT_RECOVERY_TARGET, result.node, text, remedy=remedy, is_permanent=True, affects_clients=True)
        for result in nodes.try_run(names, recovery_target_probe(topology), timeout=SECONDS)
        if AT_RECOVERY_TARGET in result.stdout.split()
    ]
