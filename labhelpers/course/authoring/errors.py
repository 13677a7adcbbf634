"""The errors about the course's sources, chapter names, notebooks and runs."""

from __future__ import annotations

import os
import traceback
from collections.abc import Iterable
from pathlib import Path

from labhelpers.common.errors import LabError, UsageError, did_you_mean
from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import command_hint

CHAPTERS = "WORKSHOP_CHAPTERS"
"""The environment variable that names the folder of a trainer's own chapters."""
OWN_NUMBERS = tuple(map(str, range(28, 90)))
"""The numbers that those chapters may have."""


class SourceError(LabError):
    """An error in a chapter's source.

    Attributes:
        path: The source file.
        line: The line number, from 1.
        why: The description of the error.
    """

    def __init__(self, path: Path, line: int, why: str) -> None:
        self.path = path
        self.line = line
        self.why = why
        super().__init__(f"{path}:{line}: {why}")

    @classmethod
    def of(cls, error: BaseException, path: Path) -> SourceError:
        """Return the error for an exception, at the last line of that Python file through which it has passed."""
        frames = reversed(traceback.extract_tb(error.__traceback__))
        line = next((frame.lineno for frame in frames if frame.filename == str(path)), getattr(error, "lineno", 1))
        return cls(path, line or 1, f"{type(error).__name__}: {error}")

    @classmethod
    def at(cls, path: Path, text: str, why: str) -> SourceError:
        """Return an error at the first line of a file that has this text, or else at line 1."""
        lines = path.read_text(encoding="utf-8", errors="replace").split("\n")
        return cls(path, next((number for number, line in enumerate(lines, start=1) if text in line), 1), why)


class InvalidSourcesError(LabError):
    """One or more errors in the course's sources; the message has one line for each.

    Attributes:
        errors: The individual errors.
    """

    def __init__(self, errors: Iterable[SourceError]) -> None:
        self.errors = tuple(errors)
        super().__init__("\n".join(str(error) for error in self.errors))


class UnknownChapterError(UsageError):
    """There is no chapter with the requested number or name.

    Args:
        known: The numbers of the existing chapters, which the message lists.
        names: The chapters' full names, of which the message suggests the most similar.
    """

    def __init__(self, name: str, known: Iterable[str], names: Iterable[str] = ()) -> None:
        self.name, self.known = name, tuple(known)
        listed = ", ".join(self.known) or "-"
        message = tr("There is no chapter {name!r}. The chapters are: {listed}.", name=name, listed=listed)
        if name[:2] in OWN_NUMBERS and not os.environ.get(CHAPTERS):
            message += " " + tr("For chapters of your own, name their folder in {variable}.", variable=CHAPTERS)
        super().__init__(message + did_you_mean(name, names))


class NothingToResumeError(UsageError):
    """There is no interrupted run to resume.

    Args:
        why: The reason, as a translated clause.
    """

    def __init__(self, directory: Path, why: str) -> None:
        self.directory = directory
        run = command_hint("run")
        super().__init__(
            tr("Nothing to resume in {directory}: {why}. Start a run: {run}", directory=directory, why=why, run=run)
        )


class NoCloneError(LabError):
    """A command that works on the repository was typed for the installed package."""

    def __init__(self) -> None:
        super().__init__(tr("This command needs a clone of the course: run the clone's own script `workshop`."))


class ForeignFileError(UsageError):
    """A command would replace a file in its output directory that it did not write."""

    def __init__(self, path: Path) -> None:
        message = tr(
            "{path} was not written by this command, which would replace it. Move that file, or name another "
            "directory: --output DIR",
            path=path,
        )
        super().__init__(message)
