"""The contents manager of the course's JupyterLab, through which the browser reads and writes every file.

https://jupyter-server.readthedocs.io/en/latest/developers/contents.html
"""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any

import nbformat
from jupyter_server.base.handlers import APIHandler
from jupyter_server.services.contents.largefilemanager import AsyncLargeFileManager
from nbformat.sign import NotebookNotary
from nbformat.validator import iter_validate
from tornado.web import HTTPError, authenticated
from traitlets import default

from labhelpers.common.errors import LabError
from labhelpers.common.state_files import StateFileTooNewError, require_format
from labhelpers.course.authoring.provenance import FORMAT
from labhelpers.course.authoring.repairs import Json, delivered_claim, repaired, replace_unreadable
from labhelpers.course.authoring.updates import updated
from labhelpers.jupyter.copies import COPY, SEEN, keep_version, typed_texts
from labhelpers.jupyter.reference import find_reference

COLLAPSED = "jp-MarkdownHeadingCollapsed"
OUTPUT_TYPES = ("display_data", "error", "execute_result", "stream")


class TextNotary(NotebookNotary):
    """A notary that signs a notebook's JSON text.

    nbformat's own hashes the keys and values without separators. A harmless notebook, which autosave signs, can
    therefore have the same signature as one in which part of its text is an output with JavaScript.
    """

    def compute_signature(self, nb: Any) -> Any:
        """Return the signature of a notebook of format 4, in hexadecimal."""
        return super().compute_signature({"metadata": {}, "text": nbformat.v4.writes(nb)})


class CourseContentsManager(AsyncLargeFileManager):
    """A contents manager that repairs and updates a chapter, and lets an untrusted notebook hide nothing.

    **Invariant.** The widgets and folding that are withheld from the browser stay in the file, and no save signs them.
    """

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        # Jupyter writes a file in place, so another tab's request would meanwhile find it empty.
        self._writing = asyncio.Lock()

    @default("notary")
    def _notary_default(self) -> NotebookNotary:
        return TextNotary(parent=self)

    async def save(self, model: Any, path: str = "") -> Any:
        """Save a file. If a page replaces text that it has never seen, keep that version, and name the copy."""
        file = Path(self._get_os_path(path.strip("/")))
        async with self._writing:
            if SEEN not in model or not file.is_file():
                return await super().save(model, path)
            seen, new = (typed_texts(json.dumps(model.get(key)).encode()) for key in (SEEN, "content"))
            copy = keep_version(file, file.read_bytes(), seen | new)
            return await super().save(model, path) | {COPY: copy}

    async def keep_page_version(self, content: bytes, path: str) -> str | None:
        """Before a page reloads a file, keep the page's version if it has other text, and return the copy's name."""
        file = Path(self._get_os_path(path.strip("/")))
        async with self._writing:
            return keep_version(file, content, typed_texts(file.read_bytes())) if file.is_file() else None

    async def _read_notebook(self, os_path: str, *arguments: Any, **options: Any) -> Any:
        try:
            async with self._writing:
                return await super()._read_notebook(os_path, *arguments, **options)
        except HTTPError as error:
            name = Path(os_path).relative_to(self.root_dir)
            if error.status_code != 400 or not await asyncio.to_thread(replace_unreadable, Path(self.root_dir), name):
                raise
        return await super()._read_notebook(os_path, *arguments, **options)

    def mark_trusted_cells(self, nb: Any, path: str = "") -> None:
        """Prepare a notebook that was just read. Unless this user has saved it, withhold what hides or runs."""
        _refuse_later_format(nb, path)
        is_trusted = self.notary.check_signature(nb)
        reference = _reference_of(nb.metadata.get("workshop") or delivered_claim(Path(self.root_dir), Path(path)))
        # A notebook that papermill has executed is a report.
        if reference and "papermill" not in nb.metadata and _is_valid(nb):
            chapter = repaired(nb, reference)
            if chapter["metadata"].get("workshop") and chapter["nbformat_minor"] == reference["nbformat_minor"]:
                nb.update(nbformat.from_dict(updated(chapter, reference)))
        self.notary.mark_cells(nb, is_trusted)
        # A signature says nothing about the folding that a repair adds by a cell's ID.
        course_ids = [original["id"] for original in reference["cells"]] if reference else []
        for cell in nb.cells:
            if (not is_trusted or cell.get("id") in course_ids) and _hides_foreign_text(cell, reference):
                del cell.metadata.jupyter["source_hidden"]
        if is_trusted:
            return
        _drop_prototypes(nb)
        # JupyterLab restores saved widgets even in an untrusted notebook, and an anywidget brings its own JavaScript.
        nb.metadata.pop("widgets", None)
        for cell in nb.cells:
            if "outputs" in cell:
                # JupyterLab also renders `update_display_data`, which the notary takes for harmless and signs.
                cell.outputs = [output for output in cell.outputs if output.get("output_type") in OUTPUT_TYPES]
            cell.metadata.pop(COLLAPSED, None)

    def check_and_sign(self, nb: Any, path: str = "", **options: Any) -> None:
        """Before a notebook is written, put back what was withheld from it. Only otherwise may it be signed."""
        try:
            saved = nbformat.read(self._get_os_path(path), as_version=4, capture_validation_error={})
        except (FileNotFoundError, ValueError, nbformat.ValidationError, AttributeError, KeyError, TypeError):
            saved = None  # the browser cannot have got a notebook from this file
        if saved is None or self.notary.check_signature(saved) or not _put_back(saved, nb):
            super().check_and_sign(nb, path, **options)

    async def trust_notebook(self, path: str) -> None:
        """Sign a file as it is, with what was withheld (``trust.js``)."""
        self.notary.sign(await self._read_notebook(self._get_os_path(path.strip("/"))))


class CopyHandler(APIHandler):
    """The handler of ``/workshop/copy?path=en/07_failover.ipynb``."""

    @authenticated
    async def post(self) -> None:
        """Take the version of a notebook that a page is about to discard, and answer with the name of its ``copy``."""
        manager: Any = self.contents_manager
        self.finish({"copy": await manager.keep_page_version(self.request.body, self.get_argument("path"))})


def _refuse_later_format(notebook: Any, path: str) -> None:
    """Refuse a later version's chapter, which an update would turn into this version's."""
    claim = notebook.metadata.get("workshop")
    try:
        require_format(Path(path), claim.get("format") if isinstance(claim, dict) else None, FORMAT)
    except StateFileTooNewError as error:
        raise HTTPError(400, str(error)) from error


def _is_valid(notebook: Any) -> bool:
    """Return whether a notebook has the generator's format, or an earlier one, whose cells have no IDs."""
    return notebook.get("nbformat_minor") in range(6) and next(iter_validate(notebook), None) is None


def _hides_foreign_text(cell: Any, reference: Json | None) -> bool:
    folding = cell.metadata.get("jupyter")
    if not isinstance(folding, dict) or "source_hidden" not in folding:
        return False
    originals = reference["cells"] if reference else []
    return (cell.get("id"), cell.get("source")) not in ((original["id"], original["source"]) for original in originals)


def _put_back(saved: Any, notebook: Any) -> bool:
    """Copy an untrusted file's widgets and folding into its next version, and return whether that lacked any."""
    missing = [(notebook.metadata, "widgets", saved.metadata.get("widgets"))]
    reference, cells = _reference_of(saved.metadata.get("workshop")), list(notebook.cells)
    for old in saved.cells:
        same_text = (cell for cell in cells if cell.get("source") == old.get("source"))
        if cell := next((cell for cell in same_text if old.get("id") in (None, cell.get("id"))), None):
            cells.remove(cell)
            missing.append((cell.metadata, COLLAPSED, old.metadata.get(COLLAPSED)))
            if _hides_foreign_text(old, reference):
                folding = cell.metadata.setdefault("jupyter", nbformat.NotebookNode())
                missing.append((folding, "source_hidden", old.metadata.jupyter.source_hidden))
    missing = [(metadata, key, value) for metadata, key, value in missing if value and metadata.get(key) != value]
    for metadata, key, value in missing:
        metadata[key] = value
    return bool(missing)


def _drop_prototypes(value: object) -> None:
    """Remove each key ``__proto__``. When JupyterLab copies an object, the keys below that one become its own."""
    if isinstance(value, dict):
        value.pop("__proto__", None)
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            _drop_prototypes(item)


def _reference_of(claim: object) -> Json | None:
    """Return the chapter that a notebook's metadata ``workshop`` names."""
    try:
        return find_reference(claim)
    except LabError:  # the notebook must still open; the extension reports the error
        return None
