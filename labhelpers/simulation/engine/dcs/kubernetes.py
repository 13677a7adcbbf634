"""A simulated Kubernetes API, as Patroni's client sees it: Pods, ConfigMaps or Endpoints, and watches.

Each server is a control plane node with an API server and an etcd member. Nothing expires in Kubernetes: each Patroni
counts ``ttl`` itself, from the last change of the leader object that its watch has delivered. A write that names
another ``resourceVersion`` than the current one is rejected with 409 Conflict.
"""

from __future__ import annotations

import itertools
import json
import math
from collections.abc import Callable, Generator, Iterator
from functools import partial
from typing import Any
from urllib.parse import urlparse

import urllib3

from labhelpers.simulation.engine.dcs.base import KEY_PREFIX, SCOPE, Dcs
from labhelpers.simulation.engine.dcs.etcd import ELECTION_SECONDS, WATCH_SECONDS, Reply, timeout_seconds
from labhelpers.simulation.engine.network import Network, host, response_waiter
from labhelpers.simulation.engine.scheduler import Event, Scheduler
from labhelpers.simulation.engine.stdlib_stubs import current_process
from labhelpers.simulation.model import SimulatedCluster

SERVICE = "kubernetes.default.svc"
"""The Service in front of the API servers. kube-proxy sends each new connection to a random one of its endpoints."""
RECONCILE_SECONDS = 10.0
"""The interval at which an API server renews its lease and updates the endpoints (pkg/controlplane/instance.go)."""
ENDPOINT_LEASE_SECONDS = 15.0
"""The time after which an API server that does not renew its lease is removed from the endpoints."""

_Object = dict[str, Any]


class SimulatedKubernetes(Dcs):
    """A Kubernetes control plane, with one namespace that holds only this cluster's objects.

    Args:
        cluster: The control plane nodes, the members and their ``kubernetes`` settings.
    """

    stubs = (
        ("dcs.kubernetes.K8sConfig.load_incluster_config", lambda *_, **__: None),
        ("dcs.kubernetes.K8sConfig.server", f"https://{SERVICE}:443"),
        ("dcs.kubernetes.Kubernetes._isotime", staticmethod(lambda: repr(current_process().scheduler.now))),
    )

    def __init__(self, scheduler: Scheduler, network: Network, cluster: SimulatedCluster, leader: str) -> None:
        super().__init__(scheduler, network, cluster.etcd, leader)
        self._settings = cluster.dcs
        self._resource = "endpoints" if cluster.dcs.use_endpoints else "configmaps"
        self._leader_name = SCOPE if cluster.dcs.use_endpoints else f"{SCOPE}-leader"
        self._objects: dict[str, dict[str, _Object]] = {"pods": {}, "services": {}, self._resource: {}}
        self._history: list[tuple[str, _Object]] = []
        """The resource and the new state for each write. Its position, from 1, is its ``resourceVersion``."""
        self._renewals: list[tuple[float, str | None, float]] = []
        """The time, the holder and the time of expiry for each change of the leader record."""
        self._watches: list[_Watch] = []
        self._leads_from = 0.0
        self._endpoints = list(self.nodes)
        self._leases = dict.fromkeys(self.nodes, scheduler.now + ENDPOINT_LEASE_SECONDS)
        for node in self.nodes:
            scheduler.later(scheduler.random.uniform(0, RECONCILE_SECONDS), partial(self._reconcile, node))
        for name in cluster.members:
            self._store("pods", name, {"kind": "Pod", "spec": {"hostname": name}, "metadata": {"labels": {}}})

    def patroni_section(self, member: str) -> dict[str, Any]:
        """See ``Dcs.patroni_section``."""
        section = {
            "labels": {},
            "pod_ip": host(member),
            "use_endpoints": self._settings.use_endpoints,
            "bypass_api_service": self._settings.bypass_api_service,
        }
        return {"kubernetes": section}

    def http_client(self, member: str) -> _Http:
        """See ``Dcs.http_client``."""
        return _Http(self, member)

    # The control plane

    def changed(self) -> None:
        """See ``Dcs.changed``."""
        had_quorum, self.majority = bool(self.majority), self._quorum(self.nodes)
        if len(self.nodes) > 1 and self.majority and not (had_quorum and self.leader in self.majority):
            self.leader = self.scheduler.random.choice(sorted(self.majority))
            self._leads_from = self.scheduler.now + self.scheduler.random.uniform(*ELECTION_SECONDS)
            # A new leader of etcd renews all leases.
            self._leases = dict.fromkeys(self._endpoints, self._leads_from + ENDPOINT_LEASE_SECONDS)
        for watch in self._watches:
            watch.wake()

    def _serves(self, node: str) -> bool:
        return node in self.majority and self.scheduler.now >= self._leads_from

    def _reconcile(self, node: str) -> None:
        if self._serves(node):
            self._leases[node] = self.scheduler.now + ENDPOINT_LEASE_SECONDS
            self._endpoints = [name for name, expires_at in self._leases.items() if expires_at > self.scheduler.now]
        self.scheduler.later(RECONCILE_SECONDS, partial(self._reconcile, node))

    # Patroni's keys, for the simulation itself

    def get(self, key: str) -> str | None:
        """See ``Dcs.get``. The leader key counts as deleted when it has not been renewed for ``ttl``."""
        name = key.removeprefix(KEY_PREFIX)
        if name == "leader":
            _, holder, expires_at = self._renewals[-1] if self._renewals else (0, None, 0)
            return holder if self.scheduler.now <= expires_at else None
        resource, object_name, annotation = self._location(name)
        annotations = _annotations(self._objects[resource].get(object_name, {}))
        return annotations.get(annotation) if annotation else json.dumps(annotations) if annotations else None

    def put(self, key: str, value: str) -> None:
        """See ``Dcs.put``."""
        resource, name, annotation = self._location(key.removeprefix(KEY_PREFIX))
        patch = {"metadata": {"annotations": {annotation: value} if annotation else json.loads(value)}}
        self._store(resource, name, _merged(self._objects[resource].get(name, {}), patch))

    def _location(self, key: str) -> tuple[str, str, str | None]:
        """Return the resource, the object and the annotation that hold a key; None if each field has its own."""
        if key.startswith("members/"):
            return "pods", key.removeprefix("members/"), "status"
        if key in ("sync", "failover"):
            return self._resource, f"{SCOPE}-{key}", None
        return self._resource, f"{SCOPE}-config", key

    def holders(self) -> Iterator[tuple[float, str | None]]:
        """See ``Dcs.holders``."""
        previous_holder = None
        end = (self.scheduler.now, None, math.inf)
        for (at, holder, expires_at), (next_at, _, _) in itertools.pairwise([*self._renewals, end]):
            if holder != previous_holder:
                yield at, (previous_holder := holder)
            if holder and expires_at < next_at:
                yield expires_at, (previous_holder := None)

    # Requests

    def _answer(self, method: str, path: str, body: _Object) -> Reply:
        """Handle a request other than a watch."""
        resource, _, name = path.partition("/")
        if path == "endpoints/kubernetes":
            addresses = [{"ip": host(server)} for server in self._endpoints]
            ports = [{"name": "https", "port": 6443, "protocol": "TCP"}]
            return _json({"subsets": [{"addresses": addresses, "ports": ports}]})
        objects = self._objects[resource]
        if method == "POST":
            name = body["metadata"]["name"]
            is_conflict = name in objects or self._is_reserved(name, body)
            return _failure(409, "AlreadyExists") if is_conflict else _json(self._store(resource, name, body))
        if not name:
            return _json({"metadata": {"resourceVersion": str(len(self._history))}, "items": list(objects.values())})
        if name not in objects:
            return _failure(404, "NotFound")
        patched_object = _merged(objects[name], body)
        if _version(patched_object) != _version(objects[name]) or self._is_reserved(name, body):
            return _failure(409, "Conflict")
        return _json(objects[name] if patched_object == objects[name] else self._store(resource, name, patched_object))

    def _is_reserved(self, name: str, body: _Object) -> bool:
        """Return whether a write would give the leader key to another member than the one for which it is reserved."""
        if self.reserved is None or name != self._leader_name:
            return False
        return _annotations(body).get("leader") not in (None, self.reserved[1], self.get(self.reserved[0]))

    def _store(self, resource: str, name: str, new_object: _Object) -> _Object:
        old_record, record = _annotations(self._objects[resource].get(name, {})), _annotations(new_object)
        is_leader_object = (resource, name) == (self._resource, self._leader_name)
        if is_leader_object and any(old_record.get(field) != record.get(field) for field in ("leader", "renewTime")):
            now = self.scheduler.now
            self._renewals.append((now, record.get("leader"), now + int(record["ttl"])))
        metadata = {"name": name, "resourceVersion": str(len(self._history) + 1)}
        self._objects[resource][name] = stored_object = _merged(new_object, {"metadata": metadata})
        self._history.append((resource, stored_object))
        for watch in self._watches:
            if watch.resource == resource:
                watch.wake()
        return stored_object


class _Watch(urllib3.response.HTTPResponse):
    """The response to a watch: an endless stream of the changes after a ``resourceVersion``."""

    def __init__(self, kubernetes: SimulatedKubernetes, member: str, node: str, resource: str, version: int) -> None:
        self.status, self.resource = 200, resource
        self._kubernetes = kubernetes
        self._member = member
        self._node = node
        self._version = version
        self._server = kubernetes.processes[node]
        self._wakeup = Event(kubernetes.scheduler)
        self._is_closed = False
        self.wait: Callable[..., bool] = Event.wait
        kubernetes._watches.append(self)

    def wake(self) -> None:
        self._kubernetes.scheduler.later(WATCH_SECONDS, self._wakeup.set)

    def read_chunked(self, *_: Any, **__: Any) -> Generator[bytes]:
        """Yield the changes. A server that is frozen or has no quorum sends none, but keeps the connection open."""
        kubernetes, scheduler = self._kubernetes, self._kubernetes.scheduler
        received_at, deadline = scheduler.now, math.inf
        while not self._is_closed:
            self._wakeup.clear()
            if not kubernetes.network.connects(self._member, self._node):
                deadline = min(deadline, _keepalive_deadline(received_at, scheduler.now))
            elif self._server.dead:
                break
            else:
                deadline = math.inf
                while self._node in kubernetes.majority and self._version < len(kubernetes._history):
                    resource, new_object = kubernetes._history[self._version]
                    self._version += 1
                    if resource == self.resource:
                        received_at = scheduler.now
                        yield json.dumps({"type": "MODIFIED", "object": new_object}).encode()
            if not self.wait(self._wakeup, None if deadline == math.inf else deadline - scheduler.now):
                break
        raise urllib3.exceptions.ProtocolError("Connection broken")

    # What ObjectCache.kill_stream() uses before Patroni 4.1.6

    connection = property(lambda self: self)
    sock = property(lambda self: self)

    def shutdown(self, *_: Any) -> None:
        if not self._is_closed:
            self._is_closed = True
            self._kubernetes._watches.remove(self)
            self._wakeup.set()

    close = release_conn = shutdown

    def __del__(self) -> None:
        """Do nothing: a finished run needs no clean-up."""


def _keepalive_deadline(received_at: float, unreachable_at: float) -> float:
    """Return when TCP gives up a silent connection, with the options of ``CoreV1ApiProxy.configure_timeouts``."""
    node = current_process().context["node"]
    if node.api is None:  # Patroni is still starting
        return unreachable_at
    config = node.api.patroni.config
    idle_seconds = config["loop_wait"] + config["retry_timeout"]
    return unreachable_at - (unreachable_at - received_at) % idle_seconds + config["ttl"]


class _Http:
    """A stub for ``urllib3.PoolManager``, as Patroni's Kubernetes client uses it."""

    def __init__(self, kubernetes: SimulatedKubernetes, member: str) -> None:
        self._kubernetes, self._member = kubernetes, member
        self.connection_pool_kw: dict[str, Any] = {}
        self._idle_connections: dict[str, list[str]] = {}
        """The API server at the other end of each open connection, by the host name in the URL."""

    def clear(self) -> None:
        self._idle_connections.clear()

    def request(self, method: str, url: str, retries: int, **options: Any) -> Reply | _Watch:
        """Send a request. As in urllib3, only a GET is retried after the connection was made."""
        while True:
            try:
                return self._send(method, url, **options)
            except OSError as error:
                retries -= 1
                if retries < 0 or (method != "GET" and str(error) == "no answer"):
                    raise urllib3.exceptions.HTTPError(str(error)) from error

    def _send(
        self, method: str, url: str, timeout: Any, fields: Any = None, body: str | None = None, **_: Any
    ) -> Reply | _Watch:
        kubernetes = self._kubernetes
        network = self._kubernetes.network
        address = urlparse(url)
        host_name, path = address.hostname or "", address.path.removeprefix("/api/v1/namespaces/default/")
        pool = self._idle_connections.setdefault(host_name, [])
        if is_connected := bool(pool):
            node = pool.pop()
        else:
            node = kubernetes.scheduler.random.choice(kubernetes._endpoints) if host_name == SERVICE else ""
            node = node or network.names[host_name]
        server, (connect, total) = kubernetes.processes[node], timeout_seconds(timeout)
        if server.frozen and not is_connected:  # the TLS handshake has the connect timeout
            total = min(connect, total)

        deadline = kubernetes.scheduler.now + total

        def answer() -> Reply | _Watch:
            while not kubernetes._serves(node) and kubernetes.scheduler.now < deadline:
                kubernetes.scheduler.sleep(0.1)
            if kubernetes.scheduler.now >= deadline:  # the API server cancels a request whose client has gone
                raise TimeoutError("no answer")
            if fields and fields.get("watch"):
                return _Watch(kubernetes, self._member, node, path, int(fields["resourceVersion"]))
            return kubernetes._answer(method, path, json.loads(body or "{}"))

        reply = network.request(self._member, server, node, answer, connect, total, is_connected)
        if isinstance(reply, Reply):
            pool.append(node)
        else:
            reply.wait = response_waiter()
        return reply


def _annotations(kubernetes_object: _Object) -> dict[str, str]:
    return kubernetes_object.get("metadata", {}).get("annotations", {})


def _version(kubernetes_object: _Object) -> str:
    return kubernetes_object["metadata"]["resourceVersion"]


def _merged(original: _Object, patch: _Object) -> _Object:
    """Return a copy with a merge patch applied: mappings are merged, and null deletes a field."""
    merged = dict(original)
    for name, value in patch.items():
        if value is None:
            merged.pop(name, None)
        else:
            merged[name] = _merged(original.get(name, {}), value) if isinstance(value, dict) else value
    return merged


def _json(value: _Object) -> Reply:
    return Reply(json.dumps(value).encode())


def _failure(status: int, reason: str) -> Reply:
    return Reply(json.dumps({"kind": "Status", "reason": reason, "code": status}).encode(), status, reason=reason)
