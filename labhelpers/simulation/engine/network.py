"""Which node reaches which other, and how a request fails if it does not arrive."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any
from urllib.parse import quote

from labhelpers.simulation.engine.scheduler import Event, Process, Scheduler

DELAY_SECONDS = (0.001, 0.008)
"""A request and its answer, on an ordinary network."""


def host(node: str) -> str:
    """The node's name as it stands in an address: whatever a person calls it, Patroni can read it there."""
    return quote(node, safe="").lower()


def address(node: str) -> str:
    """Another way to name it."""
    return f"{host(node)}.address"


class Network:
    """``cuts``: pairs (from, to) between which no packet arrives. ``off``: nodes without power.

    ``names``: the node behind each host and each address.
    """

    def __init__(self, kernel: Scheduler, nodes: Iterable[str]) -> None:
        self.kernel = kernel
        self.names = {form: node for node in nodes for form in (host(node), address(node))}
        self.cuts: set[tuple[str, str]] = set()
        self.off: set[str] = set()

    def arrives(self, one: str, other: str) -> bool:
        """Whether packets go from one to the other."""
        return one == other or not ({one, other} & self.off or (one, other) in self.cuts)

    def only_arrives(self, one: str, other: str) -> bool:
        """Whether they go that way, and none come back."""
        return self.arrives(one, other) and not self.arrives(other, one)

    def hears(self, one: str, other: str) -> bool:
        """Whether they go both ways."""
        return self.arrives(one, other) and self.arrives(other, one)

    def request(
        self, source: str, server: Process, node: str, answer: Callable[[], Any], connect: float, total: float,
        connected: bool = False,
    ) -> Any:  # fmt: skip
        """Have ``answer`` called by a fiber of the server, and wait for its result.

        Raises:
            ConnectionRefusedError: nothing listens there.
            TimeoutError: no answer in time: ``connect`` seconds for a new connection, ``total`` for all.
        """
        begun = self.kernel.now
        if not self.hears(source, node):
            if connected and self.arrives(source, node):  # it is done, but the answer does not come back
                server.spawn(answer)
            self.kernel.sleep(total if connected else min(connect, total))
            raise TimeoutError("no answer" if connected else "no route")
        self.kernel.sleep(self.kernel.random.uniform(*DELAY_SECONDS))
        if server.dead:
            raise ConnectionRefusedError(f"{node} refused")
        result: list[tuple[bool, Any]] = []
        arrived = Event(self.kernel)

        def serve() -> None:
            try:
                result.append((True, answer()))
            except Exception as error:
                result.append((False, error))
            if self.hears(source, node):
                arrived.set()

        server.spawn(serve)
        if not arrived.wait(total - (self.kernel.now - begun)):
            raise TimeoutError("no answer")
        good, value = result[0]
        if not good:
            raise value
        return value
