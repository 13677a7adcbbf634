"""A Patroni cluster at one moment: its members, its leader, and its health.

**Invariant.** Health is not a property of the lab: it depends on which nodes are expected to take part. A chapter that
runs another cluster on ``pg-3`` expects two nodes in the first one.

>>> health(cluster, ["pg-1", "pg-2"]).ailing
('pg-2',)
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any

from labhelpers.common.i18n import tr
from labhelpers.simulation.patroni_settings import may_lead, streams

WRITABLE_ROLES = ("leader", "primary", "master")
"""The roles with which different versions of Patroni name the writable member, in the DCS and on the node."""
LEADER_ROLES = (*WRITABLE_ROLES, "standby_leader")


@dataclass(frozen=True, slots=True)
class Member:
    """A member as the DCS lists it. ``role`` and ``state`` are Patroni's words.

    ``name`` is its name in Patroni, which may differ from that of its ``node``. ``timeline`` and ``lag_bytes`` are None
    if they are unknown, the lag also for a leader.
    """

    name: str
    role: str
    state: str
    timeline: int | None = None
    lag_bytes: int | None = None
    node: str = ""
    """The node that it runs on; the member's own name if its address does not belong to a node of the lab."""
    pending_restart: bool = False
    tags: Mapping[str, Any] = field(default_factory=dict)

    def __post_init__(self) -> None:
        if not self.node:
            object.__setattr__(self, "node", self.name)

    @property
    def is_leader(self) -> bool:
        return self.role in LEADER_ROLES

    @property
    def is_synchronous(self) -> bool:
        """Whether commits wait for it."""
        return self.role in ("sync_standby", "quorum_standby")

    @property
    def may_lead(self) -> bool:
        """Whether its tags let it be promoted, as Patroni reads them."""
        return may_lead(self.tags)

    @property
    def may_stream(self) -> bool:
        """Whether its tags let it stream, as Patroni reads them."""
        return streams(self.tags)

    @property
    def runs(self) -> bool:
        """Whether its PostgreSQL is up, streaming or not."""
        return self.state in ("running", "streaming", "in archive recovery")

    @property
    def works(self) -> bool:
        """Whether it runs and accepts writes, or streams; the leader of a standby cluster also streams."""
        return self.state == ("running" if self.role in WRITABLE_ROLES else "streaming")


@dataclass(frozen=True, slots=True)
class Cluster:
    """The cluster ``scope`` as the DCS lists it."""

    scope: str
    members: tuple[Member, ...] = ()
    paused: bool = False

    @property
    def leader(self) -> Member | None:
        return next((member for member in self.members if member.is_leader), None)

    @property
    def replicas(self) -> tuple[Member, ...]:
        return tuple(member for member in self.members if not member.is_leader)

    @property
    def is_standby(self) -> bool:
        """Whether its leader follows another cluster, and accepts no writes."""
        return self.leader is not None and self.leader.role not in WRITABLE_ROLES

    def on(self, node: str) -> Member | None:
        """The member that runs on the node."""
        return next((member for member in self.members if member.node == node), None)

    def __str__(self) -> str:
        """One line, for messages: ``pg-1 leader running TL 3, pg-2 replica streaming TL 3``."""
        listed = ", ".join(
            f"{m.name} {m.role} {m.state} TL {m.timeline if m.timeline is not None else '?'}" for m in self.members
        ) or tr("no member")
        resume = f"patronictl resume {self.scope}"
        return listed + (tr(" (paused; end it: {resume})", resume=resume) if self.paused else "")


@dataclass(frozen=True, slots=True)
class Health:
    """The health of a cluster, compared with what was expected.

    ``streaming``: the replicas on the leader's timeline, expected or not. ``ailing``: the expected nodes without a
    member that is leader or streams.
    """

    leader: Member | None
    streaming: tuple[Member, ...]
    ailing: tuple[str, ...]

    @property
    def ok(self) -> bool:
        return self.leader is not None and not self.ailing


def health(cluster: Cluster, expected: Collection[str]) -> Health:
    """Whether there is a leader, and every node in ``expected`` is the leader or streams on its timeline.

    This relies on the DCS, which keeps a dead member's last state for a while
    (:meth:`labhelpers.lab.clients.patroni.Patroni.is_confirmed`).
    """
    leader = cluster.leader
    timeline = leader.timeline if leader else None
    streaming = tuple(
        member for member in cluster.replicas if member.works and member.timeline == timeline and timeline is not None
    )
    leads = leader if leader and leader.works and timeline is not None else None
    working = {member.node for member in (leads, *streaming) if member}
    return Health(leads, streaming, tuple(node for node in expected if node not in working))
