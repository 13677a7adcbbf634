"""Runs a background process that undoes a lab's incidents when they expire or the process that injected them exits.

Once a second, the process:

- undoes each incident whose time limit has passed, or whose injecting process has exited;
- closes the journal entry of each incident that somebody has repaired by hand;
- heals the lab after undoing the last incident, so that no member stays diverged. It skips this while a notebook has
  the lab open, because the incident's effects may be part of the lesson;
- while a notebook has the lab open, records any frozen node without an incident (after a plain ``lxc-freeze``) as a new
  incident, so that this node too is thawed when the notebook's kernel exits.

The process exits when the lab is removed, or when no incident, open notebook or pending healing is left. A lock allows
only one such process for each lab. It runs in its own session, so it survives Ctrl-C and the Jupyter kernel's exit.

    python -m labhelpers.incidents auto_undo --lab main
"""

from __future__ import annotations

import signal
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from importlib import import_module
from pathlib import Path
from typing import IO

from labhelpers.common.errors import BusyError, LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import holder_of, is_locked, take
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.patroni.settings import dynamic_configuration
from labhelpers.common.processes import Owner
from labhelpers.common.waiting import wait_until
from labhelpers.incidents import background_process
from labhelpers.incidents.driver import driver_of
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.errors import AutoUndoNotRunningError, HealIncompleteError, LabBusyError
from labhelpers.incidents.healing.repair import heal
from labhelpers.incidents.journal import DISTANCE, Incident, Journal
from labhelpers.lab.clients.transport import ANYBODY
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lab.lock import is_held

POLL_SECONDS = 1.0
RETRY_SECONDS = 5.0
"""The pause before a failed step is tried again."""
ORPHAN_GRACE_SECONDS = 3.0
"""The age below which an incident is not undone although its owner has ended.

A command of the dead process may still be running. If the incident were undone before that command takes effect, the
fault would stay.
"""
START_SECONDS = 30.0
"""The time that the process may take to start and hold its lock. It needs a few seconds on a busy machine."""
LOCK_PURPOSE = "auto_undo"
"""The name of the automatic undo in its lock."""
LOCK_TIMEOUT_SECONDS = 2.0
"""The time to wait for the lock. A check takes it for a moment: only a longer holder is another automatic undo."""
MIN_AGE_SECONDS = 3.0
"""A younger incident never counts as repaired by hand."""
LOG = "auto_undo.log"


@dataclass(slots=True)
class AutoUndo:
    """The automatic undo's work in single steps, so that tests need no process.

    Attributes:
        engine: The engine of the watched lab.
        lab_exists: Returns whether the lab still exists.
        lab_is_busy: Returns whether the lab's nodes are being replaced; nothing is done meanwhile.
        clock: Returns monotonic seconds, for the pause between retries.
        heal: Heals the lab after its last incident; it is called like ``heal.heal``.
    """

    engine: Engine
    lab_exists: Callable[[], bool]
    lab_is_busy: Callable[[], bool] = lambda: False
    clock: Callable[[], float] = time.monotonic
    heal: Callable[..., object] = heal
    _not_before: dict[str, float] = field(default_factory=dict)
    _needs_heal: bool = False

    def look(self) -> bool:
        """Inspect the lab once, and undo, close, heal or adopt as necessary.

        Failures are logged and tried again later. Undoing comes first, so that no other failure can prevent it.

        Returns:
            False if there is nothing left to watch.
        """
        if not self.lab_exists():
            return False
        if self.lab_is_busy():
            self._needs_heal = False  # the next state may be stopped or broken on purpose
            return True
        entries = [entry for entry in self.engine.active() if entry.kind != DISTANCE]
        if len(entries) > 1 and all(map(_reason_to_undo, entries)) and not self.engine.journal.notebooks():
            self._try("order", self._heal_if_order_matters)
        for entry in self.engine.active():
            self._undo_or_close(entry)
        notebooks = self.engine.journal.notebooks()
        if self._needs_heal and not self.engine.active():
            if notebooks:  # the incident's effects may be part of the lesson
                self._needs_heal = False
            else:
                self._try("heal", self._heal)
        if notebooks:
            self._try("adopt", lambda: self._adopt(notebooks[-1]))
        return bool(notebooks or self._needs_heal or self.engine.active())

    def _try(self, key: str, step: Callable[[], object]) -> None:
        """Do one step, unless it has just failed. The process survives any exception in it."""
        if self.clock() < self._not_before.get(key, 0.0):
            return
        try:
            step()
        except Exception as error:
            self._not_before[key] = self.clock() + RETRY_SECONDS
            if not isinstance(error, HealIncompleteError):  # the engine has reported it
                reason = str(error) if isinstance(error, LabError) else f"{type(error).__name__}: {error}"
                delay = f"{RETRY_SECONDS:g} s"
                self.engine.say(tr("The automatic undo tries again in {again}: {reason}", again=delay, reason=reason))

    def _heal(self) -> None:
        with suppress_and_log(LabBusyError):
            self.heal(self.engine, lab_is_busy=self.lab_is_busy)
        self._needs_heal = False

    def _heal_if_order_matters(self) -> None:
        """Undone one by one, the oldest incident would bring back the member with the oldest data first."""
        if self.engine.driver.needs_start_order():
            self._heal()

    def _adopt(self, notebook: Owner) -> None:
        nodes_with_incident = {node for entry in self.engine.active() for node in entry.occupied}
        for node, state in self.engine.driver.containers.states().items():
            if state == "frozen" and node not in nodes_with_incident:
                self.engine.adopt(node, notebook)

    def _undo_or_close(self, entry: Incident) -> None:
        if reason := _reason_to_undo(entry):
            self._try(f"undo {entry.id}", lambda: self._undo(entry, reason))
        elif entry.age_seconds > MIN_AGE_SECONDS:
            self._try(f"close {entry.id}", lambda: self.engine.close_if_gone(entry))

    def _undo(self, entry: Incident, reason: str) -> None:
        self.engine.undo(entry.id, reason)
        self._needs_heal = True


def _reason_to_undo(entry: Incident) -> str:
    """Return why an incident is due to be undone; empty if it is not."""
    if entry.orphaned and entry.age_seconds > ORPHAN_GRACE_SECONDS:
        return tr("its notebook's kernel has stopped")
    return tr("its duration has expired") if entry.remaining_seconds <= 0 else ""


def ensure(lab: Lab, kernel_pid: int | None = None) -> None:
    """Start the lab's automatic undo if there is none, without waiting for it.

    Args:
        kernel_pid: The process id of a kernel whose notebook counts as open from now on.
    """
    journal = Journal(lab.paths.journal)
    kernel = Owner.of(kernel_pid) if kernel_pid is not None else None
    if kernel is not None:
        journal.open_notebook(kernel)
    if not is_locked(journal.auto_undo_lock):
        start(lab.name, lab.paths.log)


def ensure_running(lab: Lab, timeout: float = START_SECONDS) -> None:
    """Start the lab's automatic undo if there is none, and wait until it holds its lock.

    Args:
        timeout: Seconds to wait.

    Raises:
        AutoUndoNotRunningError: The process is not running after ``timeout``.
    """
    ensure(lab)
    try:
        wait_until(lambda: is_running(lab), goal=tr("the automatic undo"), timeout=timeout, every=0.1)
    except WaitTimeoutError as error:
        raise AutoUndoNotRunningError(timeout, lab.paths.log / LOG) from error


def start(lab: str, log: Path) -> None:
    """Start an automatic undo in its own session. A second one exits by itself."""
    background_process.start(log / LOG, "auto_undo", "--lab", lab)


def is_running(lab: Lab) -> bool:
    """Return whether a lab has an automatic undo.

    Returns:
        True if a process holds the automatic undo's lock.
    """
    return is_locked(Journal(lab.paths.journal).auto_undo_lock)


def pid(lab: Lab) -> int | None:
    """Return the process id of a lab's automatic undo.

    Returns:
        The id; None if there is no such process, or it can't be identified for certain.
    """
    return background_process.pid(Journal(lab.paths.journal).auto_undo_lock)


def stop(lab: Lab, timeout: float = 10) -> None:
    """Terminate the automatic undo because the lab is being removed. This may be repeated.

    A process that can't be identified for certain is left alone: it exits by itself when the lab is gone.

    Args:
        timeout: Seconds to wait for the process to exit.

    Raises:
        WaitTimeoutError: The process still holds its lock after ``timeout``.
    """
    background_process.stop(Journal(lab.paths.journal).auto_undo_lock, tr("the end of the automatic undo"), timeout)


def watch(auto_undo: AutoUndo, journal: Journal) -> None:
    """Poll the lab until there is nothing left to watch.

    The automatic undo's lock is released under the journal's lock, so that an injector never relies on a process that
    is about to exit.

    Args:
        auto_undo: The work to do at each poll.
        journal: The lab's journal, whose directory has both locks.
    """
    lock = _take_lock(journal.auto_undo_lock)
    if lock is None:
        return  # there is another one
    with lock:
        while True:
            started_at = time.monotonic()
            if not auto_undo.look():
                if not auto_undo.lab_exists():
                    return
                with suppress_and_log(BusyError, OSError), journal.locked("auto_undo"):  # otherwise it continues
                    if not journal.entries() and not journal.notebooks():
                        lock.close()
                        return
            time.sleep(max(0.05, POLL_SECONDS - (time.monotonic() - started_at)))


def _take_lock(path: Path) -> IO[bytes] | None:
    """Take the lock; return None if there is another automatic undo.

    This process then exits at once: if it waited, it would remain after the other one was stopped.
    """

    def try_lock() -> tuple[IO[bytes] | None] | None:
        lock = take(path, LOCK_PURPOSE)
        holder = holder_of(path) if lock is None else None
        is_other_running = holder is not None and holder.doing == LOCK_PURPOSE and holder.process.alive
        return (lock,) if lock is not None or is_other_running else None

    try:
        [lock] = wait_until(try_lock, goal=str(path), timeout=LOCK_TIMEOUT_SECONDS, every=0.05)
    except WaitTimeoutError:
        return None
    return lock


def _import_all() -> None:
    """Import everything that undoing and healing need, because the clone may be moved or deleted during an incident."""
    for module in ("fabric.runners", "msgspec", "paramiko", "patroni.global_config", "patroni.tags", "psycopg"):
        import_module(module)
    _ = ANYBODY.client
    dynamic_configuration({})  # imports the modules of Patroni that read a configuration


def run(name: str) -> None:
    """Run a lab's automatic undo in this process, until there is nothing left to watch."""
    _import_all()
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    lab = open_lab(name)
    engine = Engine(driver_of(lab), ensure_auto_undo=lambda: None)
    watch(AutoUndo(engine, lab_exists=lambda: lab.paths.exists, lab_is_busy=lambda: is_held(lab.name)), engine.journal)
