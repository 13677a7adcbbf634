"""Machines as network namespaces on one bridge, and the faults that can be injected into them."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

NETWORK = "10.0.0"
UNPRIVILEGED = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups")
"""The prefix of a command that must not run as root."""


def run(*command: str | Path, stdin: str | None = None) -> str:
    """Run a command to its end, and return its output."""
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout


class Machines:
    """The machines of one trial. The caller must be in private network, mount and PID namespaces."""

    def __init__(self, names: Sequence[str], folder: Path) -> None:
        self.folder = folder
        self.addresses = {name: f"{NETWORK}.{number}" for number, name in enumerate(names, 1)}
        self.programs: dict[tuple[str, str], subprocess.Popen[bytes]] = {}
        """The process of each (machine, program)."""
        run("mount", "-t", "tmpfs", "tmpfs", "/run")  # `ip netns` keeps its names there
        bridge = f"link set lo up\nlink add br0 up type bridge\naddress add {NETWORK}.254/24 dev br0\n"
        run("ip", "-batch", "-", stdin=bridge)
        for name, address in self.addresses.items():
            run("ip", "netns", "add", name)
            run("ip", "link", "add", f"to-{name}", "up", "master", "br0", "type", "veth", "peer", "eth0", "netns", name)
            link = f"link set lo up\nlink set eth0 up\naddress add {address}/24 dev eth0\nroute add default dev eth0\n"
            run("ip", "-netns", name, "-batch", "-", stdin=link)

    def start(self, name: str, program: str, *arguments: str | Path) -> None:
        """Start a program on a machine, with its log in the trial's folder."""
        with (self.folder / f"{name}.{program}.log").open("ab") as log:
            self.programs[name, program] = subprocess.Popen(
                ["ip", "netns", "exec", name, *UNPRIVILEGED, program, *arguments],
                stdout=log,
                stderr=log,
                cwd=self.folder,
                env={"PATH": os.environ["PATH"], "HOME": str(self.folder)},
            )

    def signal_all(self, name: str, number: signal.Signals) -> None:
        """Send a signal to every process of a machine."""
        for pid in run("ip", "netns", "pids", name).split():
            with suppress(ProcessLookupError):  # it has exited since it was listed
                os.kill(int(pid), number)

    def set_rules(self, name: str, table: str, rules: str) -> None:
        """Replace one nftables table of a machine."""
        script = f"add table ip {table}\ndelete table ip {table}\ntable ip {table} {{\n{rules}\n}}\n"
        run("ip", "netns", "exec", name, "nft", "-f", "-", stdin=script)

    def drop_packets(self, pairs: Iterable[tuple[str, str]]) -> None:
        """Drop the packets of these (source, destination) pairs from now on, and no others."""
        pairs = list(pairs)
        for name in self.addresses:
            drops = "".join(f"ip saddr {self.addresses[source]} drop\n" for source, target in pairs if target == name)
            self.set_rules(name, "partition", f"chain input {{\ntype filter hook input priority 0\n{drops}}}")

    def power_off(self, name: str) -> None:
        """Kill a machine's processes so that no peer notices: it sends nothing more, not even a TCP reset."""
        self.set_rules(name, "power", "chain output {\ntype filter hook output priority 0\ndrop\n}")
        self.signal_all(name, signal.SIGKILL)
