"""The automatic undo: a process of the lab that undoes forgotten incidents.

It looks at the lab once a second. It undoes an incident after its time, or at once when the process that injected it
has ended. It closes incidents that somebody repaired by hand. While a notebook has the lab open, it also adopts nodes
that a cell froze with a plain ``lxc-freeze``. If no notebook is open, it heals the lab afterwards, so that no member
stays diverged. It ends when there is nothing to watch: no incident, no open notebook, or no lab.

Each lab has one, ensured by a lock that ends with it. It runs in its own session, so neither Ctrl-C nor the kernel's
end stops it.

    python -m labhelpers.incidents auto_undo --lab main
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from importlib import import_module
from pathlib import Path
from typing import IO, TYPE_CHECKING

from labhelpers.common.child_environment import as_child, for_python, python_argv
from labhelpers.common.errors import BusyError, LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import holder_of, is_locked, take
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.process_identity import Owner
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.errors import AutoUndoNotRunningError, HealIncompleteError
from labhelpers.incidents.heal import heal
from labhelpers.incidents.journal import Incident, Journal
from labhelpers.lab.clients.access import ANYBODY
from labhelpers.lab.lock import is_held
from labhelpers.lab.nodes.host import as_root

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LOOK_EVERY_SECONDS = 1.0
RETRY_SECONDS = 5.0
"""The pause after a failed undo."""
STILL_ACTING_SECONDS = 3.0
"""A command of the dead process may still be running. If the incident were undone before that command acts, it would
stay."""
START_SECONDS = 30.0
"""The longest time from its start until it holds its lock (measured: 0.6 s, and 4 s on a machine that is busy)."""
DOING = "auto_undo"
"""The name of the automatic undo in its lock."""
SECOND_ONE_SECONDS = 2.0
"""Checking the lock takes it for a moment: only a longer holder is another automatic undo."""
SETTLED_SECONDS = 3.0
"""A younger incident never counts as repaired by hand."""
LOG = "auto_undo.log"


@dataclass(slots=True)
class AutoUndo:
    """The automatic undo's work in single steps, so that tests need no process."""

    engine: Engine
    lab_exists: Callable[[], bool]
    lab_is_busy: Callable[[], bool] = lambda: False
    clock: Callable[[], float] = time.monotonic
    heal: Callable[[Engine], object] = heal
    _not_before: dict[str, float] = field(default_factory=dict)
    _undid: bool = False

    def look(self) -> bool:
        """Do what is due. False: there is nothing left to watch. Failures are reported and tried again later.

        Undoing comes first, so that no other failure can prevent it.
        """
        if not self.lab_exists():
            return False
        if self.lab_is_busy():
            return True
        for entry in self.engine.active():
            self._attend(entry)
        notebooks = self.engine.journal.notebooks()
        if self._undid and not self.engine.active():
            if notebooks:  # the incident's effects may be part of the lesson
                self._undid = False
            else:
                self._try("heal", self._heal)
        if notebooks:
            self._try("adopt", lambda: self._adopt(notebooks[-1]))
        return bool(notebooks or self._undid or self.engine.active())

    def _try(self, key: str, step: Callable[[], object]) -> None:
        """Do one step, unless it has just failed. The process survives any exception in it."""
        if self.clock() < self._not_before.get(key, 0.0):
            return
        try:
            step()
        except Exception as problem:
            self._not_before[key] = self.clock() + RETRY_SECONDS
            if not isinstance(problem, HealIncompleteError):  # the engine has reported it
                reason = str(problem) if isinstance(problem, LabError) else f"{type(problem).__name__}: {problem}"
                again = f"{RETRY_SECONDS:g} s"
                self.engine.say(tr("The automatic undo tries again in {again}: {reason}", again=again, reason=reason))

    def _heal(self) -> None:
        self.heal(self.engine)
        self._undid = False

    def _adopt(self, notebook: Owner) -> None:
        held = {node for entry in self.engine.active() for node in entry.nodes}
        for node, state in self.engine.driver.containers.states().items():
            if state == "frozen" and node not in held:
                self.engine.adopt(node, notebook)

    def _attend(self, entry: Incident) -> None:
        why = self._due(entry)
        if why is not None:
            self._try(f"undo {entry.id}", lambda: self._undo(entry, why))
        elif entry.age_seconds > SETTLED_SECONDS:
            self._try(f"close {entry.id}", lambda: self.engine.close_if_gone(entry))

    def _undo(self, entry: Incident, why: str) -> None:
        self.engine.undo(entry.id, why)
        self._undid = True

    @staticmethod
    def _due(entry: Incident) -> str | None:
        if entry.orphaned and entry.age_seconds > STILL_ACTING_SECONDS:
            return tr("its notebook is gone")
        if entry.remaining_seconds <= 0:
            return tr("its time is over")
        return None


def ensure(lab: Lab, kernel_pid: int | None = None) -> None:
    """Start the lab's automatic undo if there is none. With ``kernel_pid``, that kernel's notebook counts as open."""
    journal = Journal(lab.paths.journal)
    kernel = Owner.of(kernel_pid) if kernel_pid is not None else None
    if kernel is not None:
        journal.open_notebook(kernel)
    if not is_locked(journal.auto_undo_lock):
        start(lab.name, lab.paths.log)


def ensure_running(lab: Lab, within_seconds: float = START_SECONDS) -> None:
    """Ensure that the lab's automatic undo is watching. Raises :class:`AutoUndoNotRunningError` after
    ``within_seconds``."""
    ensure(lab)
    try:
        wait_until(
            lambda: is_running(lab),
            what=tr("the automatic undo"),
            timeout=within_seconds,
            every=0.1,
        )
    except WaitTimeoutError as problem:
        raise AutoUndoNotRunningError(within_seconds, lab.paths.log / LOG) from problem


def start(lab: str, log: Path) -> None:
    """Start an automatic undo in its own session. A second one ends by itself."""
    log.mkdir(parents=True, exist_ok=True)
    with (log / LOG).open("ab") as output:
        process = subprocess.Popen(
            python_argv("labhelpers.incidents", "auto_undo", "--lab", lab),
            stdin=subprocess.DEVNULL, stdout=output, stderr=output,
            start_new_session=True, close_fds=True, **as_child(for_python()),
        )  # fmt: skip
    _children.append(process)
    _children[:] = [child for child in _children if child.poll() is None]


_children: list[subprocess.Popen[bytes]] = []
"""The processes that this one started. They are polled now and then, so that none stays a zombie."""


def is_running(lab: Lab) -> bool:
    return is_locked(Journal(lab.paths.journal).auto_undo_lock)


def pid(lab: Lab) -> int | None:
    """The process id of the automatic undo; None if there is none or it can't be identified for certain."""
    return _pid(Journal(lab.paths.journal).auto_undo_lock)


def _pid(lock: Path) -> int | None:
    holder = holder_of(lock)
    return holder.process.pid if holder is not None and holder.process.alive else None


def stop(lab: Lab, within_seconds: float = 10) -> None:
    """End the automatic undo because the lab is being removed. This may be repeated. Raises ``WaitTimeoutError`` after
    ``within_seconds``.

    One that can't be identified for certain is left alone: it ends by itself when the lab is gone.
    """
    lock = Journal(lab.paths.journal).auto_undo_lock
    number = _pid(lock)
    if number is None:
        return
    try:
        os.kill(number, signal.SIGTERM)
    except ProcessLookupError:
        return
    except PermissionError:  # another user's process
        as_root(["kill", "-TERM", str(number)], check=False)
    ended = tr("the end of the automatic undo")
    wait_until(lambda: not is_locked(lock), what=ended, timeout=within_seconds)


def watch(auto_undo: AutoUndo, journal: Journal) -> None:
    """Look at the lab until there is nothing left to watch.

    Release the lock under the journal lock, so that an injector never relies on a process that is about to exit.
    """
    with ExitStack() as duty:
        lock = _take_lock(journal.auto_undo_lock)
        if lock is None:
            return  # there is another one
        duty.enter_context(lock)
        while True:
            began = time.monotonic()
            if not auto_undo.look():
                if not auto_undo.lab_exists():
                    return
                with suppress_and_log(BusyError, OSError), journal.locked("auto_undo"):  # otherwise it continues
                    if not journal.entries() and not journal.notebooks():
                        duty.close()
                        return
            time.sleep(max(0.05, LOOK_EVERY_SECONDS - (time.monotonic() - began)))


def _take_lock(path: Path) -> IO[bytes] | None:
    """Take the lock; None if there is another automatic undo. This one then ends at once: if it waited, it would remain
    after the other was dismissed."""

    def settled() -> tuple[IO[bytes] | None] | None:
        lock = take(path, DOING)
        holder = holder_of(path) if lock is None else None
        watches = holder is not None and holder.doing == DOING and holder.process.alive
        return (lock,) if lock is not None or watches else None

    try:
        [lock] = wait_until(settled, what=str(path), timeout=SECOND_ONE_SECONDS, every=0.05)
    except WaitTimeoutError:
        return None
    return lock


def _import_all() -> None:
    """Import everything that undoing and healing need, because the clone may be moved or deleted during an incident."""
    for module in ("fabric.runners", "msgspec", "paramiko"):
        import_module(module)
    _ = ANYBODY.client


def run(name: str) -> None:
    """Run the lab's automatic undo in this process."""
    _import_all()
    from labhelpers.incidents.lab_driver import driver_of
    from labhelpers.lab.lab import open_lab

    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    lab = open_lab(name)
    auto_undo = AutoUndo(
        Engine(driver_of(lab), ensure_auto_undo=lambda: None),
        lab_exists=lambda: lab.paths.exists,
        lab_is_busy=lambda: is_held(lab.name),
    )
    watch(auto_undo, Journal(lab.paths.journal))
