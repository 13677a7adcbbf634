"""The whole course, for tests that need every chapter to be valid."""

from __future__ import annotations

from pathlib import Path

from labhelpers.course.authoring.catalogue import notebooks_directory, read_valid_chapters
from labhelpers.course.authoring.errors import InvalidSourcesError
from labhelpers.course.authoring.installer import edition_folder
from labhelpers.course.authoring.source import Chapter
from labhelpers.course.authoring.user_files import DELIVERED
from labhelpers.lab.edition import DEFAULT_EDITION, Edition


def read_course(directory: Path | None = None, edition: Edition = DEFAULT_EDITION) -> list[Chapter]:
    """Return all chapters of a ``notebooks/`` directory, by default the course's, or raise the errors of all."""
    chapters, errors = read_valid_chapters(directory, edition)
    if errors:
        raise InvalidSourcesError(errors)
    return chapters


def generated_folder(edition: Edition) -> Path:
    """Return the folder of an edition's unedited notebooks. Only the default's exists before ``install``."""
    return notebooks_directory() if edition == DEFAULT_EDITION else edition_folder(edition) / DELIVERED
