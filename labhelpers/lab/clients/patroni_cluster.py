"""One of a lab's Patroni clusters, with everything that belongs to a cluster and not to the lab."""

from __future__ import annotations

from labhelpers.lab.clients.etcd import Etcd, LeaderKey
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.cluster_state import Cluster, Health
from labhelpers.lab.nodes.topology import Topology


class PatroniCluster:
    """The cluster of that ``scope``. Each call asks it again. ``patroni`` and ``etcd`` are its own clients.

    >>> standby = lab.cluster("17-dr")
    >>> standby.leader_key().holder, standby.health().ok
    ('pg-3', True)
    """

    def __init__(self, topology: Topology, scope: str) -> None:
        self.scope = scope
        self.patroni = Patroni(topology, scope)
        self.etcd = Etcd(topology, scope)

    def now(self) -> Cluster:
        """The cluster's present state. Raises :class:`PatroniUnreachableError`, also if no node runs this cluster."""
        return self.patroni.cluster()

    def leader_key(self) -> LeaderKey | None:
        """The leader key in etcd; None if nobody holds it. Raises :class:`EtcdUnreachableError`."""
        return self.etcd.leader_key()

    def health(self, *expected: str) -> Health:
        """The health of the ``expected`` nodes, by default of all whose Patroni runs this cluster.

        Raises :class:`PatroniUnreachableError`.
        """
        return self.patroni.health(self.now(), expected)
