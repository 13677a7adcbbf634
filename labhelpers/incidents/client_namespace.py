"""A network namespace with its own address for clients, so that they can be partitioned from nodes, or be in a site.

Packets from this machine to a node do not pass the bridge's forward hook, but packets from a namespace through a veth
pair do (ip-netns(8)). Creating and removing it may be repeated.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from labhelpers.incidents.network_faults import CLIENT, client_of, endpoints
from labhelpers.lab.nodes.host import NETWORK_DEVICES, as_root
from labhelpers.lab.nodes.network import link_is_up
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

    def in_site(self, site: str | None) -> ClientNetwork:
        """Return the namespace of one of the same lab's sites."""
        return ClientNetwork(self._topology, site)

    @property
    def exists(self) -> bool:
        """True if the namespace exists."""
        return (NAMESPACES / self.namespace).exists()

    @property
    def is_whole(self) -> bool:
        """True if the namespace exists, and its link is up."""
        return self.exists and bool(link_is_up(self._link))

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
        if self.is_whole:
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

    def kill_processes(self) -> None:
        """Kill every process in the namespace, also one that is forked meanwhile."""
        if self.exists:
            script = 'while pids=$(ip netns pids "$0") && [ -n "$pids" ]; do kill -KILL $pids; done'
            as_root(["sh", "-c", script, self.namespace], check=False)  # a process may end by itself

    def remove(self) -> None:
        """Remove the namespace and its link, if they exist."""
        _remove(NETWORK_DEVICES.glob(self._link), NAMESPACES.glob(self.namespace))

    def remove_sites(self) -> None:
        """Remove the namespaces and links of all sites that the lab has, or has had."""
        topology = self._topology
        _remove(NETWORK_DEVICES.glob(f"{topology.prefix}-{CLIENT}[0-9]"), NAMESPACES.glob(f"{topology.group}.*"))


def _remove(links: Iterable[Path], namespaces: Iterable[Path]) -> None:
    for link in list(links):
        as_root(["ip", "link", "del", "dev", link.name], check=False)
    for namespace in list(namespaces):
        as_root(["ip", "netns", "del", namespace.name], check=False)
