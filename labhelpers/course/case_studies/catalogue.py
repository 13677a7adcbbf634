"""Looks up a case study by the number of the chapter that declares it."""

from __future__ import annotations

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.course.chapters.loader import all_chapters
from labhelpers.course.toolkit.case_study import CaseStudy

CASE_STUDIES = {chapter.number: chapter.case_study for chapter in all_chapters() if chapter.case_study}


def find(chapter: str) -> CaseStudy:
    """Return the case study of a chapter.

    Raises:
        UsageError: The chapter has no case study.
    """
    if (case_study := CASE_STUDIES.get(f"{chapter:0>2}")) is None:
        message = tr(
            "Chapter {chapter!r} has no case study. These have one: {listed}.",
            chapter=chapter,
            listed=", ".join(CASE_STUDIES),
        )
        raise UsageError(message)
    return case_study
