"""Finds the members whose PostgreSQL needs a restart to apply a changed parameter."""

from __future__ import annotations

from collections.abc import Container, Sequence
from concurrent.futures import ThreadPoolExecutor

from labhelpers.common.errors import LabError, PostgresUnreachableError, quoted
from labhelpers.common.i18n import tr
from labhelpers.lab.clients.postgres import CONNECT_TIMEOUT
from labhelpers.lab.cluster import Cluster
from labhelpers.lab.diagnosis.problem import Problem, joined
from labhelpers.lab.lab import Lab

PENDING_PARAMETERS = "select name from pg_settings where pending_restart and name !~ '^recovery_target'"
"""Patroni manages the recovery target. When it restarts beside a promoted server, it removes these from the file."""


def pending_restarts(lab: Lab, cluster: Cluster, problems: Sequence[Problem], running: Container[str]) -> list[Problem]:
    """Report the pending restarts with their reasons.

    Patroni does not notice ``ALTER SYSTEM`` followed by ``pg_reload_conf()``, so PostgreSQL is queried too, where the
    role ``app`` can connect.

    Args:
        problems: The problems found so far. Their nodes are not queried, since they may not answer.

    Returns:
        A warning for each member that needs a restart, and for each replica that can't be queried unlike the leader.
    """
    failing = {problem.node for problem in problems if not problem.is_warning}
    queried = [
        member.node
        for member in cluster.members
        if not member.pending_restart and member.node in running and member.node not in failing
    ]
    with ThreadPoolExecutor() as pool:  # each login takes a TLS handshake and a SCRAM exchange
        queries = {
            node: pool.submit(lab.postgres.query, node, PENDING_PARAMETERS, timeout=CONNECT_TIMEOUT) for node in queried
        }
    parameters, warnings = {}, []
    for node, query in queries.items():
        try:
            parameters[node] = [name for (name,) in query.result()[1]]
        except (LabError, OSError) as error:
            reason = error.reason if isinstance(error, PostgresUnreachableError) else str(error)
            text = tr("the role app can't query this replica ({reason})", reason=quoted(reason))
            warnings.append(Problem("replica-refuses", node, text, is_warning=True))
    if cluster.leader is None or cluster.leader.node not in parameters:
        warnings.clear()  # the role does not exist yet, or the test commit reports what keeps it out
    down = {member.node for member in cluster.members if not member.runs}
    down |= {problem.node for problem in problems if problem.node and problem.kind == "start-failed"}
    for member in cluster.members:
        changes, remedy = ", ".join(member.restart_reasons), f"patronictl restart {cluster.scope} --pending"
        if names := parameters.get(member.node):
            changes, remedy = ", ".join(names), f"patronictl restart {cluster.scope} {member.name}"
        if changes or member.pending_restart:
            text = tr("a restart is pending ({changes})", changes=changes or "?")
            if down:  # the same change may keep this member from starting too
                text += tr("; do not restart before PostgreSQL runs again on {nodes}", nodes=joined(sorted(down)))
                remedy = ""
            warnings.append(Problem("pending-restart", member.node, text, remedy=remedy, is_warning=True))
    return warnings
