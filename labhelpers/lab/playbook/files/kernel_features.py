"""Lists the kernel features that the lab uses, and the incidents that fail without each of them.

``try-kernel.sh`` tests the features, because neither the system's name nor the kernel's version shows whether they
work. This module needs only Python's standard library.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

TRY = Path(__file__).with_name("try-kernel.sh")
"""The script that tests the features. It must run as root, with ``STATE`` in its environment."""


@dataclass(frozen=True, slots=True)
class Feature:
    """A kernel feature that the lab uses.

    Attributes:
        title: Its name in messages.
        remedy: The command that may enable it; None if there is none. The kernel loads the modules of tc and nftables
            by itself if it has them, and Yama stops root only at a level that can't be lowered.
        incidents: The incidents that need it; empty if the whole lab does.
    """

    title: str
    remedy: str | None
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
         "one-way-partition", "link-flaps", "packet-loss", "site-power-cut"),
    ),
    "slow-link": Feature("tc tbf", None, ("replica-slow-link",)),
    "tap": Feature("tun", "sudo modprobe tun", ("distance",)),
    "divert": Feature("nftables fwd, egress", None, ("distance",)),
    "random": Feature("nftables numgen", None, ("packet-loss",)),
    "ptrace": Feature("ptrace", None, ("slow-disk",)),
    "cpu": Feature("cgroup cpu", None, ("cpu-starved",)),
}  # fmt: skip
"""The features, by the names that ``try-kernel.sh`` prints."""


def missing(output: str) -> Iterator[tuple[Feature, str]]:
    """Parse the output of ``try-kernel.sh``.

    Args:
        output: One line for each missing feature: its name, a tab, and the reason.

    Yields:
        Each missing feature, with the error message of the kernel or the tool.
    """
    for line in output.splitlines():
        name, _, reason = line.partition("\t")
        yield FEATURES[name], reason
