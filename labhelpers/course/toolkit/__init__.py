"""The classes and helpers with which chapters declare their checks, tasks, challenges and case studies."""

from __future__ import annotations

from labhelpers.course.toolkit.chapter_spec import ChapterSpec
from labhelpers.course.toolkit.check_finding import Finding, Findings
from labhelpers.course.toolkit.check_spec import check

__all__ = ["ChapterSpec", "Finding", "Findings", "check"]
