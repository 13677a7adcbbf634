"""Tells which chapters each chapter builds on, and whether a lab is in a chapter's starting state."""

from __future__ import annotations

import functools
from collections.abc import Collection, Sequence

from labhelpers.course.authoring.chapter_index import foundations, read_course


@functools.cache
def course_foundations() -> dict[str, frozenset[str]]:
    """Read once: reading the whole course takes a second of a processor, and every cell asks."""
    return foundations(read_course())


def follows(chapter: str, needed: Collection[str], done: Sequence[str]) -> bool:
    """Whether a chapter can go on where the chapters ``done``, executed one after the other, have left a new lab: these
    must include all that it needs, and none that comes after it in the course.

    >>> follows("04", {"03"}, ["02", "03"]), follows("07", {"03", "04"}, []), follows("03", (), ["07"])
    (True, False, False)
    """
    return set(needed) <= set(done) and [*done, chapter] == sorted({*done, chapter})
