"""Prepares the lab for a chapter in the background, for a learning path or the button "Prepare the lab".

JupyterLab's server does the work, so that it continues if the page is closed. Meanwhile it holds the lock
``LabPaths.preparation_lock``, for which ``%chapter`` waits. The browser's side is ``preparation.js``.
"""

from __future__ import annotations

import asyncio
from contextlib import closing

from jupyter_server.base.handlers import APIHandler
from tornado import web

from labhelpers.common import locks
from labhelpers.common.errors import BusyError, HostError, LabError
from labhelpers.common.i18n import speaking, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint, default_lab
from labhelpers.course.authoring.build_cells import FIRST_THAT_CHANGES
from labhelpers.course.authoring.catalogue import chapter_numbers
from labhelpers.course.execution.start_states import is_at_start
from labhelpers.jupyter.background import BackgroundCommand, Status
from labhelpers.jupyter.lab_build import BUILD, LabBuild
from labhelpers.jupyter.learning_paths import chapter_to_prepare, page_language, requested_path
from labhelpers.jupyter.no_lab import MISSING_REQUIREMENT
from labhelpers.lab.lab import open_lab
from labhelpers.lab.lock import locked, say_waiting
from labhelpers.lifecycle.snapshots.changes import is_kept

LATEST = "workshop_preparation"
"""The key of the latest ``Preparation`` in the settings of the server's application."""


class Preparation:
    """A ``workshop goto`` to a chapter, which starts at once or, if a ``build`` is given, when that has succeeded."""

    def __init__(self, chapter: str, build: LabBuild | None) -> None:
        self.chapter, self._build = chapter, build
        self._command = BackgroundCommand("goto", chapter)
        self._task = asyncio.create_task(self._run())

    @property
    def is_running(self) -> bool:
        """Whether the lab is still being prepared."""
        return not self._task.done()

    def status(self) -> Status:
        """Return the result or, until there is one, the present step."""
        if not self.is_running:
            return self._task.result()
        return self._command.progress(tr("Preparing the lab for chapter {chapter}", chapter=self.chapter))

    async def _run(self) -> Status:
        try:
            with locks.held(LabPaths(default_lab()).preparation_lock, "goto"):
                if self._build and not await self._build.wait():
                    return {"kind": "idle"}  # the build reports its own failure
                if self._build and self._build.is_new and self.chapter == FIRST_THAT_CHANGES:
                    return _ready(self.chapter, None)
                self._command = BackgroundCommand("goto", self.chapter)
                return _ready(self.chapter, (await self._command.run())["kept"])
        except LabError as error:
            return _failed(error)


class PreparationHandler(APIHandler):
    """The handler of ``/workshop/preparation?language=fr``."""

    @web.authenticated
    async def get(self) -> None:
        """Answer with the status of the lab's build, or else of the latest preparation."""
        with speaking(page_language(self)):
            self.finish(await self._status())

    @web.authenticated
    async def post(self) -> None:
        """Build the lab if necessary, and prepare it for a ``chapter`` or a ``path``, if one is given.

        Ask first if the lab has changes, unless ``confirmed``.
        """
        has_path = self.get_argument("path", "")
        chapter = chapter_to_prepare(requested_path(self)) if has_path else self.get_argument("chapter", "")
        if chapter and chapter not in chapter_numbers():
            raise web.HTTPError(404)
        with speaking(page_language(self)):
            try:
                status = await self._begin(chapter, is_confirmed=self.get_argument("confirmed", "") == "yes")
            except LabError as error:
                status = _failed(error)
        self.finish({**status, "chapter": chapter})

    async def _status(self) -> Status:
        build: LabBuild | None = self.settings.get(BUILD)
        if build and (status := await build.status()):
            return status
        latest: Preparation | None = self.settings.get(LATEST)
        return latest.status() if latest else {"kind": "idle"}

    async def _begin(self, chapter: str, *, is_confirmed: bool) -> Status:
        build: LabBuild | None = self.settings.get(BUILD)
        if build and build.is_needed:
            self.settings[LATEST] = self._running()  # an earlier result is not this lab's
            build.start()
        missing = self.settings.get(MISSING_REQUIREMENT)
        if missing and is_confirmed:  # a learning path only opens its chapter, which has the notice
            raise HostError(str(missing))
        if missing or not chapter:
            return await self._status()
        # A new lab has no work to ask about, so its chapter can open at once.
        pending_build = build if build and build.is_running and (build.is_new or is_confirmed) else None
        if not pending_build:
            if build and not await build.wait():
                return await self._status()
            if not is_confirmed and not self._running() and (status := await asyncio.to_thread(_inspect_lab, chapter)):
                return status
        preparation = self.settings[LATEST] = self._running() or Preparation(chapter, pending_build)
        if pending_build:
            preparation.chapter = chapter  # its `goto` has not begun, so the trainee can still choose another path
        if preparation.chapter != chapter:
            message = tr(
                "The lab is being prepared for chapter {chapter}. Try again when that has finished.",
                chapter=preparation.chapter,
            )
            raise BusyError(message)
        return await self._status()

    def _running(self) -> Preparation | None:
        latest: Preparation | None = self.settings.get(LATEST)
        return latest if latest and latest.is_running else None


def _inspect_lab(chapter: str) -> Status | None:
    """Return the answer for a lab that is ready, or that may have changes which no snapshot has; otherwise None."""
    with closing(open_lab(default_lab())) as lab, locked(lab.name, say_waiting):
        if is_at_start(lab, chapter):
            return _ready(chapter, None)
        if is_kept(lab):
            return None
    text = tr(
        "Resetting the lab puts all nodes in the start state of chapter {chapter}. Their present state is first "
        "kept as an automatic snapshot; the last five are kept. Your notebooks and recordings stay. Reset the lab to "
        "start that chapter, or keep it to continue earlier work.",
        chapter=chapter,
    )
    buttons = {"cancel": tr("Cancel"), "keep": tr("Keep the lab as it is"), "restore": tr("Reset the lab")}
    return {"kind": "question", "title": tr("The lab may contain your work"), "text": text, "buttons": buttons}


def _ready(chapter: str, snapshot: str | None) -> Status:
    text = tr("The lab is ready for chapter {chapter}.", chapter=chapter)
    if snapshot:
        text += " " + tr("To return to its earlier state: {command}", command=command_hint(f"goto {snapshot}"))
    return {"kind": "ready", "text": text}


def _failed(error: LabError) -> Status:
    advice = tr(
        'To try again, click the learning path or "Prepare the lab" once more. If that fails too, look for the cause '
        "in a terminal: {doctor}",
        doctor=command_hint("doctor"),
    )
    text = str(error) if isinstance(error, BusyError | HostError) else f"{error}\n\n{advice}"
    return {"kind": "failed", "title": tr("The lab could not be prepared"), "text": text}
