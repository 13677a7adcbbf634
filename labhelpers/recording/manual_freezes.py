"""Nodes frozen manually with ``lxc-freeze``, timed by LXC state.

The incidents' journal gets them a moment later, node by node. On the time axis, nodes frozen together are one incident,
with the catalogue's name.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from labhelpers.incidents.catalogue import freezing
from labhelpers.recording.events import Mark
from labhelpers.recording.history import Recording
from labhelpers.recording.outage import BEFORE_SECONDS, last_holder
from labhelpers.simulation.named_incidents import TargetKind

TOGETHER_SECONDS = 10.0
"""Freezes that begin within this time of each other are one incident, even if the first was already thawed."""


@dataclass(frozen=True, slots=True)
class ManualFreeze:
    """A node that was frozen; ``end`` None: it still is. Monotonic seconds."""

    node: str
    begin: float
    end: float | None


def manual_mark(recording: Recording) -> Mark | None:
    """The mark for the latest nodes frozen manually, with an end once all of them run again; None if there are none."""
    found = _last_together(_manual_freezes(recording))
    if not found:
        return None
    nodes = tuple(sorted({one.node for one in found}))
    begin = min(one.begin for one in found)
    ends = [one.end for one in found if one.end is not None]
    until = max(ends) if len(ends) == len(found) else None
    return Mark(begin, f"by-hand-{begin:.3f}", _kind(recording, nodes, begin), nodes, until=until, origin="by-hand")


def _manual_freezes(recording: Recording) -> list[ManualFreeze]:
    """All freezes that no incident in the journal explains, in order of their beginning."""
    begun: dict[str, float] = {}
    found: list[ManualFreeze] = []
    for change in sorted(recording.node_changes, key=lambda c: c.at):
        if change.state == "frozen":
            begun.setdefault(change.node, change.at)
        elif change.node in begun:
            found.append(ManualFreeze(change.node, begun.pop(change.node), change.at))
    found += [ManualFreeze(node, at, None) for node, at in begun.items()]
    told = [mark for mark in recording.marks if mark.is_incident and mark.origin == "told"]
    return sorted((one for one in found if not any(_tells(mark, one) for mark in told)), key=lambda one: one.begin)


def _tells(mark: Mark, one: ManualFreeze) -> bool:
    begun = mark.begun_at
    until = mark.until if mark.until is not None else float("inf")
    return one.node in mark.nodes and begun - BEFORE_SECONDS <= one.begin <= until


def _last_together(found: Sequence[ManualFreeze]) -> list[ManualFreeze]:
    """The last freeze, and earlier ones that overlap it or began shortly before it."""
    together: list[ManualFreeze] = []
    for one in reversed(found):
        first = min((other.begin for other in together), default=one.begin)
        if one.end is None or one.end >= first or first - one.begin <= TOGETHER_SECONDS:
            together.append(one)
    return together


def _kind(recording: Recording, nodes: Sequence[str], begin: float) -> str:
    """The corresponding incident in the catalogue."""
    arbiters = recording.header.etcd if recording.header else ()
    whole, etcd = len(arbiters), sum(node in arbiters for node in nodes)
    aim: TargetKind
    if etcd:
        aim = "etcd-all" if etcd == whole else "etcd-majority" if etcd > whole // 2 else "etcd-follower"
    else:
        key = last_holder(recording.keys, begin)
        aim = "leader" if key is not None and key.holder in nodes else "replica"
    return freezing(aim).id
