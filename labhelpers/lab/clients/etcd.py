"""A client for etcd's v3 JSON gateway (https://etcd.io/docs/v3.5/dev-guide/api_grpc_gateway/).

Keys and values travel in base64, numbers as strings. Every call has a short time limit, because the kernel accepts
connections for a frozen arbiter that never answers.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any

import httpx

from labhelpers.common.errors import EtcdRefusedError, EtcdUnreachableError, LabError
from labhelpers.common.i18n import in_seconds, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.clients.access import etcd_service, is_of_tls
from labhelpers.lab.nodes.host import bridge_is_up
from labhelpers.lab.nodes.topology import Topology

TIMEOUT = 1.5
"""Seconds for one answer; etcd answers in a millisecond or not at all."""
MAINTENANCE_TIMEOUT = 20.0
"""Seconds to defragment a member's file."""
NOT_READY = (httpx.codes.SERVICE_UNAVAILABLE, httpx.codes.GATEWAY_TIMEOUT)
"""During its start, or an election."""
_ALARM = re.compile(r"alarm:(\w+)")
_NOBODY = "user name is empty"
"""What etcd says to a client without a user, once authentication is on."""
_TRIED = "/workshop-tries-to-write"


@dataclass(frozen=True, slots=True)
class EtcdMember:
    """A member as the cluster lists it. ``name`` is empty until the member has started once."""

    id: str
    name: str
    peer_urls: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class EtcdStatus:
    """The status of one node's etcd. ``leader_id`` is ``None`` if it knows no leader.

    ``alarms`` concern the whole cluster: ``NOSPACE`` and ``CORRUPT``. During an alarm nothing is written.
    """

    node: str
    cluster_id: str
    member_id: str
    leader_id: str | None
    alarms: tuple[str, ...] = ()

    @property
    def is_leader(self) -> bool:
        return self.leader_id == self.member_id


@dataclass(frozen=True, slots=True)
class LeaderKey:
    """Patroni's leader key: its holder and its lease."""

    holder: str
    lease_id: str


def _hex(number: str | int) -> str:
    return f"{int(number):x}"


def encode(text: str) -> str:
    """A key or a value, encoded for the gateway."""
    return base64.b64encode(text.encode(errors="surrogatepass")).decode()


def decode(text: str) -> str:
    return base64.b64decode(text).decode()


def patroni_key(scope: str, name: str) -> str:
    """Patroni's key of that name for the cluster ``scope``, such as ``leader``, ``initialize`` or ``sync``."""
    return f"/postgresql-common/{scope}/{name}"


class Etcd:
    """The etcd nodes of a lab. Patroni's keys are those of the cluster ``scope``, by default the course's.

    >>> lab.etcd.leader(), lab.etcd.leader_key().holder
    ('e1', 'pg-1')
    """

    def __init__(self, topology: Topology, scope: str | None = None) -> None:
        self._topology = topology
        self._scope = scope or topology.scope

    @property
    def leader_key_path(self) -> str:
        return self.patroni_key("leader")

    def patroni_key(self, name: str) -> str:
        """Patroni's key of that name for this cluster, such as ``initialize`` or ``sync``."""
        return patroni_key(self._scope, name)

    def members(self, via: str | None = None) -> tuple[EtcdMember, ...]:
        """The members of the cluster, as ``via`` (or the first node that answers) lists them.

        Raises :class:`EtcdUnreachableError`.
        """
        answer = self._ask_any("cluster/member/list", {}, via)
        return tuple(
            EtcdMember(_hex(member["ID"]), member.get("name", ""), tuple(member.get("peerURLs", ())))
            for member in answer.get("members", ())
        )

    def status(self, node: str) -> EtcdStatus:
        """The status of the node's etcd. Raises :class:`EtcdUnreachableError`."""
        answer = self._ask(node, "maintenance/status", {})
        header = answer["header"]
        leader = answer.get("leader", "0")
        return EtcdStatus(
            node=node, cluster_id=_hex(header["cluster_id"]), member_id=_hex(header["member_id"]),
            leader_id=None if leader == "0" else _hex(leader),
            alarms=tuple(dict.fromkeys(_ALARM.findall(" ".join(map(str, answer.get("errors", ())))))),
        )  # fmt: skip

    def leader(self) -> str | None:
        """The node whose etcd is the leader, or ``None``."""
        for status in self._statuses():
            if status.is_leader:
                return status.node
        return None

    def has_quorum(self) -> bool:
        """Whether a majority answers, agrees and can serve a read. etcd asks its members before it asks who reads."""
        try:
            self.get(self.leader_key_path)
        except EtcdUnreachableError as error:
            return _NOBODY in error.reason
        return True

    def get(self, key: str, via: str | None = None) -> str | None:
        """The key's value, ``None`` if there is no such key. Raises :class:`EtcdUnreachableError`."""
        found = self._ask_any("kv/range", {"key": encode(key)}, via).get("kvs", ())
        return decode(found[0].get("value", "")) if found else None

    def contents(self, node: str) -> dict[str, str]:
        """All keys of any name with their values in base64, as this node has them. Raises
        :class:`EtcdUnreachableError`.

        The range begins at a key of one zero byte (https://etcd.io/docs/v3.5/learning/api/).
        """
        found = self._ask(node, "kv/range", {"key": encode("\0"), "range_end": encode("\0")}).get("kvs", ())
        return {base64.b64decode(pair["key"]).decode(errors="replace"): pair.get("value", "") for pair in found}

    def leader_key(self, via: str | None = None) -> LeaderKey | None:
        """Patroni's leader key, ``None`` if nobody holds it. Raises :class:`EtcdUnreachableError`."""
        found = self._ask_any("kv/range", {"key": encode(self.leader_key_path)}, via).get("kvs", ())
        if not found:
            return None
        return LeaderKey(holder=decode(found[0].get("value", "")), lease_id=_hex(found[0].get("lease", "0")))

    def scopes(self, node: str) -> list[str]:
        """The Patroni clusters that have a member, as that arbiter knows them. Raises :class:`EtcdUnreachableError`."""
        below = {"key": encode("/"), "range_end": encode("0"), "keys_only": True}  # "0" follows "/"
        keys = (
            base64.b64decode(pair["key"]).decode(errors="replace")
            for pair in self._ask(node, "kv/range", below).get("kvs", ())
        )
        members = (key.partition("/members/")[0] for key in keys if "/members/" in key)
        return sorted({path.rpartition("/")[2] for path in members})

    def wants_password(self, node: str) -> bool:
        """Whether this etcd requires a user and a password. Raises :class:`EtcdUnreachableError`."""
        try:
            self.get(self.leader_key_path, via=node)
        except EtcdUnreachableError as error:
            if _NOBODY in error.reason:
                return True
            raise
        return False

    def release_leader_key(self, via: Iterable[str]) -> None:
        """Delete the leader key through the first of these nodes that does so within a second, if any does."""
        for node in via:
            with suppress_and_log(EtcdUnreachableError):
                self._ask(node, "kv/deleterange", {"key": encode(self.leader_key_path)}, timeout=1)
                return

    def make_room(self) -> None:
        """End the alarm NOSPACE: remove the old revisions of all keys, free their space, and accept writes again.

        Every key keeps its value (https://etcd.io/docs/v3.5/op-guide/maintenance/#space-quota). Raises
        :class:`EtcdUnreachableError`, and :class:`LabError` if that was not enough.
        """
        node, *_ = answering = [status.node for status in self._statuses()] or [self._topology.etcd[0]]
        revision = self._ask(node, "maintenance/status", {})["header"]["revision"]
        try:
            self._ask(node, "kv/compaction", {"revision": revision, "physical": True}, MAINTENANCE_TIMEOUT)
        except EtcdUnreachableError as error:
            if "has been compacted" not in error.reason:
                raise
        for each in answering:
            self._ask(each, "maintenance/defragment", {}, MAINTENANCE_TIMEOUT)
        for alarm in self._ask(node, "maintenance/alarm", {"action": "GET"}).get("alarms", ()):
            if alarm.get("alarm") == "NOSPACE":
                self._ask(node, "maintenance/alarm", {"action": "DEACTIVATE", **alarm})
        try:
            self._ask(node, "kv/put", {"key": encode(_TRIED), "value": encode("x")})
        except EtcdUnreachableError as error:
            if "space exceeded" in error.reason:
                raise LabError(
                    tr(
                        "etcd still has no room: its keys alone fill it. Raise ETCD_QUOTA_BACKEND_BYTES in "
                        "/etc/default/etcd on each etcd node and restart its etcd, or delete keys that are not "
                        "Patroni's"
                    )
                ) from error
            raise
        self._ask(node, "kv/deleterange", {"key": encode(_TRIED)})

    def _statuses(self) -> Iterator[EtcdStatus]:
        for node in self._topology.etcd:
            try:
                yield self.status(node)
            except EtcdUnreachableError:
                continue

    def _ask(self, node: str, call: str, body: dict[str, Any], timeout: float = TIMEOUT) -> dict[str, Any]:
        lab = self._topology.lab
        if not bridge_is_up(self._topology):
            raise EtcdUnreachableError(node, tr("the lab's network is down"), lab)
        try:
            answer = etcd_service(self._topology, node).ask("POST", f"v3/{call}", json=body, timeout=timeout)
        except httpx.TimeoutException as error:
            raise EtcdUnreachableError(
                node, tr("no answer within {timeout}", timeout=in_seconds(timeout)), lab
            ) from error
        except httpx.HTTPError as error:
            raise (EtcdRefusedError if is_of_tls(error) else EtcdUnreachableError)(node, str(error), lab) from error
        if answer.status_code != httpx.codes.OK:
            problem = EtcdUnreachableError if answer.status_code in NOT_READY else EtcdRefusedError
            raise problem(node, answer.text.strip()[:200], lab)
        document: dict[str, Any] = answer.json()
        return document

    def _ask_any(self, call: str, body: dict[str, Any], via: str | None) -> dict[str, Any]:
        nodes = (via,) if via else self._topology.etcd
        failure: EtcdUnreachableError | None = None
        for node in nodes:
            try:
                return self._ask(node, call, body)
            except EtcdUnreachableError as error:
                failure = error
        assert failure is not None
        raise failure
