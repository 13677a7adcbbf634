"""Detects nodes that were frozen manually with ``lxc-freeze``, from their recorded LXC states.

The incident journal lists them a moment later, node by node. On the time axis, nodes frozen together are one incident,
with the catalogue's name.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from labhelpers.incidents.catalogue import freezing
from labhelpers.recording.analysis.timeline import last_holder
from labhelpers.recording.analysis.times import MARK_DELAY_SECONDS
from labhelpers.recording.records import Mark
from labhelpers.recording.storage import Recording
from labhelpers.simulation.incidents import TargetKind

SAME_INCIDENT_SECONDS = 10.0
"""Freezes that begin within this time of each other are one incident, even if the first was already thawed."""


@dataclass(frozen=True, slots=True)
class ManualFreeze:
    """A period in which one node was frozen, in monotonic seconds. It has no end while the node is frozen."""

    node: str
    begin: float
    end: float | None


def manual_mark(recording: Recording) -> Mark | None:
    """Build the mark of the latest group of manually frozen nodes, if any. It ends once none of them is frozen."""
    freezes = _last_together(_manual_freezes(recording))
    if not freezes:
        return None
    nodes = tuple(sorted({freeze.node for freeze in freezes}))
    first = min(freeze.begin for freeze in freezes)
    target = _target(recording, nodes, first)
    ends = [freeze.end for freeze in freezes if freeze.end is not None]
    until = max(ends) if len(ends) == len(freezes) else None
    begin = _decisive_time(recording, sorted(freezes, key=lambda freeze: freeze.begin), target)
    return Mark(begin, f"by-hand-{first:.3f}", freezing(target).id, nodes, until=until, origin="by-hand")


def _decisive_time(recording: Recording, freezes: Sequence[ManualFreeze], target: TargetKind) -> float:
    """Return when a freeze took etcd's quorum or the leader, else the first one's time. A prediction counts from it."""
    alike = {target, "etcd-majority"} if target == "etcd-all" else {target}
    return next(
        freeze.begin
        for count, freeze in enumerate(freezes, start=1)
        if _target(recording, {earlier.node for earlier in freezes[:count]}, freezes[0].begin) in alike
    )


def _manual_freezes(recording: Recording) -> list[ManualFreeze]:
    """Return the freezes that no incident in the journal explains, sorted by their start."""
    frozen_since: dict[str, float] = {}
    freezes: list[ManualFreeze] = []
    for change in recording.node_changes:
        if change.state == "frozen":
            frozen_since.setdefault(change.node, change.at)
        elif change.node in frozen_since:
            freezes.append(ManualFreeze(change.node, frozen_since.pop(change.node), change.at))
    freezes += [ManualFreeze(node, at, None) for node, at in frozen_since.items()]
    incident_marks = [mark for mark in recording.marks if mark.is_incident and mark.origin == "declared"]
    unexplained = [freeze for freeze in freezes if not any(_explains(mark, freeze) for mark in incident_marks)]
    return sorted(unexplained, key=lambda freeze: freeze.begin)


def _explains(mark: Mark, freeze: ManualFreeze) -> bool:
    until = mark.until if mark.until is not None else float("inf")
    return freeze.node in mark.nodes and mark.begun_at - MARK_DELAY_SECONDS <= freeze.begin <= until


def _last_together(freezes: Sequence[ManualFreeze]) -> list[ManualFreeze]:
    """Return the last freeze, and earlier ones that overlap it or began shortly before it."""
    group: list[ManualFreeze] = []
    for freeze in reversed(freezes):
        first = min((other.begin for other in group), default=freeze.begin)
        if freeze.end is None or freeze.end >= first or first - freeze.begin <= SAME_INCIDENT_SECONDS:
            group.append(freeze)
    return group


def _target(recording: Recording, nodes: Collection[str], begin: float) -> TargetKind:
    """Return the target of the catalogue's incident that freezes such nodes."""
    etcd_members = recording.header.etcd if recording.header else ()
    etcd_count, frozen_count = len(etcd_members), sum(node in etcd_members for node in nodes)
    if frozen_count > etcd_count // 2:
        return "etcd-all" if frozen_count == etcd_count else "etcd-majority"
    if frozen_count:
        return "etcd-follower"
    key = last_holder(recording.keys, begin)
    return "leader" if key is not None and key.holder in nodes else "replica"
