"""A simulated HAProxy, which sends clients only to the members that pass its health check."""

from __future__ import annotations

from collections.abc import Mapping
from http import HTTPStatus

from labhelpers.simulation.engine.node import SimulatedNode
from labhelpers.simulation.engine.scheduler import Process
from labhelpers.simulation.model import CLIENT, HealthCheck


class HAProxy:
    """An HAProxy on the clients' machine. Patroni's own handler answers its requests for ``/primary``.

    Args:
        nodes: The members, by name.
        leader: The member that is up at first.

    Attributes:
        up: The members to which clients are sent.
    """

    def __init__(self, check: HealthCheck, nodes: Mapping[str, SimulatedNode], leader: str) -> None:
        self._check, self.up = check, {leader}
        process = Process(nodes[leader].scheduler, CLIENT)
        for node in nodes.values():
            process.spawn(self._monitor, node)

    def _monitor(self, node: SimulatedNode) -> None:
        node.scheduler.sleep(node.scheduler.random.uniform(0, self._check.interval_seconds))
        contrary_results = 0
        while True:
            is_up = node.name in self.up
            contrary_results = 0 if self._passes(node) == is_up else contrary_results + 1
            if contrary_results >= (self._check.fall if is_up else self._check.rise):
                self.up ^= {node.name}
                contrary_results = 0
            node.scheduler.sleep(self._check.interval_seconds)

    def _passes(self, node: SimulatedNode) -> bool:
        timeouts = self._check.interval_seconds, self._check.timeout_seconds
        try:
            reply = node.network.request(
                CLIENT, node.patroni, node.name, lambda: node.answer("do_GET", None), *timeouts
            )
        except OSError:
            return False
        return bool(reply.status == HTTPStatus.OK)
