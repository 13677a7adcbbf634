"""Starts the nodes in parallel, and repeats this until SSH answers on each.

Repetition is necessary because a killed ``lxc-start`` leaves a container that stops after a moment, and another start
at the same time fails.
"""

from __future__ import annotations

import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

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


def start_nodes(lab: Lab, *, without_patroni: bool = False) -> None:
    """Start or thaw all nodes, and wait until SSH answers on each.

    Args:
        without_patroni: True if the PostgreSQL nodes shall not start Patroni in this boot.

    Raises:
        WaitTimeoutError: A node does not answer after ``READY_SECONDS``.
        NodesRefusedError: A node's disk can't be mounted, or the node stops after every start. The others are started.
    """
    pending, errors, refusals = list(lab.topology.names), dict[str, str](), dict[str, str]()
    start_times: dict[str, list[float]] = defaultdict(list)

    def start(node: str) -> None:
        times = start_times[node]
        if len(times) >= LAST_ATTEMPT and time.monotonic() - times[0] >= RETRY_SECONDS:
            refusals[node] = lab.containers.why_stopped(node)
            return
        times.append(time.monotonic())
        try:
            lab.containers.start(node, without_patroni=without_patroni and node in lab.topology.postgres)
        except NodesRefusedError as error:
            refusals.update(error.refusals)
        except RootCommandFailedError as error:
            errors[node] = str(error)

    def answers(node: str) -> bool:
        errors.pop(node, None)
        if lab.containers.state(node) == "stopped":
            start(node)
        return node not in errors | refusals and ssh_answers(lab.topology.node(node).address)

    def all_answer() -> bool:
        pending[:] = [
            node for node, answer in zip(pending, list(pool.map(answers, pending)), strict=True) if not answer
        ]
        if refusals:
            raise NodesRefusedError({node: refusals[node] for node in pending if node in refusals}, lab.name)
        return not pending

    def last_state() -> str:
        return next(iter(errors.values()), tr("no SSH server on {listed}", listed=", ".join(pending)))

    lab.containers.unfreeze(*(node for node, state in lab.containers.states().items() if state == "frozen"))
    with ThreadPoolExecutor(len(pending)) as pool:
        wait_until(
            all_answer, goal=tr("SSH on all nodes"), timeout=READY_SECONDS, every=POLL_SECONDS, last_state=last_state
        )
