"""Errors of a book's input and of its directory, which the caller has to correct (exit status 2)."""

from __future__ import annotations

from pathlib import Path

from labhelpers.support.errors import UsageProblem
from labhelpers.support.i18n import tr


class BookNotWritable(UsageProblem):
    """The output directory can't be made."""

    def __init__(self, directory: Path, why: str) -> None:
        self.directory, self.why = directory, why
        super().__init__(
            tr(
                "{directory} can't be written ({why}). Name another directory: --output DIR",
                directory=directory,
                why=why,
            )
        )
