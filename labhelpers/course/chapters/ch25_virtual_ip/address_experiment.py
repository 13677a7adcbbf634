"""Measures the outage at virtual IP addresses during one incident, and finds the nodes that answer for them.

Each address is named after what moves it: ``callback``, ``vip-manager`` or ``keepalived``::

    freeze = virtual_ip.start(lab, "25-freeze", "callback", "vip-manager")
    freeze.finish()  # after the incident
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from importlib import resources
from ipaddress import IPv4Address

from labhelpers.common.i18n import seconds, tr
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters import ch17_client_routing
from labhelpers.course.chapters.ch25_virtual_ip import HOST_NUMBERS, SCRIPT, SUDOERS
from labhelpers.lab.lab import Lab
from labhelpers.recording import experiment
from labhelpers.recording.collectors.workload_launcher import ClientSpec
from labhelpers.recording.impact import pauses
from labhelpers.recording.session import Session
from labhelpers.recording.text_table import NOTHING, TextTable

PROXY_NODES = ("e1", "e2")
PROXY_PORT = 5001
"""The port on which chapter 17's HAProxy closes the sessions of a server that is down."""
RATE = 10.0
"""Commits per second of each client."""
TIMEOUT_SECONDS = 60.0

_CLEAN_POSTGRES_NODE = f"""set -e
systemctl stop 'vip-manager*'
dpkg --purge vip-manager2
rm -f {SCRIPT} {SUDOERS} /etc/patroni/$instance.vip"""


class AddressExperiment:
    """A recording with one client at each of several virtual IP addresses. Create it with ``start``.

    Args:
        session: The running recording.
        movers: The names of the addresses.

    Attributes:
        holders: The nodes that answered for each address at the end, by its name. Empty until ``finish`` has run.
    """

    def __init__(self, lab: Lab, session: Session, movers: Sequence[str]) -> None:
        self._lab, self.session = lab, session
        self._clients = {
            mover: next(client.name for client in session.clients if client.name.startswith(mover)) for mover in movers
        }
        self.holders: dict[str, list[str]] = {}

    @property
    def duplicates(self) -> str:
        """The names of the addresses for which several nodes answered, joined by ``+``."""
        return "+".join(mover for mover, nodes in self.holders.items() if len(nodes) > 1)

    def finish(self, *, failover: bool = True) -> TextTable:
        """Wait until every client commits again, ask which nodes have the addresses, and stop the recording.

        Args:
            failover: Whether the incident causes a failover. Only commits on the new timeline count then, because the
                former leader may still accept writes.

        Returns:
            A table with one row for each address.

        Raises:
            WaitTimeoutError: A client does not commit again in time.
        """
        with self.session:
            if failover:
                experiment.wait_for_writes(self.session)
            since = self.session.recording.end
            goal = tr("a commit on every route")
            wait_until(lambda: self._all_commit(since, failover), goal=goal, timeout=TIMEOUT_SECONDS, every=0.5)
            self.holders = holders(self._lab, *self._clients)
        return TextTable([self._row(mover) for mover in self._clients])

    def _all_commit(self, since: float, on_new_timeline: bool) -> bool:
        self.session.check()
        for client in self._clients.values():
            attempts = self.session.recording.attempts_of(client)
            first, *_, last = (attempt for attempt in attempts if attempt.outcome == "acknowledged")
            if last.at < since or (on_new_timeline and last.timeline == first.timeline):
                return False
        return True

    def _row(self, mover: str) -> dict[str, str]:
        recording, client = self.session.recording, self._clients[mover]
        until = recording.client_ends[client]
        waits = pauses(recording.attempts_of(client), until, recording.stalls.of(client, until)).values()
        lost = next((str(len(account.lost)) for account in self.session.accounts if account.client == client), NOTHING)
        return {
            tr("moved by"): mover,
            tr("nodes that have the address"): ", ".join(self.holders[mover]) or NOTHING,
            tr("no commit for"): seconds(max(waits, default=0.0)),
            tr("lost commits"): lost,
        }


def start(lab: Lab, name: str, *movers: str) -> AddressExperiment:
    """Start a recording with a client at each address. The errors of ``experiment.start`` are passed on.

    Args:
        name: The recording's name, such as ``"25-freeze"``.
        *movers: The names of the addresses.

    Returns:
        The running experiment.
    """
    ports = {mover: PROXY_PORT if mover == "keepalived" else lab.topology.port for mover in movers}
    specs = [ClientSpec(name=mover, rate=RATE, proxy=(_address(lab, mover), port)) for mover, port in ports.items()]
    return AddressExperiment(lab, experiment.start(lab, name, others=specs), movers)


def holders(lab: Lab, *movers: str) -> dict[str, list[str]]:
    """Ask by ARP, from the backup server, which nodes have the addresses. This also finds a frozen node.

    Args:
        *movers: The names of the addresses.

    Returns:
        The nodes that answered for each address, by its name.

    Raises:
        CommandFailedError: ``arping`` could not be run.
    """
    node, answers = lab.nodes[lab.topology.backup[0]], {}
    for mover in movers:
        output = node.run(f"arping -c 1 -I eth0 {_address(lab, mover)} || [ $? = 1 ]").stdout  # 1: no reply
        # A node's MAC address ends with its own IP address.
        senders = {str(IPv4Address(int(mac.replace(":", ""), 16))) for mac in re.findall(r"\[02:00:(.{11})\]", output)}
        answers[mover] = [spec.name for spec in lab.topology.nodes if spec.address in senders]
    return answers


def set_up_proxies(lab: Lab) -> None:
    """Install keepalived and chapter 17's HAProxy on ``e1`` and ``e2``, and wait until HAProxy has found the leader.

    Raises:
        CommandFailedError: A command fails, or HAProxy does not find the leader in time.
    """
    config = (resources.files(ch17_client_routing) / "proxies" / "haproxy.cfg").read_text(encoding="utf-8")
    install = "dpkg -i /srv/packages/virtual-ip/{lib,pci,keepalived}*.deb && apt-get install -y -qq haproxy"
    lab.nodes.run(PROXY_NODES, install, login=True, timeout=300)
    start_haproxy = f"""set -e
cat >{ch17_client_routing.HAPROXY}
systemctl restart haproxy
until [ "$({ch17_client_routing.STATUS} | grep -c '^leader-closes,pg.*,UP')" = 1 ]; do sleep 0.2; done"""
    lab.nodes.run(PROXY_NODES, start_haproxy, input=config, timeout=TIMEOUT_SECONDS)


def clean_up(lab: Lab) -> None:
    """Remove the chapter's settings, vip-manager, keepalived, the two HAProxies and the three addresses.

    Raises:
        CommandFailedError: A command fails on a node.
    """
    reset = "patronictl edit-config --force -s postgresql.callbacks=null -p authentication_timeout=null"
    lab.nodes[lab.topology.postgres[0]].run(reset, user="postgres", login=True)
    lab.nodes.run(PROXY_NODES, "dpkg --purge keepalived haproxy && rm -rf /etc/keepalived", login=True, timeout=120)
    flush = (f"ip address flush dev eth0 to {_address(lab, mover)}/32" for mover in HOST_NUMBERS)
    lab.nodes.run(
        lab.topology.postgres, "\n".join([lab.topology.fill(_CLEAN_POSTGRES_NODE), *flush]), login=True, timeout=120
    )


def _address(lab: Lab, mover: str) -> str:
    return f"{lab.topology.network}.{HOST_NUMBERS[mover]}"
