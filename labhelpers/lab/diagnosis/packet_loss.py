"""Measures the packet loss between nodes with ``ping``.

A link that loses every packet is not lossy: it is a partition, or a firewall that drops only ICMP.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence

from labhelpers.common.i18n import tr
from labhelpers.lab.diagnosis.node_reports import SECONDS, Runs
from labhelpers.lab.diagnosis.problem import Problem, joined
from labhelpers.lab.nodes.topology import Topology

PACKETS = 100
LEAST_LOST = 3
"""``ping`` counts a late answer to its last requests as lost, so fewer prove nothing on a busy machine."""
_SUMMARY = re.compile(rf"^(\S+) {PACKETS} packets transmitted, (\d+) received", re.MULTILINE)

type Link = tuple[str, str]
"""Two nodes, in the order of their names."""


def lost_pings(nodes: Runs, names: Sequence[str], topology: Topology) -> dict[Link, int]:
    """Return how many of ``PACKETS`` pings get no answer, for each pair of these running nodes that can be tested."""
    senders = sorted(names)[1:]  # leaves out an etcd node, to which the other diagnoses need no SSH connection
    # -f sends each request once the last is answered. With a short interval instead, ping spins on the processor.
    script = "".join(
        f"[[ $HOSTNAME > {name} ]] && {{ out=$(ping -qnf -c {PACKETS} -W 2 {topology.node(name).address}); "
        f"echo {name} ${{out##*---}}; }} &\n"
        for name in names
    )
    return {
        (peer, result.node): PACKETS - int(received)
        for result in nodes.try_run(senders, f"export LC_ALL=C\n{script}wait", timeout=SECONDS)
        for peer, received in _SUMMARY.findall(result.stdout)
    }


def lossy_links(lost: Mapping[Link, int]) -> list[Problem]:
    """Return a warning for each node at which lossy links meet, and for each lossy link that meets no other.

    Args:
        lost: The result of ``lost_pings``.
    """
    lossy = {link: count for link, count in lost.items() if LEAST_LOST <= count < PACKETS}
    problems = []
    while lossy:
        [(node, _)] = Counter(end for link in lossy for end in link).most_common(1)
        links = [link for link in lossy if node in link]
        text = tr(
            "packets are lost between {node} and {peers}: {lost} of {sent} pings got no answer",
            node=node,
            peers=joined(sorted(end for link in links for end in link if end != node)),
            lost=sum(lossy.pop(link) for link in links),
            sent=PACKETS * len(links),
        )
        remedy = tr("look for errors on the interface, and for a rule that drops packets: ip -s link; nft list ruleset")
        problems.append(Problem("packet-loss", node if len(links) > 1 else None, text, remedy=remedy, is_warning=True))
    return problems
