"""Divides what a call has cost between the fault and its repair.

A page comes only when the fault has had its effect. So an outage that *begins* after the trainee has turned to the
page is the repair's. A lost commit is the fault's if it was doomed by then: the leader did not have it, or a former
leader acknowledged it later.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from labhelpers.course.oncall.state import Call, Harm
from labhelpers.recording.events import Attempt

OUTAGE_SECONDS = 1.5
"""A shorter pause is a slow commit. On a busy machine, hundreds of them would add up to an outage that nobody had."""


@dataclass(frozen=True, slots=True)
class Count:
    """The numbers of the commits that the ``leader`` of that ``timeline`` lacked, of those up to ``last``."""

    lost: frozenset[int] = frozenset()
    last: int = 0
    timeline: int = 0
    leader: str = ""

    def dooms(self, commit: Attempt) -> bool:
        # A leader that has only just taken the key is still listed with the old timeline.
        by_former_leader = commit.node != self.leader and (commit.timeline or 0) <= self.timeline
        return commit.sequence in self.lost or (commit.sequence > self.last and by_former_leader)


def divide(
    call: Call, pauses: Mapping[float, float], lost: Collection[Attempt] | None, at_page: Count
) -> tuple[Harm, Harm]:
    """The harm by the fault, and by the repair. ``pauses``: their seconds by their beginning, in the shift's time.
    ``lost`` None: nobody could count."""
    pauses = {at: seconds for at, seconds in pauses.items() if seconds >= OUTAGE_SECONDS}
    since = math.inf if call.noticed_at is None else call.noticed_at
    own = sum(seconds for at, seconds in pauses.items() if since <= at < (call.closed_at or math.inf))
    rest = sum(pauses.values()) - own
    if lost is None:
        return Harm(rest, None), Harm(own, None)
    doomed = sum(call.noticed_at is None or at_page.dooms(commit) for commit in lost)
    return Harm(rest, doomed), Harm(own, len(lost) - doomed)
