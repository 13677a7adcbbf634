"""Tells the browser what a chapter's cells are, and whether the lab is still the one on which a chapter began.

Anybody can write a notebook that looks like a chapter, so the extension hides and runs only what it finds in this
reference (``reference.js``). It is generated from the sources, which are outside JupyterLab's root.
"""

from __future__ import annotations

import asyncio
import json
import secrets
from pathlib import Path
from typing import Any, NoReturn, NotRequired, TypedDict

import msgspec
from jupyter_server.base.handlers import APIHandler
from tornado import web

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.common.paths import LabPaths
from labhelpers.common.state_files import write_text
from labhelpers.common.suggested_commands import default_lab
from labhelpers.course.authoring.build_cells import FIRST_THAT_CHANGES
from labhelpers.course.authoring.catalogue import chapter_files, chapter_numbers, choose, read_headers
from labhelpers.course.authoring.generator import notebook_json
from labhelpers.course.authoring.source import read_chapter
from labhelpers.course.authoring.updates import restarted_cells
from labhelpers.course.chapters.loader import load_chapter
from labhelpers.incidents.journal import Journal
from labhelpers.lab.edition import DEFAULT_EDITION, EDITIONS, Edition

CLAIM_KEYS = ("chapter", "language", "edition")


def reference_notebook(
    number: str, language: Language, edition: Edition = DEFAULT_EDITION, directory: Path | None = None
) -> str:
    """Return the text of a chapter's ``.ipynb`` file, as ``workshop notebooks`` generates it.

    Args:
        directory: A ``notebooks/`` directory to use instead of the clone's.

    Raises:
        LabError: There is no such chapter, or its source has errors.
    """
    [file] = choose([number], chapter_files(directory))
    chapter = read_chapter(file.source, edition)
    return notebook_json(chapter, language, read_headers(chapter, directory))


def find_reference(claim: object) -> dict[str, Any] | None:
    """Return the chapter that a notebook claims to be, in nbformat's JSON; None if the course has no such chapter.

    Args:
        claim: The notebook's metadata ``workshop``, which may be anything.

    Raises:
        LabError: The chapter's source has errors.
    """
    if not isinstance(claim, dict):
        return None
    number, language, edition = (str(claim.get(name)) for name in CLAIM_KEYS)
    if number not in chapter_numbers() or language not in LANGUAGES or edition not in EDITIONS:
        return None
    notebook: dict[str, Any] = json.loads(reference_notebook(number, language, EDITIONS[edition]))
    for cell in notebook["cells"]:
        cell["source"] = "".join(cell["source"])
    return notebook


def ensure_state_id(paths: LabPaths) -> str | None:
    """Return an ID that stays the same until the lab is restored or removed; None if there is no lab."""
    if not paths.exists:
        return None
    if not paths.state_id.exists():
        write_text(paths.state_id, secrets.token_hex(8))
    return paths.state_id.read_text(encoding="utf-8")


class _Cell(TypedDict):
    id: str
    cell_type: str
    source: str
    metadata: dict[str, Any]
    attachments: NotRequired[Any]


class ReferenceHandler(APIHandler):
    """The handler of ``/workshop/reference?chapter=07&language=fr&edition=default``."""

    @web.authenticated
    async def get(self) -> None:
        """Answer with the chapter's ``notebook``, which is null if the course has no such chapter."""
        self.finish({"notebook": await self._find()})

    @web.authenticated
    async def post(self) -> None:
        """Take a notebook's cells, and answer with the ``notebook`` and the ``cells`` with which to start it again."""
        try:
            cells = [dict(cell) for cell in msgspec.convert(self.get_json_body(), list[_Cell])]
        except msgspec.ValidationError as error:
            self._fail(400, error)
        if (reference := await self._find()) is None:
            raise web.HTTPError(404)
        is_update = self.get_argument("version", "") != reference["metadata"]["workshop"]["version"]
        self.finish({"notebook": reference, "cells": restarted_cells(cells, reference, is_update=is_update)})

    async def _find(self) -> dict[str, Any] | None:
        claim = {name: self.get_argument(name, "") for name in CLAIM_KEYS}
        try:
            return await asyncio.to_thread(find_reference, claim)
        except LabError as error:
            self._fail(500, error)

    def _fail(self, status: int, error: Exception) -> NoReturn:
        """Answer with an error's text. Of an ``HTTPError``, the browser would get the unformatted log message."""
        self.set_status(status)
        raise web.Finish({"message": str(error)})


class LabStateHandler(APIHandler):
    """The handler of ``/workshop/lab-state?chapter=07``."""

    @web.authenticated
    def get(self) -> None:
        """Answer with ``has_incident``, and the ``id`` of the lab's state, or null if the chapter needs none."""
        number = self.get_argument("chapter", "")
        if number not in chapter_numbers():
            raise web.HTTPError(404)
        depends_on_state = number >= FIRST_THAT_CHANGES and load_chapter(number).needs_lab
        paths = LabPaths(default_lab())
        state_id = ensure_state_id(paths) if depends_on_state else None
        self.finish({"id": state_id, "has_incident": paths.exists and bool(Journal(paths.journal).entries())})
