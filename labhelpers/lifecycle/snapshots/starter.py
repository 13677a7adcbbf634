"""Starts nodes in parallel, and repeats this until an awaited condition holds.

Repetition is necessary because a killed ``lxc-start`` leaves a container that stops after a moment, and another start
at the same time fails.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Self

from labhelpers.common.i18n import tr
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.containers import NodesRefusedError
from labhelpers.lab.nodes.host import RootCommandFailedError
from labhelpers.lifecycle.playbook import ssh_answers

READY_SECONDS = 120.0
POLL_SECONDS = 0.05
LAST_ATTEMPT, RETRY_SECONDS = 5, 5.0
"""A node that is stopped again after so many starts, which took at least so long, will never start."""


class NodeStarter:
    """A context manager that starts a lab's nodes in parallel.

    Its methods raise ``NodesRefusedError`` as soon as a node's disk can't be mounted or the node stops after every
    start. The other nodes are started before that.
    """

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._pool = ThreadPoolExecutor(max_workers=len(lab.topology.names))
        self._error = ""
        """The latest reason why a node has not started, for the message after a timeout."""
        self._refusals: dict[str, str] = {}
        self._start_times: dict[str, list[float]] = defaultdict(list)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._pool.shutdown()

    def start(self, nodes: Sequence[str]) -> None:
        """Try once to start the nodes that are stopped.

        Args:
            nodes: The names of the nodes, in any state.
        """
        self._start_each(nodes)
        self._require_none_refused()

    def hold(self, nodes: Sequence[str]) -> None:
        """Start the nodes without their services, so that their kernels refuse connections.

        The leader asks its replicas for their positions before it takes the leader key. A stopped replica does not
        answer, which costs two seconds (``fetch_node_status`` in
        https://github.com/patroni/patroni/blob/master/patroni/ha.py).
        """
        list(self._pool.map(self._hold, nodes))
        self._require_none_refused()

    def start_until(self, nodes: Sequence[str], condition: Callable[[], bool], goal: str) -> None:
        """Start the stopped nodes, repeatedly, until a condition holds.

        Args:
            condition: Returns true when the wait is over.
            goal: The awaited condition in words, for the error message.

        Raises:
            WaitTimeoutError: The condition does not hold after ``READY_SECONDS``.
        """

        def start_and_check() -> bool:
            self.start(nodes)
            return condition()

        wait_until(
            start_and_check, goal=goal, timeout=READY_SECONDS, every=POLL_SECONDS, last_state=lambda: self._error
        )

    def start_until_ssh_answers(self) -> None:
        """Start the nodes until SSH answers on all of them.

        Raises:
            WaitTimeoutError: A node does not answer after ``READY_SECONDS``.
        """
        pending = list(self._lab.topology.names)
        node_named = self._lab.topology.node

        def all_answer() -> bool:
            self._error = ""
            self.start(pending)
            answers = list(self._pool.map(lambda node: ssh_answers(node_named(node).address), pending))
            pending[:] = [node for node, answer in zip(pending, answers, strict=True) if not answer]
            self._error = self._error or tr("no SSH server on {listed}", listed=", ".join(pending))
            return not pending

        self.start_until((), all_answer, tr("SSH on all nodes"))

    def _require_none_refused(self) -> None:
        if self._refusals:
            names = self._lab.topology.names
            self._start_each([node for node in names if node not in self._refusals])
            refusals = {node: self._refusals[node] for node in names if node in self._refusals}
            raise NodesRefusedError(refusals, self._lab.name)

    def _start_each(self, nodes: Sequence[str]) -> None:
        stopped = [node for node in nodes if self._lab.containers.state(node) == "stopped"]
        list(self._pool.map(self._start, stopped))

    def _start(self, node: str) -> None:
        start_times = self._start_times[node]
        if len(start_times) >= LAST_ATTEMPT and time.monotonic() - start_times[0] >= RETRY_SECONDS:
            self._refusals[node] = self._lab.containers.why_stopped(node)
            return
        start_times.append(time.monotonic())
        try:
            self._lab.containers.start(node)
        except NodesRefusedError as error:
            self._refusals |= error.refusals
        except RootCommandFailedError as error:
            self._error = str(error)

    def _hold(self, node: str) -> None:
        self._start(node)
        self._lab.containers.hold(node)
