"""Tests a lab after a challenge's repair, because a lab can pass its checks and still fail the next switchover."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus

from labhelpers.common.errors import LabError, PatroniUnreachableError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.lab import Lab

HEALTHY_TIMEOUT_SECONDS = 90.0
REJOIN_SECONDS = 20.0
"""Two HA loop cycles, in which a former leader rejoins. Until then, a hint would be about that node."""


@dataclass(frozen=True, slots=True)
class RepairTest:
    """A test of a repaired lab, which leaves the lab as it was.

    Attributes:
        title: The test's description, shown to the trainee.
        run: Runs the test, and raises ``LabError`` if it fails.
    """

    title: LazyText
    run: Callable[[Lab], None]


def switch_over_to_each_node(lab: Lab, then: Callable[[str], object] = lambda node: None) -> None:
    """Switch over to each replica, then back to the present leader, also after a failure.

    Args:
        lab: A lab with a healthy cluster.
        then: Called with the name of each new leader.

    Raises:
        LabError: A switchover fails, or the cluster does not become healthy again.
    """
    leader = lab.patroni.wait_for_healthy(timeout=HEALTHY_TIMEOUT_SECONDS).leader
    assert leader is not None
    first_leader = leader.node
    try:
        for node in (*lab.topology.replicas(first_leader), first_leader):
            _switch_over(lab, node)
            lab.patroni.wait_for_healthy(timeout=HEALTHY_TIMEOUT_SECONDS)
            then(node)
    except LabError:
        with suppress_and_log(LabError):  # the first error is the one to repair
            lab.patroni.switchover(first_leader)
            lab.patroni.wait_for_healthy(timeout=REJOIN_SECONDS)
        raise


def _switch_over(lab: Lab, node: str) -> None:
    try:
        lab.patroni.switchover(node)
    except PatroniUnreachableError as error:
        if error.status != HTTPStatus.PRECONDITION_FAILED:
            raise
        message = tr(
            "Patroni refuses a switchover to {node} ({reason}). See its state and tags: patronictl list",
            node=node,
            reason=error.reason,
        )
        raise LabError(message) from error


SWITCHOVERS = RepairTest(LazyText("a switchover to each node"), switch_over_to_each_node)
