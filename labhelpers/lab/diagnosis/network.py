"""Finds the reasons on this machine why it can't reach nodes that run."""

from __future__ import annotations

from collections.abc import Mapping

from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.diagnosis.problem import Problem
from labhelpers.lab.nodes import network
from labhelpers.lab.nodes.host import bridge_is_up
from labhelpers.lab.nodes.topology import Topology


def network_problems(topology: Topology, states: Mapping[str, str]) -> list[Problem]:
    """Check the route to the lab, and the link of each running node.

    Args:
        states: The container state of each node, by name.

    Returns:
        One problem without a node if the whole lab can't be reached; otherwise one for each node that is cut off.
    """
    running = [node for node in topology.nodes if states.get(node.name) == "running"]
    if not running:
        return []
    if not bridge_is_up(topology) or not any(network.source_address(node.address) for node in running):
        text = tr("this machine has no route to the lab through the bridge {bridge}", bridge=topology.bridge)
        return [Problem("host-route", None, text, remedy=command_hint("up", topology.lab), is_permanent=True)]
    if reason := network.why_misrouted(topology):
        return [Problem("host-route", None, reason, remedy=network.route_remedy(topology), is_permanent=True)]
    problems, heal = [], command_hint("heal", topology.lab)
    for node in running:
        if network.link_is_up(node.interface) is False:
            text = tr("its network interface {link} on this machine is down", link=node.interface)
            problems.append(Problem("link-down", node.name, text, remedy=heal, is_permanent=True))
        elif network.link_is_detached(node.interface, topology.bridge):
            text = tr(
                "its network interface {link} is not attached to the bridge {bridge}",
                link=node.interface,
                bridge=topology.bridge,
            )
            problems.append(Problem("link-detached", node.name, text, remedy=heal, is_permanent=True))
    return problems
