"""The parts of a lab that incidents use. :func:`driver_of` gives those of a real lab; unit tests give scripted ones."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from pathlib import Path

from labhelpers.incidents.client_network import ClientNetwork
from labhelpers.incidents.live_cluster import LiveCluster
from labhelpers.incidents.network import HostNetwork
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.lab.nodes.topology import Topology


@dataclass(slots=True)
class LabDriver:
    """The parts of one lab; ``journal`` and ``log`` are directories."""

    topology: Topology
    containers: Containers
    nodes: Nodes
    network: HostNetwork
    client_network: ClientNetwork
    cluster: LiveCluster
    journal: Path
    log: Path
    _others: dict[tuple[str, int], LabDriver] = field(default_factory=dict)

    def of_instance(self, instance: tuple[str, int] | None) -> LabDriver:
        """The driver for the instance with that name and port, on the same nodes."""
        if instance is None or instance == (self.topology.instance, self.topology.port):
            return self
        if instance not in self._others:
            other = Lab(self.topology.for_instance(*instance))
            self._others[instance] = replace(self, topology=other.topology, cluster=LiveCluster(other, self.nodes))
        return self._others[instance]


def driver_of(lab: Lab) -> LabDriver:
    """The driver of a real lab. It has its own connections, so that healing never waits for a long command of a
    cell."""
    nodes, topology = Nodes(lab.topology, lab.containers), lab.topology
    return LabDriver(
        topology, lab.containers, nodes, HostNetwork(topology), ClientNetwork(topology), LiveCluster(lab, nodes),
        journal=lab.paths.journal, log=lab.paths.log,
    )  # fmt: skip
