"""The base classes of the actions, and the steps that they share."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import ClassVar, cast, get_args

import msgspec

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.output_buffer import CommandResult
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.driver import LabDriver
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.simulation import Fault
from labhelpers.simulation.model import FaultKind

REACH_SECONDS = 30.0
"""The longest time until a started node answers (measured: 3.5 s for seven)."""
POWEROFF_SECONDS = 60.0
SCRIPT_SECONDS = 15.0


def run_on(driver: LabDriver, node: str, script: str) -> None:
    """Run a short script on a node.

    Args:
        script: Shell code that needs less than ``SCRIPT_SECONDS``.

    Raises:
        CommandFailedError: The script failed or timed out.
    """
    driver.nodes.run([node], script, timeout=SCRIPT_SECONDS)


def run_on_host(driver: LabDriver, node: str, script: str) -> None:
    """Run a short script as root on the machine that hosts the lab.

    Args:
        node: The node whose interface on this machine is ``$link`` in the script. A stopped node's does not exist.
        script: Shell code for ``sh``.

    Raises:
        HostError: The script failed or timed out.
    """
    driver.network.run({node: script})


def start_or_thaw(driver: LabDriver, nodes: Sequence[str]) -> None:
    """Start or thaw the nodes, lift their CPU limits, and bring their links up.

    Args:
        nodes: The names of the nodes, in any state.
    """
    states = driver.containers.states()
    frozen = [node for node in nodes if states.get(node) == "frozen"]
    stopped = [node for node in nodes if states.get(node) == "stopped"]
    if frozen:
        driver.containers.unfreeze(*frozen)
    for node in nodes:
        if node not in stopped:  # its link is about to disappear
            driver.network.attach(node)
        driver.network.set_link(node, up=True)
        driver.cpu.lift(node)
    if stopped:
        driver.containers.start(*[node for node in stopped if driver.containers.states().get(node) == "stopped"])


def wait_until_reachable(nodes: Nodes, *names: str) -> None:
    """Wait until the nodes accept commands, all in parallel and with one timeout.

    Raises:
        WaitTimeoutError: A node does not answer after ``REACH_SECONDS``.
    """
    failures: list[CommandResult] = []

    def all_answer() -> bool:
        failures[:] = [result for result in nodes.try_run(names, "true", timeout=3) if not result.ok]
        return not failures

    def reasons() -> str:
        return "; ".join(f"{failure.node}: {failure.error or failure.stderr}" for failure in failures)

    description = tr("{listed} to answer", listed=" ".join(names))
    wait_until(all_answer, goal=description, timeout=REACH_SECONDS, every=0.3, last_state=reasons)


@dataclass(frozen=True, slots=True)
class Detection:
    """How healing finds an action's effect without the journal. It then calls ``undo`` of ``TheAction(node)``.

    Attributes:
        kind: The name of the leftover, one word.
        description: The leftover for the user, such as "replay paused".
        shell_test: A shell command that succeeds only while a node is affected.
        on_host: Whether the test runs as in ``run_on_host``, once for each node. Otherwise it runs on each node.
    """

    kind: str
    description: LazyText
    shell_test: str
    on_host: bool = False


class BaseAction(msgspec.Struct, frozen=True, tag_field="do"):
    """One change to the lab and its inverse, as data. The field ``do`` identifies the class in the journal.

    Subclasses define ``inject``, ``undo`` and ``detection``. Both methods take the lab's driver, and the incident's id
    as ``tag``.

    Attributes:
        detection: How healing finds the effect. None only if healing looks for it whatever its cause: a node that is
            frozen, stopped or partitioned, a link or a service that is down, a suspended process, a CPU limit or
            a helper program.
        holds_data: Whether data of the node's PostgreSQL is only in memory until the action is undone.
        is_slowdown: Whether it slows nodes from this machine, and its ``undo`` needs no node. It is then undone before
            the nodes stop, and also when it is ``gone``, because a part of it may remain.
    """

    detection: ClassVar[Detection | None]
    holds_data: ClassVar[bool] = False
    is_slowdown: ClassVar[bool] = False

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether somebody else has already undone the action, or it has ended by itself.

        Args:
            tag: The incident's id.
            since: A time before the action was injected.

        Returns:
            True if there is nothing left to undo; always False for actions that cannot tell.
        """
        return False

    @property
    def duration_seconds(self) -> float:
        """The time after which it has no further effect; infinite for most actions."""
        return math.inf

    @property
    def fault(self) -> Fault | None:
        """The equivalent fault in the simulation; None if it has none."""
        return None

    def fault_on(self, driver: LabDriver) -> Fault | None:
        """Return the equivalent fault on this lab, where a node's own settings may change the effect.

        Returns:
            The fault to simulate; None if the simulation has none.
        """
        return self.fault


class NodeAction(BaseAction, frozen=True):
    """An action on one node. Its msgspec tag is the name of its fault, if the simulation has one."""

    node: str

    @property
    def nodes(self) -> tuple[str, ...]:
        """The target node, as a tuple."""
        return (self.node,)

    @property
    def fault(self) -> Fault | None:
        """The fault in the simulation whose kind is the action's tag; None if there is none."""
        tag = self.__struct_config__.tag
        return Fault(cast(FaultKind, tag), self.nodes) if tag in get_args(FaultKind) else None

    def _runs(self, driver: LabDriver) -> bool:
        return driver.containers.states().get(self.node) == "running"

    def _start(self, driver: LabDriver) -> None:
        start_or_thaw(driver, self.nodes)
        wait_until_reachable(driver.nodes, self.node)

    def _ensure_running(self, driver: LabDriver) -> None:
        """Bring the node back first, because it may be frozen or stopped by now."""
        if not self._runs(driver):
            self._start(driver)
