"""Stands in for a node's watchdog device: a process on the host that cuts the node's power if keepalives stop.

    watchdog.attach(lab, "pg-1")

A container must not get ``/dev/watchdog``, which would reset the host. Unlike that device, this one leaves the node
off, as an incident in the journal. The process exits after the power cut, when its node stops, and when the lab is
healed, stopped, restored or removed. Whatever a node sends, the only possible effect is a power cut of that node.

The messages arrive over SSH. So a leader whose link goes down loses its power, even if it demotes itself in time.
"""

from __future__ import annotations

import re
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from queue import SimpleQueue

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import is_locked, take
from labhelpers.common.waiting import wait_until
from labhelpers.incidents import background_process
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.errors import LabBusyError
from labhelpers.incidents.journal import Journal
from labhelpers.incidents.watchdog_device import FIFO, READ_FIFO
from labhelpers.lab.lab import Lab
from labhelpers.lab.lock import is_held

POLL_SECONDS = 0.1
START_SECONDS = 30.0
READ_SECONDS = 30 * 24 * 3600.0
"""Every command on a node needs a time limit. This one is longer than a course."""
LOG = "watchdog.log"

_SET_TIMEOUT = re.compile(r"timeout=([0-9]{1,5})")


@dataclass(slots=True)
class Timer:
    """The timer of a watchdog device.

    Attributes:
        timeout_seconds: The time that a keepalive grants; softdog's default until Patroni sets it.
        remaining_seconds: The time until the reset; None while the watchdog is not armed.
    """

    timeout_seconds: int = 60
    remaining_seconds: float | None = None

    def receive(self, message: str) -> None:
        """Apply one of Patroni's messages. As in Linux, any write except the magic close restarts the timer.

        Args:
            message: A line that ``READ_FIFO`` has printed.
        """
        if match := _SET_TIMEOUT.fullmatch(message):
            self.timeout_seconds = int(match[1])
        self.remaining_seconds = None if message == "V" else self.timeout_seconds

    def advance(self, seconds: float) -> None:
        """Count down, if the watchdog is armed.

        Args:
            seconds: The time for which the node has run since the last call.
        """
        if self.remaining_seconds is not None:
            self.remaining_seconds -= seconds

    @property
    def has_expired(self) -> bool:
        """True if the watchdog is armed, and its keepalive is overdue."""
        return self.remaining_seconds is not None and self.remaining_seconds <= 0


def attach(lab: Lab, node: str) -> None:
    """Give a node a watchdog device unless it has one, and wait until Patroni can open it.

    Args:
        node: The name of a PostgreSQL node.

    Raises:
        UsageError: The node is not a PostgreSQL node.
        BusyError: The lab's nodes are being replaced.
        CommandFailedError: The node does not answer.
        WaitTimeoutError: The device did not appear.
    """
    if node not in lab.topology.postgres:
        raise UsageError(tr("Only a PostgreSQL node can have a watchdog, not {node}.", node=node))
    if is_held(lab.name):
        raise LabBusyError(lab.name)
    lock, log = Journal(lab.paths.journal).watchdog_lock(node), lab.paths.log / LOG
    if not is_locked(lock):
        lab.nodes[node].run(f"rm -f {FIFO}")  # that of a killed reader would pass for the new one
        background_process.start(log, "watchdog", "--lab", lab.name, "--node", node)
    wait_until(
        lambda: lab.nodes[node].try_run(f"test -p {FIFO}").ok,
        goal=f"{node}:{FIFO}",
        timeout=START_SECONDS,
        last_state=lambda: str(log),
    )


def guard(engine: Engine, node: str, messages: SimpleQueue[str], is_reading: Callable[[], bool]) -> None:
    """Run a node's watchdog until it has cut the power, the node has stopped, or the FIFO is no longer read.

    The timer stands still while the node is frozen, as it does in a paused virtual machine.

    Args:
        node: The name of the node.
        messages: Patroni's messages, as they arrive.
        is_reading: Returns whether further messages can arrive.
    """
    timer, last_poll = Timer(), time.monotonic()
    while is_reading() and (state := engine.driver.containers.states()[node]) in ("running", "frozen"):
        now = time.monotonic()
        timer.advance(now - last_poll if state == "running" else 0.0)
        last_poll = now
        for _ in range(messages.qsize()):
            timer.receive(messages.get())
        if timer.has_expired:
            engine.cut_power(
                node, tr("its watchdog received no keepalive for {seconds} s", seconds=timer.timeout_seconds)
            )
            return
        time.sleep(POLL_SECONDS)


def run(engine: Engine, node: str) -> None:
    """Be a node's watchdog device in this process, unless another process already is.

    Args:
        node: The name of the node.
    """
    lock = take(engine.journal.watchdog_lock(node), "watchdog")
    if lock is None:
        return
    messages: SimpleQueue[str] = SimpleQueue()

    def on_line(_node: str, line: str, stream: str) -> None:
        if stream == "stdout":
            messages.put(line)

    def read() -> None:  # a failure goes to the process's log
        engine.driver.nodes.run([node], READ_FIFO, user="postgres", timeout=READ_SECONDS, on_line=on_line)

    with lock:
        reader = threading.Thread(target=read, daemon=True)
        reader.start()
        guard(engine, node, messages, reader.is_alive)
