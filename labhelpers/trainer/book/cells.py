"""Selects the cells, lines and outputs of an executed notebook that the book shows.

What only operates the notebook is left out: its setup, parameters, task cards, exercise cells and checks. The selection
depends on sources, tags and the outputs' ``workshop`` metadata, never on HTML. A cell that failed is always kept whole.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from labhelpers.course.authoring.placeholder import is_untouched
from labhelpers.trainer.predictions import has_failed

OMITTED_TAGS = {"navigation", "papermill-error-cell-tag", "exercise", "parameters", "injected-parameters"}
"""The page has its own navigation, and its own notices for an incomplete run and for changed parameters."""
OMITTED_CELL = re.compile(r"%load_ext labhelpers|%task ")
OMITTED_LINE = re.compile(r"# ▶|%check\b|(experiment\.adjust|panel\.open)\(.*\);?$")
"""A cell that has only such lines, and imports, is left out with its outputs."""
IMPORT = re.compile(r"import \w|from [\w.]+ import [^(]+$")
OUTPUT_ONLY_LINE = re.compile(r"%outcome |%case_study ")

OWN_ID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
"""JupyterLab gives a UUID to a cell that the trainee adds; the generator never does."""


def select_cells(notebook: Any, *, with_own: bool = False) -> Iterator[Any]:
    """Yield the cells that the book shows, in order.

    Args:
        notebook: The notebook, as ``read_notebook`` returns it. It is not changed.
        with_own: Also yield, unchanged, the cells that the trainee has added or filled in.

    Yields:
        Each cell; of a code cell, a copy with the lines and outputs to show.
    """
    for cell in notebook.cells:
        if (with_own and is_own(cell)) or (cell.cell_type == "code" and has_failed(cell)):
            yield cell
        elif not cell.source.strip() or OMITTED_TAGS & set(cell.metadata.get("tags", ())):
            continue
        elif cell.cell_type != "code":
            yield cell
        elif (source := _shown_source(cell)) is not None:
            outputs = [output for output in cell.outputs if not is_status(output)]
            if source or outputs:
                yield type(cell)({**cell, "source": source, "outputs": outputs})


def is_own(cell: Mapping[str, Any]) -> bool:
    """Return whether a cell has the trainee's text: an added cell, or an exercise with more than its placeholder."""
    if "exercise" in cell["metadata"].get("tags", ()):
        return bool(cell["source"].strip()) and not is_untouched(cell["source"].partition("\n")[2])
    return bool(OWN_ID.fullmatch(cell.get("id", "")) and cell["source"].strip())


def _shown_source(cell: Any) -> str | None:
    """Return the lines to show; an empty text if only the outputs are shown, and None if not even they are."""
    if OMITTED_CELL.match(cell.source):
        return None
    lines = cell.source.splitlines()
    if lines[0].startswith("%%solution "):
        lines = lines[1:]
    if lines and lines[0].startswith("%%"):  # its body is not Python
        return "\n".join(lines)
    lines = [line for line in lines if not OMITTED_LINE.match(line)]
    if not any(line and not IMPORT.match(line) for line in lines):
        return None
    if "hide-input" in cell.metadata.get("tags", ()):
        return ""
    return "\n".join(line for line in lines if not OUTPUT_ONLY_LINE.match(line)).strip("\n")


def is_status(output: Mapping[str, Any]) -> bool:
    """Return whether an output is a message for the trainee, or the list of reports that ``%check`` leaves."""
    report = output.get("metadata", {}).get("workshop")
    return isinstance(report, list) or (isinstance(report, Mapping) and report.get("kind") == "status")
