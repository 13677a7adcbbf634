"""The actions on whole nodes: a freeze, a power cut and a shutdown."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

from labhelpers.common.errors import CommandFailedError
from labhelpers.common.i18n import tr
from labhelpers.common.waiting import wait_until
from labhelpers.incidents import site_network
from labhelpers.incidents.actions.base import (
    POWEROFF_SECONDS,
    BaseAction,
    NodeAction,
    start_or_thaw,
    wait_until_reachable,
)
from labhelpers.incidents.driver import LabDriver
from labhelpers.incidents.network_faults import with_clients
from labhelpers.simulation import Fault


class Freeze(BaseAction, frozen=True, tag="freeze"):
    """An action that freezes nodes.

    Processes stop between two instructions, TCP sessions stay open, and the kernel still accepts connections.

    Attributes:
        nodes: The nodes to freeze.
    """

    detection = None

    nodes: tuple[str, ...]

    @property
    def fault(self) -> Fault:
        """The equivalent fault in the simulation."""
        return Fault("freeze", self.nodes)

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Freeze the nodes."""
        driver.containers.freeze(*self.nodes)

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Thaw the nodes, or start them if they have stopped."""
        start_or_thaw(driver, self.nodes)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether none of the nodes is frozen."""
        states = driver.containers.states()
        return all(states.get(node) != "frozen" for node in self.nodes)


class PowerCut(NodeAction, frozen=True, tag="power-cut"):
    """An action that cuts a node's power.

    The link goes down first, because killed processes would still close their sockets, which a power cut does not do.
    """

    detection = None

    def inject(self, driver: LabDriver, tag: str) -> float:
        """Take the link down, and kill the node.

        Returns:
            The monotonic time at which the node became unreachable.
        """
        driver.network.set_link(self.node, up=False)
        unreachable_since = time.monotonic()  # the kill takes a while, and the node is already unreachable
        driver.containers.kill(self.node)
        return unreachable_since

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Start the node, and wait until it accepts commands."""
        self._start(driver)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether the node runs and its link is not down."""
        return self._runs(driver) and driver.network.is_up(self.node) is not False


class SitePowerCut(BaseAction, frozen=True, tag="site-power-cut"):
    """An action that cuts the power of a site's nodes and clients.

    Rules silence them before they are killed. Taking their links down, as in ``PowerCut``, needs 50 ms for each.
    """

    detection = None

    nodes: tuple[str, ...]

    @property
    def fault(self) -> Fault:
        """The equivalent fault in the simulation."""
        return Fault("power-cut", self.nodes)

    def inject(self, driver: LabDriver, tag: str) -> float:
        """Kill the clients and the nodes, and return the monotonic time of their silence."""
        sites = driver.topology.sites
        driver.network.silence(tag, with_clients(sites, self.nodes))
        silent_since = time.monotonic()
        clients = driver.client_network.in_site(sites.site_of(self.nodes[0]))
        clients.kill_processes()
        clients.remove()  # or its closed sockets would send their FIN when the power is back
        with ThreadPoolExecutor(len(self.nodes)) as pool:
            list(pool.map(driver.containers.kill, self.nodes))
        driver.network.unblock(tag)
        return silent_since

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Start the nodes, and wait until they accept commands. The clients stay dead."""
        driver.network.unblock(tag)
        start_or_thaw(driver, self.nodes)
        site_network.ensure(driver)
        wait_until_reachable(driver.nodes, *self.nodes)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether all nodes run, and are not silenced."""
        return all(driver.containers.state(node) == "running" for node in self.nodes) and not driver.network.blocks(tag)


class Shutdown(NodeAction, frozen=True, tag="shutdown"):
    """An action that runs ``systemctl poweroff`` on a node: services stop in order and the leader key is released."""

    detection = None

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Begin the shutdown, without waiting for its end."""
        [answer] = driver.nodes.try_run([self.node], "systemctl poweroff --no-block", timeout=5)
        if not answer.ok and answer.exited is not None:
            raise CommandFailedError([answer])  # without any answer, the node went down before it could reply

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Let the shutdown finish, start the node, and wait until it accepts commands."""
        if self._runs(driver) and self._going_down(driver):
            description = tr("{node} to power off", node=self.node)
            wait_until(lambda: not self._runs(driver), goal=description, timeout=POWEROFF_SECONDS)
        self._start(driver)

    def _going_down(self, driver: LabDriver) -> bool:
        [answer] = driver.nodes.try_run([self.node], "systemctl is-system-running", timeout=3)
        return answer.exited is None or answer.stdout.strip() == "stopping"
