"""Checks whether the lab's firewall rules are loaded on this machine, and loads them again.

A reload of this machine's firewall removes them: Debian's ``nftables.conf`` begins with ``flush ruleset``. The nodes
then reach no mirror, and other machines may reach the nodes. ``lab/playbook/files/network.sh`` has the rules.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

from labhelpers.common.paths import STATE
from labhelpers.lab.nodes.host import as_root
from labhelpers.lab.nodes.topology import PLAYBOOK, Topology
from labhelpers.lab.playbook.files import preflight

RULES_BY_CHAIN = Counter(postrouting=1, forward=2)
"""The number of rules that ``network.sh`` loads into each chain of the lab's own table."""
_LIST_IPTABLES = ("sh", "-c", "! command -v iptables >/dev/null || iptables -S FORWARD")
_CHAIN_OF_IPTABLES = ("ip", "filter", "FORWARD")


def rules_are_loaded(topology: Topology) -> bool:
    """Ask the kernel for the lab's own table, and for the lab's rules in each chain that drops by default.

    Returns:
        False if one of them is missing.

    Raises:
        HostError: This user can't become root, or nft is not installed.
    """
    own_table = _listed(("nft", "-j", "list", "table", "ip", topology.group.replace("-", "_")))
    if RULES_BY_CHAIN - Counter(item["rule"]["chain"] for item in own_table if "rule" in item):
        return False
    # As in network.sh, an iptables that can't list the chain does not manage it.
    iptables = as_root(_LIST_IPTABLES, check=False).stdout
    if "-P FORWARD DROP" in iptables and not all(f"{side} {topology.bridge} " in iptables for side in ("-i", "-o")):
        return False
    return set(preflight.dropping_chains(_listed(preflight.LIST_RULES), topology.lab)) <= {_CHAIN_OF_IPTABLES}


def _listed(command: Sequence[str]) -> list[dict[str, dict[str, Any]]]:
    """Return the items that nft lists; none for a table that does not exist."""
    return preflight.rules_in(as_root(command, check=False).stdout)


def load_rules(topology: Topology) -> None:
    """Load the lab's rules. This may be repeated, and changes no other rule.

    Raises:
        HostError: A rule could not be loaded.
    """
    settings = {
        "LAB": topology.lab,
        "NETWORK": topology.network,
        "BRIDGE": topology.bridge,
        "PREFIX": topology.prefix,
        "STATE": STATE,
        "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
        "NODES": " ".join(topology.names),
        **{f"ADDRESS_{node.name.replace('-', '_')}": node.address for node in topology.nodes},
    }
    script = str(PLAYBOOK / "files" / "network.sh")
    as_root(["env", *(f"{name}={value}" for name, value in settings.items()), script, "rules"])


def ensure_rules(topology: Topology) -> bool:
    """Load the lab's rules if one is missing.

    Raises:
        HostError: The rules can't be listed or loaded.
    """
    if rules_are_loaded(topology):
        return False
    load_rules(topology)
    return True
