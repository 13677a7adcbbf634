"""Decides when an acceptance test of a case study is over, and whether the cluster has passed it.

It needs no lab. Times are monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from labhelpers.common.i18n import decimal, seconds, tr
from labhelpers.course.toolkit.case_study import AcceptanceTest
from labhelpers.recording.records import Attempt

MIN_OUTAGE_SECONDS = 3.0
"""A longer pause between commits is an outage, which is over once the client has written for this many seconds."""


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of one acceptance test.

    Attributes:
        trial: The test that was run.
        outage_seconds: The longest outage until the test was ended.
        lost: The acknowledged commits that the leader does not have.
        commit_seconds: The median duration of a commit before the fault.
        may_lose: True if the customer accepts lost commits.
        explanation: For a failed test, what happened and the likely cause.
        page: For a failed test, the HTML page with its chart.
    """

    trial: AcceptanceTest
    outage_seconds: float
    lost: tuple[Attempt, ...]
    commit_seconds: float
    may_lose: bool
    explanation: str = ""
    page: Path | None = None

    @property
    def is_late(self) -> bool:
        """True if the outage was longer than the customer accepts."""
        return self.outage_seconds > self.trial.longest_seconds

    @property
    def passed(self) -> bool:
        """True if the customer accepts both the outage and the loss."""
        return not self.is_late and (self.may_lose or not self.lost)

    def __str__(self) -> str:
        text = tr(
            "Longest outage: {outage}. Commits lost: {lost}. A commit takes {price} ms.",
            outage=f"> {seconds(self.trial.longest_seconds)}" if self.is_late else seconds(self.outage_seconds),
            lost=len(self.lost),
            price=decimal(1000 * self.commit_seconds),
        )
        for order in self.lost[:1]:
            text += " " + tr(
                "{node} had confirmed order {number}, and the leader does not have it.",
                node=order.node,
                number=order.sequence,
            )
        return f"{'✓' if self.passed else '✗'} {text}"


def longest_pause(pauses: Mapping[float, float], fault_at: float) -> float:
    """Return the longest pause that ended after the fault.

    Args:
        pauses: The seconds of each pause between a client's commits, by its start time.
        fault_at: The time of the fault.

    Returns:
        Its length in seconds, or 0 if there is none.
    """
    return max(_pauses_by_end(pauses, fault_at).values(), default=0.0)


def is_trial_over(trial: AcceptanceTest, pauses: Mapping[float, float], fault_at: float, now: float) -> bool:
    """Return whether an acceptance test can be ended.

    Args:
        pauses: The seconds of each pause between a client's commits, by its start time.

    Returns:
        True if the outage has ended, has lasted too long, or has not begun in time.
    """
    longest = longest_pause(pauses, fault_at)
    is_calm = now - max(_pauses_by_end(pauses, fault_at), default=fault_at) > MIN_OUTAGE_SECONDS
    has_shown = longest > MIN_OUTAGE_SECONDS or now - fault_at > trial.shows_within
    return longest > trial.longest_seconds or (is_calm and has_shown)


def _pauses_by_end(pauses: Mapping[float, float], fault_at: float) -> dict[float, float]:
    return {at + length: length for at, length in pauses.items() if at + length > fault_at}
