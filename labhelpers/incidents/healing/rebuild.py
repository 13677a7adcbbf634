"""Rebuilds diverged members from the leader while the lab is being healed.

**Invariant.** A member is rebuilt only if its timelines and WAL positions prove that it has diverged
(``Problem.diverged``) in two diagnoses, Patroni can't repair it or has had the time to do so, and a new copy can be
made. Its old data is kept. With any other problem, the member is left as it is.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import extended
from labhelpers.incidents.driver import LabDriver
from labhelpers.incidents.reinit.steps import CopyImpossibleError
from labhelpers.lab.cluster import Cluster
from labhelpers.lab.diagnosis import Problem

DIVERGED_AFTER_SECONDS = 12.0
"""The time that a running, diverged member may take for its rewind."""
STOPPED_AFTER_SECONDS = 35.0
"""The time for a diverged member whose PostgreSQL is down: it may be rewinding, or waiting for the HA loop."""
STARTS_PER_REWIND = 2
"""PostgreSQL starts, Patroni finds that it has diverged and stops it for the rewind, and it starts again."""
RETRY_SECONDS = 10.0
"""The pause after a failed check."""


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
        if self.starts == STARTS_PER_REWIND:
            return replace(self, runs=runs)
        return _Clock(runs, now, self.starts + runs)

    @property
    def is_overdue(self) -> bool:
        """Whether Patroni has had enough time for its own repair."""
        limit_seconds = DIVERGED_AFTER_SECONDS if self.runs else STOPPED_AFTER_SECONDS
        return time.monotonic() - self.since > extended(limit_seconds)


class Rebuilder:
    """Rebuilds each diverged member once, after Patroni has had time to rewind it.

    Args:
        progress: Called with a line of text when a member is rebuilt.

    Attributes:
        rebuilt: The members that were reinitialized, each with the problem that showed its divergence.
        old_data: The path of each member's old data, on its node.
        removed: The paths of the older copies that were removed, by node.
    """

    def __init__(self, driver: LabDriver, expected: Sequence[str], progress: Callable[[str], None]) -> None:
        self.rebuilt: dict[str, Problem] = {}
        self.old_data: dict[str, str] = {}
        self.removed: dict[str, list[str]] = {}
        self._driver = driver
        self._expected = expected
        self._progress = progress
        self._diverged_before: set[str] = set()
        self._clocks: dict[str, _Clock] = {}
        self._obstacles: dict[str, tuple[float, CopyImpossibleError]] = {}

    def observe(self, cluster: Cluster | None, problems: Sequence[Problem]) -> None:
        """Time the replicas that do not stream although there is a leader, or have diverged even if they stream.

        Args:
            cluster: The cluster's present state; None to forget all times.
        """
        now, diverged = time.monotonic(), {problem.node for problem in problems if problem.diverged}
        self._clocks = {
            member.node: self._clocks.get(member.node, _Clock(member.runs, now)).continued(member.runs, now)
            for member in (cluster.replicas if cluster and cluster.leader and not cluster.paused else ())
            if member.node in self._expected and (not member.works or member.node in diverged)
        }

    def rebuild_overdue(self, problems: Sequence[Problem]) -> None:
        """Begin to rebuild the diverged members that Patroni has not repaired in time.

        Args:
            problems: The problems of a diagnosis that has just been made.
        """
        diverged = {problem.node: problem for problem in problems if problem.diverged and problem.node}
        confirmed, self._diverged_before = self._diverged_before & diverged.keys(), set(diverged)
        for node in sorted(confirmed & self._clocks.keys() - self.rebuilt.keys()):
            if node in self._obstacles and time.monotonic() < self._obstacles[node][0]:
                continue
            with suppress_and_log(LabError):  # it is tried again after the next diagnosis
                if self._clocks[node].is_overdue or not self._driver.cluster.patroni_can_repair(node):
                    self._rebuild(node, diverged[node])

    def _rebuild(self, node: str, problem: Problem) -> None:
        try:
            self._driver.cluster.check_new_copy(node, with_backup=False)
            self._replace_data(node)
        except CopyImpossibleError as obstacle:
            # Another attempt after the trial backup would stop the member again, and keep one more copy.
            self._obstacles[node] = math.inf if node in self.old_data else time.monotonic() + RETRY_SECONDS, obstacle
            return
        self._obstacles.pop(node, None)
        self.rebuilt[node] = problem
        self._progress(tr("{member} has diverged: it is being rebuilt from the leader", member=node))

    def _replace_data(self, node: str) -> None:
        cluster = self._driver.cluster
        try:
            self.old_data[node] = cluster.keep_old_data(node)
            # Only now: a backup switches the leader's WAL, and a member that streams it overwrites its own.
            cluster.check_new_copy(node, with_backup=True)
            self.removed[node] = cluster.discard_data(node)
        finally:
            cluster.start_patroni(node)

    def with_obstacles(self, problems: Sequence[Problem]) -> list[Problem]:
        """Add to each divergence the reason why its member was not rebuilt.

        Returns:
            The same problems. A divergence with such a reason is permanent, and has that reason's remedy.
        """
        return [self._with_obstacle(problem) for problem in problems]

    def _with_obstacle(self, problem: Problem) -> Problem:
        if not problem.diverged or problem.node is None or problem.node not in self._obstacles:
            return problem
        _, obstacle = self._obstacles[problem.node]
        text = tr(
            "{text}. Its data is left as it is, because a new copy can't be made: {reason}",
            text=problem.text,
            reason=obstacle,
        )
        return replace(problem, text=text, log="", line="", remedy=obstacle.remedy, is_permanent=True)
