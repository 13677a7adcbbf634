"""A network namespace with its own address for clients, so that they can be partitioned from nodes, or be in a site.

Packets from this machine to a node do not pass the bridge's forward hook, but packets from a namespace through a veth
pair do (ip-netns(8)). Creating and removing it may be repeated.
"""

from __future__ import annotations

from pathlib import Path

from labhelpers.incidents.network_faults import client_of, endpoints
from labhelpers.lab.nodes.host import NETWORK_DEVICES, as_root
from labhelpers.lab.nodes.topology import Topology

NAMESPACES = Path("/run/netns")


class ClientNetwork:
    """The network namespace of a lab's clients in one site, or of its client that is in none.

    Attributes:
        namespace: Its name in ``ip netns``.
    """

    def __init__(self, topology: Topology, site: str | None = None) -> None:
        """Raise ``UsageError`` if the lab has no such site."""
        if site is not None:
            topology.site(site)
        self._topology = topology
        self._endpoint = endpoints(topology)[client_of(site)]
        self._link = self._endpoint.link
        self.namespace = f"{topology.group}.{site}" if site else f"{topology.group}-client"

    @property
    def exists(self) -> bool:
        """True if the namespace exists."""
        return (NAMESPACES / self.namespace).exists()

    def ensure(self) -> str:
        """Create the namespace if necessary.

        Returns:
            The name of the namespace.

        Raises:
            RootCommandFailedError: An ``ip`` command failed. The incomplete namespace is removed.
        """
        name = self.namespace
        link = self._link
        topology = self._topology
        if self.exists and (NETWORK_DEVICES / link).exists():
            return name
        self.remove()
        commands = (
            f"netns add {name}",
            f"link add {link} type veth peer name eth0 netns {name}",
            f"-n {name} addr add {self._endpoint.address}/{topology.subnet.prefixlen} brd + dev eth0",
            f"-n {name} link set dev lo up",
            f"-n {name} link set dev eth0 up",
            f"-n {name} route add default via {topology.gateway}",
        )
        try:
            for command in commands:
                as_root(["ip", *command.split()])
            # A new address of this machine would abort Chromium's requests. This fails on a kernel without IPv6.
            as_root(["ip", "link", "set", "dev", link, "addrgenmode", "none"], check=False)
            as_root(["ip", "link", "set", "dev", link, "master", topology.bridge, "up"])
        except BaseException:
            self.remove()
            raise
        return name

    def is_left_behind(self) -> bool:
        """Return whether the namespace exists but contains no process."""
        return self.exists and not as_root(["ip", "netns", "pids", self.namespace], check=False).stdout.strip()

    def remove(self) -> None:
        """Remove the namespace and its link, if they exist."""
        if (NETWORK_DEVICES / self._link).exists():
            as_root(["ip", "link", "del", "dev", self._link], check=False)
        if self.exists:
            as_root(["ip", "netns", "del", self.namespace], check=False)
