"""Measures the write downtime and the lost commits of a recording's clients, whatever their cause."""

from __future__ import annotations

__lazy_modules__ = [
    "labhelpers.recording.analysis.audit",
    "labhelpers.recording.analysis.pauses",
    "labhelpers.recording.collectors.workload_launcher",
    "labhelpers.recording.records",
    "labhelpers.recording.stalls",
]  # status needs only Cost, to look for a challenge

import time
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import TYPE_CHECKING

from labhelpers.common.activity import activity
from labhelpers.common.i18n import LazyText, duration, plural, tr
from labhelpers.common.waiting import wait_until
from labhelpers.recording.analysis.audit import lost_commits
from labhelpers.recording.analysis.pauses import find_gaps, least_gap_seconds
from labhelpers.recording.collectors.workload_launcher import RATE
from labhelpers.recording.records import Attempt
from labhelpers.recording.stalls import Stall, running_seconds

if TYPE_CHECKING:
    from labhelpers.recording.session import Session


def _sum[Number: (int, float)](left: Number | None, right: Number | None) -> Number | None:
    """Return the sum, or None if either operand is unknown."""
    return None if left is None or right is None else left + right


@dataclass(frozen=True, slots=True)
class Cost:
    """The write downtime and the data loss that clients experienced.

    Attributes:
        waited_seconds: The time in which nothing could be committed; None if it was not measured.
        lost: The number of lost acknowledged commits; None if they were not counted.
    """

    waited_seconds: float | None = 0.0
    lost: int | None = 0

    def __add__(self, other: Cost) -> Cost:
        return Cost(_sum(self.waited_seconds, other.waited_seconds), _sum(self.lost, other.lost))

    def __str__(self) -> str:
        if self.waited_seconds is None:
            return tr("The outage and the lost commits caused by your actions were not measured.")
        writes = tr("The application could always write")
        if self.waited_seconds:
            writes = tr("The application could not write for {waited} in total", waited=duration(self.waited_seconds))
        if self.lost is None:
            return tr(
                "{writes}. Its commits could not be counted, so it is unknown whether any were lost.", writes=writes
            )
        if not self.lost:
            return tr("{writes}, and lost no acknowledged commit.", writes=writes)
        lost = plural("{count} acknowledged commit", "{count} acknowledged commits", self.lost)
        return tr("{writes}, and lost {lost}.", writes=writes, lost=lost)


def pauses(
    attempts: Sequence[Attempt], until: float, stalls: Sequence[Stall] = (), rate: float | None = None
) -> dict[float, float]:
    """Find the pauses between a client's acknowledged commits, from its first attempt on.

    Args:
        until: The end of the period examined, in monotonic seconds.
        stalls: The client's own stalls, which are subtracted.
        rate: Its commits a second; by default those of an ordinary client.

    Returns:
        The length in seconds of each pause that the client's rate does not explain, by its monotonic start.
    """
    commit_times = [attempt.finished for attempt in attempts if attempt.outcome == "acknowledged"]
    commits = sorted(at for at in commit_times if at <= until)
    moments = [min((attempt.at for attempt in attempts), default=until), *commits, until]
    failures = sorted(attempt.finished for attempt in attempts if attempt.outcome != "acknowledged")
    gaps = find_gaps(pairwise(moments), least_gap_seconds(rate or RATE), stalls, failures)
    return {gap.begin: running_seconds(stalls, gap.begin, gap.end) for gap in gaps if not gap.is_slow}


def pauses_of(session: Session, until: float) -> dict[float, float]:
    """Find the pauses between the acknowledged commits of a recording's first client.

    Args:
        session: A recording with at least one client.
        until: The end of the period examined, in monotonic seconds.

    Returns:
        The length of each pause in seconds, by its start in monotonic seconds.
    """
    recording, client = session.recording, session.clients[0].name
    rate = next((info.rate for info in recording.clients if info.client == client), None)
    return pauses(recording.attempts_of(client), until, recording.stalls.of(client, until), rate)


def cost_of(session: Session, until: float) -> Cost:
    """Return the cost of a recording to its clients.

    Args:
        session: A recording with at least one client.
        until: The end of the period examined, in monotonic seconds.

    Returns:
        The sum of the first client's pauses, and the lost commits of all clients at the last count.
    """
    return Cost(sum(pauses_of(session, until).values()), lost_commits(session.accounts))


@activity(LazyText("Waiting for the client's next commit"))
def await_commit(session: Session, timeout: float = 90.0) -> Attempt:
    """Wait for the next acknowledged commit of a recording's first client.

    Args:
        session: A running recording.
        timeout: Seconds to wait.

    Returns:
        An acknowledged attempt that began after this call.

    Raises:
        WaitTimeoutError: There was no such commit in time.
    """
    now = time.monotonic()

    def commit() -> Attempt | None:
        session.check()
        latest = session.recording.attempts_of(session.clients[0].name)[-1:]
        return next((attempt for attempt in latest if attempt.outcome == "acknowledged" and attempt.at > now), None)

    return wait_until(commit, goal=tr("the client's next commit"), timeout=timeout)
