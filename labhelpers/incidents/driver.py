"""Bundles the parts of a lab that incidents use, so that unit tests can replace them with scripted ones."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from pathlib import Path

from labhelpers.incidents.client_namespace import ClientNetwork
from labhelpers.incidents.cluster import LiveCluster
from labhelpers.incidents.cpu_limits import CpuLimits
from labhelpers.incidents.helpers import Helpers
from labhelpers.incidents.network_faults import HostNetwork
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.lab.nodes.topology import Topology


@dataclass(slots=True)
class LabDriver:
    """The parts of one lab that actions and healing use.

    Attributes:
        topology: The nodes, and the Patroni instance on them.
        containers: Starts, stops, freezes and thaws nodes.
        nodes: Runs commands on nodes.
        network: Partitions the network and slows links.
        client_network: The client's network namespace.
        helpers: Runs the programs that delay packets and writes.
        cpu: Limits the nodes' processor time.
        cluster: Reads the state of Patroni and etcd, and repairs them.
        journal: The directory of the incident journal.
        log: The directory of the incident log.
    """

    topology: Topology
    containers: Containers
    nodes: Nodes
    network: HostNetwork
    client_network: ClientNetwork
    helpers: Helpers
    cpu: CpuLimits
    cluster: LiveCluster
    journal: Path
    log: Path
    _others: dict[tuple[str, int], LabDriver] = field(default_factory=dict)

    def needs_start_order(self) -> bool:
        """Return whether nobody leads, and the order in which the members come back would decide who does."""
        return self.cluster.needs_start_order(is_partitioned=self.network.table_exists())

    def of_instance(self, instance: tuple[str, int] | None) -> LabDriver:
        """Return the driver for another Patroni instance on the same nodes.

        Args:
            instance: The instance's name and port; None for this driver's own.

        Returns:
            A cached driver, or this one for its own instance.
        """
        if instance is None or instance == (self.topology.instance, self.topology.port):
            return self
        if instance not in self._others:
            other = Lab(self.topology.for_instance(*instance))
            self._others[instance] = replace(self, topology=other.topology, cluster=LiveCluster(other, self.nodes))
        return self._others[instance]


def driver_of(lab: Lab) -> LabDriver:
    """Return the driver of a real lab.

    Returns:
        A driver with its own connections, so that healing never waits for a long command of a cell.
    """
    nodes, topology = Nodes(lab.topology, lab.containers), lab.topology
    network = HostNetwork(topology)
    client_network = ClientNetwork(topology)
    helpers, cpu = Helpers(lab.paths.journal), CpuLimits(lab.name)
    cluster = LiveCluster(lab, nodes)
    return LabDriver(
        topology,
        lab.containers,
        nodes,
        network,
        client_network,
        helpers,
        cpu,
        cluster,
        lab.paths.journal,
        lab.paths.log,
    )
