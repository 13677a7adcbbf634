"""Repairs a trainee's chapter that a crash or another tool, such as nbstripout, has changed.

**Invariant.** No text is lost and nothing is trusted. As after an update, the JupyterLab extension hides or runs a
cell only if it then has the course's text.
"""

from __future__ import annotations

import json
import uuid
from collections.abc import Iterator, Sequence
from difflib import SequenceMatcher
from pathlib import Path
from typing import Any

from labhelpers.common.i18n import LazyText
from labhelpers.common.state_files import write_text
from labhelpers.course.authoring.provenance import CHECKSUM, has_tag, has_work
from labhelpers.course.authoring.user_files import DELIVERED, has_link, keep

Json = dict[str, Any]
"""A notebook or a cell in nbformat's structure, with each cell's text in one string."""

CHECKPOINTS = ".ipynb_checkpoints"
"""The subfolder in which Jupyter keeps one earlier version of each notebook."""
REPLACED = LazyText("**This file was no longer a notebook, so the chapter begins anew.**")
REMAINS_KEPT = LazyText("What was left of it is in [{name}]({name}).")
WAS_EMPTY = LazyText("It was empty.")
CHECKPOINT_KEPT = LazyText("An earlier version, with what you had done until then, is in [{name}]({name}).")


def delivered_claim(own: Path, name: Path) -> Json | None:
    """Return the metadata ``workshop`` of the chapter that the course has delivered under this name, if any."""
    claim: Json | None = _delivered(own, name).get("metadata", {}).get("workshop")
    return claim


def replace_unreadable(own: Path, name: Path) -> bool:
    """Replace a chapter's file with a new copy, which says where the old work is. Return False for any other file.

    Args:
        own: The user's folder.
        name: The file's path in that folder.
    """
    if has_link(own, name) or not (notebook := _delivered(own, name)):
        return False
    language = notebook["metadata"]["workshop"]["language"]
    sentences = [REPLACED.translate(language)]
    if _has_content(own / name):
        copy = keep(own / name, own, name.with_name(f"{name.stem}-damaged.txt"))
        sentences.append(REMAINS_KEPT.translate(language, name=copy.name))
    else:
        sentences.append(WAS_EMPTY.translate(language))
    checkpoint = name.parent / CHECKPOINTS / f"{name.stem}-checkpoint.ipynb"  # a later save replaces it
    if not has_link(own, checkpoint) and _has_content(own / checkpoint) and has_work(own / checkpoint):
        copy = keep(own / checkpoint, own, name.with_stem(f"{name.stem}-earlier"))
        sentences.append(CHECKPOINT_KEPT.translate(language, name=copy.name))
    note = " ".join(sentences)
    notebook["cells"].insert(0, {"id": str(uuid.uuid4()), "cell_type": "markdown", "metadata": {}, "source": note})
    write_text(own / name, json.dumps(notebook, indent=1))
    return True


def _has_content(path: Path) -> bool:
    """Return whether a file has more than blanks, or the zeros that a power cut leaves."""
    return path.is_file() and bool(path.read_bytes().strip(b"\0 \t\r\n"))


def _delivered(own: Path, name: Path) -> Json:
    try:
        notebook: Json = json.loads((own / DELIVERED / name).read_bytes())
    except (OSError, ValueError):  # not one of the course's files, or the crash has damaged this copy too
        return {}
    return notebook


def repaired(notebook: Json, reference: Json) -> Json:
    """Return a notebook with the identity of the reference's chapter, or unchanged if it has none of its cells."""
    cells = repaired_cells(notebook["cells"], reference["cells"])
    if {cell["id"] for cell in cells}.isdisjoint(cell["id"] for cell in reference["cells"]):
        return notebook
    metadata = reference["metadata"] | notebook["metadata"]
    return notebook | {"cells": cells, "metadata": metadata, "nbformat_minor": reference["nbformat_minor"]}


def repaired_cells(cells: Sequence[Json], originals: Sequence[Json]) -> list[Json]:
    """Return the cells, of which each that is the course's has its ID and at least its metadata."""
    result = [{"id": str(uuid.uuid4())} | cell for cell in cells]
    unclaimed = {original["id"]: original for original in originals}
    if unclaimed.keys().isdisjoint(cell["id"] for cell in result):
        for index, original in _counterparts(result, originals):
            result[index]["id"] = original["id"]
    for cell in result:
        if (original := unclaimed.pop(cell["id"], {})).get("cell_type") == cell["cell_type"]:
            cell["metadata"] = original["metadata"] | cell["metadata"]
    return result


def _counterparts(cells: Sequence[Json], originals: Sequence[Json]) -> Iterator[tuple[int, Json]]:
    """Yield the index of each cell that stands for an original, by its stored checksum, its text or its place."""
    by_checksum = {original["metadata"][CHECKSUM]: original for original in originals}
    unedited = [by_checksum.get(str(cell["metadata"].get(CHECKSUM)), cell) for cell in cells]
    texts, course = ([(cell["cell_type"], cell["source"]) for cell in some] for some in (unedited, originals))
    for change, start, end, first, last in SequenceMatcher(None, texts, course, autojunk=False).get_opcodes():
        if change == "equal":
            yield from zip(range(start, end), originals[first:last], strict=True)
        else:  # only an answer is known by its place: another cell there may be a command of an earlier version
            code = [index for index in range(start, end) if cells[index]["cell_type"] == "code"]
            if code and last - first == 1 and has_tag(originals[first], "exercise"):
                yield code[0], originals[first]
