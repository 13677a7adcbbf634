"""The simulated network: which nodes reach each other, and how a request fails if its packets are dropped."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any
from urllib.parse import quote

from greenlet import getcurrent

from labhelpers.simulation.engine.scheduler import Event, Process, Scheduler

DELAY_SECONDS = (0.001, 0.008)
"""The range of the time for a request and its response on an ordinary network."""
RTO_SECONDS = (0.204, 0.23)
"""The range of TCP's first retransmission timeout on Linux: ``TCP_RTO_MIN`` of 200 ms plus the round trip, on a timer
that may fire an eighth late."""
LONGEST_RTO_SECONDS = 120.0
"""Linux's ``TCP_RTO_MAX``."""


def retransmission_after(silence_seconds: float, rto_seconds: float) -> float:
    """Return when a lost segment is first sent again after a silence, in seconds from the start of that silence.

    Linux sends a loss probe after one timeout and retransmits after another. It then doubles the timeout each time
    (``tcp_retransmit_timer`` in net/ipv4/tcp_timer.c), so the time since the loss doubles too.
    """
    seconds = rto_seconds
    while seconds <= silence_seconds:
        seconds += min(seconds, LONGEST_RTO_SECONDS)
    return seconds


def response_waiter() -> Callable[..., bool]:
    """Return the function with which the running fiber waits for the response to a request that it sends now.

    It is called like ``Event.wait``, with the event as its first argument. Since Patroni 4.1.6, another thread can
    interrupt the wait for a watch's response.
    """
    interrupter = getattr(getcurrent(), "interrupter", None)
    return interrupter.wait if interrupter else Event.wait


def host(node: str) -> str:
    """Return a node's host name, quoted so that Patroni can parse it in a URL."""
    return quote(node, safe="").lower()


def address(node: str) -> str:
    """Return a second host name for a node, which stands for its IP address."""
    return f"{host(node)}.address"


class Network:
    """The links between the simulated machines.

    Attributes:
        names: The node behind each host name and each address.
        blocked_pairs: The (source, destination) pairs between which packets are dropped.
        off: The nodes without power.
    """

    def __init__(self, scheduler: Scheduler, nodes: Iterable[str]) -> None:
        self.scheduler = scheduler
        self.names = {form: node for node in nodes for form in (host(node), address(node))}
        self.blocked_pairs: set[tuple[str, str]] = set()
        self.off: set[str] = set()

    def arrives(self, source: str, destination: str) -> bool:
        """Return whether packets get through in one direction."""
        return source == destination or not (
            source in self.off or destination in self.off or (source, destination) in self.blocked_pairs
        )

    def only_arrives(self, source: str, destination: str) -> bool:
        """Return whether packets get through in one direction, but not back."""
        return self.arrives(source, destination) and not self.arrives(destination, source)

    def connects(self, node: str, peer: str) -> bool:
        """Return whether packets get through in both directions."""
        if node in self.off or peer in self.off:
            return node == peer
        return not self.blocked_pairs or (self.arrives(node, peer) and self.arrives(peer, node))

    def request(
        self,
        source: str,
        server: Process,
        node: str,
        answer: Callable[[], Any],
        connect: float,
        total: float,
        connected: bool = False,
    ) -> Any:
        """Send a request to a server, and wait for the response.

        Args:
            server: The process that handles the request in a new fiber.
            answer: The handler. An exception that it raises is raised in the client.
            connect: The timeout for a new connection, in seconds.
            total: The timeout for the whole request, in seconds.
            connected: Whether a connection is already open.

        Returns:
            The result of ``answer``.

        Raises:
            ConnectionRefusedError: The server's process is dead.
            TimeoutError: There is no response in time.
        """
        started_at, wait = self.scheduler.now, response_waiter()
        if not self.connects(source, node):
            if connected and self.arrives(source, node):  # it is executed, but the response is lost
                server.spawn(answer)
            if connected:
                wait(Event(self.scheduler), total)
                raise TimeoutError("no answer")
            self.scheduler.sleep(min(connect, total))
            raise TimeoutError("no route")
        self.scheduler.sleep(self.scheduler.random.uniform(*DELAY_SECONDS))
        if server.dead:
            raise ConnectionRefusedError(f"{node} refused")
        result: list[tuple[bool, Any]] = []
        response_event = Event(self.scheduler)

        def serve() -> None:
            try:
                result.append((True, answer()))
            except Exception as error:
                result.append((False, error))
            if self.connects(source, node):
                response_event.set()

        server.spawn_pooled(serve)
        if not wait(response_event, total - (self.scheduler.now - started_at)):
            raise TimeoutError("no answer")
        is_success, value = result[0]
        if not is_success:
            raise value
        return value
