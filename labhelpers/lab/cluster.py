"""Describes a Patroni cluster at one moment: its members, its leader, and its health.

**Invariant.** Health is not a property of the lab: it depends on which nodes are expected to take part. A chapter that
runs another cluster on ``pg-3`` expects two nodes in the first one.

>>> cluster = Cluster("main", (Member("pg-1", "leader", "running", timeline=1),))
>>> health(cluster, ["pg-1", "pg-2"]).unhealthy_nodes
('pg-2',)
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any

from labhelpers.common.i18n import tr
from labhelpers.common.patroni.settings import may_be_synchronous, may_lead, streams

WRITABLE_ROLES = ("leader", "primary")
"""The roles with which different versions of Patroni name the writable member, in the DCS and on the node."""
LEADER_ROLES = (*WRITABLE_ROLES, "standby_leader", "promoted")
"""Since Patroni 5.0, a member that holds the leader key is ``promoted`` until its PostgreSQL has left recovery."""


@dataclass(frozen=True, slots=True)
class Address:
    """A host and a port that a member announces in the DCS."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


@dataclass(frozen=True, slots=True)
class Member:
    """A member as the DCS lists it.

    Attributes:
        name: Its name in Patroni, which may differ from ``node``.
        role: Its role in Patroni's words, such as ``leader`` or ``sync_standby``.
        state: Its state in Patroni's words, such as ``running`` or ``streaming``.
        timeline: Its timeline, or None if unknown.
        lag_bytes: Its replication lag; None if unknown, and for a leader.
        node: The node that it runs on; the member's own name if that is no node of the lab.
        pending_restart: Whether a changed parameter waits for a restart of PostgreSQL.
        tags: Its Patroni tags, such as ``nofailover``.
        restart_reasons: The changes that wait for the restart, such as ``max_connections: 100 → 200``.
        api_address: Its ``restapi.connect_address``, or None if unknown.
        postgres_address: Its ``postgresql.connect_address``, or None if unknown.
        site: The ``site`` with which its Patroni has started, from version 5.0 on; None without one.
    """

    name: str
    role: str
    state: str
    timeline: int | None = None
    lag_bytes: int | None = None
    node: str = ""
    pending_restart: bool = False
    tags: Mapping[str, Any] = field(default_factory=dict)
    restart_reasons: tuple[str, ...] = ()
    api_address: Address | None = None
    postgres_address: Address | None = None
    site: str | None = None

    def __post_init__(self) -> None:
        if not self.node:
            object.__setattr__(self, "node", self.name)

    @property
    def is_leader(self) -> bool:
        """Whether this member is the leader, of a primary or a standby cluster."""
        return self.role in LEADER_ROLES

    @property
    def is_synchronous(self) -> bool:
        """Whether this member is a synchronous or quorum standby, for which commits wait."""
        return self.role in ("sync_standby", "quorum_standby")

    @property
    def may_lead(self) -> bool:
        """Whether its tags let it be promoted, as Patroni reads them."""
        return may_lead(self.tags)

    @property
    def may_be_synchronous(self) -> bool:
        """Whether its tags let it be a synchronous standby, which streams from the leader itself."""
        return may_be_synchronous(self.tags) and not self.tags.get("replicatefrom")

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
    """A cluster as the DCS lists it.

    Attributes:
        scope: The cluster's name.
        members: Its members, including the leader.
        paused: Whether it is in maintenance mode.
        has_scheduled_switchover: Whether a switchover is scheduled.
        scheduled_restarts: The names of the members whose restart is scheduled.
    """

    scope: str
    members: tuple[Member, ...] = ()
    paused: bool = False
    has_scheduled_switchover: bool = False
    scheduled_restarts: tuple[str, ...] = ()

    @property
    def leader(self) -> Member | None:
        """The leader, or None if there is none."""
        return next((member for member in self.members if member.is_leader), None)

    @property
    def replicas(self) -> tuple[Member, ...]:
        """All members except the leader."""
        return tuple(member for member in self.members if not member.is_leader)

    @property
    def is_standby(self) -> bool:
        """Whether its leader follows another cluster, and accepts no writes."""
        return self.leader is not None and self.leader.role == "standby_leader"

    def on(self, node: str) -> Member | None:
        """Find the member that runs on a node.

        Args:
            node: The node's name.

        Returns:
            The member, or None if the cluster has none there.
        """
        return next((member for member in self.members if member.node == node), None)

    def __str__(self) -> str:
        """Return one line for messages: ``pg-1 leader running TL 3, pg-2 replica streaming TL 3``."""
        summary = ", ".join(
            f"{member.name} {member.role} {member.state} TL {member.timeline if member.timeline is not None else '?'}"
            for member in self.members
        ) or tr("no member")
        resume = f"patronictl resume {self.scope}"
        return summary + (tr(" (paused; to resume: {resume})", resume=resume) if self.paused else "")


@dataclass(frozen=True, slots=True)
class Health:
    """The health of a cluster, compared with the nodes that are expected in it.

    Attributes:
        leader: The leader, if it works and its timeline is known; otherwise None.
        streaming: The replicas that stream on the leader's timeline, expected or not.
        unhealthy_nodes: The expected nodes that have neither the leader nor such a replica.
    """

    leader: Member | None
    streaming: tuple[Member, ...]
    unhealthy_nodes: tuple[str, ...]

    @property
    def ok(self) -> bool:
        """Whether there is a working leader and no expected node is unhealthy."""
        return self.leader is not None and not self.unhealthy_nodes


def health(cluster: Cluster, expected: Collection[str]) -> Health:
    """Evaluate whether there is a leader, and whether every other expected node streams on its timeline.

    This relies on the DCS, which keeps a dead member's last state for a while; see ``Patroni.is_confirmed``.

    Args:
        cluster: The cluster as the DCS lists it.
        expected: The names of the nodes that should take part.

    Returns:
        The working members, and the expected nodes that do not work.
    """
    leader = cluster.leader
    timeline = leader.timeline if leader else None
    streaming = tuple(
        member for member in cluster.replicas if member.works and member.timeline == timeline and timeline is not None
    )
    working_leader = leader if leader and leader.works and timeline is not None else None
    working = {member.node for member in (working_leader, *streaming) if member}
    return Health(working_leader, streaming, tuple(node for node in expected if node not in working))
