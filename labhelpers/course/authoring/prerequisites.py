"""Finds the cells that build the state from which a chapter starts.

A chapter marks them with the tag ``builds``: on fresh nodes, they alone lead to the state that later chapters need. Its
other cells explain, or break something and repair it. The sources are not parsed as notebooks, because a ``goto`` has
to be fast.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

from labhelpers.course.authoring.chapter_index import ChapterFile, chapter_files, foundations
from labhelpers.course.authoring.source import read_builds_on

FIRST_THAT_CHANGES = "03"
"""Earlier chapters change nothing; they and this one start from fresh nodes."""

CODE_CELL = re.compile(
    r"^(?P<fence>`{3,})\{code-cell\}[^\n]*\n(?P<options>(?::[^\n]*\n)*)(?P<code>.*?)^(?P=fence)[ \t]*$", re.M | re.S
)
BUILDS = re.compile(r"^:tags:.*\bbuilds\b", re.M)


@dataclass(frozen=True, slots=True)
class ChapterCode:
    """What a chapter needs, and what it builds for later ones."""

    file: ChapterFile
    builds_on: tuple[str, ...] | None
    builds: tuple[str, ...]
    """The cells that build; none: the chapter leaves nothing that a later one needs."""

    @property
    def number(self) -> str:
        return self.file.number

    @property
    def needs_nothing(self) -> bool:
        """Whether the chapter needs no particular state of the lab, such as the glossary."""
        return self.builds_on == () and self.number > FIRST_THAT_CHANGES


def all_chapter_code(directory: Path | None = None) -> list[ChapterCode]:
    """All chapters in order."""
    return [read_chapter_code(file) for file in chapter_files(directory)]


def read_chapter_code(file: ChapterFile) -> ChapterCode:
    about = file.source.stat()
    return _read(file, about.st_mtime_ns, about.st_size)


@lru_cache
def _read(file: ChapterFile, changed_ns: int, size: int) -> ChapterCode:
    import yaml

    text = file.source.read_text(encoding="utf-8")
    _, header, body = text.split("---\n", 2)
    builds_on = read_builds_on((yaml.safe_load(header) or {}).get("builds_on"))
    cells = CODE_CELL.finditer(body)
    return ChapterCode(file, builds_on, tuple(cell["code"].strip() for cell in cells if BUILDS.search(cell["options"])))


def required_chapters(number: str, course: Sequence[ChapterCode]) -> tuple[ChapterCode, ...]:
    """The chapters that build the state from which this one starts, in order; none: fresh nodes."""
    needed = foundations(course).get(number, frozenset())
    return tuple(c for c in course if c.number in needed and c.builds)


def left_out(number: str, course: Sequence[ChapterCode]) -> tuple[ChapterCode, ...]:
    """The earlier chapters that change the lab but are not needed for this one."""
    needed = foundations(course).get(number, frozenset())
    return tuple(c for c in course if FIRST_THAT_CHANGES <= c.number < number and c.number not in needed)


def digest(chain: Sequence[ChapterCode]) -> str:
    """A name for the state that these chapters build. It changes with the cells that build it."""
    text = "\0\0".join("\0".join((chapter.number, *chapter.builds)) for chapter in chain)
    return hashlib.sha256(text.encode()).hexdigest()[:16]
