"""The parts of a lab that incidents use, as small protocols. Each act uses only those that it needs.

:func:`driver_of` gives the parts of a real lab; unit tests give scripted ones.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from labhelpers.cluster.model import Cluster
from labhelpers.cluster.settings import Settings
from labhelpers.diagnosis import Trouble
from labhelpers.incidents import client_network
from labhelpers.incidents.live_cluster import LiveCluster
from labhelpers.incidents.network import HostNetwork, Way
from labhelpers.nodes.ssh import Nodes, Result
from labhelpers.nodes.topology import Topology

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab


class Containers(Protocol):
    """The nodes' containers. :class:`labhelpers.nodes.containers.Containers`."""

    def states(self) -> Mapping[str, str]: ...
    def freeze(self, *names: str) -> None: ...
    def unfreeze(self, *names: str) -> None: ...
    def start(self, *names: str) -> None: ...
    def kill(self, name: str) -> None: ...


class Commands(Protocol):
    """Commands on the nodes. :class:`labhelpers.nodes.ssh.Nodes`."""

    def run(self, names: Iterable[str], command: str, *, timeout: float = 60) -> list[Result]: ...
    def try_run(self, names: Iterable[str], command: str, *, timeout: float = 60) -> list[Result]: ...


class Network(Protocol):
    """The nodes' network links. :class:`labhelpers.incidents.network.HostNetwork`."""

    @property
    def table(self) -> str: ...
    def cut(self, tag: str, ways: Iterable[Way]) -> None: ...
    def join(self, tag: str) -> None: ...
    def drop_table(self) -> None: ...
    def table_exists(self) -> bool: ...
    def is_up(self, node: str) -> bool | None: ...
    def set_link(self, node: str, *, up: bool) -> None: ...
    def slow(self, node: str, kilobits_per_second: int) -> None: ...
    def unslow(self, node: str) -> None: ...
    def slow_nodes(self) -> list[str]: ...


class ClientNetwork(Protocol):
    """The client's own network. :class:`labhelpers.incidents.client_network.ClientNetwork`."""

    def is_left_behind(self) -> bool: ...
    def remove(self) -> None: ...


class ClusterState(Protocol):
    """The present state of Patroni and etcd. :class:`labhelpers.incidents.live_cluster.LiveCluster`."""

    def look(self) -> Cluster | None: ...
    def refused(self) -> str: ...
    def is_healthy(self, expected: Sequence[str]) -> bool: ...
    def settings(self) -> Settings: ...
    def watchdogs(self, nodes: Sequence[str]) -> Mapping[str, Mapping[str, object]]: ...
    def etcd_leader(self) -> str | None: ...
    def postgres_started(self, node: str) -> datetime | None: ...


class ClusterRepair(Protocol):
    """Problems of Patroni and etcd, and repairs without data loss. The same class."""

    def troubles(self) -> list[Trouble]: ...
    def etcd_troubles(self) -> list[Trouble]: ...
    def reinitialize(self, node: str) -> None: ...
    def rejoin_etcd(self, node: str) -> None: ...
    def make_room_in_etcd(self) -> None: ...
    def begin_wal_file(self, leader: str) -> None: ...


@dataclass(slots=True)
class LabDriver:
    """The parts of one lab; ``journal`` and ``log`` are directories."""

    topology: Topology
    containers: Containers
    nodes: Commands
    network: Network
    client_network: ClientNetwork
    cluster: ClusterState
    repair: ClusterRepair
    journal: Path
    log: Path


def driver_of(lab: Lab) -> LabDriver:
    """The driver of a real lab. It has its own connections, so that healing never waits for a long command of a
    cell."""
    nodes, topology = Nodes(lab.topology, lab.containers), lab.topology
    cluster = LiveCluster(lab, nodes)
    return LabDriver(
        topology, lab.containers, nodes, HostNetwork(topology), client_network.ClientNetwork(topology),
        cluster, cluster, journal=lab.paths.journal, log=lab.paths.log,
    )  # fmt: skip
