"""Lists the chapters that have a declaration, and imports each declaration when it is first needed."""

from __future__ import annotations

import importlib
from collections.abc import Iterator

from labhelpers.course.toolkit.chapter import ChapterSpec

NUMBERS = ("00", *(f"{number:02}" for number in range(2, 25)), "90")
"""The chapter numbers in course order. Chapter NN is declared as ``CHAPTER`` in the module or package ``chNN``."""


def load_chapter(number: str) -> ChapterSpec:
    """Return the declaration of a chapter.

    Args:
        number: Two digits, such as ``"07"``.

    Returns:
        The declaration. It is empty for a chapter that has none, such as the glossary.
    """
    if number not in NUMBERS:
        return ChapterSpec(number)
    return importlib.import_module(f"{__package__}.ch{number}").CHAPTER


def all_chapters() -> Iterator[ChapterSpec]:
    """Return the declarations in course order, importing each only when the iteration reaches it."""
    return map(load_chapter, NUMBERS)
