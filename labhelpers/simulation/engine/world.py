"""The whole simulated cluster of one run: its members, DCS, network and clients."""

from __future__ import annotations

import json
import math
from collections.abc import Callable
from typing import Any

from simulated_patroni.postgresql.sync import quote_standby_name

from labhelpers.common.i18n import tr
from labhelpers.common.patroni.settings import race_backoff_seconds
from labhelpers.simulation.engine.dcs.base import KEY_PREFIX, Dcs
from labhelpers.simulation.engine.dcs.consul import SimulatedConsul
from labhelpers.simulation.engine.dcs.etcd import SimulatedEtcd
from labhelpers.simulation.engine.dcs.kubernetes import SimulatedKubernetes
from labhelpers.simulation.engine.haproxy import HAProxy
from labhelpers.simulation.engine.network import DELAY_SECONDS, Network, address, host
from labhelpers.simulation.engine.node import SimulatedNode, member_data
from labhelpers.simulation.engine.postgres import RECORD_BYTES, STATUS_SECONDS, SYSTEM, Branch
from labhelpers.simulation.engine.scheduler import START, Scheduler
from labhelpers.simulation.model import (
    CLIENT,
    COMMIT_EVERY_SECONDS,
    ImpossibleStateError,
    InitialState,
    SimulatedCluster,
)
from labhelpers.simulation.trace import decision

QUIET_SECONDS = 3.0
"""A cluster has settled if nothing has changed for an HA loop cycle, and for this long: Patroni itself waits 2 s for a
new synchronous standby."""
MOST_CYCLES_TO_SETTLE = 10
LEADER_ALONE_SECONDS = 1.0
"""The time from the start of the leader's Patroni until the others may start."""
GOLDEN = 0.618033988749895
"""The inverse golden ratio. The fractional parts of its multiples spread evenly, however many there are."""


def cycle_position(seed: int, loop_wait: float) -> float:
    """Return about how many seconds after the start of the leader's HA loop cycle a settled ``World`` is.

    Args:
        loop_wait: The length of a cycle, in seconds.
    """
    return (LEADER_ALONE_SECONDS + seed * GOLDEN * loop_wait) % loop_wait


class SimulationError(Exception):
    """A stub is wrong, so the run says nothing about Patroni."""


def _create_dcs(scheduler: Scheduler, network: Network, cluster: SimulatedCluster, leader: str) -> Dcs:
    if cluster.dcs.kind == "etcd":
        return SimulatedEtcd(scheduler, network, cluster.etcd, leader, address if cluster.etcd_has_two_names else host)
    dcs_class = SimulatedConsul if cluster.dcs.kind == "consul" else SimulatedKubernetes
    return dcs_class(scheduler, network, cluster, leader)


class World:
    """A simulated cluster, which starts healthy and has run until its roles no longer change.

    Attributes:
        origin: The virtual time that counts as 0, in seconds.

    Raises:
        ImpossibleStateError: The first leader does not get the leader key with these settings, the roles never
            settle, or a hand-written ``synchronous_standby_names`` lets no commit through.
    """

    def __init__(self, cluster: SimulatedCluster, initial_state: InitialState, seed: int) -> None:
        self.cluster, self.initial_state = cluster, initial_state
        self.scheduler = Scheduler(seed)
        self.network = Network(self.scheduler, (*cluster.machines, CLIENT))
        leader = initial_state.etcd_leader or cluster.etcd[seed % len(cluster.etcd)]
        self.dcs = _create_dcs(self.scheduler, self.network, cluster, leader)
        self.nodes = {
            name: SimulatedNode(self.dcs, name, local_config, name in cluster.watchdogs)
            for name, local_config in sorted(cluster.members.items())  # so that their order changes no run
        }
        self.servers = {name: node.server for name, node in self.nodes.items()}
        for node in self.nodes.values():
            node.nodes, node.server.servers = self.nodes, self.servers
            node.restarts, node.server.durations = cluster.restart != "no", cluster.durations
        self._haproxy: HAProxy | None = None
        self.acknowledged: dict[str, list[float]] = {name: [] for name in self.nodes}
        """The virtual times at which each member acknowledged a commit to its client."""
        self.blocked: list[float] = []
        """The virtual times at which one primary acknowledged a commit, while another kept its clients waiting."""
        self.observers: list[Callable[[], None]] = []
        """Functions that are called each time that the clients try to commit."""
        self.origin = START
        self._commits: list[tuple[Branch, int]] = []
        """The timeline and LSN of each acknowledged commit."""
        try:
            self._begin(seed)
        except Exception:
            self.close()
            raise

    def _begin(self, seed: int) -> None:
        first_leader = self.initial_state.first_leader or next(iter(self.nodes))
        timeline = max(1, self.initial_state.timeline - (self.initial_state.first_leader != self.initial_state.leader))
        self.dcs.put(self._key("initialize"), SYSTEM)
        self.dcs.put(self._key("config"), json.dumps(dict(self.cluster.settings)))
        self.dcs.put(self._key("history"), "[]")
        for name, server in self.servers.items():
            server.runs = server.accepts = True
            server.standby, server.follows = name != first_leader, "" if name == first_leader else first_leader
            server.state = "in archive recovery" if server.standby else "in production"
            lag_bytes = self.initial_state.lag_bytes.get(name, 0)
            server.become(self.initial_state.stuck.get(name, timeline), of=timeline, bytes_behind=lag_bytes)
            server.can_log_in = self.cluster.lets_members_in and name not in self.initial_state.stuck
        self._set_synchronous_standbys(first_leader)
        for name in self.nodes:
            member = member_data(name, name == first_leader, self.cluster.members[name].get("site"))
            self.dcs.put(self._key(f"members/{name}"), json.dumps(member))
        replicas = [name for name in self.nodes if name != first_leader]
        first_sender = seed % (len(replicas) or 1)  # unless it is known which replica has connected first
        self.servers[first_leader].replicate(
            [*self.initial_state.senders, *replicas[first_sender:], *replicas[:first_sender]]
        )
        self.nodes[first_leader].start()
        self._write()
        self.run(LEADER_ALONE_SECONDS)
        for node in self.nodes.values():
            if node.name != first_leader:
                self.scheduler.later(self.scheduler.random.uniform(0, self.loop_wait), node.start)
        phase = seed * GOLDEN % 1  # an outcome's time depends mostly on where in the HA loop cycle the fault falls
        if self.cluster.health_check:
            self._haproxy = HAProxy(self.cluster.health_check, self.nodes, first_leader)
        self.run((1 + phase) * self.loop_wait)
        self._settle()
        if self.leader != first_leader:
            messages = [text for _, name, text, _ in self.scheduler.log_lines if name == first_leader]
            reason = decision("nobody", messages) or messages[-1]
            raise ImpossibleStateError(
                tr("With these settings {name} does not become leader: {reason}", name=first_leader, reason=reason)
            )
        leader_server = self.servers[first_leader]
        if self.dcs.get(self._key("sync")) is None and not leader_server.is_confirmed:
            raise ImpossibleStateError(
                tr(
                    "No commit is acknowledged even without a fault: synchronous_standby_names is {value}, and the "
                    "replicas are {replicas}. Give the members' own configurations.",
                    value=leader_server.standby_names,
                    replicas=", ".join(replicas) or "—",
                )
            )
        if self.initial_state.since_renewal_seconds is not None:
            self._run_past_renewal(first_leader, self.initial_state.since_renewal_seconds)

    def _run_past_renewal(self, leader: str, seconds: float) -> None:
        """Run until some time after one of the leader's HA loop cycles, each of which renews its lease."""
        cycle_at = max(at for at, name, _, _ in self.scheduler.log_lines if name == leader)
        self.run((cycle_at + seconds - self.scheduler.now) % self.loop_wait)

    def _settle(self) -> None:
        """Run whole HA loop cycles, which keeps their phase, until the roles no longer change."""

        def roles() -> object:
            replication = [(server.standby_names, server.follows) for server in self.servers.values()]
            return self.dcs.get(self._key("sync")), replication, self._haproxy and set(self._haproxy.up)

        for _ in range(MOST_CYCLES_TO_SETTLE):
            roles_before = roles()
            self.run(math.ceil(QUIET_SECONDS / self.loop_wait) * self.loop_wait)
            if roles() == roles_before:
                return
        raise ImpossibleStateError(tr("With these settings the members' roles change even without a fault."))

    def _set_synchronous_standbys(self, leader: str) -> None:
        """Set up the synchronous standbys of the initial state, which Patroni then keeps."""
        standbys = self.initial_state.synchronous
        if standbys and str(self.cluster.settings.get("synchronous_mode")).lower() != "quorum":
            self.dcs.put(self._key("sync"), json.dumps({"leader": leader, "sync_standby": ",".join(standbys)}))
            names = ",".join(quote_standby_name(name) for name in standbys)
            self.servers[leader].standby_names = names if len(standbys) == 1 else f"{len(standbys)} ({names})"

    # State

    @staticmethod
    def _key(name: str) -> str:
        return KEY_PREFIX + name

    @property
    def _dcs_client(self) -> Any:
        return next(node.api.patroni.dcs for node in self.nodes.values() if node.api)

    @property
    def loop_wait(self) -> float:
        """The ``loop_wait`` that Patroni uses, in seconds."""
        return self._dcs_client.loop_wait

    @property
    def lease(self) -> float:
        """Patroni's ``ttl`` in seconds."""
        return self._dcs_client.ttl

    @property
    def leader(self) -> str | None:
        """The holder of the leader key, or None."""
        return self.dcs.get(self._key("leader"))

    @property
    def seconds(self) -> float:
        """The virtual seconds since ``origin``."""
        return self.scheduler.now - self.origin

    def reserve(self, leader: str) -> None:
        """Let only one member create the leader key, until ``set_origin`` is called.

        Args:
            leader: The member that must win the leader race.
        """
        self.dcs.reserved = self._key("leader"), leader

    def request_switchover(self, candidate: str) -> None:
        """Request a switchover as the leader's REST API does: write the failover key, and wake the HA loop."""
        if self.leader:
            self.dcs.put(self._key("failover"), json.dumps({"leader": self.leader, "member": candidate}))
            self.scheduler.later(DELAY_SECONDS[1], self.nodes[self.leader].api.patroni.ha.wakeup)  # etcd has answered

    def set_origin(self) -> None:
        """Make the present moment time 0, and end the reservation of the leader key."""
        self.origin, self.dcs.reserved = self.scheduler.now, None

    @property
    def standbys(self) -> tuple[str, ...]:
        """The replicas whose confirmations the leader's commits wait for."""
        states = self.servers[self.leader].sync_states if self.leader else {}
        return tuple(name for name, state in states.items() if state in ("sync", "quorum"))

    @property
    def standby(self) -> str:
        """The replica that commits wait for; or else one that may be promoted, or else any. Empty if there is none."""

        def rank(name: str) -> tuple[bool, ...]:
            return name not in self.standbys, self.nodes[name].api.patroni.nofailover

        return min((name for name in self.nodes if name != self.leader), key=rank, default="")

    @property
    def takeover_seconds(self) -> float:
        """The time after a fault beyond which no lease expires, no leader gives up and no health check reacts."""
        check = self.cluster.health_check
        routing_seconds = (check.fall + check.rise) * (check.interval_seconds + check.timeout_seconds) if check else 0
        race_seconds = self.loop_wait + race_backoff_seconds(self.cluster.settings)
        return self.lease + race_seconds + 15 + self.dcs.extra_failover_seconds + routing_seconds

    @property
    def standby_wait_seconds(self) -> float:
        """The time after a fault beyond which nothing waits for a lost standby, unless it waits forever."""
        timeouts = (server.settings.sender_timeout_seconds for server in self.servers.values() if server.senders)
        longest = max(filter(math.isfinite, timeouts), default=0.0)
        return longest + STATUS_SECONDS + max(2 * self.loop_wait, 10)

    @property
    def is_in_transition(self) -> bool:
        """True while a PostgreSQL starts, stops or is promoted, or a machine that could lead again reboots."""
        can_return = bool(self.dcs.majority) and any(node.is_rebooting for node in self.nodes.values())
        return can_return or any(server.is_in_transition for server in self.servers.values())

    @property
    def writers(self) -> list[str]:
        """The members that have acknowledged the latest commit that their client tried."""
        latest = self.scheduler.now - 1.5 * COMMIT_EVERY_SECONDS
        return [name for name, times in self.acknowledged.items() if times and times[-1] > latest]

    def run(self, seconds: float) -> None:
        """Advance virtual time.

        Args:
            seconds: The time to simulate.

        Raises:
            SimulationError: A stub has failed.
        """
        self.scheduler.run(self.scheduler.now + seconds)
        if self.scheduler.errors:
            raise SimulationError(self.scheduler.errors[0])

    def close(self) -> None:
        """End all fibers of the run."""
        self.scheduler.close()

    # Clients

    def _write(self) -> None:
        is_acknowledged = is_waiting = False
        for name, server in self.servers.items():
            if server.writes_per_second and server.writable:
                server.lsn += int(server.writes_per_second * COMMIT_EVERY_SECONDS)
            if not server.standby and self._has_clients(name) and (position := server.commit()):
                self.acknowledged[name].append(self.scheduler.now)
                self._commits.append((server.branches[-1], position))
                is_acknowledged = True
            elif server.up:
                server.replicate()
                is_waiting = is_waiting or (server.writable and self._has_clients(name))
        if is_acknowledged and is_waiting:
            self.blocked.append(self.scheduler.now)
        for observer in self.observers:
            observer()
        self.scheduler.later(COMMIT_EVERY_SECONDS, self._write)

    def _has_clients(self, member: str) -> bool:
        return self.network.connects(CLIENT, member) and (self._haproxy is None or member in self._haproxy.up)

    def commit_in_flight(self) -> None:
        """Let each asynchronous primary acknowledge one more commit, whose WAL has not been sent yet."""
        for server in self.servers.values():
            if server.writable and not server.waits_for_standbys:
                server.lsn += RECORD_BYTES
                self._commits.append((server.branches[-1], server.lsn))

    def lost(self, member: str) -> int:
        """Return the number of acknowledged commits that a member does not have."""
        ends = self.servers[member].branch_ends
        unflushed = sum(server.unflushed_commits for server in self.servers.values())
        return unflushed + sum(lsn > ends.get(branch, 0) for branch, lsn in self._commits)

    def could_lead(self) -> tuple[str, ...]:
        """Return the members that run, reach the DCS's majority, may be promoted and have every acknowledged commit."""
        return tuple(
            name
            for name, node in self.nodes.items()
            if node.patroni.runs
            and node.server.up
            and not node.api.patroni.nofailover
            and not self.lost(name)
            and any(self.network.connects(name, server) for server in self.dcs.majority)
        )

    # Machines

    def power_off(self, name: str) -> None:
        """Power a machine off at once."""
        self.network.off.add(name)
        if name in self.nodes:
            self.nodes[name].power_off()
        self.dcs.power_off(name)

    def power_on(self, name: str) -> None:
        """Boot a machine, powering it off first if it is on."""
        self.power_off(name)
        self.network.off.discard(name)
        if name in self.nodes:
            self.nodes[name].boot()
        self.dcs.boot(name)
