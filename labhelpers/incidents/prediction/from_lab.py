"""A lab's cluster as the simulation takes it.

What changes no outcome is left out, such as the number of the timeline or a lag of a moment. So the same questions come
again, and most are answered at once.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from labhelpers import simulation
from labhelpers.incidents.prediction.query import SimQuery
from labhelpers.lab.cluster_state import Cluster, Member
from labhelpers.simulation import CLIENT, Fault
from labhelpers.simulation.config_allowlist import OF_POSTGRESQL, own_settings_of, settings_of
from labhelpers.simulation.patroni_settings import Settings

LONG_AGO_SECONDS = 120.0
"""An older fault has had all its effects."""
LONGEST_TTL_SECONDS = 600
"""A simulation lives through the whole lease, and nobody would wait for a longer one."""
DEBIANS = Settings(
    check_timeline=True, written={"check_timeline": True, "postgresql": dict.fromkeys(OF_POSTGRESQL, True)}
)
"""Those of Debian's template, with which the course begins."""


@dataclass(frozen=True, slots=True)
class PredictionInput:
    """The state before a fault. ``present``: the faults that are already there, with a time before now. ``earlier``:
    the cluster before the first of them. ``watchdogs``: that section of each member's own file."""

    cluster: Cluster
    settings: Settings
    etcd_members: tuple[str, ...]
    etcd_leader: str | None = None
    present: tuple[Fault, ...] = ()
    earlier: Cluster | None = None
    watchdogs: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)

    def ask(self, fault: Fault) -> SimQuery | None:
        """What does this fault do now? None: nobody has seen the cluster with a leader, or it is not simulated."""
        first = self.earlier or self.cluster
        is_standby = "standby_cluster" in settings_of(self.settings.written)
        if first.leader is None or is_standby or self.settings.timing.ttl_seconds > LONGEST_TTL_SECONDS:
            return None
        members = {member.node: member for member in (*first.members, *self.cluster.members)}
        machines = {*members, *self.etcd_members, CLIENT}
        faults = [_among(machines, each) for each in (*self.present, *self._unwell(), fault)]
        own = {
            node: own_settings_of({"tags": member.tags, "watchdog": self.watchdogs.get(node)})
            for node, member in members.items()
        }
        # The course gives Patroni the arbiters' names, and they call themselves by their addresses.
        cluster = simulation.SimulatedCluster(own, self.etcd_members, _dynamic(self.settings), etcd_has_two_names=True)
        leader = self.cluster.leader.node if self.cluster.leader else None
        stuck = dict.fromkeys(_on_older_timelines(first), 1)
        has_changed = leader != first.leader.node
        situation = simulation.InitialState(
            leader,
            timeline=1 + bool(stuck) + has_changed,
            synchronous=tuple(member.node for member in first.replicas if member.role == "sync_standby"),
            lag_bytes={} if has_changed else dict(self._lags()),
            stuck=stuck,
            led_before=first.leader.node if has_changed else "",
            etcd_leader=self._etcd_leader(faults),
        )
        return SimQuery.of(cluster, faults, situation)

    @property
    def _struck(self) -> set[str]:
        """The nodes whose state follows from the present faults. What a slow link does depends on the traffic."""
        return {node for fault in self.present if fault.kind != "slow-link" for node in fault.struck}

    def _unwell(self) -> Iterator[Fault]:
        """Replicas without a running PostgreSQL that no fault explains: Patroni answers there, and can't take over.

        Nobody knows when they will be back, so their copies never end.
        """
        for member in self.cluster.replicas:
            if not member.runs and member.node not in self._struck:
                yield Fault("copy", (member.node,), at=-self.settings.timing.loop_wait_seconds)

    def _lags(self) -> Iterator[tuple[str, int]]:
        """Those that bar a replica. By how much makes no difference."""
        most = self.settings.maximum_lag_bytes
        for member in self.cluster.replicas:
            if (member.lag_bytes or 0) > most > 0 and member.node not in self._struck:
                yield member.node, 2 * most

    def _etcd_leader(self, faults: Sequence[Fault]) -> str:
        """It matters only where the arbiters have different fates."""
        groups = (group for fault in faults for group in (fault.nodes, *fault.groups))
        matters = any(0 < len(set(group) & set(self.etcd_members)) < len(self.etcd_members) for group in groups)
        return (self.etcd_leader or "") if matters else ""


def healthy(members: Sequence[str], arbiters: Sequence[str], settings: Settings = DEBIANS) -> PredictionInput:
    """A cluster without a fault. The first of each kind leads; in synchronous mode, commits wait for the next."""
    leader, *replicas = members
    standbys = replicas[: settings.synchronous_nodes] if settings.synchronous == "on" else []
    following = (Member(node, "sync_standby" if node in standbys else "replica", "streaming") for node in replicas)
    cluster = Cluster("", (Member(leader, "leader", "running"), *following))
    return PredictionInput(cluster, settings, tuple(arbiters), arbiters[0])


def _on_older_timelines(cluster: Cluster) -> list[str]:
    newest = cluster.leader.timeline if cluster.leader else None
    behind = (member for member in cluster.replicas if member.timeline and newest and member.timeline < newest)
    return [member.node for member in behind if not member.works]


def _among(machines: set[str], fault: Fault) -> Fault:
    """The fault without nodes that take no part, such as the backup server."""
    nodes, *groups = (tuple(node for node in group if node in machines) for group in (fault.nodes, *fault.groups))
    return replace(fault, nodes=nodes, groups=tuple(groups))


def _dynamic(settings: Settings) -> dict[str, Any]:
    """The dynamic configuration, with one spelling for each value that Patroni has read already."""
    written, timing = settings_of(settings.written), settings.timing
    postgresql = {name: value for name, value in written.get("postgresql", {}).items() if name in OF_POSTGRESQL}
    return {
        **written, "postgresql": postgresql,
        "ttl": timing.ttl_seconds, "loop_wait": timing.loop_wait_seconds, "retry_timeout": timing.retry_timeout_seconds,
        "pause": settings.paused, "failsafe_mode": settings.failsafe, "check_timeline": settings.check_timeline,
        "synchronous_mode": settings.synchronous, "synchronous_mode_strict": settings.strict,
        "synchronous_node_count": settings.synchronous_nodes, "maximum_lag_on_failover": settings.maximum_lag_bytes,
        "primary_start_timeout": settings.primary_start_timeout_seconds,
    }  # fmt: skip
