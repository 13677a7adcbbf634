"""The features of the kernel that the lab uses, and what each missing one costs.

``try-kernel.sh`` tries them: neither the system's name nor the kernel's version tells. Standard library only.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

TRY = Path(__file__).with_name("try-kernel.sh")
"""Run as root, with ``STATE``."""


@dataclass(frozen=True, slots=True)
class Feature:
    """``remedy``: the command that may bring it. ``incidents``: those that need it; none named: the whole lab does."""

    title: str
    remedy: str
    incidents: tuple[str, ...] = ()


FEATURES = {
    "namespaces": Feature("namespaces", "docker run --privileged …"),
    "overlay": Feature("overlayfs", "sudo modprobe overlay"),
    "users": Feature("user namespaces", "sudo sysctl user.max_user_namespaces=10000"),
    "bridge": Feature("bridge", "sudo modprobe bridge"),
    "veth": Feature("veth", "sudo modprobe veth"),
    "nat": Feature("nftables", "sudo modprobe nf_tables"),
    "forwarding": Feature("ip_forward", "sudo sysctl net.ipv4.ip_forward=1"),
    "freezer": Feature("freezer (cgroups)", "sudo mount -t cgroup2 none /sys/fs/cgroup"),
    "cuts": Feature(
        "br_netfilter", "sudo modprobe br_netfilter",
        ("primary-cut-from-etcd", "primary-cut-from-replicas", "primary-cut-from-client", "partition",
         "one-way-partition"),
    ),
    "slow-link": Feature("tc tbf", "sudo modprobe sch_tbf", ("replica-slow-link",)),
}  # fmt: skip
"""By the names that ``try-kernel.sh`` prints."""


def missing(said: str) -> Iterator[tuple[Feature, str]]:
    """The features that ``try-kernel.sh`` did not find, each with what the kernel or the tool said."""
    for line in said.splitlines():
        name, _, reason = line.partition("\t")
        yield FEATURES[name], reason
