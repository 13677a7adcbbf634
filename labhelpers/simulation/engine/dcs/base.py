"""The interface that the simulated etcd, Consul and Kubernetes share."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from labhelpers.common.i18n import tr
from labhelpers.simulation.engine.network import Network
from labhelpers.simulation.engine.scheduler import Process, Scheduler
from labhelpers.simulation.model import NotSimulatedError

SCOPE = "simulated"
"""The name of every simulated Patroni cluster."""
KEY_PREFIX = f"/service/{SCOPE}/"


class Dcs(ABC):
    """A simulated DCS, which answers the HTTP requests of Patroni's own client for it.

    The simulation itself names Patroni's keys as etcd does, such as ``/service/simulated/leader``.

    Attributes:
        processes: The DCS's process on each machine that has one.
        majority: The servers that have quorum; empty if none do.
        is_leaderless: Whether the fault ``leaderless-etcd`` is active.
        reserved: A key, and the only value with which it may be created. This fixes the winner of a past leader race.
    """

    extra_failover_seconds = 0.0
    """The most by which this DCS makes a failover later than ``ttl`` and ``loop_wait`` do with etcd."""
    stubs: Sequence[tuple[str, Any]] = ()
    """The parts of Patroni's client that are replaced, as in ``patroni_stubs.REPLACED``."""

    def __init__(self, scheduler: Scheduler, network: Network, nodes: Sequence[str], leader: str) -> None:
        self.scheduler = scheduler
        self.network = network
        self.nodes = tuple(nodes)
        self.leader = leader
        self.processes = {node: Process(scheduler, node) for node in nodes}
        self.majority = frozenset(nodes)
        self.is_leaderless = False
        self.reserved: tuple[str, str] | None = None

    @abstractmethod
    def patroni_section(self, member: str) -> dict[str, Any]:
        """Return the part of a member's Patroni configuration that selects this DCS."""

    @abstractmethod
    def http_client(self, member: str) -> Any:
        """Return a stub for the ``urllib3.PoolManager`` of a member's Patroni."""

    @abstractmethod
    def get(self, key: str) -> str | None:
        """Return a key's value as the majority has it, or None if the key does not exist.

        Args:
            key: The full path of the key.
        """

    @abstractmethod
    def put(self, key: str, value: str) -> None:
        """Write a key that does not expire, bypassing the network.

        Args:
            key: The full path of the key.
            value: The value as plain text.
        """

    @abstractmethod
    def holders(self) -> Iterator[tuple[float, str | None]]:
        """Yield the virtual time and the new holder (or None) for each change of the leader key."""

    @abstractmethod
    def changed(self) -> None:
        """Recompute the majority, and elect a leader if necessary. Call this after each fault."""

    def power_off(self, node: str) -> None:
        """Kill the DCS's process on a machine, if it has one."""
        if node in self.processes:
            self.processes[node].kill()
        self.changed()

    def boot(self, node: str) -> None:
        """Start a new process of the DCS on a machine, if it has one."""
        if node in self.processes:
            self.processes[node] = Process(self.scheduler, node)
        self.changed()

    def recreate(self) -> None:
        """Restart all servers without their data.

        Raises:
            NotSimulatedError: This is simulated for etcd only.
        """
        raise NotSimulatedError(tr("The loss of the DCS's data is simulated for etcd only."))

    def _quorum(self, voters: Iterable[str]) -> frozenset[str]:
        """Return the largest majority of the voters that one of them reaches, or an empty set."""
        voters = tuple(voters)
        alive = [node for node in voters if self.processes[node].runs and node not in self.network.off]
        groups = [frozenset(peer for peer in alive if self.network.connects(node, peer)) for node in alive]
        return max((group for group in groups if 2 * len(group) > len(voters)), key=len, default=frozenset())
