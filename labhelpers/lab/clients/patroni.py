"""A client for Patroni's REST API (https://patroni.readthedocs.io/en/latest/rest_api.html).

``/cluster`` returns the state in the DCS; ``/patroni`` returns a node's own state, and still answers when the DCS is
gone.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import replace
from typing import Any, TypeVar

import httpx

from labhelpers.common.errors import LabError, PatroniRefusedError, PatroniUnreachableError
from labhelpers.common.i18n import tr
from labhelpers.common.waiting import wait_until
from labhelpers.lab.clients.access import Service, is_of_tls, patroni_service
from labhelpers.lab.clients.patroni_answers import (
    BadAnswerError,
    HistoryLine,
    read_cluster,
    read_config,
    read_history,
    read_status,
)
from labhelpers.lab.cluster_state import LEADER_ROLES, Cluster, Health, Member, health
from labhelpers.lab.nodes.host import bridge_is_up
from labhelpers.lab.nodes.topology import Topology

T = TypeVar("T")

TIMEOUT = 2.0
"""Seconds for one answer: Patroni reads the DCS and its own database first."""
REINITIALIZE_SECONDS = 30.0
"""Patroni first ends its present task, such as a start of PostgreSQL (``cancel`` in async_executor.py)."""
REFUSED = (401, 403)
"""The request lacks a password or a certificate, or comes from an address that is not allowed."""


class Patroni:
    """Patroni on the nodes of a lab that run the cluster ``scope``: by default the course's.

    >>> lab.patroni.leader()
    'pg-1'
    """

    def __init__(self, topology: Topology, scope: str | None = None) -> None:
        self._topology = topology
        self.scope = scope or topology.scope
        self._answered: str | None = None
        """Asked first for the cluster: each silent node costs a timeout."""

    def _service(self, node: str) -> Service:
        return patroni_service(self._topology, node, self.scope)

    def cluster(self, *via: str) -> Cluster:
        """The cluster as one node reads it in the DCS: any of ``via`` (by default, of all) that answers and is not cut
        off from the others.

        Raises :class:`PatroniUnreachableError`.
        """
        return self._up_to_date(via)[1]

    def node_status(self, node: str, timeout: float = 1) -> dict[str, Any] | None:
        """The state of the node according to its own Patroni, ``None`` if it does not answer within ``timeout``
        seconds.

        Fields of the wrong type are left out.
        """
        if not bridge_is_up(self._topology):
            return None
        try:
            return read_status(self._service(node).ask("GET", "patroni", timeout=timeout).json())
        except (httpx.HTTPError, ValueError):
            return None

    def health(self, cluster: Cluster, expected: Collection[str] = ()) -> Health:
        """The health of the ``expected`` nodes, by default of all whose Patroni runs this cluster."""
        found = health(cluster, expected or self._topology.postgres)
        if expected:
            return found
        return replace(found, ailing=tuple(node for node in found.ailing if not self.runs_another(node)))

    def is_healthy(self, cluster: Cluster, expected: Collection[str] = ()) -> bool:
        """Whether all of them work, according to the DCS and to themselves."""
        return self.health(cluster, expected).ok and self.is_confirmed(cluster)

    def runs_another(self, node: str) -> bool:
        """Whether the node's Patroni runs another cluster; one that does not answer counts as part of the course's."""
        own = (self.node_status(node) or {}).get("patroni", {})
        return str(own.get("scope", self._topology.scope)) != self.scope

    def is_confirmed(self, cluster: Cluster) -> bool:
        """Whether each member that works according to the DCS confirms it itself.

        The DCS keeps a member's last state for a while: just after a power cut, it still shows the dead leader and
        streaming replicas.
        """
        return all(self._confirms(member) for member in cluster.members if member.state in ("running", "streaming"))

    def _confirms(self, member: Member) -> bool:
        own = (self.node_status(member.node) if member.node in self._topology.names else None) or {}
        if own.get("state") != "running" or (own.get("role") in LEADER_ROLES) != member.is_leader:
            return False
        if own.get("timeline") != member.timeline:
            return False
        return member.state != "streaming" or own.get("replication_state") == "streaming"

    def _leads(self, node: str) -> bool | None:
        """Whether the node answers that it leads this cluster, and that its PostgreSQL runs: for replicas that it can't
        reach it takes up to a minute to stop. None: it is silent.
        """
        own = self.node_status(node)
        if own is None:
            return None
        scope = own.get("patroni", {}).get("scope", self.scope)
        return own.get("role") in LEADER_ROLES and own.get("state") == "running" and scope == self.scope

    def running_leader(self, cluster: Cluster) -> str | None:
        """The leader in ``cluster``, if its PostgreSQL runs as one: a new leader has the key before it accepts
        writes."""
        leader = cluster.leader
        if leader is None or not (leader.state == "running" or leader.works):
            return None
        return None if leader.node in self._topology.names and self._leads(leader.node) is False else leader.node

    def leader(self) -> str | None:
        """The leader according to the DCS, or ``None``. Raises :class:`PatroniUnreachableError`."""
        leader = self.cluster().leader
        return leader.node if leader else None

    def known_leader(self) -> str | None:
        """The leader according to the DCS; ``None`` also if no Patroni answers."""
        try:
            return self.leader()
        except LabError:
            return None

    def history(self, *via: str) -> list[HistoryLine]:
        """The finished timelines, the oldest first; ``via`` as in :meth:`cluster`. Raises
        :class:`PatroniUnreachableError`."""
        return self._get_any("history", via, read_history)

    def config(self, *via: str) -> dict[str, Any]:
        """The dynamic configuration; ``via`` as in :meth:`cluster`. Raises :class:`PatroniUnreachableError`."""
        return self._get_any("config", via, read_config)

    def refusal(self, node: str, sender: str | None = None) -> str | None:
        """The reason why the node's Patroni refuses changes that ``patronictl`` on the node ``sender`` (by default, on
        the same one) sends; ``None`` if it accepts them.

        It gets an empty change, which has no effect: Patroni checks the sender before the contents (``check_access`` in
        api.py; without a length, 411). Also ``None`` if it does not answer.
        """
        if not bridge_is_up(self._topology):
            return None
        try:
            answer = self._service(node).ask(
                "PATCH", "config", content=iter(()), timeout=TIMEOUT, sender=self._service(sender or node)
            )
        except httpx.HTTPError as error:
            return str(error) if is_of_tls(error) else None
        return _said(answer) if answer.status_code in REFUSED else None

    def patch_config(self, changes: dict[str, Any]) -> dict[str, Any]:
        """Change the dynamic configuration as ``edit-config`` does (``None`` removes a key); returns the new one.

        Raises :class:`PatroniUnreachableError`, also where Patroni refuses the changes.
        """
        return self._write("PATCH", "config", changes)

    def switchover(self, candidate: str, timeout: float = 60) -> None:
        """Switch over to ``candidate`` and wait until it is the leader. Nothing happens if it already is.

        ``timeout`` is the time limit in seconds for Patroni to accept, and again for the new leader.

        The request is repeated if Patroni can't serve it yet (503): after the loss of an etcd node, the leader first
        has to find another one. Raises :class:`PatroniUnreachableError` and :class:`WaitTimeoutError`.
        """
        self._topology.node(candidate)
        refused = ""

        def accepted() -> bool:
            nonlocal refused
            seen = self.cluster()
            leader = seen.leader.name if seen.leader else None
            names = {member.node: member.name for member in seen.members}
            if seen.leader and seen.leader.node == candidate:
                return True
            try:
                body = {"leader": leader, "candidate": names.get(candidate, candidate)}
                self._write("POST", "switchover", body, timeout=timeout)
            except PatroniUnreachableError as error:
                refused = error.reason
                if error.status != httpx.codes.SERVICE_UNAVAILABLE:
                    raise
                return False
            return True

        what = tr("Patroni to accept a switchover to {candidate}", candidate=candidate)
        wait_until(accepted, what=what, timeout=timeout, every=1.0, seen=lambda: refused)
        self.wait_for_leader(candidate, timeout=timeout)

    def reinitialize(self, node: str) -> None:
        """Rebuild the member from the leader; its data directory is removed. Patroni does this after its answer.

        https://patroni.readthedocs.io/en/latest/rest_api.html#reinitialize-endpoint

        Raises :class:`PatroniUnreachableError`, also where the member refuses (it is the leader, or there is none).
        """
        self._request("POST", node, "reinitialize", {"force": True}, REINITIALIZE_SECONDS)

    def wait_for_leader(self, *names: str, timeout: float = 60) -> str:
        """Wait until one of ``names`` (by default any member) is the running leader, and return its name.

        Raises :class:`WaitTimeoutError` after ``timeout`` seconds.
        """

        def leads(cluster: Cluster) -> str | None:
            leader = self.running_leader(cluster)
            return leader if not names or leader in names else None

        what = tr("{names} to become leader", names=tr(" or ").join(names)) if names else tr("a leader")
        return self._wait_for(leads, what, timeout)

    def wait_for_healthy(self, *expected: str, timeout: float = 60, replicas: int | None = None) -> Cluster:
        """Wait until the ``expected`` nodes are leader or stream, by default all whose Patroni runs this cluster.

        With ``replicas``: wait for so many of them, and for each listed one. Both the DCS and the members must confirm
        it. Raises :class:`WaitTimeoutError` after ``timeout`` seconds.
        """

        def healthy(cluster: Cluster) -> Cluster | None:
            nodes = expected if replicas is None else [member.node for member in cluster.members]
            enough = replicas is None or len(health(cluster, ()).streaming) >= replicas
            return cluster if enough and self.is_healthy(cluster, nodes) else None

        if replicas is None:
            what = tr("the cluster {scope} to be healthy", scope=self.scope)
        else:
            what = tr("a leader with {wanted} streaming replicas", wanted=replicas)
        return self._wait_for(healthy, what, timeout)

    def _wait_for(self, holds: Callable[[Cluster], T | None], what: str, timeout: float) -> T:
        """Wait until ``holds`` is true for the cluster; an error has the cluster's last state, or who did not
        answer."""
        last = ""

        def look() -> T | None:
            nonlocal last
            try:
                cluster = self.cluster()
            except PatroniUnreachableError as error:
                last = str(error)
                return None
            last = str(cluster)
            return holds(cluster)

        return wait_until(look, what=what, timeout=timeout, seen=lambda: last)

    def _get_any(self, path: str, via: tuple[str, ...], read: Callable[[Any], T]) -> T:
        """The answer of a node that is up to date.

        It is asked for the cluster first: that makes Patroni read the DCS, and it answers the rest from what it read
        last (``do_GET_config`` in api.py), which may be the round before.
        """
        node, _ = self._up_to_date(via)
        return self._get(node, path, read)

    def _up_to_date(self, via: tuple[str, ...]) -> tuple[str, Cluster]:
        """A node that is not cut off, and the cluster as it reads it in the DCS.

        A node that was cut off with a minority of etcd still reads there what was true before the cut. So if the leader
        that it sees is one of ``via`` and answers that it has stepped down, the next node is asked.
        """
        asked = sorted(via or self._topology.postgres, key=lambda node: node != self._answered)
        outdated: tuple[str, Cluster] | None = None
        failure: PatroniUnreachableError | None = None
        for node in asked:
            try:
                seen = self._cluster_on(node)
            except PatroniUnreachableError as error:
                failure = failure if isinstance(failure, PatroniRefusedError) else error
                continue
            leader = seen.leader.node if seen.leader else None
            if len(asked) == 1 or leader not in asked or self._leads(leader) is not False:
                self._answered = node
                return node, seen
            outdated = outdated or (node, seen)
        if outdated is None:
            assert failure is not None
            raise failure
        return outdated

    def _cluster_on(self, node: str) -> Cluster:
        names = {each.address: each.name for each in self._topology.nodes}
        seen = self._get(node, "cluster", lambda document: read_cluster(document, self.scope, names))
        if seen.scope != self.scope:
            reason = tr("it runs the cluster {scope}, not {own_scope}", scope=seen.scope, own_scope=self.scope)
            raise PatroniUnreachableError(node, reason, self._topology.lab)
        return seen

    def _get(self, node: str, path: str, read: Callable[[Any], T]) -> T:
        lab = self._topology.lab
        try:
            return read(self._request("GET", node, path, None, TIMEOUT).json())
        except BadAnswerError as error:
            raise PatroniUnreachableError(node, str(error), lab) from error
        except ValueError as error:
            raise PatroniUnreachableError(node, tr("its answer is not JSON"), lab) from error

    def _write(self, method: str, path: str, body: dict[str, Any], timeout: float = 10) -> dict[str, Any]:
        seen = self.cluster()
        asked = [member.node for member in (seen.leader, *seen.members) if member]
        node = next((node for node in asked if node in self._topology.names), self._topology.postgres[0])
        answer = self._request(method, node, path, body, timeout)
        self._answered = node  # the others hear of the change some milliseconds later
        try:
            return read_config(answer.json())
        except ValueError:
            return {}

    def _request(
        self, method: str, node: str, path: str, body: dict[str, Any] | None, timeout: float
    ) -> httpx.Response:
        lab = self._topology.lab
        if not bridge_is_up(self._topology):
            raise PatroniUnreachableError(node, tr("the lab's network is down"), lab)
        try:
            answer = self._service(node).ask(method, path, json=body, timeout=timeout)
        except httpx.TimeoutException as error:
            raise PatroniUnreachableError(node, tr("no answer within {timeout:g} s", timeout=timeout), lab) from error
        except httpx.HTTPError as error:
            raise PatroniUnreachableError(node, str(error), lab) from error
        if answer.status_code in REFUSED:
            raise PatroniRefusedError(node, _said(answer), lab)
        if answer.is_error:
            raise PatroniUnreachableError(node, _said(answer), lab, answer.status_code)
        return answer


def _said(answer: httpx.Response) -> str:
    return f"{answer.status_code} {answer.text.strip()[:200]}".strip()
