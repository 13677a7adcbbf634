"""Finds out why a member does not follow the leader, and why there is no leader.

**Invariant.** Nothing here changes the lab, and nothing is guessed: each :class:`Problem` is proved by Patroni's list,
by a line of a log, or by positions and timelines. ``diverged`` is set only by PostgreSQL's or Patroni's own messages,
by a position beyond the end of its timeline in the leader's history, or by the leader's WAL, if it has other records
there. Healing deletes data for no other reason.

trouble          one problem, with the log line that proves it
node_reports     a node's reports: its logs, its control file, its service
members          why a member does not follow the leader
replayed_wal     whether the leader's WAL has what a replica has replayed
new_connections  whether PostgreSQL answers a new connection
log_lines        the line of a member's logs that says why it fails
no_leader        why there is no leader
arbiters         whether etcd works as Patroni needs it
examine          examines the whole cluster
"""

from __future__ import annotations

from labhelpers.lab.diagnosis.etcd_members import rejoin, why_etcd_fails
from labhelpers.lab.diagnosis.examine import diagnose
from labhelpers.lab.diagnosis.members import why_not_following
from labhelpers.lab.diagnosis.new_connections import without_answer
from labhelpers.lab.diagnosis.no_leader import why_nobody_leads
from labhelpers.lab.diagnosis.node_reports import NodeReport
from labhelpers.lab.diagnosis.problem import Problem, listed

__all__ = [
    "NodeReport",
    "Problem",
    "diagnose",
    "listed",
    "rejoin",
    "why_etcd_fails",
    "why_nobody_leads",
    "why_not_following",
    "without_answer",
]
