"""Waits for a healthy cluster after all incidents are undone, rebuilds diverged members, and reports other problems."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import Deadline, extended, wait_until
from labhelpers.incidents.driver import LabDriver
from labhelpers.incidents.healing.rebuild import Rebuilder
from labhelpers.lab.cluster import Cluster, health
from labhelpers.lab.diagnosis import Problem
from labhelpers.lab.diagnosis.restore import RESTORE_IN_PROGRESS

GIVEN_UP_AFTER_SECONDS = 40.0
"""After this time, longer than a lease and an HA loop cycle, problems that waiting does not repair end the wait."""
HA_LOOP_SECONDS = 10.0
"""One HA loop cycle, during which a lasting problem may look different."""
TIMELINE_CATCH_UP_SECONDS = 15.0
"""The time that a running replica may take to follow the leader onto its timeline."""
LOG_POLL_SECONDS = 2.0
"""The pause between two readings of the nodes' logs."""


@dataclass(slots=True)
class Recovery:
    """The result of waiting for a healthy cluster.

    Attributes:
        healthy: Whether the cluster became healthy; None if the wait was interrupted.
        cluster: The last observed state; None if no Patroni reported one.
        rebuilt: The members that were reinitialized, each with the problem that showed its divergence.
        old_data: The path of the old data of each such member, on its node.
        removed: The paths of the older copies that were removed, by node.
        problems: The remaining problems.
        refused: The reason why Patroni refuses requests; empty if it does not.
    """

    healthy: bool | None = False
    cluster: Cluster | None = None
    rebuilt: dict[str, Problem] = field(default_factory=dict)
    old_data: dict[str, str] = field(default_factory=dict)
    removed: dict[str, list[str]] = field(default_factory=dict)
    problems: list[Problem] = field(default_factory=list)
    refused: str = ""


def wait_for_health(
    driver: LabDriver,
    expected: Sequence[str],
    is_interrupted: Callable[[], bool],
    timeout: float,
    progress: Callable[[str], None],
) -> Recovery:
    """Wait until a client can commit on the leader, and the others replay that commit and could take over.

    A diverged member is rebuilt from the leader, once.

    Args:
        is_interrupted: Returns whether a new incident or another command has begun, which ends the wait.
        timeout: Seconds to wait.

    Returns:
        The result, also after a timeout.
    """
    rebuilder = Rebuilder(driver, expected, progress)
    wait = _Wait(driver, expected, is_interrupted, rebuilder)
    try:
        wait_until(wait.is_over, goal="cluster", timeout=timeout, every=0.5)
    except LabError:
        wait.outcome.healthy = False
    outcome = wait.outcome
    if outcome.healthy is not None:
        outcome.problems = rebuilder.with_obstacles(_problems_of(driver.cluster.assess))
    if outcome.healthy and outcome.cluster:
        outcome.problems += driver.cluster.failover_warnings(outcome.cluster, outcome.problems)
    outcome.refused = driver.cluster.refused() if outcome.cluster is None else ""
    return outcome


def wait_for_etcd(driver: LabDriver, timeout: float) -> Recovery:
    """Wait until a lab whose Patroni is not set up has no problem. It has none before etcd is installed.

    Args:
        timeout: Seconds to wait.

    Returns:
        The result, also after a timeout.
    """
    outcome = Recovery()

    def is_healthy() -> bool:
        outcome.problems = _problems_of(driver.cluster.assess)
        outcome.healthy = all(problem.is_warning for problem in outcome.problems)
        return outcome.healthy

    with suppress_and_log(WaitTimeoutError):  # the outcome has the problems
        wait_until(is_healthy, goal="etcd", timeout=timeout, every=0.5)
    return outcome


def _problems_of(diagnose: Callable[[], list[Problem]]) -> list[Problem]:
    try:
        return diagnose()
    except LabError as error:
        text = tr("the cluster could not be examined ({reason})", reason=error)
        return [Problem("diagnosis-failed", None, text, endangers_failover=True)]


class _Wait:
    def __init__(
        self, driver: LabDriver, expected: Sequence[str], is_interrupted: Callable[[], bool], rebuilder: Rebuilder
    ) -> None:
        self.outcome = Recovery(rebuilt=rebuilder.rebuilt, old_data=rebuilder.old_data, removed=rebuilder.removed)
        self._driver = driver
        self._expected = expected
        self._is_interrupted = is_interrupted
        self._rebuilder = rebuilder
        self._catch_up: Deadline | None = None
        self._lasting_since: float | None = None
        self._lasting_at = 0.0
        self._diagnosed_at = 0.0
        self._problems: list[Problem] = []

    def is_over(self) -> bool:
        """Return whether the wait has ended, after polling the cluster once and repairing what is due."""
        outcome = self.outcome
        if self._is_interrupted():
            outcome.healthy = None  # there is no healthy state to wait for
            return True
        outcome.cluster = cluster = self._driver.cluster.look()
        if cluster and health(cluster, self._expected).ok and self._driver.cluster.is_healthy(self._expected):
            self._problems = _problems_of(self._driver.cluster.problems)
            if not any(problem.diverged for problem in self._problems):
                self._rebuilder.observe(None, ())
                dangers = [problem for problem in self._problems if problem.endangers_failover]
                if any(problem.affects_clients for problem in self._problems):
                    outcome.healthy = False
                    return self._is_hopeless(time.monotonic(), HA_LOOP_SECONDS)  # no lease has to expire
                outcome.healthy = not dangers
                return all(problem.is_permanent for problem in dangers)
        now = time.monotonic()
        if cluster is not None:
            self._help_onto_the_timeline(cluster)
        self._rebuilder.observe(cluster, self._problems)
        if now - self._diagnosed_at >= LOG_POLL_SECONDS:
            self._diagnose_and_rebuild()
            self._diagnosed_at = time.monotonic()
        return self._is_hopeless(now, GIVEN_UP_AFTER_SECONDS if cluster else HA_LOOP_SECONDS)

    def _help_onto_the_timeline(self, cluster: Cluster) -> None:
        """Let the leader begin its next WAL file if a replica waits for it; an idle leader never does so by itself.

        The replica's last record broke off at the end of a file, as happens on a full disk. A diverged replica is not
        helped: it would overwrite its own WAL with the leader's.
        """
        leader, diverged = cluster.leader, {problem.node for problem in self._problems if problem.diverged}
        replicas = [member for member in cluster.replicas if member.runs and member.node not in diverged]
        if leader is None or all(member.timeline == leader.timeline for member in replicas):
            self._catch_up = None
        elif self._catch_up is None:
            self._catch_up = Deadline(TIMELINE_CATCH_UP_SECONDS)
        elif self._catch_up.has_passed():
            with suppress_and_log(LabError):  # it is tried again after the same time
                self._driver.cluster.begin_wal_file(leader.node)
            self._catch_up = Deadline(TIMELINE_CATCH_UP_SECONDS)

    def _diagnose_and_rebuild(self) -> None:
        refused = self._driver.cluster.refused()
        self._problems = _problems_of(self._driver.cluster.problems) or (
            [Problem("refused", None, refused, is_permanent=True)] if refused else []
        )
        self._rebuilder.rebuild_overdue(self._problems)
        self._problems = self._rebuilder.with_obstacles(self._problems)

    def _is_hopeless(self, now: float, limit_seconds: float) -> bool:
        """Return whether only lasting problems, or one that keeps Patroni from all repairs, have remained for long.

        Between two of Patroni's attempts they may look different for a moment. If no Patroni lists the cluster, there
        is no lease to wait for.
        """
        problems = [problem for problem in self._problems if not problem.is_warning]
        if any(problem.kind == RESTORE_IN_PROGRESS for problem in problems):
            return True  # it waits for the operator
        lasting = [problem for problem in problems if problem.is_permanent]
        if lasting and (len(lasting) == len(problems) or any(problem.halts_patroni for problem in lasting)):
            self._lasting_at = now
            self._lasting_since = now if self._lasting_since is None else self._lasting_since
            return now - self._lasting_since > extended(limit_seconds)
        if now - self._lasting_at > extended(HA_LOOP_SECONDS):
            self._lasting_since = None
        return False
