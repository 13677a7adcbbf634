"""The actions on the network between the nodes."""

from __future__ import annotations

import math
import time
from datetime import datetime
from itertools import permutations
from typing import ClassVar

from labhelpers.common.i18n import LazyText
from labhelpers.common.waiting import extended
from labhelpers.incidents import site_network
from labhelpers.incidents.actions.base import (
    BaseAction,
    Detection,
    NodeAction,
    run_on_host,
)
from labhelpers.incidents.driver import LabDriver
from labhelpers.incidents.network_faults import CLIENT, Direction, client_of, with_clients
from labhelpers.simulation import Fault

SLOW_KILOBITS_PER_SECOND = 256
"""Slow enough that a replica falls behind during a pgbench run, fast enough for SSH and Patroni's messages."""
LOADING_SECONDS = 0.5
"""The time allowed for loading the rules of a flapping link."""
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
        divides_clients: If true, a side that has all nodes of a site has its clients too.
    """

    detection = None

    groups: tuple[tuple[str, ...], ...] = ()
    one_way: bool = False
    divides_clients: bool = False

    @property
    def fault(self) -> Fault | None:
        """The equivalent fault in the simulation."""
        return Fault("partition", groups=self.groups, one_way=self.one_way)

    def _directions(self, driver: LabDriver) -> frozenset[Direction]:
        sites = driver.topology.sites
        groups = (with_clients(sites, group) if self.divides_clients else group for group in self.groups)
        groups = ((CLIENT, *map(client_of, sites.nodes)) if group == (CLIENT,) else group for group in groups)
        return Fault("partition", groups=tuple(groups), one_way=self.one_way).blocked_pairs

    def inject(self, driver: LabDriver, tag: str) -> float | None:
        """Add the nftables rules, with ``tag`` as their comment."""
        driver.network.block(tag, self._directions(driver))
        return None

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Remove the nftables rules that have ``tag`` as their comment."""
        driver.network.unblock(tag)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether the rules are no longer loaded, as after a reload of this machine's firewall."""
        return not driver.network.blocks(tag)


class LinkFlaps(Partition, frozen=True, tag="link-flaps", kw_only=True):
    """A partition that comes and goes. The rules have its timetable, so the kernel keeps the rhythm under any load."""

    detection = None
    is_slowdown: ClassVar[bool] = True

    divides_clients: bool = True
    down_seconds: float
    up_seconds: float
    times: float

    @property
    def fault(self) -> None:
        """None: the simulation has no such fault."""

    @property
    def duration_seconds(self) -> float:
        """The time until the link has been up again after its last cut."""
        return self.times * (self.down_seconds + self.up_seconds)

    def inject(self, driver: LabDriver, tag: str) -> float:
        """Add the rules, and return the monotonic time of the first cut once it has begun."""
        first = math.ceil(time.time() + extended(LOADING_SECONDS))  # nft takes whole seconds
        cuts = range(first, first + int(self.duration_seconds), int(self.down_seconds + self.up_seconds))
        driver.network.block(tag, self._directions(driver), periods=[(at, at + int(self.down_seconds)) for at in cuts])
        begins_at = time.monotonic() + max(0.0, first - time.time())
        time.sleep(max(0.0, first - time.time()))
        return begins_at


class PacketLoss(BaseAction, frozen=True, tag="packet-loss"):
    """An action that drops a share of the packets between some nodes and all others, in each direction.

    The sites' clients count as nodes. If the nodes are a whole site, no packet is lost within it.
    """

    detection = None
    is_slowdown: ClassVar[bool] = True

    nodes: tuple[str, ...]
    loss_percent: float

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Add the nftables rules, with ``tag`` as their comment."""
        sites = driver.topology.sites
        lossy, pairs = set(with_clients(sites, self.nodes)), permutations(with_clients(sites, driver.topology.names), 2)
        spared = [set(with_clients(sites, sites.nodes[site])) for site in sites.within(self.nodes)]
        directions = [pair for pair in pairs if lossy & set(pair) and not any(site >= set(pair) for site in spared)]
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
        """Start the relay, in place of that of the lab's sites."""
        site_network.start_relay(driver, tag, self.sites, [[self.round_trip_ms] * len(self.sites)] * len(self.sites))

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Stop the relay, and give the lab's sites their round trips again."""
        if not driver.helpers.runs(site_network.RELAY):
            site_network.stop_relay(driver, tag)
        site_network.ensure(driver)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether the relay has died, or its rules are no longer loaded."""
        return not (driver.helpers.runs(tag) and driver.network.has_relay_rules())
