"""Bundles the Patroni and etcd clients for one of a lab's clusters."""

from __future__ import annotations

from labhelpers.lab.clients.etcd import Etcd, LeaderKey
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.cluster import Cluster, Health
from labhelpers.lab.nodes.topology import Topology


class PatroniCluster:
    """One Patroni cluster of a lab. Each call queries the cluster again.

    Example::

        standby = lab.cluster("dr")
        standby.leader_key().holder  # 'pg-3'
        standby.health().ok  # True

    Attributes:
        scope: The cluster's name.
        patroni: The client for its REST API.
        etcd: The client for its keys in etcd.
    """

    def __init__(self, topology: Topology, scope: str) -> None:
        self.scope = scope
        self.patroni = Patroni(topology, scope)
        self.etcd = Etcd(topology, scope)

    def now(self) -> Cluster:
        """Read the cluster's present state.

        Returns:
            The cluster as the DCS lists it.

        Raises:
            PatroniUnreachableError: No node answers, or none runs this cluster.
        """
        return self.patroni.cluster()

    def leader_key(self) -> LeaderKey | None:
        """Read the cluster's leader key in etcd.

        Returns:
            The key, or None if nobody holds it.

        Raises:
            EtcdUnreachableError: No etcd member serves the read.
        """
        return self.etcd.leader_key()

    def health(self, *expected: str) -> Health:
        """Evaluate the cluster's present health.

        Args:
            *expected: The nodes that should take part; by default all whose Patroni runs this cluster.

        Returns:
            The working members, and the expected nodes that do not work.

        Raises:
            PatroniUnreachableError: No node answers, or none runs this cluster.
        """
        return self.patroni.health(self.now(), expected)
