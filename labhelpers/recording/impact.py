"""What a stretch of a recording has cost its clients, whatever the cause: seconds without a commit, lost commits."""

from __future__ import annotations

import itertools
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, TypeVar

from labhelpers.common.i18n import duration, plural, tr
from labhelpers.common.waiting import wait_until
from labhelpers.recording.commit_audit import lost_commits
from labhelpers.recording.events import Attempt
from labhelpers.recording.outage import least_gap_seconds
from labhelpers.recording.stalls import Stall, running_seconds
from labhelpers.recording.workload_process import RATE

if TYPE_CHECKING:
    from labhelpers.recording.session import Session

LEAST_SECONDS = least_gap_seconds(RATE)
"""A shorter pause between two commits is the client's pace."""

Number = TypeVar("Number", int, float)


def _sum(one: Number | None, other: Number | None) -> Number | None:
    """The sum, which is unknown if one of them is."""
    return None if one is None or other is None else one + other


@dataclass(frozen=True, slots=True)
class Cost:
    """``waited_seconds``: how long nothing could be committed; None: not measured. ``lost``: the number of lost
    acknowledged commits; None: not counted."""

    waited_seconds: float | None = 0.0
    lost: int | None = 0

    def __add__(self, other: Cost) -> Cost:
        return Cost(_sum(self.waited_seconds, other.waited_seconds), _sum(self.lost, other.lost))

    def __str__(self) -> str:
        if self.waited_seconds is None:
            return tr("The cost of your actions was not measured.")
        waited = duration(self.waited_seconds)
        writes = (
            tr("The application could not write for {waited}", waited=waited)
            if self.waited_seconds
            else tr("The application could always write")
        )
        if self.lost is None:
            return tr("{writes}. Its commits could not be counted, so nobody knows whether one is lost.", writes=writes)
        if not self.lost:
            return tr("{writes}, and lost no acknowledged commit.", writes=writes)
        lost = plural("{count} acknowledged commit", "{count} acknowledged commits", self.lost)
        return tr("{writes}, and lost {lost}.", writes=writes, lost=lost)


def pauses(attempts: Sequence[Attempt], until: float, standstills: Sequence[Stall] = ()) -> dict[float, float]:
    """The seconds of each pause between acknowledged commits, by its beginning: from the first attempt ``until`` that
    moment (monotonic seconds), without the client's ``standstills``."""
    commits = sorted(each.finished for each in attempts if each.outcome == "acknowledged" and each.finished <= until)
    moments = [min((each.at for each in attempts), default=until), *commits, until]
    long = [pause for pause in itertools.pairwise(moments) if pause[1] - pause[0] >= LEAST_SECONDS]
    measured = {pause[0]: running_seconds(standstills, *pause) for pause in long}
    return {begin: seconds for begin, seconds in measured.items() if seconds >= LEAST_SECONDS}


def pauses_of(session: Session, until: float) -> dict[float, float]:
    """Those of the recording's first client."""
    seen, client = session.recording, session.clients[0].name
    return pauses(seen.attempts_of(client), until, seen.stalls.of(client, until))


def cost_of(session: Session, until: float) -> Cost:
    """The first client's pauses ``until`` that moment (monotonic seconds), and the losses of all at the last count."""
    return Cost(sum(pauses_of(session, until).values()), lost_commits(session.accounts))


def await_commit(session: Session, timeout: float = 90.0) -> Attempt:
    """The first client's next acknowledged commit. Raises ``WaitTimeoutError`` after ``timeout`` seconds."""
    now = time.monotonic()

    def commit() -> Attempt | None:
        session.check()
        latest = session.recording.attempts_of(session.clients[0].name)[-1:]
        return next((each for each in latest if each.outcome == "acknowledged" and each.at > now), None)

    return wait_until(commit, what=tr("the client's next commit"), timeout=timeout)
