"""Follows which members are primaries. The leader key does not tell: a demoted leader may keep it."""

from __future__ import annotations

from typing import NamedTuple

from labhelpers.recording.records import MemberSample


class RoleChange(NamedTuple):
    """A member, and the time in monotonic seconds at which it was first seen in its new role."""

    at: float
    member: str


class Primaries:
    """The changes of role that the members' samples show.

    Attributes:
        promotions: When each member began to be a primary.
        demotions: When each ceased to: it became a replica, stopped, or was replaced while it did not answer.
    """

    def __init__(self) -> None:
        self.promotions: list[RoleChange] = []
        self.demotions: list[RoleChange] = []
        self._timelines: dict[str, int | None] = {}  # of the present primaries
        self._silent: set[str] = set()
        self._replaced: set[str] = set()  # after a thaw, such a member is a primary for a moment

    def add(self, sample: MemberSample) -> None:
        """Add a member's next sample."""
        member = sample.member
        if sample.role == "leader":
            self._silent.discard(member)
            if member not in self._replaced:
                self._leads(sample)
        elif sample.node_state in ("stopped", "absent") or (sample.answered and sample.state != "unknown"):
            self._replaced.discard(member)
            self._demote(sample.at, member)
        else:  # Patroni says "unknown" of a PostgreSQL that does not answer it
            self._silent.add(member)

    def _leads(self, sample: MemberSample) -> None:
        member, timeline = sample.member, self._timelines.get(sample.member)
        if timeline and sample.timeline and sample.timeline > timeline:  # it was a replica between two samples
            self._demote(sample.at, member)
        if member not in self._timelines:
            self.promotions.append(RoleChange(sample.at, member))
            for other in self._silent & self._timelines.keys():
                self._replaced.add(other)
                self._demote(sample.at, other)
        self._timelines[member] = sample.timeline or timeline

    def _demote(self, at: float, member: str) -> None:
        if member in self._timelines:
            del self._timelines[member]
            self.demotions.append(RoleChange(at, member))
