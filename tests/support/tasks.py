"""Verifies that each task's check in an executed notebook fails before the task is solved.

``%%solution`` covers the other case: it fails unless the check passes afterwards.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from labhelpers.course.authoring.catalogue import chapter_files, choose
from labhelpers.course.authoring.source import read_chapter
from labhelpers.course.authoring.tasks import tasks_of
from labhelpers.course.checks import find_check
from labhelpers.course.toolkit.check import TASK, Check
from labhelpers.course.toolkit.questions import QuestionCheck
from tests.support.instance import EDITION

BY_CHANCE = "task.pg-1-follows"
"""A thawed leader does not always diverge, as chapter 07 says."""


def check_of(chapter: str, source: str) -> Check:
    """Return the check of a ``%task`` or ``%%solution`` cell in a chapter's notebook."""
    [file] = choose([chapter], chapter_files())
    return find_check(tasks_of(read_chapter(file.source, EDITION), "en")[int(source.split()[1]) - 1].check)


def complaint(chapter: str, source: str, outputs: Sequence[Mapping[str, Any]]) -> str:
    """Return the problem with this cell of a chapter's notebook, or "" if there is none."""
    if not source.startswith(("%task ", "%%solution ")):
        return ""
    check = check_of(chapter, source)
    texts = [text for output in outputs if (text := output.get("data", output).get("text/plain"))]
    if source.startswith("%task") and check.chapter == TASK and check.name != BY_CHANCE and texts[-1][0] != "○":
        return f"{check.name} passes before anybody has done it"
    if source.startswith("%%solution") and isinstance(check, QuestionCheck):
        answer = texts[-1].split()[-1]
        if answer not in "".join(texts[:-1]):
            return f"{check.name}: the solution does not show {answer}"
    return ""
