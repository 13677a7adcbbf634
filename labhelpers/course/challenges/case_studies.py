"""All case studies, by the number of the chapter that declares them."""

from __future__ import annotations

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.course.chapters.loader import all_chapters
from labhelpers.course.toolkit.case_study import CaseStudy

CASE_STUDIES = {chapter.number: chapter.case_study for chapter in all_chapters() if chapter.case_study}


def find(chapter: str) -> CaseStudy:
    """The commission of that chapter. Raises :class:`UsageError`."""
    if (found := CASE_STUDIES.get(f"{chapter:0>2}")) is None:
        raise UsageError(
            tr("Chapter {chapter!r} has no case study. These have one: {listed}.", chapter=chapter,
               listed=", ".join(CASE_STUDIES))
        )  # fmt: skip
    return found
