"""Delays the packets between sites, on kernels without netem too.

An nftables rule on each node's link diverts the packets from other sites to a tap device. This process reads them, and
writes them back later. A second rule marks them, so that they are not diverted again, and sends them to the node.

See https://docs.kernel.org/networking/tuntap.html, and ``fwd`` in nft(8).
"""

from __future__ import annotations

import fcntl
import io
import os
import select
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from heapq import heappop, heappush

from labhelpers.lab.nodes.delays.daemon import POLL_SECONDS, serve, start_child

type Sites = Sequence[Mapping[str, str]]
"""For each site, the addresses of its nodes and clients by their links on this machine."""

TUNSETIFF, IFF_TAP, IFF_NO_PI, IFF_VNET_HDR = 0x400454CA, 0x0002, 0x1000, 0x4000
TUNSETOFFLOAD, TUN_F_CSUM, TUN_F_TSO4 = 0x400454D0, 0x01, 0x02
LARGEST_FRAME_BYTES = 70_000
ADDRESSES = slice(36, 44)
"""A frame's IPv4 source and destination: after 10 bytes for virtio, 14 for Ethernet, and 12 of the IP header."""
DELAYED = 0x51
"""The mark of a packet that has been through the relay."""


def relay(table: str, tap: str, sites: Sites, delay_seconds: Sequence[Sequence[float]]) -> Iterator[None]:
    """Delay the packets from site i to site j by ``delay_seconds[i][j]``, with a new tap device and a new table."""
    # Without real-time priority, which some containers refuse, the delay grows with the machine's load.
    with suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(1))
    device, cleaner = _create_tap(tap), _start_cleaner(table)
    addresses = [(number, socket.inet_aton(one)) for number, site in enumerate(sites) for one in site.values()]
    delays = {source + target: delay_seconds[i][j] for i, source in addresses for j, target in addresses}
    frames: list[tuple[float, bytes]] = []
    loaded = None
    while cleaner.poll() is None:
        if (links := _links(sites)) != loaded:  # a node has a new link after each boot
            result = subprocess.run(["nft", "-f", "-"], input=_rules(table, tap, sites, links), text=True, check=False)
            if result.returncode and links == _links(sites):
                sys.exit("nft refused the rules of the relay")
            loaded = None if result.returncode else links
        yield
        end = time.monotonic() + POLL_SECONDS
        while (now := time.monotonic()) < end:
            while frames and frames[0][0] <= now:
                device.write(heappop(frames)[1])
            if select.select([device], [], [], (min(frames[0][0], end) if frames else end) - now)[0]:
                frame = device.read(LARGEST_FRAME_BYTES)
                heappush(frames, (time.monotonic() + delays.get(frame[ADDRESSES], 0.0), frame))
    subprocess.run(["nft", _removal(table)], check=True)
    sys.exit("nft was killed")


def _create_tap(name: str) -> io.FileIO:
    """Create a tap device, which disappears with this process. Offloading lets 64 kB pass as one frame."""
    device = io.FileIO("/dev/net/tun", "r+")
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP | IFF_NO_PI | IFF_VNET_HDR))
    fcntl.ioctl(device, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
    # A new address of this machine would abort Chromium's requests. This fails on a kernel without IPv6.
    subprocess.run(["ip", "link", "set", "dev", name, "addrgenmode", "none"], check=False)
    subprocess.run(["ip", "link", "set", "dev", name, "up"], check=True)
    return device


def _start_cleaner(table: str) -> subprocess.Popen[bytes]:
    """Start an nft that removes the table when its input ends, which is when this process dies.

    Otherwise the rules would divert packets to a device that is gone. A table with ``flags owner`` would need no second
    process, but while one exists, nft 1.0.6 prints invalid JSON for the whole ruleset.
    """
    cleaner = start_child("setsid", "nft", "-f", "-")
    assert cleaner.stdin is not None
    cleaner.stdin.write(_removal(table).encode())
    return cleaner


def _removal(table: str) -> str:
    return f"table netdev {table}\ndelete table netdev {table}\n"


def _links(sites: Sites) -> dict[str, int]:
    """Return the index of each of the nodes' links that exists."""
    return {link: index for index, link in socket.if_nameindex() if any(link in site for site in sites)}


def _rules(table: str, tap: str, sites: Sites, links: Mapping[str, int]) -> str:
    chains, returns = [], []
    for site in sites:
        far = ", ".join(address for other in sites if other is not site for address in other.values())
        for link in site.keys() & links.keys():
            hook = f'type filter hook egress device "{link}" priority 0'
            rule = f'meta mark != {DELAYED} ip saddr {{ {far} }} ip daddr {site[link]} fwd to "{tap}"'
            chains.append(f"chain to_{links[link]} {{ {hook}; {rule}; }}")
            returns.append(f'ip daddr {site[link]} meta mark set {DELAYED} fwd to "{link}";')
    hook = f'type filter hook ingress device "{tap}" priority 0; policy drop'
    chains.append(f"chain delayed {{ {hook}; {' '.join(returns)} }}")
    return "\n".join([_removal(table), f"table netdev {table} {{", *chains, "}\n"])


if __name__ == "__main__":
    serve(relay)
