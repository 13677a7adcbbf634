"""Brings a trainee's notebook up to date with the reference, the chapter as the generator would write it now.

**Invariant.** Nothing here grants trust. The result is one more notebook, which the JupyterLab extension compares with
the reference before it hides or runs a cell. IDs, checksums and versions only decide where the trainee's text goes.
"""

from __future__ import annotations

import re
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import takewhile

from labhelpers.common.i18n import LazyText
from labhelpers.course.authoring.provenance import digest, has_tag, is_added, is_generated
from labhelpers.course.authoring.repairs import Json, repaired_cells
from labhelpers.course.authoring.source import TEXT_MAGICS

STEPS, UPDATED = "workshop_steps", "workshop_updated"
"""Keys of a notebook's metadata, as in ``steps.js``."""
CAPTION = re.compile(r"# ▶.*")
ANSWER_CONDITION = re.compile(r"^ *- .*: (.*)$", re.M)
EARLIER_ANSWER = LazyText("Your answer to a task of an earlier version of this chapter:")
EARLIER_COMMAND = LazyText("Your version of a command, from before the update:")


def version_of(cells: Iterable[Json]) -> str:
    """Return a hash that changes with a chapter's commands and tasks, and not with its prose."""
    return digest(*(_effect(cell) for cell in cells if cell["cell_type"] == "code"))


def updated(notebook: Json, reference: Json) -> Json:
    """Return a notebook with the reference's cells and its own progress.

    It is returned unchanged if a step differs that the trainee has begun, or one above it. If later steps differ, the
    metadata ``UPDATED`` tells the extension to start none of them by itself.
    """
    metadata, chapter = notebook["metadata"], reference["metadata"]["workshop"]
    old_code = [cell for cell in notebook["cells"] if cell["cell_type"] == "code" and not is_added(cell)]
    new_code = [cell for cell in reference["cells"] if cell["cell_type"] == "code"]
    pairs = list(takewhile(lambda pair: _is_same_step(*pair), zip(old_code, new_code, strict=False)))
    has_new_steps = metadata["workshop"].get("version", chapter["version"]) != chapter["version"]
    # If the steps differ in a notebook of the current version, or of none, it is damaged or foreign, and stays so.
    if len(pairs) < (_begun_count(old_code, metadata) if has_new_steps else max(len(old_code), len(new_code))):
        return notebook
    course = {cell["id"]: cell for cell in reference["cells"]}
    pairs += [
        (cell, course[cell["id"]])
        for cell in notebook["cells"]
        if cell["id"] in course and cell["cell_type"] == course[cell["id"]]["cell_type"] == "markdown"
    ]
    new_ids = {old["id"]: new["id"] for old, new in pairs}
    course |= {new["id"]: _reworded(old, new) for old, new in pairs}
    metadata = metadata | {"workshop": chapter}
    if isinstance(steps := metadata.get(STEPS), dict):
        metadata[STEPS] = {new_ids[old_id]: ending for old_id, ending in steps.items() if old_id in new_ids}
        metadata |= {UPDATED: True} if has_new_steps else {}
    return notebook | {"metadata": metadata, "cells": _with_work(notebook["cells"], course, new_ids, chapter)}


def _begun_count(code: Sequence[Json], metadata: Json) -> int:
    """Return the number of code cells up to the last that was run or skipped; 0 if only opening the chapter ran any."""
    steps = metadata[STEPS] if isinstance(metadata.get(STEPS), dict) else {}
    begun = [cell for cell in code if cell["id"] in steps or cell.get("execution_count") or cell.get("outputs")]
    if not steps and all(has_tag(cell, "automatic") and "button" not in cell["metadata"] for cell in begun):
        return 0
    return code.index(begun[-1]) + 1 if begun else 0


def restarted_cells(cells: Sequence[Json], reference: Json, *, is_update: bool = True) -> list[Json]:
    """Return the reference's cells with the trainee's answers and own cells, to start a chapter again.

    Args:
        is_update: Keep edited commands as the trainee's cells. Without an update, starting again undoes such edits.
    """
    course = {cell["id"]: cell for cell in reference["cells"]}
    cells = repaired_cells(cells, reference["cells"])
    return _with_work(cells, course, {}, reference["metadata"]["workshop"], keeps_edits=is_update)


def _with_work(
    cells: Sequence[Json], course: Json, paired_ids: Mapping[str, str], chapter: Json, *, keeps_edits: bool = True
) -> list[Json]:
    """Return the cells of ``course``, by ID, with the trainee's answers, edited commands and own cells.

    ``paired_ids`` names the cells whose counterpart in ``course`` has the trainee's work already.
    """
    cells = list(_with_unique_ids(cells))
    unpaired_ids = course.keys() - paired_ids.values()
    new_ids = {cell["id"]: cell["id"] for cell in cells if cell["id"] in unpaired_ids} | dict(paired_ids)
    course, remaining = dict(course), []
    for cell in cells:
        remaining.append(cell)
        is_edited = cell["cell_type"] == "code" and cell["source"].strip() and not is_generated(cell)
        if is_edited and cell["id"] in new_ids.keys() - paired_ids.keys():
            if has_tag(course[cell["id"]], "exercise"):
                course[cell["id"]] = course[cell["id"]] | {"source": cell["source"]}
            elif keeps_edits:
                remaining += _as_own(cell, chapter)
    return _merge(remaining, course, new_ids, chapter)


def _with_unique_ids(cells: Sequence[Json]) -> Iterator[Json]:
    """Yield the cells. A second one with the same ID, dragged from a copy, gets a new ID: it is the trainee's."""
    ids = set()
    for cell in cells:
        yield cell | {"id": str(uuid.uuid4())} if cell["id"] in ids else cell
        ids.add(cell["id"])


def _effect(cell: Json) -> object:
    """Return what identifies a code cell's behaviour, without its wording."""
    text = CAPTION.sub("", cell["source"])
    first_line = text.partition("\n")[0]
    if has_tag(cell, "task"):
        return cell["id"]  # its text has only a number
    if has_tag(cell, "exercise"):
        return first_line
    if text.startswith("%%predict"):
        return [first_line, *ANSWER_CONDITION.findall(text)]  # a saved answer is a position in that list
    return first_line if text.startswith(TEXT_MAGICS) else text.removeprefix("\n")  # a batch has no captions


def _is_same_step(old: Json, new: Json) -> bool:
    if is_generated(old):
        return _effect(old) == _effect(new)
    if has_tag(new, "automatic") or old["metadata"].get("tags") != new["metadata"].get("tags"):
        return False
    return old["id"] == new["id"]


def _reworded(old: Json, new: Json) -> Json:
    """Return a cell of the reference with the outputs of the one that it replaces, and with the trainee's code."""
    is_edited_code = old["cell_type"] == "code" and not is_generated(old)
    course_keys = {"button", "editable", "expect", "tags", *(["jupyter"] if has_tag(old, "automatic") else [])}
    metadata = {key: value for key, value in old["metadata"].items() if key not in course_keys} | new["metadata"]
    return old | {"id": new["id"], "source": (old if is_edited_code else new)["source"], "metadata": metadata}


def _merge(cells: Sequence[Json], course: Mapping[str, Json], new_ids: Mapping[str, str], chapter: Json) -> list[Json]:
    """Return the course's cells, each followed by the trainee's text that was below it or below the cell it replaces.

    ``position`` is the course's cell that corresponds to the last of the trainee's cells so far. An obsolete cell moves
    it on only if the course has a new cell of the same type at that place, which is then taken for its replacement.

    Args:
        course: The cells of the current chapter, by ID.
        new_ids: The ID in ``course`` of each of ``cells`` that is still part of the chapter.
        chapter: The reference's metadata ``workshop``.
    """
    groups: list[list[Json]] = [[], *([cell] for cell in course.values())]
    positions = {cell_id: position for position, cell_id in enumerate(course, start=1)}
    position = 0
    for cell in cells:
        if cell["id"] in new_ids:
            position = positions[new_ids[cell["id"]]]
            if cell["cell_type"] == "code" or cell["source"] == groups[position][0]["source"]:
                continue
        elif is_added(cell) and cell["id"] not in course:
            groups[position].append(cell)
            continue
        elif position < len(course):
            following = groups[position + 1][0]
            if following["id"] not in new_ids.values() and following["cell_type"] == cell["cell_type"]:
                position += 1
        if cell["source"].strip() and not is_generated(cell):
            groups[position] += _as_own(cell, chapter)
    return [cell for group in groups for cell in group]


def _as_own(cell: Json, chapter: Json) -> Iterator[Json]:
    """Yield a cell that the trainee has edited, without the course's ID, tags and locks. Code gets a caption."""
    if cell["cell_type"] == "code":
        caption = (EARLIER_ANSWER if has_tag(cell, "exercise") else EARLIER_COMMAND).translate(chapter["language"])
        yield {"id": str(uuid.uuid4()), "cell_type": "markdown", "metadata": {}, "source": caption}
    yield cell | {"id": str(uuid.uuid4()), "metadata": {}}
