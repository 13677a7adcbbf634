"""Finds the cells that build the state from which a chapter starts.

``workshop goto`` brings the lab to a chapter's start state. If no snapshot has that state, it executes these cells of
the earlier chapters on fresh nodes. A chapter's author gives the tag ``builds`` to the cells whose effects later
chapters need; the other cells explain, or break something and repair it.

The cells are found with a regular expression, because parsing the sources as notebooks would slow ``goto`` down.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

from labhelpers.common.logs import suppress_and_log
from labhelpers.course.authoring.catalogue import ChapterFile, chapter_files, foundations
from labhelpers.course.authoring.errors import InvalidSourcesError
from labhelpers.course.authoring.source import read_header, read_source
from labhelpers.course.authoring.template import render
from labhelpers.lab.edition import DEFAULT_EDITION, Edition

FIRST_THAT_CHANGES = "03"
"""The first chapter that changes the lab. It and the earlier ones start from fresh nodes."""

CODE_CELL = re.compile(
    r"^(?P<fence>`{3,})\{code-cell\}[^\n]*\n(?P<options>(?::[^\n]*\n)*)(?P<code>.*?)^(?P=fence)[ \t]*$", re.M | re.S
)
BUILDS = re.compile(r"^:tags:.*\bbuilds\b", re.M)
EARLY = re.compile(r"^:tags:.*\bearly\b", re.M)
INSTALLATION = re.compile(r"^%%on (?P<nodes>(?:\w[\w-]* )+).*\n(?P<command>apt-get install .*)\Z", re.M)


@dataclass(frozen=True, slots=True)
class ChapterCode:
    """A chapter's prerequisites, and the cells with which it builds the state for later chapters.

    Attributes:
        file: The chapter's source file.
        builds_on: The numbers of the chapters that it builds on, or None for the previous chapter.
        builds: The code of the cells tagged ``builds``; empty if later chapters need nothing from this one.
        early: Those of them that are tagged ``early``: an ``INSTALLATION`` that needs no earlier cell.
    """

    file: ChapterFile
    builds_on: tuple[str, ...] | None
    builds: tuple[str, ...]
    early: tuple[str, ...] = ()

    @property
    def number(self) -> str:
        """The chapter's two-digit number."""
        return self.file.number

    @property
    def needs_nothing(self) -> bool:
        """True if the chapter, such as the glossary, needs no particular state of the lab."""
        return self.builds_on == () and self.number > FIRST_THAT_CHANGES


def all_chapter_code(directory: Path | None = None, edition: Edition = DEFAULT_EDITION) -> list[ChapterCode]:
    """Return the prerequisites and building cells of all chapters, in order.

    Args:
        directory: A ``notebooks/`` directory to use instead of the clone's.
    """
    course = []
    for file in chapter_files(directory):
        with suppress_and_log(InvalidSourcesError):  # a faulty draft is reported when it is opened or run
            course.append(read_chapter_code(file, edition))
    return course


def read_chapter_code(file: ChapterFile, edition: Edition = DEFAULT_EDITION) -> ChapterCode:
    """Return a chapter's prerequisites and building cells, cached until its source changes."""
    return _read(file, edition, read_source(file.source))


@lru_cache
def _read(file: ChapterFile, edition: Edition, text: str) -> ChapterCode:
    builds_on = read_header(file.source).builds_on
    if BUILDS.search(text):  # few chapters have such cells
        text = render(file.source, text, edition).text
    cells = [(cell["options"], cell["code"].strip()) for cell in CODE_CELL.finditer(text)]
    builds, early = (tuple(code for options, code in cells if tag.search(options)) for tag in (BUILDS, EARLY))
    return ChapterCode(file, builds_on, builds, early)


def required_chapters(number: str, course: Sequence[ChapterCode]) -> tuple[ChapterCode, ...]:
    """Return the chapters that build a chapter's start state, in order; empty if it starts from fresh nodes.

    Args:
        course: All chapters, in order.
    """
    prerequisites = foundations(course).get(number, frozenset())
    return tuple(chapter for chapter in course if chapter.number in prerequisites and chapter.builds)


def left_out(number: str, course: Sequence[ChapterCode]) -> tuple[ChapterCode, ...]:
    """Return the earlier chapters that change the lab but that a chapter does not build on.

    Args:
        course: All chapters, in order.
    """
    prerequisites = foundations(course).get(number, frozenset())
    return tuple(
        chapter
        for chapter in course
        if FIRST_THAT_CHANGES <= chapter.number < number and chapter.number not in prerequisites
    )


def digest(chain: Sequence[ChapterCode]) -> str:
    """Return a hash that identifies a start state, and changes with the cells that build it.

    Args:
        chain: The chapters that build the state, in order.
    """
    text = "\0\0".join("\0".join((chapter.number, *chapter.builds)) for chapter in chain)
    return hashlib.sha256(text.encode()).hexdigest()[:16]
