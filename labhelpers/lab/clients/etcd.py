"""A client for etcd's v3 JSON gateway (https://etcd.io/docs/v3.5/dev-guide/api_grpc_gateway/).

Keys and values travel in base64, numbers as strings. Every call has a short time limit, because the kernel accepts
connections for a frozen etcd member that never answers.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import httpx2

from labhelpers.common.errors import EtcdRefusedError, EtcdUnreachableError, LabError
from labhelpers.common.i18n import LazyText, in_seconds, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import extended, wait_until
from labhelpers.lab.clients.transport import etcd_service, is_of_tls
from labhelpers.lab.nodes.network import may_send
from labhelpers.lab.nodes.topology import Topology

TIMEOUT = 1.5
"""Seconds for one answer; etcd answers in a millisecond or not at all."""
MAINTENANCE_TIMEOUT = 20.0
"""Seconds to defragment a member's file."""
NOT_READY = (httpx2.codes.SERVICE_UNAVAILABLE, httpx2.codes.GATEWAY_TIMEOUT)
"""The HTTP statuses of an etcd that is starting or holding an election."""
_ALARM = re.compile(r"alarm:(\w+)")
_NO_USER_MESSAGE = "user name is empty"
"""etcd's error message for a client without a user, once authentication is on."""
_DENIED_MESSAGE = "permission denied"
REFUSED_LOGIN = re.compile(f"{_NO_USER_MESSAGE}|{_DENIED_MESSAGE}|invalid auth token")
"""etcd's error messages for a client that lacks a login or a role."""
_IS_LEADER = re.compile(r'^etcd_server_id\{server_id="(\w+)"\} 1$.*^etcd_server_is_leader 1$', re.MULTILINE | re.DOTALL)
"""Matches the metrics of the Raft leader, which are sorted by name."""
_TEST_WRITE_KEY = "/workshop-tries-to-write"
NEEDS_ROOT = LazyText(
    "only etcd's user root may do that. On {node}, type etcdctl --user root auth disable, heal again, and then type "
    "etcdctl auth enable"
)
_STILL_FULL = LazyText(
    "etcd's database is still over its quota, because its current keys fill it. Raise ETCD_QUOTA_BACKEND_BYTES in "
    "/etc/default/etcd on each etcd node and restart its etcd, or delete keys that are not Patroni's"
)


class EtcdTimeoutError(EtcdUnreachableError):
    """An etcd member accepts the connection, but does not answer in time."""


@dataclass(frozen=True, slots=True)
class EtcdMember:
    """A member as the etcd cluster lists it.

    Attributes:
        id: Its id, in hexadecimal.
        name: Its name; empty until the member has started once.
        peer_urls: The URLs at which the other members reach it.
        is_learner: Whether it is a learner, which does not vote.
    """

    id: str
    name: str
    peer_urls: tuple[str, ...]
    is_learner: bool = False


@dataclass(frozen=True, slots=True)
class EtcdStatus:
    """The status of one node's etcd. All ids are hexadecimal.

    Attributes:
        node: The node's name.
        cluster_id: The id of its cluster.
        member_id: Its own id.
        leader_id: The id of the Raft leader, or None if it knows no leader.
        alarms: The etcd alarms of the whole cluster, ``NOSPACE`` and ``CORRUPT``. While one is raised, etcd accepts no
            writes.
    """

    node: str
    cluster_id: str
    member_id: str
    leader_id: str | None
    alarms: tuple[str, ...] = ()

    @property
    def is_leader(self) -> bool:
        """Whether this member is the Raft leader."""
        return self.leader_id == self.member_id


@dataclass(frozen=True, slots=True)
class LeaderKey:
    """Patroni's leader key.

    Attributes:
        holder: The name of the member that holds it.
        lease_id: The id of its lease, in hexadecimal.
    """

    holder: str
    lease_id: str


def _hex(number: str | int) -> str:
    return f"{int(number):x}"


def _key_of(pair: dict[str, str]) -> str:
    return base64.b64decode(pair["key"]).decode(errors="replace")


def encode(text: str) -> str:
    """Encode a key or a value for the gateway.

    Args:
        text: The key or value.

    Returns:
        Its UTF-8 bytes in base64.
    """
    return base64.b64encode(text.encode(errors="surrogatepass")).decode()


def decode(text: str) -> str:
    """Decode a key or a value from the gateway.

    Args:
        text: UTF-8 bytes in base64.

    Returns:
        The key or value.
    """
    return base64.b64decode(text).decode()


def patroni_key(scope: str, name: str) -> str:
    """Return the path of one of Patroni's keys.

    Args:
        scope: The cluster's name.
        name: The key's name, such as ``leader``, ``initialize`` or ``sync``.

    Returns:
        The full path in etcd.
    """
    return f"/postgresql-common/{scope}/{name}"


class Etcd:
    """A client for the etcd nodes of a lab.

    Example::

        lab.etcd.leader()  # 'e1'
        lab.etcd.leader_key().holder  # 'pg-1'

    Args:
        topology: The lab's topology.
        scope: The Patroni cluster whose keys are meant; by default the course's.
    """

    def __init__(self, topology: Topology, scope: str | None = None) -> None:
        self._topology = topology
        self._scope = scope or topology.scope

    @property
    def leader_key_path(self) -> str:
        """The path of this cluster's leader key."""
        return self.patroni_key("leader")

    def patroni_key(self, name: str) -> str:
        """Return the path of one of this cluster's keys.

        Args:
            name: The key's name, such as ``initialize`` or ``sync``.

        Returns:
            The full path in etcd.
        """
        return patroni_key(self._scope, name)

    def members(self, via: str | None = None) -> tuple[EtcdMember, ...]:
        """List the members of the etcd cluster.

        Args:
            via: The node to query; by default the first that answers.

        Returns:
            The members, as that node knows them.

        Raises:
            EtcdUnreachableError: No queried node gives a valid answer.
        """
        answer = self._ask_any("cluster/member/list", {}, via)
        return tuple(
            EtcdMember(
                _hex(member["ID"]),
                member.get("name", ""),
                tuple(member.get("peerURLs", ())),
                bool(member.get("isLearner")),
            )
            for member in answer.get("members", ())
        )

    def status(self, node: str) -> EtcdStatus:
        """Query the status of one node's etcd.

        Args:
            node: The name of an etcd node.

        Returns:
            The status that this member reports.

        Raises:
            EtcdUnreachableError: The member does not answer, or refuses.
        """
        try:
            answer = self._ask(node, "maintenance/status", {})
        except EtcdUnreachableError as error:
            if _DENIED_MESSAGE not in error.reason:
                raise
            answer = self._status_without_root(node)
        header = answer["header"]
        leader = answer.get("leader", "0")
        return EtcdStatus(
            node=node,
            cluster_id=_hex(header["cluster_id"]),
            member_id=_hex(header["member_id"]),
            leader_id=None if leader == "0" else _hex(leader),
            alarms=tuple(dict.fromkeys(_ALARM.findall(" ".join(map(str, answer.get("errors", ())))))),
        )

    def _status_without_root(self, node: str) -> dict[str, Any]:
        """Assemble the status from other sources, because etcd 3.5.28 to 3.5.31 give it only to the role root."""
        header = self._ask(node, "cluster/member/list", {})["header"]
        if "\netcd_server_has_leader 1" not in self.metrics(node):
            return {"header": header}
        alarms = self._ask(node, "maintenance/alarm", {"action": "GET"}).get("alarms", ())
        status = {"header": header, "errors": [f"alarm:{alarm.get('alarm')}" for alarm in alarms]}
        for member in dict.fromkeys((node, *self._topology.etcd)):
            with suppress(EtcdUnreachableError):  # another member may be the leader
                if leader := _IS_LEADER.search(self.metrics(member)):
                    return status | {"leader": int(leader[1], 16)}
        return status

    def metrics(self, node: str) -> str:
        """Read a member's metrics.

        Args:
            node: The name of an etcd node.

        Returns:
            The answer to ``GET /metrics``, in Prometheus's text format.

        Raises:
            EtcdUnreachableError: The member does not answer.
        """
        return self._send(node, "GET", "metrics", None, TIMEOUT).text

    def leader(self) -> str | None:
        """Return the name of the node whose etcd is the Raft leader, or None if no node says that it is."""
        return next((status.node for status in self._statuses() if status.is_leader), None)

    def move_leader(self, node: str, timeout: float = 90.0) -> None:
        """Make a node's etcd the Raft leader.

        Args:
            node: The name of an etcd node.
            timeout: Seconds to keep trying: a member refuses while it is catching up.

        Raises:
            WaitTimeoutError: Another member, or none, still leads.
        """

        def leads() -> bool:
            if (leader := self.leader()) and leader != node:
                with suppress_and_log(EtcdUnreachableError):
                    target = {"targetID": str(int(self.status(node).member_id, 16))}
                    self._ask(leader, "maintenance/transfer-leadership", target)
            return leader == node

        wait_until(leads, goal=tr("{node} to be etcd's leader", node=node), timeout=timeout)

    def has_quorum(self) -> bool:
        """Test whether a majority of the members answers, agrees and can serve a read.

        Returns:
            True if a read succeeds, or is refused to this user: etcd checks the quorum before the user.
        """
        try:
            self.get(self.leader_key_path)
        except EtcdUnreachableError as error:
            return bool(REFUSED_LOGIN.search(error.reason))
        return True

    def get(self, key: str, via: str | None = None) -> str | None:
        """Read one key.

        Args:
            key: The key's full path.
            via: The node to query; by default the first that answers.

        Returns:
            The value, or None if there is no such key.

        Raises:
            EtcdUnreachableError: No queried node serves the read.
        """
        pairs = self._ask_any("kv/range", {"key": encode(key)}, via).get("kvs", ())
        return decode(pairs[0].get("value", "")) if pairs else None

    def contents(self, node: str) -> dict[str, str]:
        """Read all keys, whatever their names.

        The range begins at a key of one zero byte (https://etcd.io/docs/v3.5/learning/api/).

        Args:
            node: The etcd node to query.

        Returns:
            The values in base64, by key.

        Raises:
            EtcdUnreachableError: The member does not answer, or refuses.
        """
        pairs = self._ask(node, "kv/range", {"key": encode("\0"), "range_end": encode("\0")}).get("kvs", ())
        return {_key_of(pair): pair.get("value", "") for pair in pairs}

    def leader_key(self, via: str | None = None) -> LeaderKey | None:
        """Read Patroni's leader key.

        Args:
            via: The node to query; by default the first that answers.

        Returns:
            The key, or None if nobody holds it.

        Raises:
            EtcdUnreachableError: No queried node serves the read.
        """
        pairs = self._ask_any("kv/range", {"key": encode(self.leader_key_path)}, via).get("kvs", ())
        if not pairs:
            return None
        return LeaderKey(holder=decode(pairs[0].get("value", "")), lease_id=_hex(pairs[0].get("lease", "0")))

    def scopes(self, node: str) -> list[str]:
        """List the Patroni clusters that have a member key.

        Args:
            node: The etcd node to query.

        Returns:
            The clusters' names, sorted.

        Raises:
            EtcdUnreachableError: The member does not answer, or refuses.
        """
        key_range = {"key": encode("/"), "range_end": encode("0"), "keys_only": True}  # "0" follows "/"
        keys = map(_key_of, self._ask(node, "kv/range", key_range).get("kvs", ()))
        members = (key.partition("/members/")[0] for key in keys if "/members/" in key)
        return sorted({path.rpartition("/")[2] for path in members})

    def wants_password(self, node: str) -> bool:
        """Test whether etcd requires a user and a password.

        Args:
            node: The etcd node to query.

        Returns:
            True if it refuses a read because the request has no user.

        Raises:
            EtcdUnreachableError: The read fails for another reason.
        """
        try:
            self.get(self.leader_key_path, via=node)
        except EtcdUnreachableError as error:
            if _NO_USER_MESSAGE in error.reason:
                return True
            raise
        return False

    def release_leader_key(self, via: Iterable[str]) -> None:
        """Delete the leader key, if possible.

        Args:
            via: The etcd nodes to try in order, for one second each. It is no error if all of them fail.
        """
        for node in via:
            with suppress_and_log(EtcdUnreachableError):
                self._ask(node, "kv/deleterange", {"key": encode(self.leader_key_path)}, timeout=1)
                return

    def make_room(self) -> None:
        """Clear etcd's NOSPACE alarm: compact the old revisions, defragment the members, and test a write.

        Every key keeps its value (https://etcd.io/docs/v3.5/op-guide/maintenance/#space-quota).

        Raises:
            EtcdUnreachableError: A member does not answer, or refuses a step.
            LabError: The present keys alone exceed the quota, or authentication is on.
        """
        answering = [status.node for status in self._statuses()] or [self._topology.etcd[0]]
        try:
            self._make_room(answering)
        except EtcdUnreachableError as error:
            if REFUSED_LOGIN.search(error.reason):
                raise LabError(NEEDS_ROOT.translate(node=error.node)) from error
            raise

    def _make_room(self, answering: list[str]) -> None:
        node = answering[0]
        revision = self._ask(node, "maintenance/status", {})["header"]["revision"]
        try:
            self._ask(node, "kv/compaction", {"revision": revision, "physical": True}, MAINTENANCE_TIMEOUT)
        except EtcdUnreachableError as error:
            if "has been compacted" not in error.reason:
                raise
        for member_node in answering:
            self._ask(member_node, "maintenance/defragment", {}, MAINTENANCE_TIMEOUT)
        for alarm in self._ask(node, "maintenance/alarm", {"action": "GET"}).get("alarms", ()):
            if alarm.get("alarm") == "NOSPACE":
                self._ask(node, "maintenance/alarm", {"action": "DEACTIVATE", **alarm})
        try:
            self._ask(node, "kv/put", {"key": encode(_TEST_WRITE_KEY), "value": encode("x")})
        except EtcdUnreachableError as error:
            if "space exceeded" in error.reason:
                raise LabError(str(_STILL_FULL)) from error
            raise
        self._ask(node, "kv/deleterange", {"key": encode(_TEST_WRITE_KEY)})

    def _statuses(self) -> Iterator[EtcdStatus]:
        for node in self._topology.etcd:
            with suppress(EtcdUnreachableError):  # only the members that answer are wanted
                yield self.status(node)

    def _ask(self, node: str, call: str, body: dict[str, Any], timeout: float = TIMEOUT) -> dict[str, Any]:
        document: dict[str, Any] = self._send(node, "POST", f"v3/{call}", body, timeout).json()
        return document

    def _send(self, node: str, method: str, path: str, body: dict[str, Any] | None, timeout: float) -> httpx2.Response:
        lab, timeout = self._topology.lab, extended(timeout)
        if not may_send(self._topology):
            raise EtcdUnreachableError(node, tr("the lab's network is down"), lab)
        try:
            answer = etcd_service(self._topology, node).ask(method, path, json=body, timeout=timeout)
        except httpx2.TimeoutException as error:
            reason = tr("no answer within {timeout}", timeout=in_seconds(timeout))
            is_connected = isinstance(error, httpx2.ReadTimeout)
            raise (EtcdTimeoutError if is_connected else EtcdUnreachableError)(node, reason, lab) from error
        except httpx2.HTTPError as error:
            raise (EtcdRefusedError if is_of_tls(error) else EtcdUnreachableError)(node, str(error), lab) from error
        if answer.status_code != httpx2.codes.OK:
            error_class = EtcdUnreachableError if answer.status_code in NOT_READY else EtcdRefusedError
            raise error_class(node, answer.text.strip()[:200], lab)
        return answer

    def _ask_any(self, call: str, body: dict[str, Any], via: str | None) -> dict[str, Any]:
        *nodes, last_node = (via,) if via else self._topology.etcd
        for node in nodes:
            with suppress(EtcdUnreachableError):  # the last node's error is reported
                return self._ask(node, call, body)
        return self._ask(last_node, call, body)
