"""Waits for a healthy cluster after all incidents are undone, rebuilds diverged members, and reports other problems.

**Invariant.** Data is deleted for only one reason: PostgreSQL, Patroni or the WAL positions show that the member has
diverged (``Problem.diverged``), and they still do after the time in which Patroni could have repaired it. Any other
problem is reported with its log line, and the member is left as it is.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import timeout_factor, wait_until
from labhelpers.incidents.lab_driver import LabDriver
from labhelpers.lab.cluster_state import Cluster, Member, health
from labhelpers.lab.diagnosis import Problem

DIVERGED_AFTER_SECONDS = 12.0
"""The time that a running, diverged member may take for its rewind."""
STOPPED_AFTER_SECONDS = 35.0
"""The time for a diverged member whose PostgreSQL is down: it may be rewinding, or waiting for the HA loop."""
STARTS_OF_A_REPAIR = 2
"""PostgreSQL starts, Patroni finds that it has diverged and stops it for the rewind, and it starts again."""
GIVEN_UP_AFTER_SECONDS = 40.0
"""After this time, longer than a lease and an HA loop cycle, problems that waiting does not repair end the wait."""
MOMENT_SECONDS = 10.0
"""One HA loop cycle, during which a lasting problem may look different."""
BEHIND_SECONDS = 15.0
"""The time that a running replica may take to follow the leader onto its timeline."""
LOOK_SECONDS = 2.0
"""The pause between two readings of the nodes' logs."""


@dataclass(slots=True)
class Recovery:
    """The result of waiting for a healthy cluster.

    Attributes:
        healthy: Whether the cluster became healthy; None if an incident began meanwhile.
        cluster: The last observed state; None if no Patroni reported one.
        rebuilt: The members that were reinitialized, each with the problem that showed its divergence.
        problems: The remaining problems.
        refused: The reason why Patroni refuses requests; empty if it does not.
    """

    healthy: bool | None = False
    cluster: Cluster | None = None
    rebuilt: dict[str, Problem] = field(default_factory=dict)
    problems: list[Problem] = field(default_factory=list)
    refused: str = ""


def wait_for_health(
    driver: LabDriver,
    expected: Sequence[str],
    broken_again: Callable[[], bool],
    timeout: float,
    progress: Callable[[str], None],
) -> Recovery:
    """Wait for one leader, with the others streaming on its timeline and able to take over.

    A diverged member is rebuilt from the leader, once.

    Args:
        driver: The driver of the lab.
        expected: The nodes that should be members.
        broken_again: Returns whether a new incident has begun, which ends the wait.
        timeout: Seconds to wait.
        progress: Called with a line of text when a member is rebuilt.

    Returns:
        The result, also after a timeout.
    """
    wait = _Wait(driver, expected, broken_again, progress)
    try:
        wait_until(wait.is_over, goal="cluster", timeout=timeout, every=0.5)
    except LabError:
        wait.outcome.healthy = False
    outcome = wait.outcome
    if outcome.healthy is not None:
        outcome.problems = _problems_of(driver)
    outcome.refused = driver.cluster.refused() if outcome.cluster is None else ""
    return outcome


def _problems_of(driver: LabDriver) -> list[Problem]:
    try:
        return driver.cluster.problems()
    except LabError:
        return []


@dataclass(frozen=True, slots=True)
class _Clock:
    """The time since which a member has been unhealthy with its PostgreSQL running, or not running.

    It is reset at each start and stop, because each step of Patroni's repair needs its time. After the starts of one
    repair it is no longer reset: a member that keeps starting and stopping is not being repaired.
    """

    runs: bool
    since: float
    starts: int = 0

    def continued(self, runs: bool, now: float) -> _Clock:
        """Return the clock after an observation of whether PostgreSQL ``runs`` at the monotonic time ``now``."""
        if runs == self.runs:
            return self
        if self.starts == STARTS_OF_A_REPAIR:
            return replace(self, runs=runs)
        return _Clock(runs, now, self.starts + runs)


class _Wait:
    def __init__(
        self,
        driver: LabDriver,
        expected: Sequence[str],
        broken_again: Callable[[], bool],
        progress: Callable[[str], None],
    ) -> None:
        self.outcome = Recovery()
        self._driver, self._expected = driver, expected
        self._broken_again, self._progress = broken_again, progress
        self._clocks: dict[str, _Clock] = {}
        self._behind_since: float | None = None
        self._lasting_since: float | None = None
        self._lasting_at = 0.0
        self._diagnosed_at = 0.0
        self._problems: list[Problem] = []

    def is_over(self) -> bool:
        """Return whether the wait has ended, after polling the cluster once and repairing what is due."""
        outcome = self.outcome
        if self._broken_again():
            outcome.healthy = None  # there is no healthy state to wait for
            return True
        outcome.cluster = cluster = self._driver.cluster.look()
        if cluster is not None and health(cluster, self._expected).ok:
            healthy = self._driver.cluster.is_healthy(self._expected)
            self._problems = _problems_of(self._driver) if healthy else []
            if not any(problem.diverged for problem in self._problems):
                self._clocks.clear()
                dangers = [problem for problem in self._problems if problem.endangers]
                outcome.healthy = healthy and not dangers
                return healthy and all(problem.lasts for problem in dangers)
        now = time.monotonic()
        if cluster is not None:
            self._help_onto_the_timeline(cluster, now)
        unhealthy = _unhealthy_replicas(cluster, self._expected, self._problems) if cluster else []
        self._clocks = {
            member.node: self._clocks.get(member.node, _Clock(member.runs, now)).continued(member.runs, now)
            for member in unhealthy
        }
        if now - self._diagnosed_at >= LOOK_SECONDS:
            self._diagnose_and_rebuild()
            self._diagnosed_at = time.monotonic()
        return self._is_hopeless(now)

    def _help_onto_the_timeline(self, cluster: Cluster, now: float) -> None:
        """Let the leader begin its next WAL file if a replica waits for it; an idle leader never does so by itself.

        The replica's last record broke off at the end of a file, as happens on a full disk.
        """
        leader = cluster.leader
        if leader is None or not any(member.runs and member.timeline != leader.timeline for member in cluster.replicas):
            self._behind_since = None
        elif self._behind_since is None:
            self._behind_since = now
        elif now - self._behind_since > BEHIND_SECONDS * timeout_factor():
            with suppress_and_log(LabError):  # it is tried again after the same time
                self._driver.cluster.begin_wal_file(leader.node)
            self._behind_since = now

    def _diagnose_and_rebuild(self) -> None:
        refused = self._driver.cluster.refused()
        self._problems = _problems_of(self._driver) or (
            [Problem("refused", None, refused, lasts=True)] if refused else []
        )
        for problem in self._problems:
            member = problem.node or ""
            if not problem.diverged or member in self.outcome.rebuilt or not self._is_repair_overdue(member):
                continue
            try:
                self._driver.cluster.reinitialize(member)
            except LabError:
                continue  # it is tried again at the next look
            self.outcome.rebuilt[member] = problem
            self._progress(tr("{member} has diverged: it is being rebuilt from the leader", member=member))

    def _is_repair_overdue(self, member: str) -> bool:
        clock = self._clocks.get(member)
        if clock is None:
            return False
        limit_seconds = DIVERGED_AFTER_SECONDS if clock.runs else STOPPED_AFTER_SECONDS
        return time.monotonic() - clock.since > limit_seconds * timeout_factor()

    def _is_hopeless(self, now: float) -> bool:
        """Return whether only lasting problems, or one that keeps Patroni from all repairs, have remained for long.

        Between two of Patroni's attempts they may look different for a moment. If no Patroni lists the cluster, there
        is no lease to wait for.
        """
        lasting = [problem for problem in self._problems if problem.lasts]
        if lasting and (len(lasting) == len(self._problems) or any(problem.halts_patroni for problem in lasting)):
            self._lasting_at = now
            self._lasting_since = now if self._lasting_since is None else self._lasting_since
            limit_seconds = GIVEN_UP_AFTER_SECONDS if self.outcome.cluster else MOMENT_SECONDS
            return now - self._lasting_since > limit_seconds * timeout_factor()
        if now - self._lasting_at > MOMENT_SECONDS * timeout_factor():
            self._lasting_since = None
        return False


def _unhealthy_replicas(cluster: Cluster, expected: Sequence[str], problems: Sequence[Problem]) -> list[Member]:
    """Return the replicas that do not stream although there is a leader, or have diverged even if they stream."""
    if cluster.leader is None or cluster.paused:
        return []
    diverged = {problem.node for problem in problems if problem.diverged}
    return [
        member
        for member in cluster.replicas
        if member.node in expected and (not member.works or member.node in diverged)
    ]
