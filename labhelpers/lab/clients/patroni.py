"""A client for Patroni's REST API (https://patroni.readthedocs.io/en/latest/rest_api.html).

``/cluster`` returns the state in the DCS; ``/patroni`` returns a node's own state, and still answers when the DCS is
gone.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any

import httpx2

from labhelpers.common.errors import EtcdUnreachableError, LabError, PatroniRefusedError, PatroniUnreachableError
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.settings import Settings
from labhelpers.common.waiting import extended, wait_until
from labhelpers.lab.clients import patroni_responses as responses
from labhelpers.lab.clients.etcd import Etcd
from labhelpers.lab.clients.transport import Service, is_of_tls, patroni_service
from labhelpers.lab.cluster import LEADER_ROLES, Cluster, Health, Member, health
from labhelpers.lab.nodes.network import may_send
from labhelpers.lab.nodes.topology import Topology

TIMEOUT = 2.0
"""Seconds for one answer: Patroni reads the DCS and its own database first."""
REINITIALIZE_SECONDS = 30.0
"""Patroni first cancels its present task, such as a start of PostgreSQL (``cancel`` in async_executor.py)."""
REFUSED = (401, 403)
"""The HTTP statuses for a request without a password or a certificate, or from an address that is not allowed."""


class Patroni:
    """A client for the REST API of all members of one cluster.

    Example::

        lab.patroni.leader()  # 'pg-1'

    Args:
        topology: The lab's topology.
        scope: The cluster's name; by default that of the course's cluster.
    """

    def __init__(self, topology: Topology, scope: str | None = None) -> None:
        self._topology = topology
        self.scope = scope or topology.scope
        self._preferred_node: str | None = None
        """The node that answered last. It is queried first, because each unreachable node costs a timeout."""

    def _service(self, node: str) -> Service:
        return patroni_service(self._topology, node, self.scope)

    def cluster(self, *via: str) -> Cluster:
        """Read the cluster's state in the DCS, through a node that answers and is not partitioned from the others.

        Args:
            *via: The nodes that may be queried; by default all PostgreSQL nodes.

        Returns:
            The cluster as that node lists it.

        Raises:
            PatroniUnreachableError: None of the nodes lists this cluster.
        """
        return self._up_to_date(via)[1]

    def node_status(self, node: str, timeout: float = 1) -> dict[str, Any] | None:
        """Query a node's own state (``GET /patroni``).

        Args:
            node: The name of a PostgreSQL node.
            timeout: Seconds to wait for the answer.

        Returns:
            The answer without fields of the wrong type, or None if there is no usable answer.
        """
        if not may_send(self._topology):
            return None
        try:
            return responses.read_status(self._service(node).ask("GET", "patroni", timeout=extended(timeout)).json())
        except (httpx2.HTTPError, ValueError):
            return None

    def health(self, cluster: Cluster, expected: Collection[str] = ()) -> Health:
        """Evaluate a cluster's health according to the DCS.

        Args:
            cluster: The cluster as the DCS lists it.
            expected: The nodes that should take part; by default all whose Patroni does not run another cluster.

        Returns:
            The working members, and the expected nodes that do not work.
        """
        result = health(cluster, expected or self._topology.postgres)
        if expected:
            return result
        return replace(
            result, unhealthy_nodes=tuple(node for node in result.unhealthy_nodes if not self.runs_another(node))
        )

    def is_healthy(self, cluster: Cluster, expected: Collection[str] = ()) -> bool:
        """Check a cluster's health in the DCS and with its members.

        Args:
            cluster: The cluster as the DCS lists it.
            expected: The nodes that should take part; by default all whose Patroni does not run another cluster.

        Returns:
            True if there is a leader, all expected nodes work, and the members confirm their state.
        """
        return self.health(cluster, expected).ok and self.is_confirmed(cluster)

    def runs_another(self, node: str) -> bool:
        """Check whether a node's Patroni runs another cluster than this one.

        Args:
            node: The name of a PostgreSQL node.

        Returns:
            True if it reports another scope. A node that does not answer counts as part of the course's cluster.
        """
        patroni_info = (self.node_status(node) or {}).get("patroni", {})
        return str(patroni_info.get("scope", self._topology.scope)) != self.scope

    def is_confirmed(self, cluster: Cluster) -> bool:
        """Compare the state in the DCS with what the members themselves report.

        The DCS keeps a member's last state for a while: just after a power failure, it still shows the dead leader and
        streaming replicas.

        Args:
            cluster: The cluster as the DCS lists it.

        Returns:
            True if each member that is listed as running or streaming confirms its state, role and timeline.
        """
        return not any(self._unconfirmed(cluster))

    def _unconfirmed(self, cluster: Cluster) -> Iterator[str]:
        """Yield the name of each member that is listed as running or streaming, and does not confirm it."""
        for member in cluster.members:
            if member.state in ("running", "streaming") and not self._confirms(member):
                yield member.name

    def _confirms(self, member: Member) -> bool:
        status = (self.node_status(member.node) if member.node in self._topology.names else None) or {}
        if status.get("state") != "running" or (status.get("role") in LEADER_ROLES) != member.is_leader:
            return False
        if status.get("timeline") != member.timeline:
            return False
        return member.state != "streaming" or status.get("replication_state") == "streaming"

    def _leads(self, node: str) -> bool | None:
        """Return whether the node reports that it leads this cluster and runs PostgreSQL; None if it does not answer.

        The role alone is not enough: a leader that can't reach its replicas takes up to a minute to stop.
        """
        status = self.node_status(node)
        if status is None:
            return None
        scope = status.get("patroni", {}).get("scope", self.scope)
        return status.get("role") in LEADER_ROLES and status.get("state") == "running" and scope == self.scope

    def running_leader(self, cluster: Cluster) -> str | None:
        """Return the leader's node once its PostgreSQL runs as the leader.

        New leaders hold the leader key before they accept writes.

        Args:
            cluster: The cluster as the DCS lists it.

        Returns:
            The node's name, or None if there is no running leader or the node itself denies being one.
        """
        leader = cluster.leader
        if leader is None or not (leader.state == "running" or leader.works):
            return None
        return None if leader.node in self._topology.names and self._leads(leader.node) is False else leader.node

    def leader(self) -> str | None:
        """Find the leader according to the DCS.

        Returns:
            The name of its node, or None if there is no leader.

        Raises:
            PatroniUnreachableError: No node lists this cluster.
        """
        leader = self.cluster().leader
        return leader.node if leader else None

    def known_leader(self) -> str | None:
        """Return the leader's node according to the DCS; None if there is no leader or no Patroni answers."""
        with suppress(LabError):
            return self.leader()
        return None

    def history(self, *via: str) -> list[responses.HistoryLine]:
        """Read the cluster's timeline history.

        Args:
            *via: The nodes that may be queried; by default all PostgreSQL nodes.

        Returns:
            The finished timelines, the oldest first.

        Raises:
            PatroniUnreachableError: None of the nodes gives a valid answer.
        """
        return self._get_any("history", via, responses.read_history)

    def config(self, *via: str) -> dict[str, Any]:
        """Read the dynamic configuration.

        Args:
            *via: The nodes that may be queried; by default all PostgreSQL nodes.

        Returns:
            The configuration, as ``GET /config`` returns it.

        Raises:
            PatroniUnreachableError: None of the nodes gives a valid answer.
        """
        return self._get_any("config", via, responses.read_config)

    def get(self, node: str, path: str) -> str:
        """Read any endpoint of a node's REST API.

        Args:
            node: The name of a PostgreSQL node.
            path: The endpoint without a leading slash, such as ``metrics``.

        Returns:
            The body of the answer.

        Raises:
            PatroniUnreachableError: Patroni does not answer, or answers with an error status, which is in ``status``.
        """
        return self._request("GET", node, path, None, TIMEOUT).text

    def refusal(self, node: str, sender: str | None = None) -> str | None:
        """Test whether a node's REST API accepts changes from ``patronictl``.

        The test sends an empty change, which has no effect: Patroni checks the sender before the contents
        (``check_access`` in api.py), and then answers 411 because the request has no length.

        Args:
            node: The node that receives the request.
            sender: The node whose ``patronictl`` credentials are used; by default ``node``.

        Returns:
            The reason for the refusal, or None if Patroni accepts the sender or does not answer.
        """
        if not may_send(self._topology):
            return None
        try:
            answer = self._service(node).ask(
                "PATCH", "config", content=iter(()), timeout=extended(TIMEOUT), sender=self._service(sender or node)
            )
        except httpx2.HTTPError as error:
            return str(error) if is_of_tls(error) else None
        return _status_and_body(answer) if answer.status_code in REFUSED else None

    def patch_config(self, changes: dict[str, Any]) -> dict[str, Any]:
        """Change the dynamic configuration, as ``patronictl edit-config`` does.

        Args:
            changes: The keys to set, nested as in the configuration. None removes a key.

        Returns:
            The new configuration.

        Raises:
            PatroniUnreachableError: Patroni does not answer, or refuses the changes.
        """
        return self._write("PATCH", "config", changes)

    def switchover(self, candidate: str, timeout: float = 60) -> None:
        """Switch over to a node and wait until it is the leader. Nothing happens if it already is.

        The request is repeated while Patroni can't serve it yet (503): after the loss of an etcd node, the leader first
        has to find another one. It is not repeated after ``Switchover status unknown``, or while the DCS has it.

        Args:
            candidate: The name of the node to promote.
            timeout: Seconds for Patroni to accept the request, and as many again for the new leader to run.

        Raises:
            UnknownNodeError: The lab has no such node.
            PatroniUnreachableError: Patroni does not answer, or refuses the switchover.
            WaitTimeoutError: One of the two waits timed out.
        """
        self._topology.node(candidate)
        last_refusal, etcd = "", Etcd(self._topology, self.scope)

        def request_switchover() -> bool:
            nonlocal last_refusal
            try:  # a write of the failover key that has timed out may have succeeded
                if last_refusal and etcd.get(etcd.patroni_key("failover")):
                    return True
            except EtcdUnreachableError:
                return False
            cluster = self.cluster()
            leader = cluster.leader.name if cluster.leader else None
            names = {member.node: member.name for member in cluster.members}
            if cluster.leader and cluster.leader.node == candidate:
                return True
            try:
                body = {"leader": leader, "candidate": names.get(candidate, candidate)}
                self._write("POST", "switchover", body, timeout=timeout)
            except PatroniUnreachableError as error:
                last_refusal = error.reason
                if error.status != httpx2.codes.SERVICE_UNAVAILABLE:
                    raise
                return "status unknown" in error.reason
            return True

        description = tr("Patroni to accept a switchover to {candidate}", candidate=candidate)
        wait_until(request_switchover, goal=description, timeout=timeout, every=1.0, last_state=lambda: last_refusal)
        self.wait_for_leader(candidate, timeout=timeout)

    def reinitialize(self, node: str) -> None:
        """Rebuild a member from the leader, which removes its data directory.

        Patroni answers first and rebuilds afterwards
        (https://patroni.readthedocs.io/en/latest/rest_api.html#reinitialize-endpoint).

        Args:
            node: The name of the member's node.

        Raises:
            PatroniUnreachableError: The member does not answer, or refuses because it is the leader or there is none.
        """
        self._request("POST", node, "reinitialize", {"force": True}, REINITIALIZE_SECONDS)

    def wait_for_leader(self, *names: str, timeout: float = 60) -> str:
        """Wait until the cluster has a running leader.

        Args:
            *names: The nodes that are accepted as the leader; by default any.
            timeout: Seconds to wait.

        Returns:
            The name of the leader's node.

        Raises:
            WaitTimeoutError: There is no such leader after ``timeout``.
        """

        def leads(cluster: Cluster) -> str | None:
            leader = self.running_leader(cluster)
            return leader if not names or leader in names else None

        description = tr("{names} to become leader", names=tr(" or ").join(names)) if names else tr("a leader")
        return self._wait_for(leads, description, timeout)

    def wait_for_healthy(self, *expected: str, timeout: float = 60, replicas: int | None = None) -> Cluster:
        """Wait until the cluster is healthy, according to both the DCS and the members.

        In synchronous mode, this includes the synchronous standbys, as far as there are replicas that can be one.

        Args:
            *expected: The nodes that must lead or stream; by default all whose Patroni runs this cluster.
            timeout: Seconds to wait.
            replicas: If given, wait instead for at least so many streaming replicas, and for every listed member.

        Returns:
            The healthy cluster.

        Raises:
            WaitTimeoutError: The cluster is not healthy after ``timeout``.
        """

        def healthy(cluster: Cluster) -> Cluster | None:
            nodes = expected if replicas is None else [member.node for member in cluster.members]
            enough = replicas is None or len(health(cluster, ()).streaming) >= replicas
            return cluster if enough and self.is_healthy(cluster, nodes) and self._has_standbys(cluster) else None

        if replicas is None:
            description = tr("the cluster {scope} to be healthy", scope=self.scope)
        else:
            description = tr("every listed member to lead or stream (replicas: at least {count})", count=replicas)
        return self._wait_for(healthy, description, timeout)

    def _has_standbys(self, cluster: Cluster) -> bool:
        """Return whether Patroni has chosen the synchronous standbys that it wants, which takes it up to two cycles."""
        streaming = health(cluster, ()).streaming
        candidates = sum(member.may_be_synchronous for member in streaming)
        if not candidates or (settings := Settings.from_config(self.config())).synchronous == "off":
            return True
        return sum(member.is_synchronous for member in streaming) >= min(candidates, settings.synchronous_nodes)

    def wait_for_replicas(self, count: int, timeout: float = 60) -> Cluster:
        """Wait until a leader has enough streaming replicas, whatever state the other members are in.

        Args:
            count: The least number of replicas that stream on the leader's timeline.
            timeout: Seconds to wait.

        Returns:
            The cluster, whose leader and streaming replicas have confirmed their state.

        Raises:
            WaitTimeoutError: There are too few after ``timeout``.
        """

        def with_enough(cluster: Cluster) -> Cluster | None:
            state = health(cluster, ())
            if state.leader is None or not self._confirms(state.leader):
                return None
            return cluster if sum(map(self._confirms, state.streaming)) >= count else None

        description = tr("a leader and its streaming replicas (at least {count}) to confirm their state", count=count)
        return self._wait_for(with_enough, description, timeout)

    def _wait_for[T](self, condition: Callable[[Cluster], T | None], description: str, timeout: float) -> T:
        """Return the first result of ``condition`` for the cluster. A timeout reports its last state or error."""
        last_seen: Cluster | str = ""

        def poll() -> T | None:
            nonlocal last_seen
            try:
                last_seen = self.cluster()
                return condition(last_seen)
            except PatroniUnreachableError as error:
                last_seen = str(error)
                return None

        def last_state() -> str:
            if isinstance(last_seen, Cluster) and (names := ", ".join(self._unconfirmed(last_seen))):
                return tr(
                    "{cluster}. Patroni on {names} does not confirm its state, role or timeline: read its log",
                    cluster=last_seen,
                    names=names,
                )
            return str(last_seen)

        return wait_until(poll, goal=description, timeout=timeout, every=0.1, last_state=last_state)

    def _get_any[T](self, path: str, via: tuple[str, ...], read: Callable[[Any], T]) -> T:
        """Return the answer to a GET request, from a node that is up to date.

        The node is first asked for the cluster. That makes Patroni read the DCS; it answers other requests from its
        last reading (``do_GET_config`` in api.py), which may date from the previous HA loop cycle.
        """
        return self._get(self._up_to_date(via)[0], path, read)

    def _up_to_date(self, via: tuple[str, ...]) -> tuple[str, Cluster]:
        """Return a node that is not partitioned from the others, and the cluster as that node reads it in the DCS.

        On the minority side of a network partition, a node still reads the state from before the partition. So if the
        leader that it lists is one of ``via`` and reports that it has stepped down, the next node is queried.
        """
        nodes = sorted(via or self._topology.postgres, key=lambda node: node != self._preferred_node)
        outdated: tuple[str, Cluster] | None = None
        failure: PatroniUnreachableError | None = None
        for node in nodes:
            try:
                cluster = self._cluster_on(node)
            except PatroniUnreachableError as error:
                failure = failure if isinstance(failure, PatroniRefusedError) else error
                continue
            leader = cluster.leader.node if cluster.leader else None
            if len(nodes) == 1 or leader not in nodes or self._leads(leader) is not False:
                self._preferred_node = node
                return node, cluster
            outdated = outdated or (node, cluster)
        if outdated is None:
            assert failure is not None
            raise failure
        return outdated

    def _cluster_on(self, node: str) -> Cluster:
        cluster = self._get(node, "cluster", lambda document: responses.read_cluster(document, self.scope))
        if cluster.scope != self.scope:
            reason = tr("it runs the cluster {scope}, not {own_scope}", scope=cluster.scope, own_scope=self.scope)
            raise PatroniUnreachableError(node, reason, self._topology.lab)
        return replace(cluster, members=tuple(replace(member, node=self._locate(member)) for member in cluster.members))

    def _locate(self, member: Member) -> str:
        """Return the node on which a member runs.

        Its name and its two addresses may each have been copied from another node's file. Unless they agree, the
        nodes are asked for their Patroni's name. If none answers with it, the member's name is trusted most.
        """
        nodes = self._topology.postgres
        hosts = [member.name, *(address.host for address in (member.api_address, member.postgres_address) if address)]
        candidates = [node for host in hosts if (node := self._topology.node_at(host)) and node in nodes]
        if set(candidates) != {member.name}:
            for node in dict.fromkeys((*candidates, *nodes)):
                if (self.node_status(node) or {}).get("patroni", {}).get("name") == member.name:
                    return node
        return candidates[0] if candidates else member.name

    def _get[T](self, node: str, path: str, read: Callable[[Any], T]) -> T:
        lab = self._topology.lab
        try:
            return read(self._request("GET", node, path, None, TIMEOUT).json())
        except responses.BadAnswerError as error:
            raise PatroniUnreachableError(node, str(error), lab) from error
        except ValueError as error:
            raise PatroniUnreachableError(node, tr("its answer is not JSON"), lab) from error

    def _write(self, method: str, path: str, body: dict[str, Any], timeout: float = 10) -> dict[str, Any]:
        cluster = self.cluster()
        nodes = [member.node for member in (cluster.leader, *cluster.members) if member]
        node = next((node for node in nodes if node in self._topology.names), self._topology.postgres[0])
        answer = self._request(method, node, path, body, timeout)
        self._preferred_node = node  # the others hear of the change some milliseconds later
        try:
            return responses.read_config(answer.json())
        except ValueError:
            return {}

    def _request(self, method: str, node: str, path: str, body: object, timeout: float) -> httpx2.Response:
        lab, timeout = self._topology.lab, extended(timeout)
        if not may_send(self._topology):
            raise PatroniUnreachableError(node, tr("the lab's network is down"), lab)
        try:
            answer = self._service(node).ask(method, path, json=body, timeout=timeout)
        except httpx2.TimeoutException as error:
            raise PatroniUnreachableError(node, tr("no answer within {timeout:g} s", timeout=timeout), lab) from error
        except httpx2.HTTPError as error:
            raise PatroniUnreachableError(node, str(error), lab) from error
        if answer.status_code in REFUSED:
            raise PatroniRefusedError(node, _status_and_body(answer), lab)
        if answer.is_error:
            raise PatroniUnreachableError(node, _status_and_body(answer), lab, answer.status_code)
        return answer


def _status_and_body(answer: httpx2.Response) -> str:
    # Where Patroni gives no explanation, Python's HTTP server sends its standard error page.
    body = answer.reason_phrase if answer.text.startswith("<!DOCTYPE") else answer.text.strip()[:200]
    return f"{answer.status_code} {body}".strip()
