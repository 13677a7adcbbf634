"""Finds commits that a program reports although no node can have confirmed them.

Only what was seen counts: a node that does not answer may well be a primary, and so may one without the leader key.
"""

from __future__ import annotations

from collections.abc import Iterator

from labhelpers.recording.records import Attempt, MemberSample
from labhelpers.recording.stalls import running_seconds
from labhelpers.recording.storage import FINISHED, Recording, between

LATE_LINE_SECONDS = 3.0
"""A program may print a commit so much later."""
FRESH_SECONDS = 1.5
"""A sample stands for its node for this long. So a promotion may be that much older than the sample that shows it."""


def impossible_commit(recording: Recording, client: str, begin: float, end: float) -> Attempt | None:
    """Return a program's first commit without a primary, between two times in monotonic seconds, if it has one."""
    commits = recording.commits.get(client, [])
    for since, until in _without_primary(recording, begin, end):
        stalls = recording.stalls.between(client, since, until, until)
        for commit in between(commits, since + LATE_LINE_SECONDS, until - FRESH_SECONDS, FINISHED):
            if running_seconds(stalls, since, commit.finished) > LATE_LINE_SECONDS:
                return commit
    return None


def _without_primary(recording: Recording, begin: float, end: float) -> Iterator[tuple[float, float]]:
    """Yield the periods in which every node was seen to be off, frozen or in recovery."""
    never = float("-inf")
    seen_at = dict.fromkeys(recording.header.members if recording.header else (), never)
    since = until = None
    for sample in between(recording.samples, begin, end):
        is_unbroken = until is None or sample.at - until <= FRESH_SECONDS
        seen_at[sample.member] = sample.at if _cannot_commit(sample) else never
        if is_unbroken and sample.at - min(seen_at.values()) <= FRESH_SECONDS:
            since, until = since or sample.at, sample.at
        elif since and until:
            yield since, until
            since = until = None
    if since and until:
        yield since, until


def _cannot_commit(sample: MemberSample) -> bool:
    return sample.node_state in ("frozen", "stopped", "absent") or bool(sample.in_recovery) or sample.state == "stopped"
