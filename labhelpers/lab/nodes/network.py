"""Inspects this machine's side of the lab's network, without sending a packet: the routes and the nodes' links."""

from __future__ import annotations

import socket
from typing import TYPE_CHECKING

from labhelpers.common.errors import HostError
from labhelpers.common.i18n import tr
from labhelpers.lab.nodes.host import NETWORK_DEVICES, bridge_is_up, network_is_up

if TYPE_CHECKING:
    from labhelpers.lab.nodes.topology import Topology

_UP = 0x1  # IFF_UP, the lowest flag of /sys/class/net/NAME/flags (netdevice(7))


def source_address(destination: str) -> str | None:
    """Return the address from which this machine would send to an IP address, or None if it has no route there."""
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        # Connecting a UDP socket only looks up the route, in all routing tables.
        return None if probe.connect_ex((destination, 22)) else str(probe.getsockname()[0])


def why_misrouted(topology: Topology) -> str | None:
    """Describe a route that leads a node's address out of the lab, as a VPN's may; None if there is no such route."""
    for node in topology.nodes:
        source = source_address(node.address)
        if source and not source.startswith(f"{topology.network}."):
            return tr(
                "this machine's route to {address} uses the interface with the address {source}, not the lab's bridge "
                "{bridge}",
                address=node.address,
                source=source,
                bridge=topology.bridge,
            )
    return None


def route_remedy(topology: Topology) -> str:
    """Return the remedy for the route that ``why_misrouted`` describes."""
    return tr(
        "remove that route (ip route show table all); if it is a VPN's, exclude {subnet} from the VPN",
        subnet=topology.subnet,
    )


def may_send(topology: Topology) -> bool:
    """Return whether packets for the nodes stay on this machine. Otherwise they may reach a real network."""
    return bridge_is_up(topology) and why_misrouted(topology) is None


def require_route(topology: Topology) -> None:
    """Refuse to work on a lab whose network is up but is routed elsewhere.

    Raises:
        HostError: A route leads a node's address out of the lab.
    """
    if network_is_up(topology) and (reason := why_misrouted(topology)):
        remedy = route_remedy(topology)
        raise HostError(tr("The lab can't be reached: {reason}. To repair it: {remedy}", reason=reason, remedy=remedy))


def link_is_up(link: str) -> bool | None:
    """Return whether an interface of this machine is up; None if it does not exist, as for a stopped node."""
    try:
        return bool(int((NETWORK_DEVICES / link / "flags").read_text(encoding="ascii"), 16) & _UP)
    except OSError:
        return None


def link_is_detached(link: str, bridge: str) -> bool:
    """Return whether an interface of this machine exists, but is not a port of the bridge."""
    return not (NETWORK_DEVICES / bridge / "brif" / link).exists() and (NETWORK_DEVICES / link).exists()
