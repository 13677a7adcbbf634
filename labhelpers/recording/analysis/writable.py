"""Finds the nodes on which clients could write while a set of faults lasted."""

from __future__ import annotations

from collections.abc import Iterator

from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.recording.analysis.invariants import dual_acknowledgement
from labhelpers.recording.analysis.timeline import Row
from labhelpers.recording.records import Attempt, Mark
from labhelpers.recording.storage import FINISHED, Recording, between

RECENT_COMMIT_SECONDS = 2.0
"""A node that acknowledged a commit within this time counts as writable. The slowest client makes five a second."""


def first_repair(recording: Recording, row: Row) -> float:
    """Return when a lasting fault was undone or its node ran again; at the latest the end of the row or of a client.

    Faults older than the recording are preconditions, and their repair does not count.
    """
    faults, latest = row.lasting, min(row.end, recording.end)
    ends = [latest, *(at for client, at in recording.client_ends.items() if client not in recording.deaths)]
    if faults:
        new_faults = [fault for fault in faults if fault.at >= recording.begin] or faults[-1:]
        nodes = {node for fault in new_faults for node in fault.nodes}
        changes = between(recording.node_changes, faults[-1].at, latest)
        ends += [change.at for change in changes if change.node in nodes and change.state == "running"]
        ends += [fault.until for fault in new_faults if fault.until is not None and not _ends_by_itself(fault)]
    return min(ends)


def _ends_by_itself(fault: Mark) -> bool:
    return fault.what in CATALOGUE and CATALOGUE[fault.what].can_end_by_itself


def recent_commits(recording: Recording, at: float) -> Iterator[Attempt]:
    """Yield the commits of all clients just before a time, in monotonic seconds."""
    for commits in recording.commits.values():
        yield from between(commits, at - RECENT_COMMIT_SECONDS, at, FINISHED)


def writers_at(recording: Recording, at: float) -> tuple[str, ...]:
    """Return the sorted names of the nodes that acknowledged commits just before a time, in monotonic seconds."""
    # A thawed node may still answer a commit that it had begun before the freeze.
    since = at - RECENT_COMMIT_SECONDS
    commits = [commit for commit in recent_commits(recording, at) if commit.at >= since and commit.node]
    if commits and not dual_acknowledgement(commits) and len({commit.client for commit in commits}) == 1:
        commits = commits[-1:]  # a client that has moved to the new leader
    return tuple(sorted({commit.node for commit in commits if commit.node}))
