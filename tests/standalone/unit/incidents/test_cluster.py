"""The choice of the cluster members that incidents query, tested without a running lab."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import httpx2

from labhelpers.common.errors import PatroniUnreachableError
from labhelpers.incidents.cluster import LiveCluster
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.cluster import Cluster
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.lab.nodes.topology import load_topology


def member(name: str, role: str, state: str) -> dict[str, Any]:
    return {"name": name, "role": role, "state": state, "timeline": 3}


class SilentPatroni(Patroni):
    """Only ``answering`` answers; ``asked`` are those that were asked for the cluster, in order."""

    def __init__(self, answering: str) -> None:
        super().__init__(load_topology("test-unit"))
        self.answering = answering
        self.asked: list[str] = []
        self.members: list[dict[str, Any]] = []

    def _request(self, method: str, node: str, path: str, *_: Any) -> httpx2.Response:
        assert (method, path) == ("GET", "cluster")
        self.asked.append(node)
        if node != self.answering:
            raise PatroniUnreachableError(node, "no answer")
        return httpx2.Response(200, json={"scope": self.scope, "members": self.members})

    def is_confirmed(self, cluster: Cluster) -> bool:
        return True


def cluster_with(patroni: SilentPatroni, **states: str) -> LiveCluster:
    topology = load_topology("test-unit")
    containers = SimpleNamespace(states=lambda: dict.fromkeys(topology.names, "running") | states)
    lab: Any = SimpleNamespace(topology=topology, containers=containers, patroni=patroni)
    return LiveCluster(lab, Nodes(topology, Containers(topology)))


def test_node_that_answered_last_is_asked_first() -> None:
    """Each look would cost the time-out of a node whose Patroni is silent."""
    patroni = SilentPatroni("pg-2")
    cluster = cluster_with(patroni)
    assert cluster.look() is not None
    assert cluster.look() is not None and not cluster.is_healthy(["pg-1"])
    assert patroni.asked == ["pg-1", "pg-2", "pg-2", "pg-2"]
    patroni.answering = "pg-3"
    assert cluster.look() is not None
    assert patroni.asked[4:] == ["pg-2", "pg-1", "pg-3"]


def test_cluster_is_healthy_only_while_its_replicas_stream() -> None:
    """The DCS may keep a dead leader's last word in one look, and know better in the next."""
    patroni = SilentPatroni("pg-1")
    cluster = cluster_with(patroni)
    leads, streams = member("pg-1", "leader", "running"), member("pg-2", "replica", "streaming")
    patroni.members = [leads, streams]
    assert cluster.is_healthy(["pg-1", "pg-2"])
    patroni.members = [leads, {**streams, "state": "starting"}]
    assert not cluster.is_healthy(["pg-1", "pg-2"])


def test_patroni_is_not_queried_without_etcd_quorum() -> None:
    patroni = SilentPatroni("pg-1")
    cluster = cluster_with(patroni, e1="frozen", e2="stopped")
    assert cluster.look() is None and not cluster.is_healthy([])
    assert patroni.asked == []
