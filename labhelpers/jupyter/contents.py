"""The contents manager of the course's JupyterLab, through which the browser reads and writes every file.

https://jupyter-server.readthedocs.io/en/latest/developers/contents.html
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from jupyter_server.services.contents.largefilemanager import AsyncLargeFileManager
from nbformat import v4
from nbformat.sign import NotebookNotary
from tornado import web
from traitlets import default

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.jupyter.reference import find_reference

OUTPUT_TYPES = ("display_data", "error", "execute_result", "stream")


class TextNotary(NotebookNotary):
    """A notary that signs a notebook's JSON text.

    nbformat's own hashes the keys and values without separators. A harmless notebook, which autosave signs, can
    therefore have the same signature as one in which part of its text is an output with JavaScript.
    """

    def compute_signature(self, nb: Any) -> Any:
        """Return the signature of a notebook of format 4, in hexadecimal."""
        return super().compute_signature({"metadata": {}, "text": v4.writes(nb)})


class CourseContentsManager(AsyncLargeFileManager):
    """A contents manager that keeps the chapters' sources read-only, and lets an untrusted notebook hide nothing.

    The sources decide what runs automatically (``reference``), so no upload or autosave may replace one.
    """

    @default("notary")
    def _notary_default(self) -> NotebookNotary:
        return TextNotary(parent=self)

    def is_writable(self, path: str) -> bool:
        """Return whether JupyterLab may offer to change the file at a path below the root."""
        return not self._is_source(path) and bool(super().is_writable(path))

    async def save(self, model: dict[str, Any], path: str = "") -> Any:
        """Write a file, or fail with the status 403 for a source."""
        self._refuse_sources(path)
        return await super().save(model, path)

    async def copy(self, from_path: str, to_path: str | None = None) -> Any:
        """Copy a file or a folder, or fail with the status 403 if the copy would be among the sources."""
        self._refuse_sources(from_path if to_path is None else to_path)
        return await super().copy(from_path, to_path)

    async def rename_file(self, old_path: str, new_path: str) -> None:
        """Move a file or a folder, or fail with the status 403 if either path is a source."""
        self._refuse_sources(old_path, new_path)
        await super().rename_file(old_path, new_path)

    async def delete_file(self, path: str) -> None:
        """Delete a file or a folder, or fail with the status 403 for a source."""
        self._refuse_sources(path)
        await super().delete_file(path)

    def mark_trusted_cells(self, nb: Any, path: str = "") -> None:
        """Mark the cells of a notebook that was just read. Unless this user has saved it, remove what hides or runs."""
        is_trusted = self.notary.check_signature(nb)
        super().mark_trusted_cells(nb, path)
        if is_trusted:
            return
        _drop_prototypes(nb)
        # JupyterLab restores saved widgets even in an untrusted notebook, and an anywidget brings its own JavaScript.
        nb.metadata.pop("widgets", None)
        course_cells = _course_cells(nb.metadata.get("workshop"))
        for cell in nb.cells:
            if "outputs" in cell:
                # JupyterLab also renders `update_display_data`, which the notary takes for harmless and signs.
                cell.outputs = [output for output in cell.outputs if output.get("output_type") in OUTPUT_TYPES]
            cell.metadata.pop("jp-MarkdownHeadingCollapsed", None)
            folding = cell.metadata.get("jupyter")
            if isinstance(folding, dict) and (cell.get("id"), cell.get("source")) not in course_cells:
                folding.pop("source_hidden", None)

    def _is_source(self, path: str) -> bool:
        sources = (notebooks_directory() / "src").resolve()
        return Path(self.root_dir, path.strip("/")).resolve().is_relative_to(sources)

    def _refuse_sources(self, *paths: str) -> None:
        if any(map(self._is_source, paths)):
            raise web.HTTPError(403, tr("The chapters' sources are read-only in JupyterLab. Use another editor."))


def _drop_prototypes(value: object) -> None:
    """Remove each key ``__proto__``. When JupyterLab copies an object, the keys below that one become its own."""
    if isinstance(value, dict):
        value.pop("__proto__", None)
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            _drop_prototypes(item)


def _course_cells(claim: object) -> list[tuple[str, str]]:
    """Return the ID and the text of each cell of the chapter that a notebook's metadata claims it to be."""
    try:
        reference = find_reference(claim)
    except LabError:  # the notebook must still open; the extension reports the error
        return []
    return [(cell["id"], "".join(cell["source"])) for cell in reference["cells"]] if reference else []
