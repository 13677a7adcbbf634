"""The public form of ``tasks.task``, for a trainer's own chapter: its texts are plain strings, in any language."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable
from pathlib import Path

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import UserText
from labhelpers.course.authoring.errors import SourceError
from labhelpers.course.toolkit import tasks
from labhelpers.course.toolkit.check import Check
from labhelpers.lab.lab import Lab


def task(name: str, *, title: str, hint: str, tool: str) -> Callable[[Callable[[Lab], None]], Check]:
    """Return a decorator that turns a function into the check of the cell ``%task task.<name>``.

    The function takes the lab, changes nothing, and raises ``NotDoneError`` with the first thing that is wrong. If it
    fails in another way, or returns a value, the task is not done either, and its card names the file and the line.

    Args:
        name: A name that no other chapter's task has, such as ``acme-timing``.
        title: What holds when the task is done.
        hint: The first hint: where to look.
        tool: The second hint: the command to use.

    Returns:
        The decorator. Its result goes into ``ChapterSpec(tasks=…)``; its ``alias("50.word")`` into ``checks=…``.
    """

    def declare(expect_done: Callable[[Lab], object]) -> Check:
        code = inspect.unwrap(expect_done).__code__
        path = Path(code.co_filename)

        @functools.wraps(expect_done)
        def reporting_faults(lab: Lab) -> None:
            try:
                result = expect_done(lab)
            except (tasks.NotDoneError, LabError):
                raise
            except Exception as error:  # a trainer's draft may raise anything
                raise tasks.NotDoneError(str(SourceError.of(error, path))) from error
            if result is not None:  # `return False` must not pass
                reason = "a task's function returns nothing: it raises NotDoneError if the task is not done"
                raise tasks.NotDoneError(str(SourceError(path, code.co_firstlineno, reason)))

        return tasks.task(name, UserText(title), UserText(hint), tool)(reporting_faults)

    return declare
