"""The actions on the network between the nodes."""

from __future__ import annotations

from datetime import datetime
from itertools import permutations
from typing import ClassVar

from labhelpers.common.i18n import LazyText
from labhelpers.incidents.actions.base import (
    BaseAction,
    Detection,
    NodeAction,
    run_on_host,
)
from labhelpers.incidents.driver import LabDriver
from labhelpers.simulation import Fault

SLOW_KILOBITS_PER_SECOND = 256
"""Slow enough that a replica falls behind during a pgbench run, fast enough for SSH and Patroni's messages."""
_IS_SLOW = 'tc qdisc show dev "$link" 2>/dev/null | grep -q "^qdisc tbf"'


class SlowLink(NodeAction, frozen=True, tag="slow-link"):
    """An action that slows down the traffic to a node with a token bucket (tc tbf).

    Attributes:
        kilobits_per_second: The remaining bandwidth.
    """

    detection = Detection("slow-link", LazyText("network link slowed"), _IS_SLOW, on_host=True)

    kilobits_per_second: int = SLOW_KILOBITS_PER_SECOND

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Limit the bandwidth."""
        token_bucket = f"tbf rate {self.kilobits_per_second}kbit burst 16kb latency 400ms"
        run_on_host(driver, self.node, f'tc qdisc replace dev "$link" root {token_bucket}')

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Remove the limit, if there is one."""
        run_on_host(driver, self.node, f'if {_IS_SLOW}; then tc qdisc del dev "$link" root; fi')


class Partition(BaseAction, frozen=True, tag="partition"):
    """An action that partitions the network between groups of nodes. A node in no group still reaches all others.

        Partition((("pg-1",), ("e1", "e2", "e3")))  # pg-1 without its DCS
        Partition((("pg-1", "e1"), ("pg-2", "pg-3", "e2", "e3")))

    Attributes:
        groups: The node names on each side.
        one_way: If true, a group's messages do not reach the groups after it, but theirs still arrive.
    """

    detection = None

    groups: tuple[tuple[str, ...], ...] = ()
    one_way: bool = False

    @property
    def fault(self) -> Fault:
        """The equivalent fault in the simulation."""
        return Fault("partition", groups=self.groups, one_way=self.one_way)

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Add the nftables rules, with ``tag`` as their comment."""
        driver.network.block(tag, sorted(self.fault.blocked_pairs))

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Remove the nftables rules that have ``tag`` as their comment."""
        driver.network.unblock(tag)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether the rules are no longer loaded, as after a reload of this machine's firewall."""
        return not driver.network.blocks(tag)


class PacketLoss(BaseAction, frozen=True, tag="packet-loss"):
    """An action that drops a share of the packets between some nodes and all others, in each direction."""

    detection = None
    is_slowdown: ClassVar[bool] = True

    nodes: tuple[str, ...]
    loss_percent: float

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Add the nftables rules, with ``tag`` as their comment."""
        directions = [pair for pair in permutations(driver.topology.names, 2) if not set(pair).isdisjoint(self.nodes)]
        driver.network.block(tag, directions, self.loss_percent)

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Remove the nftables rules that have ``tag`` as their comment."""
        driver.network.unblock(tag)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether the rules are no longer loaded."""
        return not driver.network.blocks(tag)


class Distance(BaseAction, frozen=True, tag="distance"):
    """An action that delays the packets between sites. A node in no site stays near all others."""

    detection = None
    is_slowdown: ClassVar[bool] = True

    sites: tuple[tuple[str, ...], ...]
    round_trip_ms: float

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Start the relay."""
        topology = driver.topology
        sites = [{node.interface: node.address for node in map(topology.node, site)} for site in self.sites]
        tap, one_way = f"{topology.prefix}-relay", self.round_trip_ms / 2000
        driver.helpers.start(tag, "relay", table=driver.network.name, tap=tap, sites=sites, delay_seconds=one_way)

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Remove the rules, so that no further packet is diverted, and kill the relay."""
        driver.network.drop_relay_rules()
        driver.helpers.stop(tag)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether the relay has died, or its rules are no longer loaded."""
        return not (driver.helpers.runs(tag) and driver.network.has_relay_rules())
