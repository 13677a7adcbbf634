"""Keeps up what the lab's sites need on this machine: the relay between them, and a namespace for their clients.

There is one relay at a time. That of a distance replaces that of the sites while it lasts.
"""

from __future__ import annotations

from collections.abc import Sequence

from labhelpers.incidents.client_namespace import ClientNetwork
from labhelpers.incidents.driver import LabDriver
from labhelpers.incidents.network_faults import endpoints, with_clients

RELAY = "sites"
"""The tag of the sites' helper."""
DISTANCE = "distance"
"""The kind of the only incident that is a condition of the lab: it combines with every other."""


def start_relay(
    driver: LabDriver, tag: str, groups: Sequence[Sequence[str]], round_trips_ms: Sequence[Sequence[float]]
) -> None:
    """Delay the packets between groups of nodes, and the clients among them, by a matrix of round trips."""
    stop_relay(driver, RELAY)
    topology, sites = driver.topology, driver.topology.sites
    known = endpoints(topology)
    ends = [{known[name].link: known[name].address for name in with_clients(sites, group)} for group in groups]
    one_way = [[milliseconds / 2000 for milliseconds in row] for row in round_trips_ms]
    tap = f"{topology.prefix}-relay"
    driver.helpers.start(tag, "relay", table=driver.network.name, tap=tap, sites=ends, delay_seconds=one_way)


def stop_relay(driver: LabDriver, tag: str) -> None:
    """Remove the rules, so that no further packet is diverted, and kill the relay."""
    driver.network.drop_relay_rules()
    driver.helpers.stop(tag)


def is_in_place(driver: LabDriver) -> bool:
    """Return whether the sites have their round trips, and each that has power its namespace. True without sites."""
    return not _lacks_relay(driver) and all(network.is_whole for network in _client_networks(driver))


def ensure(driver: LabDriver) -> None:
    """Set up what ``is_in_place`` misses."""
    for network in _client_networks(driver):
        network.ensure()
    if _lacks_relay(driver):
        sites = driver.topology.sites
        round_trips_ms = [[sites.round_trip_ms(site, other) for other in sites.nodes] for site in sites.nodes]
        start_relay(driver, RELAY, list(sites.nodes.values()), round_trips_ms)


def remove(driver: LabDriver) -> None:
    """Remove the relay and the namespaces, also those of sites that the lab no longer has."""
    stop_relay(driver, RELAY)
    driver.client_network.remove_sites()


def _lacks_relay(driver: LabDriver) -> bool:
    if not driver.topology.sites.are_apart or "running" not in driver.containers.states().values():
        return False
    runs = any(tag == RELAY or tag.startswith(DISTANCE) for tag in driver.helpers.running())
    return not (runs and driver.network.has_relay_rules())


def _client_networks(driver: LabDriver) -> list[ClientNetwork]:
    """Return the namespaces of the sites in which a node has power."""
    sites = driver.topology.sites.nodes
    powered = (site for site, nodes in sites.items() if any(driver.containers.state(n) != "stopped" for n in nodes))
    return [driver.client_network.in_site(site) for site in powered]
