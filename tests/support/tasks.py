"""Verifies that each task's check in an executed notebook fails before the task is solved.

``%%solution`` covers the other case: it fails unless the check passes afterwards.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from labhelpers.course.checks import find_check
from labhelpers.course.toolkit.transient_task_checks import QuestionCheck

BY_CHANCE = "%task task.pg-1-follows"
"""A thawed leader does not always diverge, as chapter 07 says."""


def complaint(source: str, outputs: Sequence[Mapping[str, Any]]) -> str:
    """Return the problem with this cell, or "" if there is none."""
    texts = [text for output in outputs if (text := output.get("data", output).get("text/plain"))]
    if source.startswith("%task task.") and source != BY_CHANCE and not texts[-1].startswith("○"):
        return f"{source} passes before anybody has done it"
    if source.startswith("%%solution") and isinstance(find_check(source.split()[1]), QuestionCheck):
        answer = texts[-1].split()[-1]
        if answer not in "".join(texts[:-1]):
            return f"{source.split()[1]}: the solution does not show {answer}"
    return ""
