"""Choosing which member's view to trust when the members see different clusters."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import replace
from typing import Any

import httpx2
import pytest

from labhelpers.common.errors import PatroniRefusedError, PatroniUnreachableError, WaitTimeoutError
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.cluster import Member
from labhelpers.lab.nodes.topology import load_topology
from tests.support.scripted_driver import HEALTHY


class PartitionedCluster(Patroni):
    """A cluster whose members have different views of the DCS.

    ``seen``: the leader that each node reads in the DCS, which the configuration and the history there also name.
    Like Patroni, a node reports those two from what it last ``read``, and reads only when asked for the cluster.
    ``roles``: the role that each node reports, in capitals if it is stopping. ``scopes``: nodes of other clusters.
    """

    def __init__(self, seen: dict[str, str], roles: dict[str, str]) -> None:
        super().__init__(load_topology("test-unit"))
        self.seen, self.roles = seen, roles
        self.scopes: dict[str, str] = {}
        self.read: dict[str, str] = {}

    def _request(self, method: str, node: str, path: str, *_: Any) -> httpx2.Response:
        if node not in self.seen:
            raise PatroniUnreachableError(node, "no answer")
        if self.seen[node] == "refused":
            raise PatroniRefusedError(node, "401")
        if path == "config":
            return httpx2.Response(200, json={"written under": self.read[node]})
        if path == "history":
            return httpx2.Response(200, json=[[1, 4096, "no recovery target specified", None, self.read[node]]])
        self.read[node] = self.seen[node]
        members = [
            {"name": name, "role": "leader" if name == self.seen[node] else "replica", "state": "running"}
            for name in self._topology.postgres
        ]
        return httpx2.Response(200, json={"scope": self.scopes.get(node, self.scope), "members": members})

    def node_status(self, node: str, timeout: float = 1) -> dict[str, Any] | None:
        if node not in self.roles:
            return None
        role, scope = self.roles[node], self.scopes.get(node, self.scope)
        return {
            "role": role.lower(),
            "state": "stopping" if role.isupper() else "running",
            "patroni": {"scope": scope},
        }


@pytest.mark.parametrize(
    ("seen", "roles", "leader"),
    [
        ({"pg-1": "pg-1", "pg-2": "pg-2", "pg-3": "pg-2"}, {"pg-1": "replica", "pg-2": "primary"}, "pg-2"),
        ({"pg-1": "pg-1", "pg-2": "pg-2", "pg-3": "pg-2"}, {"pg-1": "PRIMARY", "pg-2": "primary"}, "pg-2"),
        ({"pg-1": "pg-1", "pg-2": "pg-1", "pg-3": "pg-1"}, {"pg-1": "PRIMARY", "pg-2": "replica"}, "pg-1"),
        ({"pg-1": "pg-3", "pg-2": "pg-2", "pg-3": "pg-3"}, {"pg-3": "replica", "pg-2": "primary"}, "pg-2"),
        ({"pg-1": "pg-3", "pg-2": "pg-3"}, {"pg-1": "replica", "pg-2": "replica"}, "pg-3"),
        ({"pg-1": "pg-2", "pg-2": "pg-2"}, {"pg-1": "replica", "pg-2": "replica"}, "pg-2"),
    ],
    ids=[
        "the old leader is cut off",
        "it takes its time to stop",
        "it is stopping and nobody knows another",
        "a replica is cut off with it",
        "the leader is silent",
        "nobody leads yet",
    ],
)
def test_demoted_leaders_view_of_the_cluster_is_ignored(
    seen: dict[str, str], roles: dict[str, str], leader: str
) -> None:
    assert PartitionedCluster(seen, roles).leader() == leader
    assert PartitionedCluster(seen, roles).config() == {"written under": leader}
    assert [line.new_leader for line in PartitionedCluster(seen, roles).history()] == [leader]


def test_leaders_view_of_the_cluster_is_used_until_it_is_demoted() -> None:
    partitioned_cluster = PartitionedCluster(
        dict.fromkeys(("pg-1", "pg-2", "pg-3"), "pg-1"), {"pg-1": "primary", "pg-2": "replica"}
    )
    assert partitioned_cluster.config() == {"written under": "pg-1"}
    partitioned_cluster.seen |= {"pg-2": "pg-2", "pg-3": "pg-2"}
    partitioned_cluster.roles = {"pg-1": "replica", "pg-2": "primary"}
    assert partitioned_cluster.config() == {"written under": "pg-2"}


def test_configuration_and_history_are_reread_from_the_dcs() -> None:
    cluster = PartitionedCluster({"pg-1": "pg-1"}, {"pg-1": "primary", "pg-2": "primary"})
    assert cluster.config() == {"written under": "pg-1"}
    cluster.seen["pg-1"] = "pg-2"
    assert cluster.config() == {"written under": "pg-2"}
    cluster.seen["pg-1"] = "pg-3"
    assert cluster.history()[0].new_leader == "pg-3"


def test_configuration_is_not_read_from_a_node_of_another_cluster() -> None:
    partitioned_cluster = PartitionedCluster({"pg-2": "pg-3", "pg-3": "pg-3"}, {"pg-3": "primary"})
    assert partitioned_cluster.config("pg-3")
    partitioned_cluster.scopes["pg-3"] = "another"
    with pytest.raises(PatroniUnreachableError, match="another"):
        partitioned_cluster.config("pg-3")


def test_cluster_query_skips_a_leader_that_the_caller_excluded() -> None:
    """A caller who knows that the leader is frozen names the other nodes, to avoid a timeout per request."""
    partitioned_cluster = PartitionedCluster({"pg-2": "pg-1", "pg-3": "pg-2"}, {"pg-1": "replica", "pg-2": "primary"})
    leader = partitioned_cluster.cluster("pg-2", "pg-3").leader
    assert leader is not None and leader.node == "pg-1"


def test_cluster_query_reports_one_nodes_refusal_rather_than_anothers_timeout() -> None:
    with pytest.raises(PatroniRefusedError):
        PartitionedCluster({"pg-1": "refused"}, {}).cluster()


@pytest.mark.parametrize(
    ("name", "api_host", "postgres_host", "answers"),
    [
        pytest.param("pg-2", "pg-2", "pg-1", True, id="copied address"),
        pytest.param("pg-2", "pg-1", "pg-1", False, id="copied addresses, and frozen"),
        pytest.param("pg-1", "pg-2", "pg-2", True, id="copied name"),
        pytest.param("alpha", "pg-1", "pg-1", True, id="nothing is its own"),
    ],
)
def test_member_is_mapped_to_the_node_that_it_runs_on(
    name: str, api_host: str, postgres_host: str, answers: bool
) -> None:
    topology = load_topology("test-unit")
    addresses = {"api_url": f"http://{api_host}:8008/patroni", "host": topology.node(postgres_host).address}

    class OneMember(Patroni):
        def _request(self, *_: Any) -> httpx2.Response:
            return httpx2.Response(200, json={"members": [{"name": name, "role": "leader", **addresses}]})

        def node_status(self, node: str, timeout: float = 1) -> dict[str, Any] | None:
            return {"patroni": {"name": name}} if node == "pg-2" and answers else None

    assert OneMember(topology).leader() == "pg-2"


def test_wait_for_replicas_ignores_a_listed_member_that_does_not_stream(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = replace(HEALTHY, members=(*HEALTHY.members[:2], Member("pg-3", "replica", "running", 2)))
    replica = {"state": "running", "role": "replica", "timeline": 3, "replication_state": "streaming"}
    statuses = {"pg-1": {**replica, "role": "primary"}, "pg-2": replica}
    patroni = Patroni(load_topology("test-unit"))
    monkeypatch.setattr(patroni, "cluster", lambda: cluster)
    monkeypatch.setattr(patroni, "node_status", statuses.get)
    assert patroni.wait_for_replicas(1, timeout=0) == cluster
    del statuses["pg-2"]
    with pytest.raises(WaitTimeoutError):
        patroni.wait_for_replicas(1, timeout=0)


def test_timeout_names_the_member_that_contradicts_a_healthy_list(monkeypatch: pytest.MonkeyPatch) -> None:
    replica = {"state": "running", "role": "replica", "timeline": 3, "replication_state": "streaming"}
    statuses = {"pg-1": {**replica, "role": "primary"}, "pg-2": {**replica, "timeline": None}, "pg-3": replica}
    patroni = Patroni(load_topology("test-unit"))
    monkeypatch.setattr(patroni, "cluster", lambda: HEALTHY)
    monkeypatch.setattr(patroni, "node_status", statuses.get)
    with pytest.raises(WaitTimeoutError, match=r"streaming TL 3\. Patroni on pg-2 does not confirm"):
        patroni.wait_for_healthy(timeout=0)


@pytest.mark.parametrize(
    ("config", "roles", "tags", "is_healthy"),
    [
        ({}, ("replica", "replica"), {}, True),
        ({"synchronous_mode": True}, ("replica", "replica"), {}, False),
        ({"synchronous_mode": True}, ("sync_standby", "replica"), {}, True),
        ({"synchronous_mode": "quorum"}, ("replica", "replica"), {}, False),
        ({"synchronous_mode": True, "synchronous_node_count": 2}, ("sync_standby", "replica"), {}, False),
        ({"synchronous_mode": True, "synchronous_node_count": 5}, ("sync_standby", "sync_standby"), {}, True),
        ({"synchronous_mode": True}, ("replica", "replica"), {"nosync": True}, True),
        ({"synchronous_mode": True, "standby_cluster": {"host": "far"}}, ("replica", "replica"), {}, True),
    ],
)
def test_healthy_cluster_has_the_synchronous_standbys_that_it_can_have(
    config: dict[str, Any],
    roles: tuple[str, str],
    tags: dict[str, bool],
    is_healthy: bool,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    leader, *replicas = HEALTHY.members
    replicas = [replace(member, role=role, tags=tags) for member, role in zip(replicas, roles, strict=True)]
    patroni = Patroni(load_topology("test-unit"))
    monkeypatch.setattr(patroni, "cluster", lambda: replace(HEALTHY, members=(leader, *replicas)))
    monkeypatch.setattr(patroni, "_confirms", lambda _: True)
    monkeypatch.setattr(patroni, "config", lambda: config)
    with nullcontext() if is_healthy else pytest.raises(WaitTimeoutError):
        patroni.wait_for_healthy(timeout=0)


@pytest.mark.parametrize(
    ("answer", "key", "requests"),
    [
        ("Switchover status unknown", None, 1),
        ("failed to write failover key into DCS", None, 2),
        ("failed to write failover key into DCS", '{"leader": "pg-1", "member": "pg-2"}', 1),
    ],
)
def test_switchover_is_requested_again_only_if_it_is_not_running(
    monkeypatch: pytest.MonkeyPatch, answer: str, key: str | None, requests: int
) -> None:
    patroni, sent, awaited = Patroni(load_topology("test-unit")), [], []

    def write(*request: Any, **_: Any) -> None:
        sent.append(request)
        if len(sent) == 1:
            raise PatroniUnreachableError("pg-1", f"503 {answer}", status=503)

    monkeypatch.setattr(patroni, "cluster", lambda: HEALTHY)
    monkeypatch.setattr("labhelpers.lab.clients.etcd.Etcd.get", lambda *_: key)
    monkeypatch.setattr(patroni, "_write", write)
    monkeypatch.setattr(patroni, "wait_for_leader", lambda node, **_: awaited.append(node))
    patroni.switchover("pg-2")
    assert (len(sent), awaited) == (requests, ["pg-2"])
