"""Tries a trainer's own chapters before they are used, so that a faulty one fails only itself, with its file and line.

Of the course's chapters, the tests ask the same.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from labhelpers.common.errors import UsageError, did_you_mean
from labhelpers.course.authoring.catalogue import read_own_chapters, select_chapters
from labhelpers.course.authoring.errors import InvalidSourcesError, SourceError
from labhelpers.course.authoring.own_chapters import is_own
from labhelpers.course.authoring.parameters import parameters_of
from labhelpers.course.authoring.source import Chapter, read_source
from labhelpers.course.quiz import read_quiz
from labhelpers.lab.edition import DEFAULT_EDITION, Edition

CHAPTER_LINE = re.compile(r"^%chapter +(\d+)", re.M)


def usable_own_chapters(edition: Edition = DEFAULT_EDITION) -> tuple[list[Chapter], list[SourceError]]:
    """Return the trainer's chapters that can be used, and the errors of the others."""
    return _usable(*read_own_chapters(edition))


def select_usable(
    names: Sequence[str], directory: Path | None = None, edition: Edition = DEFAULT_EDITION
) -> tuple[list[Chapter], list[SourceError]]:
    """Do as ``select_chapters`` does, and count the errors in a trainer's questions and checks too."""
    chapters, errors = _usable(*select_chapters(names, directory, edition))
    if names and errors:
        raise InvalidSourcesError(errors)
    return chapters, errors


def _usable(chapters: Iterable[Chapter], errors: list[SourceError]) -> tuple[list[Chapter], list[SourceError]]:
    usable = []
    for chapter in chapters:
        try:
            if is_own(chapter.path):
                parameters_of(chapter)
                _require_questions(chapter)
                _require_checks(chapter)
        except SourceError as error:
            errors.append(error)
        except InvalidSourcesError as error:
            errors += error.errors
        else:
            usable.append(chapter)
    return usable, errors


def _require_questions(chapter: Chapter) -> None:
    """The slides and the book read a question without executing its cell."""
    for cell in chapter.cells:
        try:
            read_quiz(cell.text)
        except UsageError as error:
            reason = f"{error} Put quotes around a text that has a colon"
            raise SourceError(chapter.path, cell.line, reason) from None


def _require_checks(chapter: Chapter) -> None:
    # Only here, because the checks load slowly, and most users have no chapters of their own.
    from labhelpers.course.chapters.loader import load_chapter
    from labhelpers.course.checks import checks_of, find_check
    from labhelpers.course.toolkit.check import START

    python_file = chapter.path.with_suffix(".py")
    for path in () if python_file.exists() else chapter.path.parent.iterdir():
        if path.name.lower().removesuffix(".txt") == python_file.name:
            raise SourceError(path, 1, f"the checks are read only from {python_file.name}: rename this file")
    try:
        declaration = load_chapter(chapter.number)
    except SourceError:
        read_source(python_file)  # names a wrong encoding, of which Python reports only a symptom
        raise
    preconditions = [check.name for check in checks_of(START)]
    for name in declaration.requires:
        if name not in preconditions:
            raise SourceError.at(python_file, name, f"{name!r} is none of {', '.join(preconditions)}")
    for cell in (cell for cell in chapter.cells if cell.is_task):
        name = cell.text.split()[1]
        try:
            find_check(name)
        except UsageError:
            reason = f"CHAPTER in {python_file.name} lists no task {name!r}."
            reason += did_you_mean(name, [task.name for task in declaration.tasks])
            raise SourceError(chapter.path, cell.line, reason) from None
    for cell in chapter.cells:
        for number in CHAPTER_LINE.findall(cell.text) if cell.kind == "code" else ():
            if number != chapter.number:  # as after a copy of another chapter, whose tasks would be shown
                raise SourceError(chapter.path, cell.line, f"this is chapter {chapter.number}, not %chapter {number}")
