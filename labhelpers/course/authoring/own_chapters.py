"""Finds a trainer's own chapters, in the folder that ``WORKSHOP_CHAPTERS`` names.

That folder holds code, so it is never found by searching. It may be a client's repository with other files in it, and
nothing is written there.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection
from pathlib import Path

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.course.authoring.errors import CHAPTERS, OWN_NUMBERS, SourceError
from labhelpers.course.authoring.source import FILE_NAME

LIKE_A_CHAPTER = re.compile(r"\d\d?[-_ ].*\.md(\.txt)?", re.IGNORECASE)
"""A name that is meant as a chapter's, unlike ``README.md`` or ``2026-03-notes.md``."""


def chapters_folder() -> Path | None:
    """Return the folder of the trainer's chapters; None if none is named."""
    return Path(name).expanduser().absolute() if (name := os.environ.get(CHAPTERS)) else None


def is_own(source: Path) -> bool:
    """Return whether a file belongs to the trainer's chapters."""
    return source.parent == chapters_folder()


def own_sources(taken_numbers: Collection[str] = ()) -> tuple[list[Path], list[SourceError]]:
    """Return the sources of the trainer's chapters, and an error for each file whose name or number is wrong.

    Raises:
        UsageError: The folder cannot be read.
    """
    if (folder := chapters_folder()) is None:
        return [], []
    try:
        paths = sorted(path for path in folder.iterdir() if LIKE_A_CHAPTER.fullmatch(path.name))
    except OSError as error:
        message = tr(
            "{variable} names {folder}, which can't be read as a folder ({reason}). Correct the variable, or unset it.",
            variable=CHAPTERS,
            folder=folder,
            reason=error.strerror,
        )
        raise UsageError(message) from None
    sources: dict[str, Path] = {}
    errors = []
    for path in paths:
        number = path.name[:2]
        if not FILE_NAME.fullmatch(path.name):
            errors.append(SourceError(path, 1, "a chapter's file is named like 50_acme.md, with a to z, digits and _"))
        elif number not in OWN_NUMBERS or number in taken_numbers or number in sources:
            reason = f"the number {number} is not free: choose another from {OWN_NUMBERS[0]} to {OWN_NUMBERS[-1]}"
            errors.append(SourceError(path, 1, reason))
        else:
            sources[number] = path
    return list(sources.values()), errors
