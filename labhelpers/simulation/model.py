"""The input of a simulation, as plain data: a cluster, its initial state and its faults.

>>> cluster = SimulatedCluster({"pg-1": {}, "pg-2": {}, "pg-3": {"tags": {"nofailover": True}}}, settings={"ttl": 20})
>>> frozen = Fault("freeze", ("pg-1",), at=-12)  # 12 seconds ago
>>> partition = Fault("partition", groups=(("pg-2",), ("e1", "e2", "e3")), until=60)  # now, healed a minute later

Times are in seconds from now; past events have negative times.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import combinations, product
from textwrap import shorten
from typing import Any, Literal, get_args

from labhelpers.common.errors import LabError, UnknownNodeError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.settings import Timing, race_backoff_seconds, sender_timeout_seconds

RUNS = 16
"""The default number of runs for one prediction."""
MOST_NODES = 9
"""The limit for members and for etcd nodes. etcd recommends at most seven (https://etcd.io/docs/v3.5/faq/)."""
LONGEST_TIMEOUT_SECONDS = 86_400
"""The limit for ``ttl`` and ``wal_sender_timeout``. A run lasts until they expire, so its cost grows with them."""
CLIENT = "client"
"""The name of the clients' machine in a network partition."""
STANDBY = "<standby>"
"""In a fault's ``nodes``, the replica that commits wait for, or else one that may be promoted. It is chosen in each
run, once the cluster has settled. The scenarios of ``workshop simulate`` try each replica instead: see ``choices``."""
COMMIT_EVERY_SECONDS = 0.25
"""Seconds between two commits of a simulated client. Each member has one client."""
SLOW_BYTES_PER_SECOND = 32_000
"""256 kbit/s, as on the lab's slow link."""
SLOW_REPLAY_BYTES_PER_SECOND = 1_000_000
"""The rate at which a replica replays WAL during the fault ``slow-replay``."""

type Span = tuple[float, float]
"""The lower and the upper bound of a time, in seconds."""
RestartPolicy = Literal["no", "on-failure", "always"]
"""``Restart=`` of Patroni's systemd unit. Unless it is ``no``, a Patroni that is killed or fails starts again."""

DcsKind = Literal["etcd", "consul", "kubernetes"]
"""The kinds of DCS that are simulated, each through Patroni's own client."""

FaultKind = Literal[
    "freeze", "power-cut", "shutdown", "crash-postgres", "hang-postgres", "crash-patroni", "stop-patroni",
    "pause-replay", "slow-link", "write-wal", "small-disk", "copy", "partition",
    "switchover", "restart-patroni", "empty-etcd", "freeze-dcs", "leaderless-etcd",
    "slow-replay", "fail-start", "hang-start", "hang-stop",
]  # fmt: skip
"""The kinds of fault. Most have the name of an action in ``labhelpers.incidents.actions``.

freeze           the machine stops between two instructions, and keeps its connections
power-cut        the machine loses its power
shutdown         ``systemctl poweroff``
crash-postgres   SIGKILL of the postmaster; its Patroni starts it again
hang-postgres    SIGSTOP of all of PostgreSQL's processes; unlike stalled storage, it also stops Patroni's queries
crash-patroni    SIGKILL of Patroni, which stays down until ``until`` unless its unit has ``Restart=``
stop-patroni     SIGSTOP of Patroni
pause-replay     a replica receives WAL and does not replay it
slow-link        a replica receives only 256 kbit/s
write-wal        16 MB of WAL a second
small-disk       PostgreSQL is stopped cleanly behind Patroni's back, and may start again some seconds later
copy             a replica's data is thrown away and copied (``patronictl reinit``), which takes as long as the fault
partition        ``groups`` cannot reach each other; with ``one_way``, only packets to later groups are dropped
switchover       ``patronictl switchover`` to that member
restart-patroni  ``systemctl restart patroni``
empty-etcd       etcd is bootstrapped again without its data, at the same addresses; it names no node
freeze-dcs       only the DCS's process on a machine freezes
leaderless-etcd  etcd rejects each request at once with "etcdserver: no leader"; it names no node
slow-replay      a replica replays only 1 MB of WAL a second
fail-start       PostgreSQL exits whenever it is started
hang-start       a PostgreSQL that is started does not finish its recovery
hang-stop        a PostgreSQL that is stopped does not finish its shutdown checkpoint
"""
MACHINE_LOSSES: tuple[FaultKind, ...] = ("power-cut", "freeze", "shutdown")
"""The faults that stop a whole machine."""


class NotSimulatedError(LabError):
    """The request needs something that the simulation does not model, and it will not guess."""


class ImpossibleStateError(LabError):
    """No simulated run reaches the given initial state."""


@dataclass(frozen=True, slots=True)
class DcsSettings:
    """The kind of DCS, and the settings in its section of Patroni's configuration that affect a failover.

    Attributes:
        kind: The kind of DCS. Its servers are named by ``SimulatedCluster.etcd``.
        checks: ``consul.checks``. Only ``serfHealth`` is simulated; other health checks always pass.
        consistency: ``consul.consistency``.
        consul_server: The Consul server to which every Patroni connects. If empty, each connects to the agent on its
            own machine: a server if the machine is one of the servers, and otherwise a client agent.
        use_endpoints: ``kubernetes.use_endpoints``: whether the leader key is in an Endpoints object or a ConfigMap.
        bypass_api_service: ``kubernetes.bypass_api_service``: whether Patroni connects to the API servers directly.
    """

    kind: DcsKind = "etcd"
    checks: tuple[str, ...] = ()
    consistency: Literal["default", "consistent", "stale"] = "default"
    consul_server: str = ""
    use_endpoints: bool = False
    bypass_api_service: bool = False

    @property
    def name(self) -> str:
        """The product's name, for messages."""
        return {"etcd": "etcd", "consul": "Consul", "kubernetes": "Kubernetes"}[self.kind]


@dataclass(frozen=True, slots=True)
class Durations:
    """The times that PostgreSQL needs. They depend on the data and the machine, so no configuration gives them.

    Each run draws a time from each range. The defaults were measured on the lab, whose database is nearly empty.

    Attributes:
        crash_recovery: Seconds that a start takes longer after a crash.
        shutdown: Seconds for a fast shutdown, if no standby has to be awaited.
        promotion: Seconds from ``pg_ctl promote`` to the first write, if all WAL has been replayed.
    """

    crash_recovery: Span = (1.0, 3.5)
    shutdown: Span = (1.1, 1.4)
    promotion: Span = (0.1, 0.5)


@dataclass(frozen=True, slots=True)
class HealthCheck:
    """HAProxy's health check of ``/primary`` on each member's REST API, with the values of Patroni's ``haproxy.cfg``.

    Clients write only to a server that is up, as with ``on-marked-down shutdown-sessions``.

    Attributes:
        interval_seconds: ``inter``, the time between two checks. It is also the timeout for connecting.
        fall: The number of consecutive failures after which a server is down.
        rise: The number of consecutive successes after which a server is up.
        timeout_seconds: ``timeout check``, the time for which a response is awaited.
    """

    interval_seconds: float = 3.0
    fall: int = 3
    rise: int = 2
    timeout_seconds: float = 5.0


@dataclass(frozen=True, slots=True)
class SimulatedCluster:
    """The nodes and settings of a cluster to simulate.

    A name that is both a member's and an etcd node's denotes one machine.

    Attributes:
        members: Each member's local configuration, by member name. Of PostgreSQL's parameters, the simulation
            reads ``synchronous_commit``, ``synchronous_standby_names``, ``wal_sender_timeout`` and
            ``wal_receiver_timeout``. With Patroni 5.0, a member can also have a ``site``.
        etcd: The names of the DCS's servers: etcd members, Consul servers or Kubernetes control plane nodes.
        settings: The dynamic configuration as stored in the DCS. Patroni casts and corrects it itself.
        watchdogs: The members whose machine has a watchdog device.
        etcd_has_two_names: Whether etcd nodes advertise other names than those in Patroni's configuration, such as
            their addresses. Patroni then tries each node twice before it gives up.
        lets_members_in: Whether members can log in to each other's PostgreSQL, as Patroni does before a rewind.
        dcs: The kind of DCS, and its settings.
        durations: The times that PostgreSQL needs to recover, stop and be promoted.
        health_check: The health check of the HAProxy through which clients connect. If None, they connect directly,
            as with libpq's ``target_session_attrs=read-write``: to any primary, even one whose commits wait.
        restart: ``Restart=`` of Patroni's systemd unit.

    Raises:
        UsageError: There are too few or too many nodes, or a name is repeated, empty or ``client``.
        NotSimulatedError: The settings describe a standby cluster, or a timeout is above ``LONGEST_TIMEOUT_SECONDS``.
    """

    members: Mapping[str, Mapping[str, Any]]
    etcd: tuple[str, ...] = ("e1", "e2", "e3")
    settings: Mapping[str, Any] = field(default_factory=dict)
    watchdogs: frozenset[str] = frozenset()
    etcd_has_two_names: bool = False
    lets_members_in: bool = True
    dcs: DcsSettings = DcsSettings()
    durations: Durations = Durations()
    health_check: HealthCheck | None = None
    restart: RestartPolicy = "no"

    def __post_init__(self) -> None:
        for names in (tuple(self.members), self.etcd):
            distinct_names = {name.lower() for name in names} - {"", CLIENT}
            if not 0 < len(names) <= MOST_NODES or len(distinct_names) < len(names):
                raise UsageError(
                    tr(
                        "A simulation needs 1 to {maximum} members and 1 to {maximum} etcd nodes, each with a name "
                        "of its own. Given: {names}.",
                        maximum=MOST_NODES,
                        names=shorten(", ".join(names), 200, placeholder=" …") or "—",
                    )
                )
        if self.settings.get("standby_cluster"):
            raise NotSimulatedError(
                tr(
                    "A standby cluster is not simulated. Remove standby_cluster in a copy of the settings only: on the "
                    "real cluster, that promotes it."
                )
            )
        timeouts = {
            "ttl": Timing.from_config(self.settings).ttl_seconds,
            "wal_sender_timeout": max(map(sender_timeout_seconds, (self.settings, *self.members.values()))),
            "primary_race_backoff": race_backoff_seconds(self.settings),
        }
        for name, seconds in timeouts.items():
            if seconds > LONGEST_TIMEOUT_SECONDS:
                message = tr(
                    "{name} is above {limit} s, the longest timeout that is simulated. Lower it in a copy of the "
                    "settings.",
                    name=name,
                    limit=LONGEST_TIMEOUT_SECONDS,
                )
                raise NotSimulatedError(message)

    @property
    def machines(self) -> tuple[str, ...]:
        """The names of all machines, members first, without duplicates."""
        return tuple(dict.fromkeys((*self.members, *self.etcd)))


@dataclass(frozen=True, slots=True)
class InitialState:
    """The state of the cluster at time 0, as far as it is known.

    Problems that are already present are not described here, but as faults with a negative time.

    Attributes:
        leader: The holder of the leader key, or None if nobody holds it.
        timeline: The leader's timeline.
        synchronous: The synchronous standbys. If empty, Patroni chooses them in synchronous mode.
        lag_bytes: The constant lag behind the leader, by replica.
        stuck: The timeline of each replica that has diverged and cannot be rewound.
        led_before: The holder of the leader key before the past faults, if it was another member.
        etcd_leader: The leader of etcd. If empty, it depends on the seed.
        senders: The replicas in the order of the first leader's WAL senders, which is their priority if
            ``synchronous_standby_names`` has ``*`` or Patroni chooses a standby. Other replicas follow, in an order
            that depends on the seed.
        since_renewal_seconds: The time since the leader last renewed its lease, less than ``loop_wait``. If None, it
            depends on the seed.
    """

    leader: str | None
    timeline: int = 1
    synchronous: tuple[str, ...] = ()
    lag_bytes: Mapping[str, int] = field(default_factory=dict)
    stuck: Mapping[str, int] = field(default_factory=dict)
    led_before: str = ""
    etcd_leader: str = ""
    senders: tuple[str, ...] = ()
    since_renewal_seconds: float | None = None

    @property
    def first_leader(self) -> str | None:
        """The leader before the past faults."""
        return self.led_before or self.leader


@dataclass(frozen=True, slots=True)
class Fault:
    """One fault, with the times at which it is injected and healed.

    Attributes:
        kind: The kind of fault; see ``FaultKind``.
        nodes: The nodes that it affects.
        groups: The sides of a network partition.
        one_way: Whether a partition drops only the packets from a group to the groups after it.
        at: The time of injection in seconds from now; negative if the fault is already present.
        until: The time of healing in seconds from now, or None if it is never healed.

    Raises:
        UsageError: The kind is unknown.
    """

    kind: FaultKind
    nodes: tuple[str, ...] = ()
    groups: tuple[tuple[str, ...], ...] = ()
    one_way: bool = False
    at: float = 0.0
    until: float | None = None

    def __post_init__(self) -> None:
        if self.kind not in get_args(FaultKind):
            raise UsageError(
                tr(
                    "There is no fault {kind!r}. Choose from: {kinds}.",
                    kind=self.kind,
                    kinds=", ".join(get_args(FaultKind)),
                )
            )

    @property
    def named_nodes(self) -> tuple[str, ...]:
        """All nodes that the fault names, in ``nodes`` or in ``groups``."""
        return (*self.nodes, *(node for group in self.groups for node in group))

    @property
    def blocked_pairs(self) -> frozenset[tuple[str, str]]:
        """The (source, destination) pairs between which packets are dropped."""
        pairs = {pair for first, second in combinations(self.groups, 2) for pair in product(first, second)}
        return frozenset(pairs if self.one_way else pairs | {(second, first) for first, second in pairs})


def validate(cluster: SimulatedCluster, state: InitialState, faults: Sequence[Fault]) -> None:
    """Check that the initial state and the faults can be simulated on this cluster.

    Args:
        cluster: The cluster whose node names are valid.
        state: The state, which may name only members.
        faults: The faults, whose nodes and combination are checked.

    Raises:
        UnknownNodeError: A name is not in the cluster, or is not a member where a member is required.
        NotSimulatedError: ``write-wal`` and ``small-disk`` affect the same node.
    """
    roles = (STANDBY,) if len(cluster.members) > 1 else ()
    fault_nodes = [name for fault in faults for name in fault.named_nodes if name not in roles]
    _require_among(fault_nodes, (*cluster.machines, CLIENT))
    only_members = [name for fault in faults if fault.kind not in _FOR_ANY_NODE for name in fault.nodes]
    only_members = [name for name in only_members if name not in roles]
    state_members = [state.leader, state.first_leader, *state.synchronous, *state.lag_bytes, *state.stuck]
    state_members += state.senders
    _require_among((*only_members, *(name for name in state_members if name)), cluster.members)
    if cluster.dcs.kind != "etcd" and any(fault.kind == "leaderless-etcd" for fault in faults):
        raise NotSimulatedError(tr("The fault leaderless-etcd is simulated for etcd only."))
    for disk_fault in (fault for fault in faults if fault.kind == "small-disk"):
        if any(fault.kind == "write-wal" and set(fault.nodes) & set(disk_fault.nodes) for fault in faults):
            node = ", ".join(disk_fault.nodes)
            raise NotSimulatedError(
                tr("The simulation does not know when a full disk stops PostgreSQL on {node}.", node=node)
            )


_FOR_ANY_NODE = ("freeze", "power-cut", "shutdown", "partition", "freeze-dcs")


def _require_among(names: Iterable[str], valid_names: Iterable[str]) -> None:
    valid_names = tuple(valid_names)
    for name in names:
        if name not in valid_names:
            raise UnknownNodeError(name, valid_names)
