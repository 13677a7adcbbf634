"""The cluster as a whole: its machines and its clients."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from typing import Any

from simulated_patroni.postgresql.sync import quote_standby_name

from labhelpers.common.i18n import tr
from labhelpers.simulation.engine.etcd import SimulatedEtcd, decoded
from labhelpers.simulation.engine.member import SCOPE, SimulatedNode, member_data
from labhelpers.simulation.engine.network import DELAY_SECONDS, Network, address, host
from labhelpers.simulation.engine.postgres import RECORD_BYTES, STATUS_SECONDS, SYSTEM, WAL_SENDER_TIMEOUT_SECONDS
from labhelpers.simulation.engine.scheduler import START, Scheduler
from labhelpers.simulation.model import (
    CLIENT,
    COMMIT_EVERY_SECONDS,
    ImpossibleStateError,
    InitialState,
    SimulatedCluster,
)
from labhelpers.simulation.trace import decision

ROUNDS_TO_SETTLE = 2
"""After so many rounds all members take part, and a synchronous standby is chosen."""
GOLDEN = 0.618033988749895
"""Its multiples, without their whole part, spread evenly however many there are."""


class SimulationError(Exception):
    """A stand-in is wrong, and the run says nothing about Patroni."""


class World:
    """A healthy cluster, some rounds after its start. ``begun``: when the time counts from, in virtual seconds."""

    def __init__(self, cluster: SimulatedCluster, situation: InitialState, seed: int) -> None:
        self.cluster, self.initial_state = cluster, situation
        self.kernel = Scheduler(seed)
        self.network = Network(self.kernel, (*cluster.machines, CLIENT))
        leader = situation.etcd_leader or cluster.etcd[seed % len(cluster.etcd)]
        name = address if cluster.etcd_has_two_names else host
        self.etcd = SimulatedEtcd(self.kernel, self.network, cluster.etcd, leader, name)
        self.nodes = {
            name: SimulatedNode(self.etcd, name, own, name in cluster.watchdogs)
            for name, own in cluster.members.items()
        }
        self.servers = {name: node.server for name, node in self.nodes.items()}
        for node in self.nodes.values():
            node.nodes, node.server.servers = self.nodes, self.servers
        self.acknowledged: dict[str, list[float]] = {name: [] for name in self.nodes}
        """When each member acknowledged a commit to its client."""
        self.watchers: list[Callable[[], None]] = []
        """Called at each commit's time."""
        self.begun = START
        self._commits: list[tuple[int, int]] = []
        """Acknowledged commits: the timeline, the position."""
        try:
            self._begin(seed)
        except Exception:
            self.close()
            raise

    def _begin(self, seed: int) -> None:
        first = self.initial_state.began_with or next(iter(self.nodes))
        timeline = max(1, self.initial_state.timeline - (self.initial_state.began_with != self.initial_state.leader))
        for key, value in (
            ("initialize", SYSTEM), ("config", json.dumps(dict(self.cluster.settings))), ("history", "[]"),
        ):  # fmt: skip
            self.etcd.put(self._key(key), value)
        for name, server in self.servers.items():
            server.runs = server.accepts = True
            server.standby, server.follows = name != first, "" if name == first else first
            server.state = "in archive recovery" if server.standby else "in production"
            behind = self.initial_state.lag_bytes.get(name, 0)
            server.become(self.initial_state.stuck.get(name, timeline), of=timeline, bytes_behind=behind)
            server.logs_in = self.cluster.lets_members_in and name not in self.initial_state.stuck
        self._choose(first)
        for name in self.nodes:
            self.etcd.put(self._key(f"members/{name}"), json.dumps(member_data(name, name == first)))
            self.servers[first].replicate()
        self.nodes[first].start()
        self._write()
        self.run(1)
        for node in self.nodes.values():
            if node.name != first:
                self.kernel.later(self.kernel.random.uniform(0, self.loop_wait), node.start)
        phase = seed * GOLDEN % 1  # most of an outcome's time is where in a round the fault strikes
        self.run((ROUNDS_TO_SETTLE + phase) * self.loop_wait)
        if self.leader != first:
            told = [text for _, name, text, _ in self.kernel.said if name == first]
            why = decision("nobody", told) or told[-1]
            raise ImpossibleStateError(
                tr("With these settings {name} does not become leader: {why}", name=first, why=why)
            )

    def _choose(self, leader: str) -> None:
        """The synchronous standbys of the situation are so already, and Patroni keeps them."""
        chosen = self.initial_state.synchronous
        if chosen and str(self.cluster.settings.get("synchronous_mode")).lower() != "quorum":
            self.etcd.put(self._key("sync"), json.dumps({"leader": leader, "sync_standby": ",".join(chosen)}))
            names = ",".join(quote_standby_name(name) for name in chosen)
            self.servers[leader].standby_names = names if len(chosen) == 1 else f"{len(chosen)} ({names})"

    # State

    @staticmethod
    def _key(name: str) -> str:
        return f"/service/{SCOPE}/{name}"

    @property
    def _dcs(self) -> Any:
        return next(node.api.patroni.dcs for node in self.nodes.values() if node.api)

    @property
    def loop_wait(self) -> float:
        """In seconds, as Patroni has understood the settings."""
        return self._dcs.loop_wait

    @property
    def lease(self) -> float:
        """Patroni's ``ttl`` in seconds."""
        return self._dcs.ttl

    @property
    def leader(self) -> str | None:
        """Who holds the leader key."""
        return self.etcd.get(self._key("leader"))

    @property
    def seconds(self) -> float:
        """The time since :attr:`begun`."""
        return self.kernel.now - self.begun

    def holders(self) -> Iterator[tuple[float, str | None]]:
        """Who held the leader key from which virtual time on."""
        for at, event in self.etcd.events:
            if decoded(event["kv"]["key"]) == self._key("leader"):
                yield at, decoded(event["kv"]["value"]) if "value" in event["kv"] else None

    def reserve(self, leader: str) -> None:
        """Let only this member take the leader key, until now."""
        self.etcd.reserved = self._key("leader"), leader

    def ask_for_switchover(self, candidate: str) -> None:
        """What the leader's REST API does: it writes the wish to the DCS, and begins a round."""
        if self.leader:
            self.etcd.put(self._key("failover"), json.dumps({"leader": self.leader, "member": candidate}))
            self.kernel.later(DELAY_SECONDS[1], self.nodes[self.leader].api.patroni.ha.wakeup)  # etcd has answered

    def begin_to_count(self) -> None:
        """The present moment is 0 s."""
        self.begun, self.etcd.reserved = self.kernel.now, None

    @property
    def certain_after_seconds(self) -> float:
        """How long after a fault nobody can take over any more, and commits no longer begin to wait or to go on."""
        synchronous = self.etcd.get(self._key("sync")) is not None
        waits = WAL_SENDER_TIMEOUT_SECONDS + STATUS_SECONDS + max(2 * self.loop_wait, 10) if synchronous else 0.0
        return max(self.lease + self.loop_wait + 15, waits)

    def run(self, seconds: float) -> None:
        """Let so much time pass. Raises :class:`SimulationError`."""
        self.kernel.run(self.kernel.now + seconds)
        if self.kernel.problems:
            raise SimulationError(self.kernel.problems[0])

    def close(self) -> None:
        self.kernel.close()

    # Clients

    def _write(self) -> None:
        for name, server in self.servers.items():
            if server.writable:
                server.lsn += int(server.writes_per_second * COMMIT_EVERY_SECONDS)
            if self.network.hears(CLIENT, name) and (position := server.commit()):
                self.acknowledged[name].append(self.kernel.now)
                self._commits.append((server.timeline, position))
            elif server.up:
                server.replicate()
        for watcher in self.watchers:
            watcher()
        self.kernel.later(COMMIT_EVERY_SECONDS, self._write)

    def commit_in_flight(self) -> None:
        """Each primary acknowledges one more commit, whose WAL has not left it yet if nobody waits for it."""
        for server in self.servers.values():
            if server.writable and not server.standby_names:
                server.lsn += RECORD_BYTES
                self._commits.append((server.timeline, server.lsn))

    def lost(self, member: str) -> int:
        """How many acknowledged commits this member does not have."""
        server = self.servers[member]
        ends = {timeline: lsn for timeline, lsn, _ in server.history} | {server.timeline: server.lsn}
        return sum(lsn > ends.get(timeline, 0) for timeline, lsn in self._commits)

    def could_lead(self) -> tuple[str, ...]:
        """The members that run, reach the majority of etcd, may be promoted, and have every acknowledged commit."""
        return tuple(
            name
            for name, node in self.nodes.items()
            if node.patroni.runs and node.server.up and not node.api.patroni.nofailover and not self.lost(name)
            and any(self.network.hears(name, arbiter) for arbiter in self.etcd.majority)
        )  # fmt: skip

    # Machines

    def power_off(self, name: str) -> None:
        """The machine of that name is off at once."""
        self.network.off.add(name)
        if name in self.nodes:
            self.nodes[name].power_off()
        if name in self.etcd.processes:
            self.etcd.processes[name].kill()
        self.etcd.changed()

    def power_on(self, name: str) -> None:
        """The machine starts again, whether it was off or on."""
        self.power_off(name)
        self.network.off.discard(name)
        if name in self.nodes:
            self.nodes[name].boot()
        if name in self.etcd.processes:
            self.etcd.boot(name)
        self.etcd.changed()
