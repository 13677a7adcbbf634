"""Converts the state of a lab's cluster to a query for the simulation.

Details that change no outcome are left out, such as the number of the timeline or a brief lag. So the same queries
recur, and most are answered from the cache.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from statistics import mode
from typing import Any

from labhelpers import simulation
from labhelpers.common.patroni.allowlist import (
    OF_POSTGRESQL,
    SIMULATED_PARAMETERS,
    chosen,
    own_settings_of,
    role_parameters_of,
    section,
    settings_of,
)
from labhelpers.common.patroni.settings import Settings, race_backoff_seconds
from labhelpers.incidents.prediction.query import SimQuery
from labhelpers.incidents.prediction.unmodelled import MemberDetails, Unmodelled, find_unmodelled
from labhelpers.lab.cluster import Cluster, Member
from labhelpers.simulation import CLIENT, Fault

LONG_AGO_SECONDS = 120.0
"""An older fault has had all its effects."""
LONGEST_TTL_SECONDS = 600
"""The longest ``ttl`` that is simulated: a run covers the whole lease, and nobody would wait for a longer one."""
DEBIANS = Settings(
    check_timeline=True, written={"check_timeline": True, "postgresql": dict.fromkeys(OF_POSTGRESQL, True)}
)
"""The settings of Debian's template, with which the course begins."""
_WITHOUT_SHUTDOWN = ("freeze", "power-cut", "crash-postgres", "crash-patroni", "stop-patroni")
"""The faults after which nobody shuts the node's PostgreSQL down."""
_STOP_THE_UNIT = ("shutdown", "crash-patroni", "restart-patroni")
"""The faults at which systemd runs the stop commands of Patroni's unit."""


@dataclass(frozen=True, slots=True)
class PredictionInput:
    """The state of a cluster before a fault.

    Attributes:
        cluster: The members and their roles.
        settings: The dynamic configuration.
        etcd_members: The names of the etcd nodes.
        etcd_leader: The leader of etcd; None if it is unknown.
        present: The faults that are already active, each with a time before now.
        earlier: The cluster before the first of those faults.
        details: What the members' nodes report beyond the REST API, by node.
        is_repository_up: Whether the backup server runs and has no incident.
        nodes_patroni: The series of Patroni with which the lab was built, used if no member reports its version.
    """

    cluster: Cluster
    settings: Settings
    etcd_members: tuple[str, ...]
    etcd_leader: str | None = None
    present: tuple[Fault, ...] = ()
    earlier: Cluster | None = None
    details: Mapping[str, MemberDetails] = field(default_factory=dict)
    is_repository_up: bool = True
    nodes_patroni: str = ""

    def ask(self, fault: Fault) -> SimQuery | None:
        """Return the query that predicts the effect of a further fault.

        Returns:
            The query. None if no leader was observed, for a standby cluster, or if ``ttl`` is too long to simulate.
        """
        original = self.earlier or self.cluster
        is_standby = "standby_cluster" in settings_of(self.settings.written)
        race_seconds = self.settings.timing.ttl_seconds + race_backoff_seconds(self.settings.written)
        if original.leader is None or is_standby or race_seconds > LONGEST_TTL_SECONDS:
            return None
        members = {member.node: member for member in (*original.members, *self.cluster.members)}
        machines = {*members, *self.etcd_members, CLIENT}
        faults = [_among(machines, any_fault) for any_fault in (*self.present, *self._unexplained_faults(), fault)]
        member_settings = {node: self._own_settings(member) for node, member in members.items()}
        # The only device that a node can have is the lab's own, which needs this driver.
        watchdogs = (node for node in members if section(self._config(node), "watchdog").get("driver") == "testing")
        # The course gives Patroni the etcd members' names, and they advertise their addresses.
        cluster = simulation.SimulatedCluster(
            member_settings,
            self.etcd_members,
            _dynamic(self.settings),
            watchdogs=frozenset(watchdogs),
            etcd_has_two_names=True,
        )
        leader = self.cluster.leader.node if self.cluster.leader else None
        stuck = dict.fromkeys(_on_older_timelines(original), 1)
        has_changed = leader != original.leader.node
        initial_state = simulation.InitialState(
            leader,
            timeline=1 + bool(stuck) + has_changed,
            synchronous=tuple(member.node for member in original.replicas if member.role == "sync_standby"),
            lag_bytes={} if has_changed else dict(self._lags()),
            stuck=stuck,
            led_before=original.leader.node if has_changed else "",
            etcd_leader=self._etcd_leader(faults),
            senders=() if has_changed else self._senders(),
        )
        versions = {node: own.patroni_version for node, own in self.details.items() if own.patroni_version}
        version = mode(versions.values()) if versions else self.nodes_patroni
        others = (Unmodelled("other-patroni", node, "always", own) for node, own in versions.items() if own != version)
        unmodelled = (*self._unmodelled(fault, cluster), *others)
        return replace(SimQuery.of(cluster, faults, initial_state), unmodelled=unmodelled, nodes_patroni=version)

    def _unmodelled(self, fault: Fault, simulated: simulation.SimulatedCluster) -> Iterator[Unmodelled]:
        """Yield what the simulation leaves out, except for what the faults cover or make irrelevant."""
        is_repository_up = self.is_repository_up and set(fault.named_nodes) <= {*simulated.machines, CLIENT}
        for item in find_unmodelled(self.cluster, self.settings, self.details, is_repository_up=is_repository_up):
            modelled = {**_parameters(simulated.settings), **_parameters(self._config(item.node))}
            own_fault = fault.kind if item.node in fault.nodes else None
            is_irrelevant = (
                item.name in modelled
                or (item.name in ("paused-replay", "unreadable") and item.node in self._faulty_nodes)
                or (item.name == "unit-command" and own_fault not in _STOP_THE_UNIT)
                or (item.stage == "shutdown" and own_fault in _WITHOUT_SHUTDOWN)
                or (item.stage == "role change" and own_fault in ("freeze", "power-cut"))
            )
            if not is_irrelevant:
                yield item

    def _config(self, node: str) -> Mapping[str, Any]:
        return self.details.get(node, MemberDetails()).config

    def _senders(self) -> tuple[str, ...]:
        """Return the leader's standbys in the order of its WAL senders, if that order can matter.

        It ranks the replicas where ``synchronous_standby_names`` has a ``*``. In strict mode, Patroni sets ``*`` when
        no replica may be synchronous.
        """
        configs = (self.settings.written, *(details.config for details in self.details.values()))
        has_star = any("*" in str(_parameters(config).get("synchronous_standby_names")) for config in configs)
        may_get_star = self.settings.strict and any(member.tags for member in self.cluster.replicas)
        leader = self.cluster.leader
        if not (has_star or may_get_star) or leader is None or leader.node not in self.details:
            return ()
        nodes = {member.name: member.node for member in self.cluster.replicas}
        return tuple(nodes[name] for name in self.details[leader.node].wal_senders if name in nodes)

    def _own_settings(self, member: Member) -> dict[str, Any]:
        config = self._config(member.node)
        settings = own_settings_of({"tags": member.tags, "watchdog": config.get("watchdog"), "site": member.site})
        postgresql = _parameter_sections(config)
        return {**settings, "postgresql": postgresql} if postgresql else settings

    @property
    def _faulty_nodes(self) -> set[str]:
        """The nodes whose state follows from the present faults. A slow link's effect depends on the traffic."""
        return {node for fault in self.present if fault.kind != "slow-link" for node in fault.named_nodes}

    def _unexplained_faults(self) -> Iterator[Fault]:
        """Yield a fault for each replica whose PostgreSQL is down although no present fault explains it.

        Patroni answers there, but can't take over. Nobody knows when such a replica will be back, so it is simulated as
        a copy that never ends.
        """
        for member in self.cluster.replicas:
            if not member.runs and member.node not in self._faulty_nodes:
                yield Fault("copy", (member.node,), at=-self.settings.timing.loop_wait_seconds)

    def _lags(self) -> Iterator[tuple[str, int]]:
        """Yield each replica that lags too much to be promoted, with a fixed lag: the amount makes no difference."""
        limit = self.settings.maximum_lag_bytes
        for member in self.cluster.replicas:
            if (member.lag_bytes or 0) > limit > 0 and member.node not in self._faulty_nodes:
                yield member.node, 2 * limit

    def _etcd_leader(self, faults: Sequence[Fault]) -> str:
        """Return etcd's leader if a fault affects only some etcd members; otherwise it does not matter."""
        groups = (group for fault in faults for group in (fault.nodes, *fault.groups))
        matters = any(0 < len(set(group) & set(self.etcd_members)) < len(self.etcd_members) for group in groups)
        return (self.etcd_leader or "") if matters else ""


def healthy(members: Sequence[str], etcd_members: Sequence[str], settings: Settings = DEBIANS) -> PredictionInput:
    """Return the state of a cluster without a fault.

    Args:
        members: The PostgreSQL nodes. The first is the leader; in synchronous mode, commits wait for the next.
        etcd_members: The etcd nodes, their leader first.
    """
    leader, *replicas = members
    standbys = replicas[: settings.synchronous_nodes] if settings.synchronous == "on" else []
    followers = (Member(node, "sync_standby" if node in standbys else "replica", "streaming") for node in replicas)
    cluster = Cluster("", (Member(leader, "leader", "running"), *followers))
    return PredictionInput(cluster, settings, tuple(etcd_members), etcd_members[0])


def _on_older_timelines(cluster: Cluster) -> list[str]:
    newest = cluster.leader.timeline if cluster.leader else None
    behind = (member for member in cluster.replicas if member.timeline and newest and member.timeline < newest)
    return [member.node for member in behind if not member.works]


def _among(machines: set[str], fault: Fault) -> Fault:
    """Return the fault without nodes that take no part, such as the backup server."""
    nodes, *groups = (tuple(node for node in group if node in machines) for group in (fault.nodes, *fault.groups))
    return replace(fault, nodes=nodes, groups=tuple(groups))


def _parameters(config: Mapping[str, Any]) -> dict[str, Any]:
    return chosen(section(config, "postgresql", "parameters"), SIMULATED_PARAMETERS)


def _parameter_sections(config: Mapping[str, Any]) -> dict[str, Any]:
    parameters = _parameters(config)
    return role_parameters_of(config) | ({"parameters": parameters} if parameters else {})


def _dynamic(settings: Settings) -> dict[str, Any]:
    """Return the dynamic configuration, with one spelling for each value that Patroni has read already."""
    config, timing = settings_of(settings.written), settings.timing
    postgresql = {name: value for name, value in config.get("postgresql", {}).items() if name in OF_POSTGRESQL}
    return {
        **config,
        "postgresql": postgresql | _parameter_sections(settings.written),
        "ttl": timing.ttl_seconds,
        "loop_wait": timing.loop_wait_seconds,
        "retry_timeout": timing.retry_timeout_seconds,
        "pause": settings.paused,
        "failsafe_mode": settings.failsafe,
        "check_timeline": settings.check_timeline,
        "synchronous_mode": settings.synchronous,
        "synchronous_mode_strict": settings.strict,
        "synchronous_node_count": settings.synchronous_nodes,
        "maximum_lag_on_failover": settings.maximum_lag_bytes,
        "primary_start_timeout": settings.primary_start_timeout_seconds,
    }
