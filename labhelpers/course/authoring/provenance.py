"""Tells the cells that the generator wrote, in any version of the course, from a user's work.

Each generated cell has a checksum of its ID and its text. That decides what an update may discard. Anybody can compute
it, so it never decides what is hidden or run.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

FORMAT = 1
"""The number in a chapter's ``workshop`` metadata."""
CHECKSUM = "workshop_checksum"
EDITORS_ID = re.compile(r"[0-9a-f]{8}(-[0-9a-f-]{27})?")
"""The ID that JupyterLab, VS Code or nbformat gives to a new cell, and to the copy of one."""


def digest(*values: object) -> str:
    """Return a short hash of values that JSON can represent."""
    return hashlib.sha256(json.dumps(values).encode()).hexdigest()[:8]


def checksum(cell: Mapping[str, Any]) -> str:
    """Return the checksum of a cell's ID and text."""
    return digest(cell["id"], cell["source"])


def has_tag(cell: Mapping[str, Any], tag: str) -> bool:
    """Return whether a cell has a tag. Its metadata may be anything."""
    tags = cell["metadata"].get("tags")
    return isinstance(tags, list) and tag in tags


def is_added(cell: Mapping[str, Any]) -> bool:
    """Return whether the user has added a cell. A copy of one of the course's cells has its metadata, but a new ID."""
    return cell["metadata"].get("deletable") is not False or "id" not in cell or bool(EDITORS_ID.fullmatch(cell["id"]))


def is_generated(cell: Mapping[str, Any]) -> bool:
    """Return whether a cell has the text, in one string, that the generator gave it."""
    return not is_added(cell) and cell["metadata"].get(CHECKSUM) == checksum(cell)


def has_work(path: Path) -> bool:
    """Return whether a file is a notebook with anything of a user's: text, outputs or progress."""
    if path.suffix != ".ipynb":
        return False
    try:
        notebook = json.loads(path.read_bytes())
        if "workshop" not in notebook["metadata"] or "workshop_steps" in notebook["metadata"]:
            return True
        cells = [{**cell, "source": "".join(cell["source"])} for cell in notebook["cells"]]
        return any(cell.get("outputs") or not is_generated(cell) for cell in cells)
    except (ValueError, KeyError, TypeError, AttributeError):  # the generator writes no such file
        return True
