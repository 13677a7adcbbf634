#!/usr/bin/env python3
"""Checks whether anything on this machine conflicts with the lab, and prints remedies and firewall rules.

It changes nothing; exit status 1 means that the lab can't be built.

Reads the lab's settings from the environment (lab.env). Standard library only: Debian's own Ansible runs it too.
With ``firewall open``, it prints the rules that the lab needs in other programs' chains, for ``nft -f``; with
``firewall close``, it prints the commands that remove them.
"""

from __future__ import annotations

import ipaddress
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

if not __package__:  # run as a script, as root, by any Python of this machine
    sys.dont_write_bytecode = True
    sys.path.append(str(Path(__file__).parents[4]))  # last, because it may be a whole site-packages

from labhelpers.common.i18n import LazyText
from labhelpers.lab.playbook.files import kernel_features

IMAGE_MEGABYTES = 1100
"""The disk space for the image, if this machine has none yet."""

COURSE_MEGABYTES = 3900
"""The disk space for seven nodes through the whole course, and some snapshots: see docs/debian.md."""

SNAPSHOT_MEGABYTES = 850
"""The disk space for a snapshot of a cluster with some data; small ones take 350."""

FURTHER_LAB_MEGABYTES = 300
"""The disk space for a second lab, such as the one that chapter 02 builds: new nodes are nearly empty."""

NETWORK_DEVICES = Path("/sys/class/net")

MARK = "patroni-workshop:"
"""The alias of a lab's bridge is this mark and the lab's name."""

WIDE = 16
"""A connected network with a shorter prefix than this one does no harm: the lab's /24 route takes precedence."""

_CHAIN_DROPS = LazyText(
    "the firewall's chain {where} drops the traffic between the nodes, and the lab can't add a rule to it ({reason}). "
    "Add these two rules there yourself: {rules}"
)
_NETWORK_OF_OTHER_LAB = LazyText(
    "the lab {other} already uses the network {subnet}, which the lab {lab} would use too; choose another name to get "
    "another network: --lab NAME"
)
_NETWORK_OF_INTERFACE = LazyText(
    "the interface {interface} already has {network}, which the lab {lab} would use; choose another name to get "
    "another network: --lab NAME"
)
_BRIDGE_TAKEN = LazyText(
    "the bridge {bridge} exists with {network}, not {subnet}; choose another name to get another bridge: --lab NAME"
)
_FOREIGN_CONTAINER = LazyText(
    "there is a container {node} in {lxc_path} that is not the workshop's; it stays as it is. Use another lab: "
    "--lab NAME"
)
_KERNEL_LACKS = LazyText("the kernel lacks {feature}, and no lab runs without it ({reason}); try: {remedy}")
_DISK_TOO_FULL = LazyText(
    "{directory} has {free} MB free and the lab needs {needed} MB; free disk space, then try again"
)


def connected_networks() -> list[tuple[str, ipaddress.IPv4Network]]:
    """Return each IPv4 network that this machine has an address in, as (interface, network)."""
    listing = subprocess.run(["ip", "-json", "-4", "addr"], capture_output=True, text=True, check=True).stdout
    return [
        (link["ifname"], ipaddress.IPv4Network(f"{address['local']}/{address['prefixlen']}", strict=False))
        for link in json.loads(listing)
        for address in link.get("addr_info", [])
    ]


def megabytes_needed(state: Path, lab: str) -> int:
    """Estimate the disk space needed to build a lab.

    Args:
        state: The workshop's state directory.
        lab: The lab's name.

    Returns:
        Megabytes, including the image if there is none yet; 0 if the lab already exists.
    """
    labs = {description.parent.name for description in state.glob("labs/*/lab.json")}
    if lab in labs:
        return 0
    image = 0 if any(state.glob("images/[!.]*/root")) else IMAGE_MEGABYTES
    return image + (FURTHER_LAB_MEGABYTES if labs else COURSE_MEGABYTES)


def megabytes_free(state: Path) -> int:
    """Measure the free disk space for the lab's files.

    Args:
        state: The workshop's state directory, which need not exist.

    Returns:
        Megabytes free on its file system.
    """
    return shutil.disk_usage(existing(state)).free // 1_000_000


def existing(path: Path) -> Path:
    """Find the nearest existing part of a path.

    Args:
        path: A path that need not exist.

    Returns:
        The path itself, or its nearest ancestor that exists.
    """
    return next(candidate for candidate in (path, *path.parents) if candidate.exists())


def other_lab(env: dict[str, str], devices: Path = NETWORK_DEVICES) -> str | None:
    """Find another lab that uses this lab's network: two names may lead to the same network.

    Args:
        env: The lab's settings (lab.env).
        devices: The directory that lists this machine's network devices.

    Returns:
        The other lab's name, or None.
    """
    alias = devices / env["BRIDGE"] / "ifalias"
    mark = alias.read_text().strip() if alias.exists() else ""
    if mark.startswith(MARK) and mark != MARK + env["LAB"]:
        return mark.removeprefix(MARK)
    for description in Path(env["STATE"]).glob("labs/*/lab.json"):
        if description.parent.name != env["LAB"] and network_of(description) == env["NETWORK"]:
            return description.parent.name
    return None


def network_of(description: Path) -> str | None:
    """Read a lab's network from its ``lab.json``.

    Args:
        description: The path of that file.

    Returns:
        The network's first three numbers, or None if the file is damaged; the lab's next ``up`` repairs it.
    """
    try:
        return str(json.loads(description.read_bytes())["network"])
    except (OSError, ValueError, TypeError, LookupError, RecursionError):
        return None


LIST_RULES = ("nft", "-j", "list", "ruleset")


def ruleset() -> list[dict[str, dict[str, Any]]]:
    """Return the nftables ruleset of this machine; empty if nft is not installed. This needs root."""
    if not shutil.which("nft"):
        return []
    return rules_in(subprocess.run(LIST_RULES, capture_output=True, text=True, check=False).stdout)


def rules_in(listing: str) -> list[dict[str, dict[str, Any]]]:
    """Parse an nftables ruleset.

    Args:
        listing: The output of ``nft -j list ruleset``; may be empty.

    Returns:
        Its items, such as tables, chains and rules.
    """
    items: list[dict[str, dict[str, Any]]] = json.loads(listing)["nftables"] if listing else []
    return items


def dropping_chains(items: list[dict[str, dict[str, Any]]], lab: str) -> list[tuple[str, str, str]]:
    """Find other programs' forward chains that drop packets by default and lack the lab's rules.

    Traffic between nodes passes them too, although it stays on one bridge (br_netfilter). A chain of the lab's own that
    accepts it would not help, because each chain decides separately. ``FORWARD`` of ``ip filter`` is iptables'.

    Args:
        items: The nftables ruleset.
        lab: The lab's name, which marks its rules.

    Returns:
        The family, table and name of each chain.
    """
    path = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"  # `doctor` asks as an ordinary user
    open_chains = {(rule["family"], rule["table"], rule["chain"]) for rule in _lab_rules(items, lab)}
    return [
        place
        for chain in (item["chain"] for item in items if "chain" in item)
        if chain.get("hook") == "forward"
        and chain.get("policy") == "drop"
        and chain["family"] in ("ip", "inet")
        and (place := (chain["family"], chain["table"], chain["name"])) not in open_chains
        and not (place == ("ip", "filter", "FORWARD") and shutil.which("iptables", path=path))
    ]


def _lab_rules(items: list[dict[str, dict[str, Any]]], lab: str) -> list[dict[str, Any]]:
    return [item["rule"] for item in items if item.get("rule", {}).get("comment") == MARK + lab]


def accept_rules(place: tuple[str, str, str], bridge: str, lab: str) -> list[list[str]]:
    """Return the commands that let packets from and to the lab's bridge through a chain.

    Args:
        place: The chain's family, table and name.
        bridge: The name of the lab's bridge.
        lab: The lab's name, which marks the rules.

    Returns:
        Two ``nft`` command lines, one for each direction.
    """
    comment = f'"{MARK}{lab}"'
    return [
        ["nft", "insert", "rule", *place, side, bridge, "accept", "comment", comment] for side in ("iifname", "oifname")
    ]


def unchangeable_chains(env: dict[str, str]) -> Iterator[str]:
    """Find the chains that would separate the nodes and to which the lab can't add rules, such as firewalld's.

    Args:
        env: The lab's settings (lab.env).

    Yields:
        One message for each chain, with the rules to add by hand.
    """
    for place in dropping_chains(ruleset(), env["LAB"]):
        first, second = accept_rules(place, env["BRIDGE"], env["LAB"])
        dry_run = subprocess.run([first[0], "--check", *first[1:]], capture_output=True, text=True, check=False)
        if dry_run.returncode:
            chain, rules = " ".join(place), " ; ".join(" ".join(rule[6:]) for rule in (first, second))
            yield _CHAIN_DROPS.translate(where=chain, reason=dry_run.stderr.strip().splitlines()[0], rules=rules)


def problems(env: dict[str, str]) -> Iterator[str]:
    """Check this machine's networks, containers, kernel, firewall and disk space.

    Args:
        env: The lab's settings (lab.env).

    Yields:
        One message, with its remedy, for each reason why the lab can't be built.
    """
    lab, bridge = env["LAB"], env["BRIDGE"]
    subnet = ipaddress.IPv4Network(f"{env['NETWORK']}.0/24")
    if (other := other_lab(env)) is not None:
        yield _NETWORK_OF_OTHER_LAB.translate(other=other, subnet=subnet, lab=lab)
    for interface, network in connected_networks():
        if interface != bridge and network.overlaps(subnet) and network.prefixlen >= WIDE:
            yield _NETWORK_OF_INTERFACE.translate(interface=interface, network=network, lab=lab)
        if interface == bridge and network != subnet:
            yield _BRIDGE_TAKEN.translate(bridge=bridge, network=network, subnet=subnet)
    for node in env["NODES"].split():
        config = Path(env["LXC_PATH"]) / node / "config"
        if config.exists() and f"lxc.group = workshop-{lab}\n" not in config.read_text():
            yield _FOREIGN_CONTAINER.translate(node=node, lxc_path=env["LXC_PATH"])
    kernel_output = subprocess.run([kernel_features.TRY], env=env, capture_output=True, text=True, check=False).stdout
    for feature, reason in kernel_features.missing(kernel_output):
        if not feature.incidents:
            yield _KERNEL_LACKS.translate(feature=feature.title, reason=reason, remedy=feature.remedy)
    yield from unchangeable_chains(env)
    state = Path(env["STATE"])
    free, needed = megabytes_free(state), megabytes_needed(state, lab)
    if free < needed:
        yield _DISK_TOO_FULL.translate(directory=existing(state), free=free, needed=needed)


def opening(items: list[dict[str, dict[str, Any]]], bridge: str, lab: str) -> list[str]:
    """Return the commands that let the lab's packets through the chains that drop them.

    Args:
        items: The nftables ruleset.
        bridge: The name of the lab's bridge.
        lab: The lab's name, which marks the rules.

    Returns:
        Lines for ``nft -f``.
    """
    return [" ".join(rule[1:]) for place in dropping_chains(items, lab) for rule in accept_rules(place, bridge, lab)]


def closing(items: list[dict[str, dict[str, Any]]], lab: str) -> list[str]:
    """Return the commands that remove the lab's rules from other programs' chains.

    Args:
        items: The nftables ruleset.
        lab: The lab's name, which marks its rules.

    Returns:
        Lines for ``nft -f``.
    """
    return [
        f"delete rule {rule['family']} {rule['table']} {rule['chain']} handle {rule['handle']}"
        for rule in _lab_rules(items, lab)
    ]


if __name__ == "__main__":
    if sys.argv[1:] == ["firewall", "open"]:
        print(*opening(ruleset(), os.environ["BRIDGE"], os.environ["LAB"]), sep="\n")
        sys.exit()
    if sys.argv[1:] == ["firewall", "close"]:
        print(*closing(ruleset(), os.environ["LAB"]), sep="\n")
        sys.exit()
    conflicts = list(problems(dict(os.environ)))
    for sentence in conflicts:
        print(sentence, file=sys.stderr)
    sys.exit(1 if conflicts else 0)
