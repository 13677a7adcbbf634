"""The classes and helpers with which chapters declare their checks, tasks, challenges and case studies."""

from __future__ import annotations

from labhelpers.course.toolkit.chapter_spec import ChapterSpec
from labhelpers.course.toolkit.check_spec import check
from labhelpers.course.toolkit.problem_found_by_check import Finding, Findings

__all__ = ["ChapterSpec", "Finding", "Findings", "check"]
