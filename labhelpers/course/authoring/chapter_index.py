"""Finds the chapters of the course, which are the files in ``notebooks/src``."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from labhelpers.common.i18n import Language
from labhelpers.course.authoring.errors import (
    InvalidSourcesError,
    NotebooksMissingError,
    SourceError,
    UnknownChapterError,
)
from labhelpers.course.authoring.source import FILE_NAME, Chapter, read_chapter

OWN = "WORKSHOP_NOTEBOOKS"
"""The variable with the person's own folder, where the course is not in a clone of theirs: the container image has
it."""

PATHS: Mapping[str, tuple[str, ...]] = {
    "two-hours": ("05", "07", "11"),
    "tutorial": ("01", "05", "06", "07", "11"),
    "one-day": ("00", "01", "03", "04", "05", "06", "07", "08", "09", "11"),
    "three-days": (*(f"{number:02}" for number in range(18)), "90"),
    "second-year": ("07", *map(str, range(18, 25))),
}
"""Which chapters to take, by how much time there is. ``docs/trainers.md`` has their timetables."""


def clone_root() -> Path:
    """The directory of the clone that this package runs from."""
    return Path(__file__).resolve().parents[3]


def own_folder() -> Path:
    """Where commands put what they make for the person: :data:`OWN`, else the clone."""
    return Path(os.environ.get(OWN) or clone_root())


def notebooks_directory() -> Path:
    """``notebooks/`` of the clone.

    Raises:
        NotebooksMissingError: the package was installed without its clone.
    """
    directory = clone_root() / "notebooks"
    if not (directory / "src").is_dir():
        raise NotebooksMissingError(directory / "src")
    return directory


@dataclass(frozen=True, slots=True)
class ChapterFile:
    """A chapter, known by its file's name; the contents are read when needed."""

    number: str
    name: str
    source: Path

    def notebook(self, language: Language) -> Path:
        return self.source.parent.parent / language / f"{self.name}.ipynb"


def chapter_files(directory: Path | None = None) -> list[ChapterFile]:
    """All chapters in order; ``directory`` is another ``notebooks/`` than the clone's."""
    directory = directory or notebooks_directory()
    found = []
    for path in sorted((directory / "src").glob("*.md")):
        match = FILE_NAME.fullmatch(path.name)
        if match:
            found.append(ChapterFile(match["number"], path.stem, path))
    return found


def chapter_numbers() -> list[str]:
    """The numbers of all chapters; none if the package has no clone."""
    return [name[:2] for name in chapter_names()]


def chapter_names() -> list[str]:
    """The full names of all chapters, such as ``05_switchover``; none if the package has no clone."""
    try:
        return [file.name for file in chapter_files()]
    except NotebooksMissingError:
        return []


def choose(names: Iterable[str], files: Sequence[ChapterFile]) -> list[ChapterFile]:
    """The chapters of those numbers (``5``, ``05``) or names (``05_switchover``), in order; all if none.

    Raises:
        UnknownChapterError: with the existing numbers.
    """
    chosen: set[str] = set()
    for name in names:
        number = f"{int(name):02d}" if re.fullmatch(r"[0-9]{1,2}", name) else None
        matching = [file for file in files if file.name == name or file.number == number]
        if not matching:
            raise UnknownChapterError(name, [file.number for file in files], [file.name for file in files])
        chosen.update(file.name for file in matching)
    return [file for file in files if not chosen or file.name in chosen]


def read_course(directory: Path | None = None) -> list[Chapter]:
    """All chapters in order, read and checked.

    Raises:
        InvalidSourcesError: all errors in all of them.
    """
    directory = directory or notebooks_directory()
    chapters: list[Chapter] = []
    errors: list[SourceError] = []
    for path in sorted((directory / "src").glob("*.md")):
        try:
            chapters.append(read_chapter(path))
        except InvalidSourcesError as wrong:
            errors += wrong.errors
    errors += _order_errors(chapters)
    if errors:
        raise InvalidSourcesError(errors)
    return chapters


def _order_errors(chapters: Sequence[Chapter]) -> Iterable[SourceError]:
    before: list[str] = []
    for chapter in chapters:
        if chapter.number in before:
            yield SourceError(chapter.path, 1, f"the number {chapter.number} is another chapter's already")
        for needed in chapter.builds_on or ():
            if needed not in before:
                yield SourceError(chapter.path, 1, f"builds_on names {needed}, which is no chapter before this one")
        before.append(chapter.number)


class _Numbered(Protocol):
    @property
    def number(self) -> str: ...
    @property
    def builds_on(self) -> tuple[str, ...] | None: ...


def foundations(chapters: Sequence[_Numbered]) -> dict[str, frozenset[str]]:
    """For each chapter's number, those of all chapters that it builds on, directly or indirectly."""
    result: dict[str, frozenset[str]] = {}
    previous: str | None = None
    for chapter in chapters:
        if chapter.builds_on is not None:
            direct: tuple[str, ...] = chapter.builds_on
        else:
            direct = (previous,) if previous else ()
        far = [result.get(number, frozenset()) for number in direct]
        result[chapter.number] = frozenset(direct).union(*far)
        previous = chapter.number
    return result
