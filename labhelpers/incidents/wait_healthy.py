"""Waits for a healthy cluster after everything is undone: gives time to what repairs itself, and reports the rest.

**Invariant.** Data is deleted for only one reason: PostgreSQL, Patroni or the positions say that the member has
diverged (``Problem.diverged``), and they still say so after the time in which Patroni could have repaired it. Any other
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
"""How long a running, diverged member may take for its rewind."""
STOPPED_AFTER_SECONDS = 35.0
"""The same for one whose PostgreSQL is down: it may be in the middle of its rewind, or waiting for Patroni's loop."""
STARTS_OF_A_REPAIR = 2
"""PostgreSQL starts, Patroni finds that it has diverged and stops it for the rewind, and it starts again."""
GIVEN_UP_AFTER_SECONDS = 40.0
"""After this time, longer than a lease and a loop, problems that waiting does not repair end the wait."""
MOMENT_SECONDS = 10.0
"""One loop of Patroni, during which a lasting problem may look different."""
BEHIND_SECONDS = 15.0
"""How long a running replica may take to follow the leader onto its timeline."""
LOOK_SECONDS = 2.0
"""The pause between two readings of the nodes' logs."""


@dataclass(slots=True)
class Recovery:
    """``healthy`` None: an incident began meanwhile. ``troubles``: the remaining problems."""

    healthy: bool | None = False
    seen: Cluster | None = None
    remade: dict[str, Problem] = field(default_factory=dict)
    problems: list[Problem] = field(default_factory=list)
    refused: str = ""


def wait_for_health(
    driver: LabDriver,
    expected: Sequence[str],
    broken_again: Callable[[], bool],
    within_seconds: float,
    progress: Callable[[str], None],
) -> Recovery:
    """Wait for one leader, with the others streaming on its timeline and able to take over.

    A diverged member is rebuilt from the leader, once.
    """
    wait = _Wait(driver, expected, broken_again, progress)
    try:
        wait_until(wait.is_over, what="cluster", timeout=within_seconds, every=0.5)
    except LabError:
        wait.outcome.healthy = False
    outcome = wait.outcome
    if outcome.healthy is not None:
        outcome.problems = _looked(driver)
    outcome.refused = driver.cluster.refused() if outcome.seen is None else ""
    return outcome


def _looked(driver: LabDriver) -> list[Problem]:
    try:
        return driver.cluster.problems()
    except LabError:
        return []


@dataclass(frozen=True, slots=True)
class _Clock:
    """Measures for how long a member has been sick while its PostgreSQL ran, or did not.

    It begins anew at each start and stop, because each step of Patroni's repair needs its time. After the starts of one
    repair it does so no more: a member that keeps starting and stopping is not being repaired.
    """

    runs: bool
    since: float
    starts: int = 0

    def continued(self, runs: bool, now: float) -> _Clock:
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
        self._looked_at = 0.0
        self._problems: list[Problem] = []

    def is_over(self) -> bool:
        outcome = self.outcome
        if self._broken_again():
            outcome.healthy = None  # there is no healthy state to wait for
            return True
        outcome.seen = seen = self._driver.cluster.look()
        if seen is not None and health(seen, self._expected).ok:
            healthy = self._driver.cluster.is_healthy(self._expected)
            self._problems = _looked(self._driver) if healthy else []
            if not any(trouble.diverged for trouble in self._problems):
                self._clocks.clear()
                dangers = [trouble for trouble in self._problems if trouble.endangers]
                outcome.healthy = healthy and not dangers
                return healthy and all(trouble.lasts for trouble in dangers)
        now = time.monotonic()
        if seen is not None:
            self._help_onto_the_timeline(seen, now)
        sick = _sick(seen, self._expected, self._problems) if seen else []
        self._clocks = {
            member.node: self._clocks.get(member.node, _Clock(member.runs, now)).continued(member.runs, now)
            for member in sick
        }
        if now - self._looked_at >= LOOK_SECONDS:
            self._look()
            self._looked_at = time.monotonic()
        return self._is_hopeless(now)

    def _help_onto_the_timeline(self, seen: Cluster, now: float) -> None:
        """Let the leader begin its next WAL file if a replica waits for it; an idle leader never does so by itself.

        The replica's last record broke off at the end of a file, as happens on a full disk.
        """
        leader = seen.leader
        if leader is None or not any(member.runs and member.timeline != leader.timeline for member in seen.replicas):
            self._behind_since = None
        elif self._behind_since is None:
            self._behind_since = now
        elif now - self._behind_since > BEHIND_SECONDS * timeout_factor():
            with suppress_and_log(LabError):  # it is tried again after the same time
                self._driver.cluster.begin_wal_file(leader.node)
            self._behind_since = now

    def _look(self) -> None:
        refused = self._driver.cluster.refused()
        self._problems = _looked(self._driver) or ([Problem("refused", None, refused, lasts=True)] if refused else [])
        for trouble in self._problems:
            member = trouble.node or ""
            if not trouble.diverged or member in self.outcome.remade or not self._has_had_its_time(member):
                continue
            try:
                self._driver.cluster.reinitialize(member)
            except LabError:
                continue  # it is tried again at the next look
            self.outcome.remade[member] = trouble
            self._progress(tr("{member} has diverged: it is being rebuilt from the leader", member=member))

    def _has_had_its_time(self, member: str) -> bool:
        clock = self._clocks.get(member)
        if clock is None:
            return False
        enough = DIVERGED_AFTER_SECONDS if clock.runs else STOPPED_AFTER_SECONDS
        return time.monotonic() - clock.since > enough * timeout_factor()

    def _is_hopeless(self, now: float) -> bool:
        """Whether only lasting problems remain, or one that keeps Patroni from all repairs, and have done so for long.
        Between two of Patroni's attempts they may look different for a moment. If no Patroni lists the cluster, there
        is no lease to wait for."""
        lasting = [trouble for trouble in self._problems if trouble.lasts]
        if lasting and (len(lasting) == len(self._problems) or any(trouble.halts_patroni for trouble in lasting)):
            self._lasting_at = now
            self._lasting_since = now if self._lasting_since is None else self._lasting_since
            enough = GIVEN_UP_AFTER_SECONDS if self.outcome.seen else MOMENT_SECONDS
            return now - self._lasting_since > enough * timeout_factor()
        if now - self._lasting_at > MOMENT_SECONDS * timeout_factor():
            self._lasting_since = None
        return False


def _sick(seen: Cluster, expected: Sequence[str], troubles: Sequence[Problem]) -> list[Member]:
    """Replicas that do not stream although a leader is there, or that have diverged and may stream nevertheless."""
    if seen.leader is None or seen.paused:
        return []
    diverged = {trouble.node for trouble in troubles if trouble.diverged}
    return [
        member for member in seen.replicas if member.node in expected and (not member.works or member.node in diverged)
    ]
