"""Finds and runs the checks that the chapters declare.

A failing check says what is wrong, on which node, what was expected, and how to continue.
"""

from __future__ import annotations

from labhelpers.course.checks.registry import (
    CheckFailedError,
    cannot_tell,
    chapters,
    check_in_order,
    check_patiently,
    checks_of,
    find_check,
    leaves_no_trace,
    nothing_to_check,
    run_check,
)
from labhelpers.course.toolkit.check_spec import Check, CheckResult
from labhelpers.course.toolkit.finding import Finding

__all__ = [
    "Check",
    "CheckFailedError",
    "CheckResult",
    "Finding",
    "cannot_tell",
    "chapters",
    "check_in_order",
    "check_patiently",
    "checks_of",
    "find_check",
    "leaves_no_trace",
    "nothing_to_check",
    "run_check",
]
