"""Partitions the network between nodes and slows links, with rules on this machine and never on a node.

**Invariant.** The rules are in the lab's own nftables table, with the incident's id as each rule's comment; no other
table is touched, and the table is removed with its last rule. Frames between two nodes cross the bridge's forward hook;
packets from this machine to a node do not, so SSH and the sampler still work.

The table is of the family ``bridge``. A kernel without it (WSL2's) shows the bridge's packets to the family ``ip``, if
br_netfilter is on. That is only the second choice, because it concerns every bridge of the machine.

Syntax: https://wiki.nftables.org/wiki-nftables/index.php/Bridge_filtering;
https://docs.kernel.org/networking/ip-sysctl.html#proc-sys-net-bridge-variables
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache, cached_property
from ipaddress import IPv4Address
from typing import Any

from labhelpers.lab.nodes import firewall
from labhelpers.lab.nodes.host import as_root
from labhelpers.lab.nodes.network import link_is_detached, link_is_up
from labhelpers.lab.nodes.sites import Sites
from labhelpers.lab.nodes.topology import Topology

CHAIN = "cuts"
CLIENT = "client"
"""The name that stands for the client, in its own network namespace, wherever a node name is expected."""
type Direction = tuple[str, str]
"""One direction of traffic: the sender and the receiver."""
FAMILY = "WORKSHOP_NFT_FAMILY"
"""The environment variable with which tests force the rules' family, ``bridge`` or ``ip``."""
SHOW_BRIDGED_TO_IP = (
    "[ -e /proc/sys/net/bridge ] || ip link show br_netfilter 2>/dev/null; "
    "[ -e /proc/sys/net/bridge ] || modprobe br_netfilter; sysctl -qw net.bridge.bridge-nf-call-iptables=1"
)
"""A container has no modules to load. But if root asks for an unknown link, the kernel loads the host's module of that
name (``dev_load`` in net/core/dev_ioctl.c)."""


@dataclass(frozen=True, slots=True)
class Endpoint:
    """A node or a client's namespace, as the lab's bridge sees it.

    Attributes:
        link: The name of this machine's end of its veth pair.
        address: Its IPv4 address.
    """

    link: str
    address: str


def client_of(site: str | None) -> str:
    """Return the name that stands for a site's clients where a node name is expected; ``CLIENT`` for no site."""
    return f"{CLIENT}-{site}" if site else CLIENT


def with_clients(sites: Sites, nodes: Sequence[str]) -> tuple[str, ...]:
    """Return some nodes, and the clients of each site that has all its nodes among them."""
    return *nodes, *map(client_of, sites.within(nodes))


def endpoints(topology: Topology) -> dict[str, Endpoint]:
    """Return the nodes and the clients by name. The sites' clients have the addresses below that of ``CLIENT``."""
    found = {node.name: Endpoint(node.interface, node.address) for node in topology.nodes}
    found[CLIENT] = Endpoint(f"{topology.prefix}-{CLIENT}", topology.client_address)
    for number, site in enumerate(topology.sites.nodes, 1):
        address = IPv4Address(topology.client_address) - number
        found[client_of(site)] = Endpoint(f"{topology.prefix}-{CLIENT}{number}", str(address))
    return found


@cache
def _kernel_has_family_bridge() -> bool:
    ruleset = "table bridge workshop { chain cuts { type filter hook forward priority 0; }; }"
    return as_root(["nft", "--check", ruleset], check=False).returncode == 0


class HostNetwork:
    """The lab's part of this machine's network. Nodes are given by name.

    Attributes:
        name: The name of the lab's nftables tables.
    """

    def __init__(self, topology: Topology) -> None:
        self.name = topology.group.replace("-", "_")
        self._topology, self._bridge = topology, topology.bridge
        self._links = {node.name: node.interface for node in topology.nodes}

    @cached_property
    def table(self) -> str:
        """The family and name of our table, as ``nft`` takes them.

        In the family ``ip`` the name has a suffix, because the lab's own rules use the plain name there.
        """
        family = os.environ.get(FAMILY) or ("bridge" if _kernel_has_family_bridge() else "ip")
        return f"bridge {self.name}" if family == "bridge" else f"ip {self.name}_cuts"

    @property
    def _is_of_bridge(self) -> bool:
        return self.table.startswith("bridge ")

    def block(
        self, tag: str, directions: Iterable[Direction], percent: float = 100, periods: Sequence[tuple[int, int]] = ()
    ) -> None:
        """Block traffic between nodes, in one transaction. Repeating this changes nothing.

        If the opposite direction stays open, ARP still passes, because otherwise that direction would fail too.

        Args:
            tag: The incident's id, which becomes the rules' comment.
            directions: The directions to block, each as (sender, receiver).
            percent: The share of the packets that is dropped, at random.
            periods: The start and the end of each period in which the rules apply, as Unix time; by default always.
        """
        blocked = set(directions)
        ends = endpoints(self._topology)
        matches = [self._match(ends[one], ends[other], both=(other, one) in blocked) for one, other in sorted(blocked)]
        chance = f"numgen random mod 10000 < {round(percent * 100)}" if round(percent * 100) < 10000 else ""
        times = [f"meta time >= {begin} meta time < {end}" for begin, end in periods] or [""]
        self._drop(tag, CHAIN, "forward", [f"{match} {when} {chance}" for when in times for match in matches])

    def silence(self, tag: str, names: Iterable[str]) -> None:
        """Drop all that these nodes and clients send, also to this machine, from one instant until ``unblock``."""
        ends = map(endpoints(self._topology).__getitem__, names)
        matches = [f'iifname "{end.link}"' if self._is_of_bridge else f"ip saddr {end.address}" for end in ends]
        self._drop(tag, "silence", "prerouting", matches)

    def _drop(self, tag: str, chain: str, hook: str, matches: Sequence[str]) -> None:
        if not self._is_of_bridge:
            as_root(["sh", "-c", SHOW_BRIDGED_TO_IP])
        lines = [
            f"add table {self.table}",
            f"add chain {self.table} {chain} {{ type filter hook {hook} priority 0; policy accept; }}",
        ]
        lines += [self._delete(handle) for handle, comment in self._rules() if comment == tag]
        lines += [f'add rule {self.table} {chain} {match} counter drop comment "{tag}"' for match in matches]
        self._load(lines)

    def _match(self, sender: Endpoint, receiver: Endpoint, *, both: bool) -> str:
        """Return the match expression for one direction; ``both``: the opposite direction is blocked too."""
        if not self._is_of_bridge:  # the family ip never sees ARP
            return f"ip saddr {sender.address} ip daddr {receiver.address}"
        links = f'iifname "{sender.link}" oifname "{receiver.link}"'
        return links if both else f"{links} ether type != arp"

    def unblock(self, tag: str) -> None:
        """Remove the rules of one partition, and the table after its last rule.

        Args:
            tag: The incident's id, as given to ``block``.
        """
        rules = self._rules()
        handles = [handle for handle, comment in rules if comment == tag]
        if rules and len(handles) == len(rules):
            self.drop_table()
        elif handles:
            self._load([self._delete(handle) for handle in handles])

    def blocks(self, tag: str) -> bool:
        """Return whether a partition has a rule that is loaded.

        Args:
            tag: The incident's id, as given to ``block``.

        Raises:
            RootCommandFailedError: The rules can't be listed.
        """
        return f'comment "{tag}"' in as_root(["nft", "list", "ruleset"]).stdout

    def tags(self) -> set[str]:
        """Return the tags of all rules in our table."""
        return {comment for _, comment in self._rules()}

    def lacks_lab_rules(self) -> bool:
        """Return whether one of the firewall rules is missing that the lab needs at all times."""
        return not firewall.rules_are_loaded(self._topology)

    def load_lab_rules(self) -> None:
        """Load the firewall rules that the lab needs at all times."""
        firewall.load_rules(self._topology)

    def drop_table(self) -> None:
        """Remove all partitions. Declaring the table before deleting it makes this repeatable."""
        self._load([f"table {self.table}", f"delete table {self.table}"])

    def table_exists(self) -> bool:
        """Return whether our nftables table exists."""
        return self._listing() is not None

    def has_relay_rules(self) -> bool:
        """Return whether the rules are loaded that divert packets to the relay of a distance."""
        return f"table netdev {self.name}" in as_root(["nft", "list", "tables"]).stdout.splitlines()

    def drop_relay_rules(self) -> None:
        """Remove those rules, if they are loaded. The relay does so too, unless all its processes die at once."""
        if self.has_relay_rules():
            self._load([f"table netdev {self.name}", f"delete table netdev {self.name}"])

    def _delete(self, handle: str) -> str:
        return f"delete rule {self.table} {handle}"

    def _load(self, lines: Sequence[str]) -> None:
        as_root(["nft", "-f", "-"], input="\n".join([*lines, ""]))

    def _rules(self) -> list[tuple[str, str]]:
        """Return the chain with the handle, and the comment of each rule in our table."""
        listing = self._listing() or {"nftables": []}
        rules = [item["rule"] for item in listing["nftables"] if "rule" in item]
        return [(f"{rule['chain']} handle {rule['handle']}", str(rule.get("comment", ""))) for rule in rules]

    def _listing(self) -> dict[str, Any] | None:
        result = as_root(["nft", "-j", "list", "table", *self.table.split()], check=False)
        return dict(json.loads(result.stdout)) if result.returncode == 0 else None

    # Links. An interface that is not there (its node is stopped) has no state to change.

    def is_up(self, node: str) -> bool | None:
        """Return whether a node's link is up.

        Returns:
            None if the link does not exist, as for a stopped node.
        """
        return link_is_up(self._links[node])

    def is_detached(self, node: str) -> bool:
        """Return whether a node's link exists, but is not in the lab's bridge."""
        return link_is_detached(self._links[node], self._bridge)

    def attach(self, node: str) -> None:
        """Put a node's link back into the lab's bridge, if it was taken out."""
        if self.is_detached(node):
            as_root(["ip", "link", "set", "dev", self._links[node], "master", self._bridge])

    def set_link(self, node: str, *, up: bool) -> None:
        """Bring a node's link up or down, if the link exists.

        Args:
            up: True for up, False for down.
        """
        if self.is_up(node) == (not up):
            as_root(["ip", "link", "set", "dev", self._links[node], "up" if up else "down"])

    def run(self, scripts: Mapping[str, str]) -> str:
        """Run shell scripts on this machine as root, each with its node's interface in ``$link``.

        Args:
            scripts: The script for each node. They run in order, and the first that fails ends the run.

        Returns:
            Their output.

        Raises:
            RootCommandFailedError: A script failed.
        """
        blocks = (f"(link={self._links[node]}\n{script}\n) || exit" for node, script in scripts.items())
        return as_root(["sh", "-c", "\n".join(blocks)]).stdout
