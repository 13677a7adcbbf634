"""Finds the chapters of the course, which are the files in ``notebooks/src`` and a trainer's own."""

from __future__ import annotations

__lazy_modules__ = [
    "labhelpers.course.authoring.figures",
    "labhelpers.course.authoring.own_chapters",
    "labhelpers.course.authoring.source",
]  # --help needs only the learning paths

import os
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from labhelpers.common.i18n import Language, LazyText
from labhelpers.common.installation import CLONE, COURSE_FILES
from labhelpers.common.logs import suppress_and_log
from labhelpers.course.authoring.errors import (
    InvalidSourcesError,
    NoCloneError,
    SourceError,
    UnknownChapterError,
)
from labhelpers.course.authoring.figures import require_figures
from labhelpers.course.authoring.own_chapters import is_own, own_sources
from labhelpers.course.authoring.source import FILE_NAME, Chapter, read_chapter, read_header
from labhelpers.lab.edition import DEFAULT_EDITION, Edition

MINE = "mine"
"""The user's folder in a clone's ``notebooks/``, which git ignores."""
HOME_FOLDER = "patroni-notebooks"
"""The user's folder in the home directory, without a clone. ``patroni-workshop`` would be a clone's name."""
OWN = "WORKSHOP_NOTEBOOKS"
"""The environment variable that names another folder for the user. The container image sets it."""

PATHS: Mapping[str, tuple[str, ...]] = {
    "two-hours": ("05", "07", "11"),
    "tutorial": ("01", "05", "06", "07", "11"),
    "one-day": ("00", "01", "03", "04", "05", "06", "07", "08", "09", "11"),
    "three-days": tuple(f"{number:02}" for number in (0, 1, *range(3, 13), 14, 16, 17, 20, 23, 26, 91, 92, 27, 90)),
    "second-year": ("07", "13", "15", "18", "19", "21", "22", "24", "25"),
}
"""The chapters to take, by the time available. ``docs/trainers.md`` has the timetables."""

PATH_TITLES: Mapping[str, LazyText] = {
    "two-hours": LazyText("Two hours"),
    "tutorial": LazyText("Three hours"),
    "one-day": LazyText("One day"),
    "three-days": LazyText("Three days"),
    "second-year": LazyText("Second year"),
}
"""The names of ``PATHS`` for a reader, as on the landing page."""


def clone_root() -> Path:
    """Return the directory of the clone that this package runs from.

    Raises:
        NoCloneError: The package was installed from a wheel.
    """
    if CLONE is None:
        raise NoCloneError
    return CLONE


def notebooks_directory() -> Path:
    """Return the course's ``notebooks/`` directory, in the clone or in the installed package."""
    return COURSE_FILES / "notebooks"


MONITORING = notebooks_directory() / "monitoring"
"""The files to take home from chapter 23."""
PRODUCTION = notebooks_directory() / "production"
"""The folder of the configuration to take home from chapter 27, and of the runbooks' shell functions."""
DRIVERS = notebooks_directory() / "drivers"
"""The programs to take home from the runbooks' page on drivers."""
LINKED_FOLDERS = (MONITORING, PRODUCTION, DRIVERS)
"""The notebooks link to the files in these folders, so they are copied wherever the notebooks go."""
TUTORIAL = notebooks_directory() / "tutorial"
"""The generated copy of the documentation's tutorial. It is delivered like those, but the book makes pages of it."""


def linked_files() -> dict[str, Path]:
    """Return the files of ``LINKED_FOLDERS`` by relative path, without a subfolder such as ``__pycache__``."""
    paths = (path for folder in LINKED_FOLDERS for path in folder.glob("[!.]*") if path.is_file())
    return {f"{path.parent.name}/{path.name}": path for path in paths}


def own_folder() -> Path:
    """Return the folder of the user's notebooks and results. It does not depend on the current directory."""
    if chosen := os.environ.get(OWN):
        return Path(chosen)
    return notebooks_directory() / MINE if CLONE else Path.home() / HOME_FOLDER


@dataclass(frozen=True, slots=True)
class ChapterFile:
    """A chapter as identified by its file name, without its contents.

    Attributes:
        number: The two-digit number, such as ``05``.
        name: The file's stem, such as ``05_switchover``.
        source: The path of the source file.
    """

    number: str
    name: str
    source: Path

    def notebook(self, language: Language) -> Path:
        """Return the path of the chapter's generated notebook. A trainer's own chapter has none."""
        return self.source.parent.parent / language / f"{self.name}.ipynb"

    def working_directory(self, language: Language) -> Path | None:
        """Return the directory in which a batch executes the chapter; None, the run's own, for a trainer's chapter."""
        return None if is_own(self.source) else self.notebook(language).parent


def chapter_files(directory: Path | None = None) -> list[ChapterFile]:
    """Return the files of all chapters, in order.

    Args:
        directory: A ``notebooks/`` directory to use instead of the course's.
    """
    paths, _ = _sources(directory)
    return [
        ChapterFile(match["number"], path.stem, path) for path in paths if (match := FILE_NAME.fullmatch(path.name))
    ]


def _sources(directory: Path | None) -> tuple[list[Path], list[SourceError]]:
    """Return the course's sources and the trainer's, in order, and the errors in the names of the trainer's."""
    course = list(((directory or notebooks_directory()) / "src").glob("*.md"))
    own, errors = own_sources({path.name[:2] for path in course})
    return sorted([*course, *own], key=lambda path: path.name), errors


def chapter_numbers() -> list[str]:
    """Return the numbers of all chapters."""
    return [name[:2] for name in chapter_names()]


def chapter_names() -> list[str]:
    """Return the names of all chapters, such as ``05_switchover``."""
    return [file.name for file in chapter_files()]


def choose(names: Iterable[str], files: Sequence[ChapterFile]) -> list[ChapterFile]:
    """Return the requested chapters in the course's order, or all of them if none is requested.

    Args:
        names: Chapter numbers (``5``, ``05``) or names (``05_switchover``).
        files: All chapters, in order.

    Raises:
        UnknownChapterError: A name matches no chapter.
    """
    selected_names: set[str] = set()
    for name in names:
        number = f"{int(name):02d}" if re.fullmatch(r"[0-9]{1,2}", name) else None
        matches = [file for file in files if file.name == name or file.number == number]
        if not matches:
            raise UnknownChapterError(name, [file.number for file in files], [file.name for file in files])
        selected_names.update(file.name for file in matches)
    return [file for file in files if not selected_names or file.name in selected_names]


def read_valid_chapters(
    directory: Path | None = None, edition: Edition = DEFAULT_EDITION
) -> tuple[list[Chapter], list[SourceError]]:
    """Return the chapters without errors, in order, and the errors of the others. A draft then fails only itself."""
    paths, errors = _sources(directory)
    return _read_valid(paths, edition, errors, [])


def read_own_chapters(edition: Edition = DEFAULT_EDITION) -> tuple[list[Chapter], list[SourceError]]:
    """Return the trainer's part of ``read_valid_chapters``, without the seconds that the course's take to read."""
    paths, errors = _sources(None)
    course_numbers = [path.name[:2] for path in paths if not is_own(path)]
    return _read_valid(filter(is_own, paths), edition, errors, course_numbers)


def _read_valid(
    paths: Iterable[Path], edition: Edition, errors: list[SourceError], other_numbers: Sequence[str]
) -> tuple[list[Chapter], list[SourceError]]:
    chapters: list[Chapter] = []
    for path in paths:
        try:
            chapter = read_chapter(path, edition)
            require_figures(chapter)
            earlier_numbers = [number for number in other_numbers if number < chapter.number]
            _require_order(chapter, earlier_numbers + [earlier.number for earlier in chapters])
        except InvalidSourcesError as error:
            errors += error.errors
        except SourceError as error:
            errors.append(error)
        else:
            chapters.append(chapter)
    return chapters, errors


def read_headers(chapter: Chapter, directory: Path | None = None) -> list[Chapter]:
    """Return the chapters that a chapter's notebook may link to, without their cells.

    The course's notebooks are committed, so they do not link to a trainer's. A faulty header is left out.
    """
    headers = []
    for file in chapter_files(directory):
        if is_own(chapter.path) or not is_own(file.source):
            with suppress_and_log(InvalidSourcesError):
                headers.append(read_header(file.source))
    return headers


def _require_order(chapter: Chapter, earlier_numbers: Sequence[str]) -> None:
    if chapter.number in earlier_numbers:
        raise SourceError(chapter.path, 1, f"the number {chapter.number} is another chapter's already")
    for prerequisite in chapter.builds_on or ():
        if prerequisite not in earlier_numbers:
            reason = f"builds_on names {prerequisite}, which is no valid chapter before this one"
            raise SourceError(chapter.path, 1, reason)


def select_chapters(
    names: Sequence[str], directory: Path | None = None, edition: Edition = DEFAULT_EDITION
) -> tuple[list[Chapter], list[SourceError]]:
    """Return the requested chapters in the course's order, and the errors of those that were left out.

    Args:
        names: As for ``choose``. If it is empty, all valid chapters are returned.
        directory: A ``notebooks/`` directory to use instead of the course's.

    Raises:
        UnknownChapterError: A name matches no chapter.
        InvalidSourcesError: A chapter that was named has errors.
    """
    try:
        sources = {file.source for file in choose(names, chapter_files(directory))}
    except UnknownChapterError as unknown:
        misnamed = [error for error in _sources(directory)[1] if error.path.name.startswith(unknown.name)]
        raise InvalidSourcesError(misnamed) if misnamed else unknown from None
    chapters, errors = read_valid_chapters(directory, edition)
    if not names:
        return chapters, errors
    if own_errors := [error for error in errors if error.path in sources]:
        raise InvalidSourcesError(own_errors)
    return [chapter for chapter in chapters if chapter.path in sources], []


class _Numbered(Protocol):
    @property
    def number(self) -> str: ...
    @property
    def builds_on(self) -> tuple[str, ...] | None: ...


def foundations(chapters: Sequence[_Numbered]) -> dict[str, frozenset[str]]:
    """Return a map from each chapter's number to those of all chapters that it builds on, even indirectly.

    Args:
        chapters: All chapters, in order.
    """
    result: dict[str, frozenset[str]] = {}
    previous: str | None = None
    for chapter in chapters:
        if chapter.builds_on is not None:
            direct: tuple[str, ...] = chapter.builds_on
        else:
            direct = (previous,) if previous else ()
        indirect = [result.get(number, frozenset()) for number in direct]
        result[chapter.number] = frozenset(direct).union(*indirect)
        previous = chapter.number
    return result
