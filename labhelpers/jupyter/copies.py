"""Keeps a version of a notebook that another one is about to replace, if typed text would be lost with it.

The browser's side is ``copies.js``.
"""

from __future__ import annotations

import glob
import itertools
import json
import os
from collections.abc import Set
from pathlib import Path

from labhelpers.common.state_files import write_text
from labhelpers.course.authoring.provenance import is_generated

SEEN, COPY = "workshop_seen", "workshop_copy"
"""Keys of a request to save, and of its answer: the version that the page last read or wrote, and a copy's name."""


def typed_texts(content: bytes) -> set[str]:
    """Return the cells that a user has added or edited, and the answers on cards. All of a damaged file counts."""
    try:
        cells = [cell | {"source": "".join(cell["source"])} for cell in json.loads(content)["cells"]]
        texts = {cell["source"] for cell in cells if not is_generated(cell)}
        texts |= {cell["metadata"].get("workshop_submission", {}).get("text", "") for cell in cells}
        return {text for text in texts if text.strip()}
    except (ValueError, KeyError, TypeError, AttributeError):
        return {content.decode(errors="replace")} if content.strip() else set()


def keep_version(path: Path, content: bytes, remaining: Set[str]) -> str | None:
    """Keep a version beside its notebook, and return the copy's name; None if it has no text of its own.

    An earlier copy that has this text serves again, because two tabs replace the same version one after the other.

    Args:
        remaining: The texts that need no copy.
    """
    if not (lost := typed_texts(content) - remaining):
        return None
    for copy in sorted(path.parent.glob(f"{glob.escape(path.stem)}-Copy*.ipynb")):
        if copy.is_file() and lost <= typed_texts(copy.read_bytes()):
            return copy.name
    names = (path.with_stem(f"{path.stem}-Copy{number}") for number in itertools.count(1))
    copy = next(name for name in names if not os.path.lexists(name))
    write_text(copy, content, mode=path.stat().st_mode & 0o777)
    return copy.name
