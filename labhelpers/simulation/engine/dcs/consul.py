"""A simulated Consul, as Patroni's client sees it: an agent's HTTP API for keys, sessions and blocking queries.

An agent forwards each request to a server, which forwards it to the leader. A session ends when it is not renewed,
when its ``serfHealth`` check fails, or when autopilot removes the server on which it was created
(https://developer.hashicorp.com/consul/docs/automate/session).
"""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any
from urllib.parse import parse_qsl, urlparse

import urllib3

from labhelpers.simulation.engine.dcs.base import KEY_PREFIX
from labhelpers.simulation.engine.dcs.consul_cluster import (
    LEADER_LEASE_SECONDS,
    RAFT_TIMEOUT_SECONDS,
    ConsulCluster,
)
from labhelpers.simulation.engine.dcs.etcd import Reply
from labhelpers.simulation.engine.network import Network, host
from labhelpers.simulation.engine.scheduler import Event, Scheduler
from labhelpers.simulation.model import SimulatedCluster

TTL_MULTIPLIER = 2
"""A session expires after twice its TTL (agent/consul/session_ttl.go), so Patroni asks for half of ``ttl``."""
HOLD_SECONDS = 7.0
"""``rpc_hold_timeout``: the time for which a server waits for a leader before it answers "No cluster leader"."""
DIAL_SECONDS = 10.0
"""The timeout for a connection between two agents (agent/pool/pool.go)."""
KEEPALIVE_SECONDS = 40.0
"""The time after which an agent closes a silent connection: yamux's keepalive interval plus its write timeout."""
WAIT_JITTER = 1 / 16
"""The largest share of its wait time that is added to a blocking query."""


@dataclass(frozen=True, slots=True)
class _Request:
    agent: str
    method: str
    path: str
    query: dict[str, str]
    body: str


@dataclass(frozen=True, slots=True)
class _Session:
    node: str
    ttl_seconds: float
    lock_delay_seconds: float
    checks: list[str]


@dataclass(frozen=True, slots=True)
class _Entry:
    value: str
    index: int
    session: str | None


class SimulatedConsul(ConsulCluster):
    """A Consul datacenter.

    Args:
        cluster: The servers, the members and their ``consul`` settings.
    """

    def __init__(self, scheduler: Scheduler, network: Network, cluster: SimulatedCluster, leader: str) -> None:
        super().__init__(scheduler, network, cluster.etcd, leader, () if cluster.dcs.consul_server else cluster.members)
        self._settings = cluster.dcs
        self._index = 1
        self._entries: dict[str, _Entry] = {}
        self._stale_entries: dict[str, dict[str, _Entry]] = {}
        """The last state of each server that is outside the majority."""
        self._sessions: dict[str, _Session] = {}
        self._overdue_sessions: list[str] = []
        """The sessions that have expired on a leader that could not commit their end."""
        self._lock_delays: dict[str, float] = {}
        """The time before which a key cannot be acquired again."""
        self._next_change = Event(scheduler)
        self._holders: list[tuple[float, str | None]] = []
        self._preferred_servers: dict[str, str] = {}
        """The server that each client agent uses."""

    def patroni_section(self, member: str) -> dict[str, Any]:
        """See ``Dcs.patroni_section``."""
        settings = self._settings
        url = f"http://{host(settings.consul_server or member)}:8500"
        return {"consul": {"url": url, "checks": list(settings.checks), "consistency": settings.consistency}}

    def http_client(self, member: str) -> _Http:
        """See ``Dcs.http_client``."""
        return _Http(self, member)

    def get(self, key: str) -> str | None:
        """See ``Dcs.get``."""
        entry = self._entries.get(key.lstrip("/"))
        return entry.value if entry else None

    def put(self, key: str, value: str) -> None:
        """See ``Dcs.put``."""
        self._store(key.lstrip("/"), value)

    def holders(self) -> Iterator[tuple[float, str | None]]:
        """See ``Dcs.holders``."""
        return iter(self._holders)

    def changed(self) -> None:
        """See ``Dcs.changed``."""
        super().changed()
        minority = (node for node in self.nodes if node not in self.majority)
        self._stale_entries = {node: self._stale_entries.get(node, dict(self._entries)) for node in minority}

    # Forwarding

    def _at_agent(self, request: _Request) -> Reply:
        agent = request.agent
        if agent in self.nodes:
            return self._at_server(agent, request)
        servers = [node for node in self.nodes if node not in self.failed and agent not in self.failed]
        if not servers:
            return _error("No known Consul servers")
        if self._preferred_servers.get(agent) not in servers:
            self._preferred_servers[agent] = self.scheduler.random.choice(servers)
        server = self._preferred_servers[agent]
        try:
            return self._forward(agent, server, partial(self._at_server, server, request))
        except OSError as error:
            if self._preferred_servers[agent] == server:
                self._preferred_servers[agent] = servers[servers.index(server) - 1]
            return _error(f"rpc error making call: {error}")

    def _at_server(self, server: str, request: _Request) -> Reply:
        if "stale" in request.query:
            return self._answer_get(request, server)
        deadline = self.scheduler.now + HOLD_SECONDS
        while not self._knows_leader(server):
            if self.scheduler.now >= deadline:
                return _error("No cluster leader")
            self.scheduler.sleep(0.2)
        if server == self.leader:
            return self._at_leader(request)
        try:
            return self._forward(server, self.leader, partial(self._at_server, self.leader, request))
        except OSError as error:
            return _error(f"rpc error making call: {error}")

    def _knows_leader(self, server: str) -> bool:
        """Return whether a server believes that there is a leader; a follower does until its heartbeat times out."""
        if self.leader_lost_at is None:
            return server in self.majority or (server not in self.failed and self.network.connects(server, self.leader))
        return server != self.leader and self.scheduler.now < self.leader_lost_at + RAFT_TIMEOUT_SECONDS

    def _forward(self, source: str, server: str, answer: Callable[[], Reply]) -> Reply:
        process = self.processes[server]
        reply = self.network.request(source, process, server, answer, DIAL_SECONDS, KEEPALIVE_SECONDS, connected=True)
        # Because of this prefix, Patroni recognises "invalid session" only if its own agent is the leader.
        return _error(f"rpc error making call: {reply.data.decode()}") if reply.status == 500 else reply

    def _at_leader(self, request: _Request) -> Reply:
        if request.path == "/v1/session/create":
            return self._create_session(request)
        if request.path.startswith("/v1/session/renew/"):
            return self._renew_session(request.path.rpartition("/")[2])
        return self._answer_get(request, self.leader) if request.method == "GET" else self._write(request)

    # Keys

    def _answer_get(self, request: _Request, server: str) -> Reply:
        """Return a key or a prefix. A blocking query waits until the index exceeds the one that the client has."""
        path, query = request.path.removeprefix("/v1/kv/"), request.query
        deadline = self.scheduler.now
        if "index" in query:
            deadline += _seconds(query["wait"]) * (1 + self.scheduler.random.uniform(0, WAIT_JITTER))
        while True:
            entries = self._stale_entries.get(server, self._entries)
            keys = [key for key in sorted(entries) if key == path or ("recurse" in query and key.startswith(path))]
            index = max((entries[key].index for key in keys), default=self._index)
            if index > int(query.get("index", 0)) or not self._next_change.wait(deadline - self.scheduler.now):
                break
        items = [
            {
                "Key": key,
                "Value": base64.b64encode(entries[key].value.encode()).decode(),
                "ModifyIndex": entries[key].index,
                "Session": entries[key].session,
            }
            for key in keys
        ]
        return Reply(json.dumps(items).encode(), 200 if items else 404, {"X-Consul-Index": str(index)})

    def _write(self, request: _Request) -> Reply:
        key, session = request.path.removeprefix("/v1/kv/"), request.query.get("acquire")
        entry = self._entries.get(key)
        if session and session not in self._sessions:
            return _error(f'invalid session "{session}"')
        if "cas" in request.query and int(request.query["cas"]) != (entry.index if entry else 0):
            return _json(request.method == "DELETE" and entry is None)
        if session and not self._may_acquire(key, request.body, session):
            return _json(False)
        self._store(key, None if request.method == "DELETE" else request.body, session)
        return _json(True)

    def _may_acquire(self, key: str, value: str, session: str) -> bool:
        if entry := self._entries.get(key):
            return entry.session in (None, session)
        is_reserved = self.reserved is not None and self.reserved[0] == f"/{key}" and self.reserved[1] != value
        return not is_reserved and self.scheduler.now >= self._lock_delays.get(key, 0)

    def _store(self, key: str, value: str | None, session: str | None = None) -> None:
        """Write a key, or delete it if the value is None. A write without a session leaves the key's lock as it is."""
        self._index += 1
        entry = self._entries.pop(key, None)
        if value is not None:
            self._entries[key] = _Entry(value, self._index, session or (entry.session if entry else None))
        if f"/{key}" == f"{KEY_PREFIX}leader":
            self._holders.append((self.scheduler.now, value))
        self._next_change.set()
        self._next_change = Event(self.scheduler)

    # Sessions

    def _create_session(self, request: _Request) -> Reply:
        body, name = json.loads(request.body), f"{self.scheduler.random.getrandbits(64):x}"
        self._sessions[name] = _Session(
            request.agent, _seconds(body["ttl"]), _seconds(body["lockdelay"]), body["checks"]
        )
        self._restart_ttl(name)
        return _json({"ID": name})

    def _renew_session(self, name: str) -> Reply:
        if name not in self._sessions:
            return Reply(f"Session id '{name}' not found".encode(), 404)
        self._restart_ttl(name)
        return _json([{"ID": name}])

    def _restart_ttl(self, name: str) -> None:
        def expire() -> None:
            if self.leader_lost_at is None:
                self._invalidate(name)
            elif self._leader_process.frozen or self.scheduler.now < self.leader_lost_at + LEADER_LEASE_SECONDS:
                self._overdue_sessions.append(name)

        self._set_timer("session", name, TTL_MULTIPLIER * self._sessions[name].ttl_seconds, expire)

    def _invalidate(self, name: str) -> None:
        """End a session, and delete its keys: Patroni creates it with the behavior ``delete``."""
        session = self._sessions.pop(name)
        self._timers.pop(("session", name), None)
        for key in [key for key, entry in self._entries.items() if entry.session == name]:
            self._lock_delays[key] = self.scheduler.now + session.lock_delay_seconds
            self._store(key, None)

    def _on_leader_resumed(self) -> None:
        while self._overdue_sessions:
            self._invalidate(self._overdue_sessions.pop())

    def _on_new_leader(self) -> None:
        self._overdue_sessions.clear()
        for name in self._sessions:  # only the old leader knew when they were last renewed
            self._restart_ttl(name)

    def _on_agent_lost(self, node: str, is_deregistered: bool) -> None:
        for name, session in list(self._sessions.items()):
            if session.node == node and (is_deregistered or "serfHealth" in session.checks):
                self._invalidate(name)


class _Http:
    """A stub for ``urllib3.PoolManager``, as Patroni's Consul client uses it."""

    def __init__(self, consul: SimulatedConsul, member: str) -> None:
        self._consul, self._member = consul, member

    def request(self, method: str, url: str, body: str, timeout: float, **_: Any) -> Reply:
        consul, address = self._consul, urlparse(url)
        agent = consul.network.names[address.hostname or ""]
        answer = partial(consul._at_agent, _Request(agent, method, address.path, dict(parse_qsl(address.query)), body))
        try:
            return consul.network.request(self._member, consul.processes[agent], agent, answer, timeout, timeout)
        except OSError as error:
            raise urllib3.exceptions.HTTPError(str(error)) from error


def _seconds(duration: str) -> float:
    return float(duration.removesuffix("s"))


def _json(value: Any) -> Reply:
    return Reply(json.dumps(value).encode())


def _error(message: str) -> Reply:
    return Reply(message.encode(), 500)
