"""A simulated etcd cluster, as Patroni's client sees it: the JSON gateway, leases and watches.

All nodes share one history. As in etcd, a node outside the majority keeps its last state, serves serializable reads
from it, and lets all other requests time out.
"""

from __future__ import annotations

import base64
import binascii
import copy
import json
from collections import deque
from collections.abc import Callable, Generator, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

import urllib3

from labhelpers.simulation.engine.dcs.base import KEY_PREFIX, Dcs
from labhelpers.simulation.engine.network import Network, host, response_waiter
from labhelpers.simulation.engine.scheduler import Event, Scheduler

ELECTION_SECONDS = (1.0, 2.2)
"""The range of the time for an election.

etcd's election timeout is 1 s; a candidate waits up to twice as long
(https://etcd.io/docs/v3.5/tuning/#time-parameters).
"""
REQUEST_SECONDS = 6.85
"""The time after which a node gives up a request: 5 s and two election timeouts (server/config/config.go).

It is a little less than 7 s here, because a real client whose own timeout is 7 s sometimes receives the error too.
"""
LEASES_EVERY_SECONDS = 0.5
"""The interval at which etcd's leader looks for expired leases (server/lease/lessor.go)."""
FIRST_TERM = 2
WATCH_SECONDS = 0.002
"""The delay from a change until a watcher receives it."""


def _bytes(text: str) -> bytes:
    return binascii.a2b_base64(text)


def decoded(text: str) -> str:
    """Return a key or a value as plain text."""
    return _bytes(text).decode()


def _text(value: bytes) -> str:
    return base64.b64encode(value).decode()


@dataclass
class _State:
    revision: int = 1
    keys: dict[bytes, dict[str, Any]] = field(default_factory=dict)
    leases: dict[str, tuple[int, float]] = field(default_factory=dict)
    """The TTL in seconds and the expiry time of each lease, by its ID."""


class SimulatedEtcd(Dcs):
    """An etcd cluster.

    Args:
        name: A function that returns the host name that a node advertises.
    """

    def __init__(
        self, scheduler: Scheduler, network: Network, nodes: Sequence[str], leader: str, name: Callable[[str], str]
    ) -> None:
        super().__init__(scheduler, network, nodes, leader)
        self._name = name
        self.events: list[tuple[float, dict[str, Any]]] = []
        """The virtual time and the watch event of each change of a key."""
        self._forgotten = 0
        """The number of events from before etcd lost its data."""
        self._state = _State()
        self._term = FIRST_TERM + 5  # it has seen some elections
        self._stale: dict[str, _State] = {}
        self._streams: list[WatchStream] = []
        self._leads_from = 0.0
        self._end_leases()

    # The cluster

    def patroni_section(self, member: str) -> dict[str, Any]:
        """See ``Dcs.patroni_section``."""
        return {"etcd3": {"hosts": [f"{host(node)}:2379" for node in self.nodes]}}

    def http_client(self, member: str) -> Http:
        """See ``Dcs.http_client``."""
        return Http(self, member)

    def recreate(self) -> None:
        """Restart all nodes without their data. The cluster ID stays, because it is derived from their addresses."""
        for stream in list(self._streams):
            stream.shutdown()
        for key in list(self._state.keys):
            self._delete(key)
        self._state = _State()
        self._term = FIRST_TERM
        self._forgotten = len(self.events)
        self._elect()

    def changed(self) -> None:
        """Recompute the majority, and elect a leader if necessary. Call this after each fault."""
        majority = frozenset() if self.is_leaderless else self._quorum(self.nodes)
        self.leader = "" if self.is_leaderless else self.leader
        for node in self.nodes:
            if node in self.majority and node not in majority:
                self._stale[node] = copy.deepcopy(self._state)
            elif node in majority:
                self._stale.pop(node, None)
        self.majority = majority
        for stream in self._streams:
            stream.deliver()
        if majority and self.leader not in majority:
            self.leader = self.scheduler.random.choice(sorted(majority))
            self._term += 1
            self._elect()
            for name, (ttl, _) in self._state.leases.items():  # a new leader renews all leases
                self._state.leases[name] = ttl, self._leads_from + ttl + 1
        elif majority and not self._serves:
            self._elect()

    def _elect(self) -> None:
        self._leads_from = self.scheduler.now + self.scheduler.random.uniform(*ELECTION_SECONDS)

    @property
    def _serves(self) -> bool:
        return bool(self.majority) and self.scheduler.now >= self._leads_from

    def _end_leases(self) -> None:
        if self._serves:
            for name, (_, expires_at) in list(self._state.leases.items()):
                if expires_at <= self.scheduler.now:
                    del self._state.leases[name]
                    for key in [key for key, kv in self._state.keys.items() if kv.get("lease") == name]:
                        self._delete(key)
        self.scheduler.later(LEASES_EVERY_SECONDS, self._end_leases)

    # Keys, for the simulation itself

    def get(self, key: str) -> str | None:
        """See ``Dcs.get``."""
        kv = self._state.keys.get(key.encode())
        return decoded(kv["value"]) if kv else None

    def put(self, key: str, value: str) -> None:
        """See ``Dcs.put``."""
        self._kv_put({"key": _text(key.encode()), "value": _text(value.encode())})

    def holders(self) -> Iterator[tuple[float, str | None]]:
        """See ``Dcs.holders``."""
        for at, event in self.events:
            if decoded(event["kv"]["key"]) == f"{KEY_PREFIX}leader":
                yield at, decoded(event["kv"]["value"]) if "value" in event["kv"] else None

    # Requests

    def answer(self, node: str, path: str, body: dict[str, Any]) -> dict[str, Any]:
        """Handle a request to the JSON gateway, blocking where etcd would.

        Args:
            path: The URL's path, such as ``/v3/kv/range``.

        Raises:
            EtcdRequestError: etcd rejects the request.
        """
        call = path.split("/", 2)[-1]
        if path == "/version":
            return {"etcdserver": "3.5.16", "etcdcluster": "3.5.0"}
        if call == "cluster/member/list":
            return self._reply(members=[{"clientURLs": [f"http://{self._name(member)}:2379"]} for member in self.nodes])
        if call == "kv/range" and body.get("serializable") and node not in self.majority:
            return self._range(self._stale.get(node, self._state), body)
        if self.is_leaderless:
            raise _unavailable(call, "no leader")
        deadline = self.scheduler.now + REQUEST_SECONDS
        while not (node in self.majority and self._serves):
            if self.scheduler.now >= deadline:
                raise _unavailable(call, "no leader" if call == "lease/keepalive" else "request timed out")
            self.scheduler.sleep(0.1)
        return getattr(self, "_" + call.replace("/", "_"))(body)

    def _reply(self, **fields: Any) -> dict[str, Any]:
        header = {"cluster_id": "1", "revision": str(self._state.revision), "raft_term": str(self._term)}
        return {"header": header, **fields}

    def _range(self, state: _State, body: dict[str, Any]) -> dict[str, Any]:
        first, last = _bytes(body["key"]), _bytes(body.get("range_end", ""))
        matches = [kv for key, kv in sorted(state.keys.items()) if (first <= key < last if last else key == first)]
        reply = self._reply(kvs=[dict(kv) for kv in matches])
        reply["header"]["revision"] = str(state.revision)
        return reply

    def _kv_range(self, body: dict[str, Any]) -> dict[str, Any]:
        return self._range(self._state, body)

    def _kv_put(self, body: dict[str, Any]) -> dict[str, Any]:
        lease = body.get("lease")
        if lease and lease not in self._state.leases:
            raise EtcdRequestError(404, {"error": "etcdserver: requested lease not found", "code": 5})
        key = _bytes(body["key"])
        self._state.revision += 1
        revision = str(self._state.revision)
        created_at = self._state.keys.get(key, {}).get("create_revision", revision)
        kv = {"key": body["key"], "value": body["value"], "mod_revision": revision, "create_revision": created_at}
        if lease:
            kv["lease"] = lease
        self._state.keys[key] = kv
        self._publish({"kv": dict(kv)})
        return self._reply()

    def _kv_deleterange(self, body: dict[str, Any]) -> dict[str, Any]:
        keys = [_bytes(kv["key"]) for kv in self._range(self._state, body)["kvs"]]
        for key in keys:
            self._delete(key)
        return self._reply(deleted=str(len(keys)))

    def _delete(self, key: bytes) -> None:
        del self._state.keys[key]
        self._state.revision += 1
        self._publish({"type": "DELETE", "kv": {"key": _text(key), "mod_revision": str(self._state.revision)}})

    def _kv_txn(self, body: dict[str, Any]) -> dict[str, Any]:
        is_success = all(self._holds(compare) for compare in body["compare"]) and not self._is_reserved(body)
        responses = [self._operation(operation) for operation in body.get("success" if is_success else "failure", ())]
        return self._reply(succeeded=True, responses=responses) if is_success else self._reply(responses=responses)

    def _is_reserved(self, body: dict[str, Any]) -> bool:
        """Return whether a transaction would create the reserved key with another value than the reserved one."""
        if self.reserved is None or body["compare"][0]["target"] != "CREATE":
            return False
        put = body["success"][0].get("request_put", {"key": "", "value": ""})
        key, value = self.reserved
        return _bytes(put["key"]) == key.encode() and _bytes(put["value"]) != value.encode()

    def _operation(self, operation: dict[str, Any]) -> dict[str, Any]:
        [(name, body)] = operation.items()
        call = {"request_put": self._kv_put, "request_delete_range": self._kv_deleterange, "request_txn": self._kv_txn}
        return {name.replace("request", "response"): call[name](body)}

    def _holds(self, compare: dict[str, Any]) -> bool:
        kv = self._state.keys.get(_bytes(compare["key"]), {})
        name = {"VALUE": "value", "CREATE": "create_revision", "MOD": "mod_revision"}[compare["target"]]
        return str(kv.get(name, "0")) == str(compare[name])

    def _lease_grant(self, body: dict[str, Any]) -> dict[str, Any]:
        name = str(self.scheduler.random.randrange(1, 10**18))
        self._state.leases[name] = int(body["TTL"]), self.scheduler.now + int(body["TTL"])
        return self._reply(ID=name, TTL=str(body["TTL"]))

    def _lease_keepalive(self, body: dict[str, Any]) -> dict[str, Any]:
        ttl, expires_at = self._state.leases.get(body["ID"], (0, 0.0))
        if expires_at <= self.scheduler.now:  # also if it has expired and is still listed
            return {"result": {"ID": body["ID"]}}
        self._state.leases[body["ID"]] = ttl, self.scheduler.now + ttl
        return {"result": {"ID": body["ID"], "TTL": str(ttl)}}

    # Watches

    def _publish(self, event: dict[str, Any]) -> None:
        self.events.append((self.scheduler.now, event))
        chunk = self._chunk(event)
        for stream in self._streams:
            stream.send(chunk)

    def _chunk(self, event: dict[str, Any]) -> bytes:
        return json.dumps({"result": self._reply(events=[event])}).encode()

    def watch(self, client: str, node: str, since: int) -> WatchStream:
        """Open a watch on all keys.

        Args:
            since: The first revision to deliver.

        Returns:
            The stream of past and future changes from that revision on.
        """
        stream = WatchStream(self, client, node)
        self._streams.append(stream)
        for _, event in self.events[self._forgotten :]:
            if int(event["kv"]["mod_revision"]) >= since:
                stream.send(self._chunk(event))
        return stream

    def forget(self, stream: WatchStream) -> None:
        """Stop sending changes to a watch.

        Args:
            stream: The watch, which may already be closed.
        """
        if stream in self._streams:
            self._streams.remove(stream)


class EtcdRequestError(Exception):
    """etcd has rejected a request.

    Attributes:
        status: The HTTP status.
        body: The body of the response.
    """

    def __init__(self, status: int, body: dict[str, Any]) -> None:
        super().__init__(body)
        self.status, self.body = status, body


def _unavailable(call: str, reason: str) -> EtcdRequestError:
    """Return the error of a node without quorum, as etcd 3.6 and Debian 13's etcd 3.5 write it.

    A keepalive is a stream, whose error is nested. Older versions of Patroni cannot read that form, and demote at once.
    """
    error = {"code": 14, "message": f"etcdserver: {reason}"}
    return EtcdRequestError(503, {"error": error} if call == "lease/keepalive" else error)


@dataclass
class Reply:
    """An HTTP response, with the attributes that Patroni reads.

    Attributes:
        data: The body.
        status: The HTTP status.
        headers: The headers by name.
        reason: The text after the status.
    """

    data: bytes
    status: int = 200
    headers: dict[str, str] = field(default_factory=dict)
    reason: str = ""


class WatchStream(urllib3.response.HTTPResponse):
    """The response to a watch: an endless stream of chunks.

    Attributes:
        wait: The client's ``response_waiter``.
    """

    def __init__(self, etcd: SimulatedEtcd, client: str, node: str) -> None:
        self.wait: Callable[..., bool] = Event.wait
        self._etcd = etcd
        self._client = client
        self._node = node
        self._sent: list[bytes] = []
        self._chunks: deque[bytes] = deque()
        self._new_chunks = Event(etcd.scheduler)
        self._broken = False

    def send(self, chunk: bytes) -> None:
        """Queue an event, and deliver it if possible."""
        self._sent.append(chunk)
        self.deliver()

    def deliver(self) -> None:
        """Deliver the queued events, unless the etcd node is outside the majority or cannot reach the client."""
        if self._sent and self._node in self._etcd.majority and self._etcd.network.arrives(self._node, self._client):
            self._chunks += self._sent
            self._sent.clear()
            self._etcd.scheduler.later(WATCH_SECONDS, self._new_chunks.set)

    def read_chunked(self, *_: Any, **__: Any) -> Generator[bytes]:
        """Stand in for ``HTTPResponse.read_chunked``."""
        while True:
            while self._chunks:
                yield self._chunks.popleft()
            self._new_chunks.clear()
            self.wait(self._new_chunks)
            if self._broken:
                raise TimeoutError("closed")

    # What KVCache.kill_stream() uses before Patroni 4.1.6

    connection = property(lambda self: self)
    sock = property(lambda self: self)

    def shutdown(self, *_: Any) -> None:
        """Stand in for ``socket.shutdown``."""
        self._broken = True
        self._etcd.forget(self)
        self._new_chunks.set()

    close = release_conn = shutdown

    def __del__(self) -> None:
        """Do nothing: a finished run needs no clean-up."""


class Http:
    """A stub for ``urllib3.PoolManager``, as Patroni's etcd client uses it."""

    def __init__(self, etcd: SimulatedEtcd, node: str) -> None:
        self.etcd, self.node = etcd, node
        self.connection_pool_kw: dict[str, Any] = {}
        self._connected: set[str] = set()

    def clear(self) -> None:
        """Stand in for ``PoolManager.clear``."""
        self._connected.clear()

    def urlopen(self, method: str, url: str, body: str = "{}", timeout: Any = None, retries: int = 0, **_: Any) -> Any:
        """Stand in for ``PoolManager.urlopen``; raise ``urllib3.exceptions.HTTPError`` after the last retry."""
        address = urlsplit(url)
        node, path = self.etcd.network.names[address.hostname or ""], address.path
        connect, total = timeout_seconds(timeout)
        if path.endswith("/watch"):
            total = connect
        for retries_left in reversed(range(retries + 1)):
            try:
                return self._once(node, path, json.loads(body or "{}"), connect, total)
            except OSError as error:
                if not retries_left:
                    raise urllib3.exceptions.HTTPError(str(error)) from error
        raise AssertionError(retries)

    request = urlopen

    def _once(self, node: str, path: str, body: dict[str, Any], connect: float, total: float) -> WatchStream | Reply:
        etcd = self.etcd

        def answer() -> WatchStream | Reply:
            if path.endswith("/watch"):
                return etcd.watch(self.node, node, int(body["create_request"]["start_revision"]))
            try:
                return Reply(json.dumps(etcd.answer(node, path, body)).encode())
            except EtcdRequestError as refusal:
                return Reply(json.dumps(refusal.body).encode(), refusal.status)

        is_connected = node in self._connected
        reply = etcd.network.request(self.node, etcd.processes[node], node, answer, connect, total, is_connected)
        self._connected.add(node)
        if isinstance(reply, WatchStream):
            reply.wait = response_waiter()
        return reply


def timeout_seconds(timeout: Any) -> tuple[float, float]:
    """Return the connect timeout and the total timeout, in seconds.

    Args:
        timeout: A number or a ``urllib3.Timeout``.
    """
    if not isinstance(timeout, urllib3.Timeout):
        return float(timeout), float(timeout)
    connect: Any = timeout._connect  # for a watch, Patroni puts a time-out into a time-out
    if isinstance(connect, urllib3.Timeout):
        connect = connect.total
    total: Any = timeout.total
    return float(connect), float(total or connect)
