"""An etcd of several nodes, as Patroni's own client speaks with it: the JSON gateway, leases and watches.

One history for all. A node outside the majority keeps the state that it had, answers serializable reads from it, and
lets everything else wait, as etcd does.
"""

from __future__ import annotations

import base64
import copy
import json
from collections import deque
from collections.abc import Callable, Generator, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlparse

import urllib3

from labhelpers.simulation.engine.network import Network
from labhelpers.simulation.engine.scheduler import Event, Process, Scheduler

ELECTION_SECONDS = (1.0, 2.2)
"""etcd's election timeout is 1 s; a candidate waits up to twice as long
(https://etcd.io/docs/v3.5/tuning/#time-parameters)."""
LEASES_EVERY_SECONDS = 0.5
"""How often etcd's leader looks for leases that have ended (server/lease/lessor.go)."""
FIRST_TERM = 2
WATCH_SECONDS = 0.002
"""From a change to the one who watches."""


def _bytes(text: str) -> bytes:
    return base64.b64decode(text)


def decoded(text: str) -> str:
    """A key or a value, as it was before it became part of JSON."""
    return _bytes(text).decode()


def _text(value: bytes) -> str:
    return base64.b64encode(value).decode()


@dataclass
class _State:
    revision: int = 1
    keys: dict[bytes, dict[str, Any]] = field(default_factory=dict)
    leases: dict[str, tuple[int, float]] = field(default_factory=dict)
    """By id: the ttl in seconds, and the time at which it ends."""


class SimulatedEtcd:
    """The cluster. ``processes``: by node. ``name``: how a node calls itself."""

    def __init__(
        self, kernel: Scheduler, network: Network, nodes: Sequence[str], leader: str, name: Callable[[str], str]
    ) -> None:
        self.kernel, self.network, self.nodes = kernel, network, tuple(nodes)
        self.processes = {node: Process(kernel, node) for node in nodes}
        self.leader, self._name = leader, name
        self.majority = frozenset(nodes)
        self.reserved: tuple[str, str] | None = None
        """A key, and the only value with which it may be created. This decides a race that is already over."""
        self.events: list[tuple[float, dict[str, Any]]] = []
        """Each change of a key, and when it was."""
        self._forgotten = 0
        """So many of them are from before etcd lost its data."""
        self._state = _State()
        self._term = FIRST_TERM + 5  # it has seen some elections
        self._stale: dict[str, _State] = {}
        self._streams: list[WatchStream] = []
        self._leads_from = 0.0
        self._end_leases()

    # The cluster

    def boot(self, node: str) -> None:
        """Its machine has its power again."""
        self.processes[node] = Process(self.kernel, node)

    def found_again(self) -> None:
        """All nodes start again without their data. The cluster's id stays, because it comes from their addresses."""
        for stream in list(self._streams):
            stream.shutdown()
        for key in list(self._state.keys):
            self._delete(key)
        self._state, self._term, self._forgotten = _State(), FIRST_TERM, len(self.events)
        self._elect()

    def changed(self) -> None:
        """To be called after each fault: who is still in the majority, and who is its leader?"""
        alive = [node for node in self.nodes if self.processes[node].runs and node not in self.network.off]
        groups = [frozenset(b for b in alive if self.network.hears(a, b)) for a in alive]
        majority = max((group for group in groups if 2 * len(group) > len(self.nodes)), key=len, default=frozenset())
        for node in self.nodes:
            if node in self.majority and node not in majority:
                self._stale[node] = copy.deepcopy(self._state)
            elif node in majority:
                self._stale.pop(node, None)
        self.majority = majority
        for stream in self._streams:
            stream.deliver()
        if majority and self.leader not in majority:
            self.leader = self.kernel.random.choice(sorted(majority))
            self._term += 1
            self._elect()
            for name, (ttl, _) in self._state.leases.items():  # a new leader renews all leases
                self._state.leases[name] = ttl, self._leads_from + ttl + 1
        elif majority and not self._serves:
            self._elect()

    def _elect(self) -> None:
        self._leads_from = self.kernel.now + self.kernel.random.uniform(*ELECTION_SECONDS)

    @property
    def _serves(self) -> bool:
        return bool(self.majority) and self.kernel.now >= self._leads_from

    def _end_leases(self) -> None:
        if self._serves:
            for name, (_, ends) in list(self._state.leases.items()):
                if ends <= self.kernel.now:
                    del self._state.leases[name]
                    for key in [key for key, kv in self._state.keys.items() if kv.get("lease") == name]:
                        self._delete(key)
        self.kernel.later(LEASES_EVERY_SECONDS, self._end_leases)

    # Keys, for the simulation itself

    def get(self, key: str) -> str | None:
        """The value that the majority has."""
        kv = self._state.keys.get(key.encode())
        return decoded(kv["value"]) if kv else None

    def put(self, key: str, value: str) -> None:
        self._kv_put({"key": _text(key.encode()), "value": _text(value.encode())})

    # Requests

    def answer(self, node: str, path: str, body: dict[str, Any]) -> dict[str, Any]:
        """What the node answers; it waits where etcd does. Raises :class:`EtcdRequestError`."""
        call = path.split("/", 2)[-1]
        if path == "/version":
            return {"etcdserver": "3.5.16", "etcdcluster": "3.5.0"}
        if call == "cluster/member/list":
            return self._reply(members=[{"clientURLs": [f"http://{self._name(each)}:2379"]} for each in self.nodes])
        if call == "kv/range" and body.get("serializable") and node not in self.majority:
            return self._range(self._stale.get(node, self._state), body)
        while not (node in self.majority and self._serves):
            self.kernel.sleep(0.1)
        return getattr(self, "_" + call.replace("/", "_"))(body)

    def _reply(self, **more: Any) -> dict[str, Any]:
        header = {"cluster_id": "1", "revision": str(self._state.revision), "raft_term": str(self._term)}
        return {"header": header, **more}

    def _range(self, state: _State, body: dict[str, Any]) -> dict[str, Any]:
        first, last = _bytes(body["key"]), _bytes(body.get("range_end", ""))
        found = [kv for key, kv in sorted(state.keys.items()) if (first <= key < last if last else key == first)]
        reply = self._reply(kvs=[dict(kv) for kv in found])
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
        revision, old = str(self._state.revision), self._state.keys.get(key)
        kv = {
            "key": body["key"], "value": body["value"], "mod_revision": revision,
            "create_revision": old["create_revision"] if old else revision,
        }  # fmt: skip
        if lease:
            kv["lease"] = lease
        self._state.keys[key] = kv
        self._publish({"kv": dict(kv)})
        return self._reply()

    def _kv_deleterange(self, body: dict[str, Any]) -> dict[str, Any]:
        found = [_bytes(kv["key"]) for kv in self._range(self._state, body)["kvs"]]
        for key in found:
            self._delete(key)
        return self._reply(deleted=str(len(found)))

    def _delete(self, key: bytes) -> None:
        del self._state.keys[key]
        self._state.revision += 1
        self._publish({"type": "DELETE", "kv": {"key": _text(key), "mod_revision": str(self._state.revision)}})

    def _kv_txn(self, body: dict[str, Any]) -> dict[str, Any]:
        good = all(self._holds(compare) for compare in body["compare"]) and not self._is_reserved(body)
        answers = [self._operation(each) for each in body.get("success" if good else "failure", ())]
        return self._reply(succeeded=good, responses=answers) if good else self._reply(responses=answers)

    def _is_reserved(self, body: dict[str, Any]) -> bool:
        """For somebody else than the one who makes this request."""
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
        name = str(self.kernel.random.randrange(1, 10**18))
        self._state.leases[name] = int(body["TTL"]), self.kernel.now + int(body["TTL"])
        return self._reply(ID=name, TTL=str(body["TTL"]))

    def _lease_keepalive(self, body: dict[str, Any]) -> dict[str, Any]:
        ttl, ends = self._state.leases.get(body["ID"], (0, 0.0))
        if ends <= self.kernel.now:  # also if it has ended and is still listed
            return {"result": {"ID": body["ID"]}}
        self._state.leases[body["ID"]] = ttl, self.kernel.now + ttl
        return {"result": {"ID": body["ID"], "TTL": str(ttl)}}

    # Watches

    def _publish(self, event: dict[str, Any]) -> None:
        self.events.append((self.kernel.now, event))
        for stream in self._streams:
            stream.send(event)

    def watch(self, client: str, node: str, since: int) -> WatchStream:
        """All changes from that revision on."""
        stream = WatchStream(self, client, node)
        self._streams.append(stream)
        for _, event in self.events[self._forgotten :]:
            if int(event["kv"]["mod_revision"]) >= since:
                stream.send(event)
        return stream

    def forget(self, stream: WatchStream) -> None:
        if stream in self._streams:
            self._streams.remove(stream)


class EtcdRequestError(Exception):
    """etcd says no: the HTTP status and the answer."""

    def __init__(self, status: int, body: dict[str, Any]) -> None:
        super().__init__(body)
        self.status, self.body = status, body


@dataclass
class Reply:
    """An HTTP answer, as far as Patroni reads it."""

    data: bytes
    status: int = 200
    headers: dict[str, str] = field(default_factory=dict)


class WatchStream(urllib3.response.HTTPResponse):
    """The answer to a watch: chunks without end."""

    def __init__(self, etcd: SimulatedEtcd, client: str, node: str) -> None:
        self._etcd, self._client, self._node = etcd, client, node
        self._sent: list[bytes] = []
        self._chunks: deque[bytes] = deque()
        self._news = Event(etcd.kernel)
        self._broken = False

    def send(self, event: dict[str, Any]) -> None:
        self._sent.append(json.dumps({"result": self._etcd._reply(events=[event])}).encode())
        self.deliver()

    def deliver(self) -> None:
        """TCP holds back what does not arrive, and the node what it does not know yet."""
        if self._sent and self._node in self._etcd.majority and self._etcd.network.arrives(self._node, self._client):
            self._chunks += self._sent
            self._sent.clear()
            self._etcd.kernel.later(WATCH_SECONDS, self._news.set)

    def read_chunked(self, *_: Any, **__: Any) -> Generator[bytes, None, None]:
        while True:
            while self._chunks:
                yield self._chunks.popleft()
            self._news.clear()
            self._news.wait()
            if self._broken:
                raise TimeoutError("closed")

    # What KVCache.kill_stream() uses

    connection = property(lambda self: self)
    sock = property(lambda self: self)

    def shutdown(self, *_: Any) -> None:
        self._broken = True
        self._etcd.forget(self)
        self._news.set()

    def close(self) -> None:
        """Nothing is open."""

    release_conn = close


class Http:
    """``urllib3.PoolManager``, as Patroni's etcd client uses it from that node."""

    def __init__(self, etcd: SimulatedEtcd, node: str) -> None:
        self.etcd, self.node = etcd, node
        self.connection_pool_kw: dict[str, Any] = {}
        self._connected: set[str] = set()

    def clear(self) -> None:
        self._connected.clear()

    def urlopen(self, method: str, url: str, body: str = "{}", timeout: Any = None, retries: int = 0, **_: Any) -> Any:
        """Raises ``urllib3.exceptions.HTTPError`` after all retries."""
        address = urlparse(url)
        node, path = self.etcd.network.names[address.hostname or ""], address.path
        connect, total = _seconds(timeout)
        if path.endswith("/watch"):
            total = connect
        for left in reversed(range(retries + 1)):
            try:
                return self._once(node, path, json.loads(body or "{}"), connect, total)
            except OSError as error:
                if not left:
                    raise urllib3.exceptions.HTTPError(str(error)) from error
        raise AssertionError(retries)

    request = urlopen

    def _once(self, node: str, path: str, body: dict[str, Any], connect: float, total: float) -> WatchStream | Reply:
        etcd = self.etcd

        def answer() -> WatchStream | Reply:
            if path.endswith("/watch"):
                return etcd.watch(self.node, node, int(body["create_request"]["start_revision"]))
            return Reply(json.dumps(etcd.answer(node, path, body)).encode())

        try:
            reply = etcd.network.request(
                self.node, etcd.processes[node], node, answer, connect, total, node in self._connected
            )
        except EtcdRequestError as refusal:
            reply = Reply(json.dumps(refusal.body).encode(), refusal.status)
        self._connected.add(node)
        return reply


def _seconds(timeout: Any) -> tuple[float, float]:
    """For the connection, and for everything."""
    if not isinstance(timeout, urllib3.Timeout):
        return float(timeout), float(timeout)
    connect: Any = timeout._connect  # for a watch, Patroni puts a time-out into a time-out
    if isinstance(connect, urllib3.Timeout):
        connect = connect.total
    total: Any = timeout.total
    return float(connect), float(total or connect)
