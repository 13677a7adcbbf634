"""Builds or restarts the lab while the course is already open, with the progress in the terminal and on the page.

Meanwhile the server holds ``LabPaths.build_lock``, for which ``%chapter`` and the other commands wait.
"""

from __future__ import annotations

import asyncio
import sys
from contextlib import ExitStack

from labhelpers.common import locks
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint
from labhelpers.jupyter.background import BackgroundCommand, Status
from labhelpers.lab.edition import Edition
from labhelpers.lifecycle.ownership import ensure_jupyter_directory
from labhelpers.lifecycle.up import is_ready, restart_auto_undo, up_text

BUILD = "workshop_build"
"""The key of the ``LabBuild`` in the settings of the server's application. Only ``workshop start`` sets it."""


class LabBuild:
    """The ``workshop up`` of a server's lab, which can be repeated.

    Attributes:
        is_new: Whether the latest build began without a lab, so that the nodes can't contain a trainee's work.
    """

    def __init__(self, lab: str, edition: Edition) -> None:
        self._paths, self._edition = LabPaths(lab), edition
        self._command = BackgroundCommand("up")
        self._task: asyncio.Task[None] | None = None
        self._error: LabError | None = None
        self.is_new = False

    @property
    def is_running(self) -> bool:
        """Whether the lab is being built or restarted."""
        return self._task is not None and not self._task.done()

    @property
    def is_needed(self) -> bool:
        """Whether the latest build has failed, or the lab was removed since."""
        return self._error is not None or not self._paths.exists

    def start(self) -> None:
        """Begin a build, unless one is running. Its lock is held when this returns."""
        if self.is_running:
            return
        self._error, self.is_new = None, not self._paths.exists
        versions = ("--postgres", self._edition.option) if self.is_new else ()
        self._command = BackgroundCommand("up", *versions, echo=True)
        lock = ExitStack()
        try:
            ensure_jupyter_directory(self._paths)  # `workshop down` removes it
            lock.enter_context(locks.held(self._paths.build_lock, "up"))
        except LabError as error:
            self._fail(error)
        else:
            self._task = asyncio.create_task(self._run(lock))

    async def wait(self) -> bool:
        """Wait for the end of a running build, and return False if the latest one has failed."""
        if self._task:
            await asyncio.shield(self._task)
        return self._error is None

    async def status(self) -> Status | None:
        """Return the progress or the failure; None if there is neither."""
        if self._error is not None and await asyncio.to_thread(is_ready, self._paths.lab):
            self._error = None  # `workshop up` has succeeded in a terminal
        if self.is_running:
            return self._command.progress(tr("Building the lab") if self.is_new else tr("Restarting the lab"))
        if self._error:
            return {"kind": "build-failed", "text": self._failure_text(), "buttons": {"retry": tr("Try again")}}
        return None

    async def _run(self, lock: ExitStack) -> None:
        lab = self._paths.lab
        with lock:
            try:
                document = await self._command.run()
                restart_auto_undo(lab)
                _print(up_text(lab, document["seconds"]))
            except LabError as error:
                self._fail(error)
            except asyncio.CancelledError:
                _print("\n" + tr("The lab is not up yet. To continue: {start}", start=command_hint("start")))
                raise

    def _fail(self, error: LabError) -> None:
        self._error = error
        _print(f"workshop: {self._failure_text()}")
        _print(tr('The course stays open. Correct this, then click "Try again" on its page.'))

    def _failure_text(self) -> str:
        return tr("The lab could not be started: {error}", error=self._error)


def _print(message: str) -> None:
    print(message, file=sys.stderr, flush=True)
