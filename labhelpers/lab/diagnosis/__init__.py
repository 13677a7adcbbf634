"""Finds out why a member does not follow the leader, why there is no leader, and why etcd fails.

Start with ``health_problems``, which examines the whole cluster (``diagnose``) and tests it with a commit.
``assess`` completes its result for the user.

**Invariant.** Nothing here changes the lab's data, and nothing is guessed: each ``Problem`` is proved by the member
list, by a log line, by a measurement, or by WAL positions and timelines. ``diverged`` is never set because of a log
line: only for a position that is not in the leader's history, or for different records at that position in the leader's
WAL. Healing rebuilds a member for no other reason. Both are read from PostgreSQL and its files, never from a cache of
Patroni: first the member's position, then the leader's, and last the leader key.
"""

from __future__ import annotations

from labhelpers.lab.diagnosis.assessment import assess
from labhelpers.lab.diagnosis.cluster import diagnose
from labhelpers.lab.diagnosis.etcd import rejoin, why_etcd_fails
from labhelpers.lab.diagnosis.failover import failover_warnings
from labhelpers.lab.diagnosis.health import health_problems
from labhelpers.lab.diagnosis.members import why_not_following
from labhelpers.lab.diagnosis.no_leader import why_nobody_leads
from labhelpers.lab.diagnosis.node_reports import NodeReport
from labhelpers.lab.diagnosis.pending_restart import pending_restarts
from labhelpers.lab.diagnosis.problem import Problem, listed
from labhelpers.lab.diagnosis.unresponsive_postgres import without_answer

__all__ = [
    "NodeReport",
    "Problem",
    "assess",
    "diagnose",
    "failover_warnings",
    "health_problems",
    "listed",
    "pending_restarts",
    "rejoin",
    "why_etcd_fails",
    "why_nobody_leads",
    "why_not_following",
    "without_answer",
]
