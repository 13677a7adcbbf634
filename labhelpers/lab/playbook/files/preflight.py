#!/usr/bin/env python3
"""Checks whether anything on this machine conflicts with the lab, and says what to do. It changes nothing; exit status
1 means that the lab can't be built.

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
from pathlib import Path
from typing import Any

if not __package__:  # run as a script, as root, by any Python of this machine
    sys.dont_write_bytecode = True
    sys.path[0] = str(Path(__file__).parents[4])

from labhelpers.common.i18n import tr
from labhelpers.lab.playbook.files import kernel

IMAGE_MEGABYTES = 1100
"""For the image, if this machine has none yet."""

COURSE_MEGABYTES = 3900
"""For seven nodes through the whole course and some saves: see the README's requirements."""

SNAPSHOT_MEGABYTES = 850
"""For a save of a cluster with some data; small ones take 350."""

FURTHER_LAB_MEGABYTES = 300
"""For a second lab, such as the one that chapter 02 builds: new nodes are nearly empty."""

NETWORK_DEVICES = Path("/sys/class/net")

MARK = "patroni-workshop:"
"""The alias of a lab's bridge is this mark and the lab's name."""

WIDE = 16
"""A connected network with a shorter prefix than this one does no harm: the lab's /24 route takes precedence."""


def connected_networks() -> list[tuple[str, ipaddress.IPv4Network]]:
    listing = subprocess.run(["ip", "-json", "-4", "addr"], capture_output=True, text=True, check=True).stdout
    return [
        (link["ifname"], ipaddress.IPv4Network(f"{address['local']}/{address['prefixlen']}", strict=False))
        for link in json.loads(listing)
        for address in link.get("addr_info", [])
    ]


def megabytes_needed(state: Path, lab: str) -> int:
    """The disk space needed to build ``lab``; 0 if it already exists."""
    labs = {description.parent.name for description in state.glob("labs/*/lab.json")}
    if lab in labs:
        return 0
    image = 0 if any(state.glob("images/[!.]*/root")) else IMAGE_MEGABYTES
    return image + (FURTHER_LAB_MEGABYTES if labs else COURSE_MEGABYTES)


def megabytes_free(state: Path) -> int:
    """The free disk space for the lab's files."""
    return shutil.disk_usage(existing(state)).free // 1_000_000


def existing(path: Path) -> Path:
    """The path, or the nearest directory above it that exists."""
    return next(each for each in (path, *path.parents) if each.exists())


def other_lab(env: dict[str, str], devices: Path = NETWORK_DEVICES) -> str | None:
    """The other lab that uses this one's network: two names may lead to the same network."""
    alias = devices / env["BRIDGE"] / "ifalias"
    mark = alias.read_text().strip() if alias.exists() else ""
    if mark.startswith(MARK) and mark != MARK + env["LAB"]:
        return mark.removeprefix(MARK)
    for description in Path(env["STATE"]).glob("labs/*/lab.json"):
        if description.parent.name != env["LAB"] and network_of(description) == env["NETWORK"]:
            return description.parent.name
    return None


def network_of(description: Path) -> str | None:
    """The lab's network; None if its file is damaged, which the next `up` of that lab repairs."""
    try:
        return str(json.loads(description.read_bytes())["network"])
    except (OSError, ValueError, TypeError, LookupError, RecursionError):
        return None


LIST_RULES = ("nft", "-j", "list", "ruleset")


def ruleset() -> list[dict[str, dict[str, Any]]]:
    """The nftables rules of this machine; empty if nft is not installed. Needs root."""
    if not shutil.which("nft"):
        return []
    return rules_in(subprocess.run(LIST_RULES, capture_output=True, text=True, check=False).stdout)


def rules_in(listing: str) -> list[dict[str, dict[str, Any]]]:
    items: list[dict[str, dict[str, Any]]] = json.loads(listing)["nftables"] if listing else []
    return items


def dropping_chains(items: list[dict[str, dict[str, Any]]], lab: str) -> list[tuple[str, str, str]]:
    """Other programs' chains that drop packets by default and lack the lab's rules: family, table, name.

    Traffic between nodes passes them too, although it stays on one bridge (br_netfilter). A chain of the lab's own that
    accepts it would not help, because each chain decides separately. ``FORWARD`` of ``ip filter`` is iptables'.
    """
    kept = {(rule["family"], rule["table"], rule["chain"]) for rule in _ours(items, lab)}
    return [
        place
        for chain in (item["chain"] for item in items if "chain" in item)
        if chain.get("hook") == "forward" and chain.get("policy") == "drop" and chain["family"] in ("ip", "inet")
        and (place := (chain["family"], chain["table"], chain["name"])) not in kept
        and not (place == ("ip", "filter", "FORWARD") and shutil.which("iptables"))
    ]  # fmt: skip


def _ours(items: list[dict[str, dict[str, Any]]], lab: str) -> list[dict[str, Any]]:
    return [item["rule"] for item in items if item.get("rule", {}).get("comment") == MARK + lab]


def accept_rules(place: tuple[str, str, str], bridge: str, lab: str) -> list[list[str]]:
    """The commands that let packets from and to the lab's bridge through a chain."""
    comment = f'"{MARK}{lab}"'
    return [
        ["nft", "insert", "rule", *place, side, bridge, "accept", "comment", comment] for side in ("iifname", "oifname")
    ]


def shut(env: dict[str, str]) -> list[str]:
    """The chains that would separate the nodes and to which the lab can't add rules, such as firewalld's."""
    found = []
    for place in dropping_chains(ruleset(), env["LAB"]):
        first, second = accept_rules(place, env["BRIDGE"], env["LAB"])
        tried = subprocess.run([first[0], "--check", *first[1:]], capture_output=True, text=True, check=False)
        if tried.returncode:
            where, rules = " ".join(place), " ; ".join(" ".join(rule[6:]) for rule in (first, second))
            found.append(
                tr(
                    "the firewall's chain {where} drops the traffic between the nodes, and the lab can't add a "
                    "rule to it ({reason}). Add these two rules there yourself: {rules}",
                    where=where,
                    reason=tried.stderr.strip().splitlines()[0],
                    rules=rules,
                )
            )
    return found


def problems(env: dict[str, str]) -> list[str]:
    lab, bridge = env["LAB"], env["BRIDGE"]
    subnet = ipaddress.IPv4Network(f"{env['NETWORK']}.0/24")
    found = []
    other = other_lab(env)
    if other is not None:
        found.append(
            tr(
                "the lab {other} already uses the network {subnet}, which the lab {lab} would use too; choose "
                "another name to get another network: --lab NAME",
                other=other,
                subnet=subnet,
                lab=lab,
            )
        )
    for interface, network in connected_networks():
        if interface != bridge and network.overlaps(subnet) and network.prefixlen >= WIDE:
            found.append(
                tr(
                    "the interface {interface} already has {network}, which the lab {lab} would use; choose "
                    "another name to get another network: --lab NAME",
                    interface=interface,
                    network=network,
                    lab=lab,
                )
            )
        if interface == bridge and f"{env['NETWORK']}.0/24" != str(network):
            found.append(
                tr(
                    "the bridge {bridge} exists with {network}, not {subnet}; choose another name to get another "
                    "bridge: --lab NAME",
                    bridge=bridge,
                    network=network,
                    subnet=subnet,
                )
            )
    for node in env["NODES"].split():
        config = Path(env["LXC_PATH"]) / node / "config"
        if config.exists() and f"lxc.group = workshop-{lab}\n" not in config.read_text():
            found.append(
                tr(
                    "there is a container {node} in {lxc_path} that is not the workshop's; it stays as it is. Use "
                    "another lab: --lab NAME",
                    node=node,
                    lxc_path=env["LXC_PATH"],
                )
            )
    tried = subprocess.run([kernel.TRY], env=env, capture_output=True, text=True, check=False).stdout
    for feature, reason in kernel.missing(tried):
        if not feature.incidents:
            found.append(
                tr(
                    "the kernel lacks {feature}, and no lab runs without it ({reason}); try: {remedy}",
                    feature=feature.title,
                    reason=reason,
                    remedy=feature.remedy,
                )
            )
    found += shut(env)
    state = Path(env["STATE"])
    free, needed = megabytes_free(state), megabytes_needed(state, lab)
    if free < needed:
        found.append(
            tr(
                "{directory} has {free} MB free and the lab needs {needed} MB; free some room, then try again",
                directory=existing(state),
                free=free,
                needed=needed,
            )
        )
    return found


def opening(items: list[dict[str, dict[str, Any]]], bridge: str, lab: str) -> list[str]:
    """The commands that let the lab's packets through the chains that drop them."""
    return [" ".join(rule[1:]) for place in dropping_chains(items, lab) for rule in accept_rules(place, bridge, lab)]


def closing(items: list[dict[str, dict[str, Any]]], lab: str) -> list[str]:
    """The commands that remove those rules."""
    return [
        f"delete rule {rule['family']} {rule['table']} {rule['chain']} handle {rule['handle']}"
        for rule in _ours(items, lab)
    ]


if __name__ == "__main__":
    if sys.argv[1:] == ["firewall", "open"]:
        print(*opening(ruleset(), os.environ["BRIDGE"], os.environ["LAB"]), sep="\n")
        sys.exit()
    if sys.argv[1:] == ["firewall", "close"]:
        print(*closing(ruleset(), os.environ["LAB"]), sep="\n")
        sys.exit()
    wrong = problems(dict(os.environ))
    for sentence in wrong:
        print(sentence, file=sys.stderr)
    sys.exit(1 if wrong else 0)
