"""One of a lab's Patroni clusters, with everything that belongs to a cluster and not to the lab."""

from __future__ import annotations

from labhelpers.cluster.etcd import Etcd, LeaderKey
from labhelpers.cluster.model import Cluster, Health
from labhelpers.cluster.patroni import Patroni
from labhelpers.cluster.pgbackrest import PgBackRest, Stanza
from labhelpers.nodes.topology import Topology


class PatroniCluster:
    """The cluster of that ``scope``. Each call asks it again. ``patroni`` and ``etcd`` are its own clients.

    >>> standby = lab.cluster("17-dr")
    >>> standby.leader_key().holder, standby.health().ok
    ('pg-3', True)
    """

    def __init__(self, topology: Topology, scope: str, pgbackrest: PgBackRest) -> None:
        self.scope = scope
        self.patroni = Patroni(topology, scope)
        self.etcd = Etcd(topology, scope)
        self._pgbackrest = pgbackrest

    def now(self) -> Cluster:
        """The cluster's present state. Raises :class:`PatroniUnreachable`, also if no node runs this cluster."""
        return self.patroni.cluster()

    def leader_key(self) -> LeaderKey | None:
        """The leader key in etcd; None if nobody holds it. Raises :class:`EtcdUnreachable`."""
        return self.etcd.leader_key()

    def health(self, *expected: str) -> Health:
        """The health of the ``expected`` nodes, by default of all whose Patroni runs this cluster.

        Raises :class:`PatroniUnreachable`.
        """
        return self.patroni.health(self.now(), expected)

    def stanza(self) -> Stanza | None:
        """The repository's stanza of this cluster, None if there is none.

        A standby cluster has the system identifier of the cluster that it follows, and so its stanza. Raises
        :class:`BackupInfoUnreadable` and :class:`PatroniUnreachable`.
        """
        leader = self.now().leader
        own = (self.patroni.node_status(leader.node) if leader else None) or {}
        system = own.get("database_system_identifier")
        return next((found for found in self._pgbackrest.info() if str(found.system_id) == system), None)
