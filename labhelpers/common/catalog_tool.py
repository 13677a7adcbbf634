"""The catalogue of messages: ``python -m labhelpers.common.catalog_tool`` brings it up to date with the code.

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
    """The extractor that ``pyproject.toml`` names: it finds the messages of a module for Babel.

    Babel's own extractor misses a message inside another message's arguments.
    """
    for call in ast.walk(ast.parse(file.read())):
        if isinstance(call, ast.Call) and isinstance(call.func, ast.Name) and call.func.id in keywords:
            values = (each.value if isinstance(each, ast.Constant) else None for each in call.args)
            yield call.lineno, call.func.id, tuple(text if isinstance(text, str) else None for text in values), []


def extract(template: Path) -> None:
    """Write the messages of the code into a template without translations."""
    with contextlib.chdir(ROOT):  # so that the template names the modules from there
        _babel("extract", "-F", "pyproject.toml", "--add-location=file", "--sort-by-file", "-o", template, "labhelpers")


def update() -> None:
    """Bring the catalogue up to date, and compile it."""
    with tempfile.TemporaryDirectory() as directory:
        template = Path(directory) / "labhelpers.pot"
        extract(template)
        _babel("update", "-i", template, "-d", LOCALE, "-D", "labhelpers", "-w", WIDTH, "--previous",
               "--ignore-obsolete", "--ignore-pot-creation-date")  # fmt: skip
    for source in LOCALE.rglob("*.po"):
        with source.open("rb") as written, source.with_suffix(".mo").open("wb") as compiled:
            write_mo(compiled, read_po(written))


def _babel(command: str, *arguments: object) -> None:
    CommandLineInterface().run(["pybabel", "--quiet", command, *map(str, arguments)])


if __name__ == "__main__":
    update()
