"""Updates the catalogue of translated messages from the code: ``python -m labhelpers.common.update_translations``.

A new message is added to ``labhelpers.po`` without its French, or with that of a similar one, marked *fuzzy*. Messages
that are no longer in the code are removed. The ``.mo`` files, which are read at run time, are compiled again.
"""

from __future__ import annotations

import ast
import contextlib
import tempfile
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import BinaryIO

from babel.messages.frontend import CommandLineInterface
from babel.messages.mofile import write_mo
from babel.messages.pofile import read_po

from labhelpers.common.i18n import LOCALE

ROOT = LOCALE.parents[1]
WIDTH = 120


def messages_in(
    file: BinaryIO, keywords: Collection[str], comment_tags: Collection[str], options: object
) -> Iterator[tuple[int, str, tuple[str | None, ...], list[str]]]:
    """Extract the messages of a module for Babel; ``pyproject.toml`` names this extractor.

    Babel's own extractor misses a message inside another message's arguments.

    Args:
        comment_tags: Unused; part of Babel's interface.
        options: Unused; part of Babel's interface.

    Yields:
        For each call: its line number, the function's name, its positional arguments (None for any that is not a string
        literal), and an empty list of comments.
    """
    for call in ast.walk(ast.parse(file.read())):
        if isinstance(call, ast.Call) and isinstance(call.func, ast.Name) and call.func.id in keywords:
            values = (argument.value if isinstance(argument, ast.Constant) else None for argument in call.args)
            yield call.lineno, call.func.id, tuple(text if isinstance(text, str) else None for text in values), []


def extract(template: Path) -> None:
    """Write the messages of the code into a template without translations.

    Args:
        template: The ``.pot`` file to write.
    """
    with contextlib.chdir(ROOT):  # so that the template names the modules from there
        _babel("extract", "-F", "pyproject.toml", "--add-location=file", "--sort-output", "-o", template, "labhelpers")


def update() -> None:
    """Bring the catalogue up to date, and compile it."""
    with tempfile.TemporaryDirectory() as directory:
        template = Path(directory) / "labhelpers.pot"
        extract(template)
        options = ("--previous", "--ignore-obsolete", "--ignore-pot-creation-date")
        _babel("update", "-i", template, "-d", LOCALE, "-D", "labhelpers", "-w", WIDTH, *options)
    for source in LOCALE.rglob("*.po"):
        with source.open("rb") as po_file, source.with_suffix(".mo").open("wb") as mo_file:
            write_mo(mo_file, read_po(po_file))


def _babel(command: str, *arguments: object) -> None:
    CommandLineInterface().run(["pybabel", "--quiet", command, *map(str, arguments)])


if __name__ == "__main__":
    update()
