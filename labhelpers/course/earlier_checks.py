"""Finds the cause of a failed step: the chapter's earlier checks that fail now."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Sequence

from labhelpers.course.authoring.source import Cell
from labhelpers.course.chapters.start_states import ALREADY_DONE, healthy
from labhelpers.course.checks import find_check
from labhelpers.course.toolkit.chapter import ChapterSpec
from labhelpers.course.toolkit.check import Check, CheckResult
from labhelpers.course.toolkit.tasks import TaskCheck
from labhelpers.lab.lab import Lab

_CHECK_LINE = re.compile(r"(?m)^%(?:check|task) (\S+\.\S+)")
_DISTURBS = re.compile(r"experiment\.start\(|incidents\.inject\(|lxc-(freeze|stop) |systemctl stop (patroni|etcd)")
_RESTORES = re.compile(r"--until \S*healthy|wait_for_healthy\(|\.heal\(")


def earlier_checks(chapter: ChapterSpec, cells: Sequence[Cell], skipped: Collection[str] = ()) -> list[Check]:
    """Return the checks that should still hold after some cells of a chapter, from cause to consequence.

    The chapter's own checks come first, and its preconditions last. A task's result, such as a frozen node, need not
    last: its check is included only if the trainee skipped the task, if no step has changed the lab since, or if the
    task declares that it still holds. During an experiment, only tasks count: the lesson has broken the rest.

    Args:
        skipped: The names of the checks of tasks that the trainee left undone.
    """
    names: list[str] = []
    latest: list[str] = []
    is_disturbed = False
    for cell in cells:
        if cell.kind != "code" or "exercise" in cell.metadata.get("tags", ()):
            continue
        if not cell.is_automatic or "button" in cell.metadata:
            latest = []
        is_disturbed = bool(_DISTURBS.search(cell.text)) or (is_disturbed and not _RESTORES.search(cell.text))
        cell_names = _CHECK_LINE.findall(cell.text)
        names += cell_names
        latest += cell_names
    tasks = [check for check in map(find_check, dict.fromkeys(names)) if isinstance(check, TaskCheck)]
    tasks = [task for task in tasks if task.name in (*latest, *skipped) or task.holds_until not in (None, *names)]
    if is_disturbed and healthy.name in chapter.requires:  # a chapter that builds the cluster also stops its services
        return [*tasks]
    return [
        *(check for check in chapter.checks if check.name in (latest if check.is_momentary else names)),
        *tasks,
        *map(find_check, chapter.requires),
    ]


def failures(lab: Lab, checks: Iterable[Check]) -> Iterator[CheckResult]:
    """Run checks, and yield each failure that has not been reported by an earlier one.

    Args:
        checks: The result of :func:`earlier_checks`. That a chapter has been begun is no failure.
    """
    reported: set[str] = set()
    for check in checks:
        result = check.run(lab)
        problems = {finding.summary for finding in result.findings if finding.key != ALREADY_DONE}
        if not problems <= reported:  # a stopped node fails nearly all checks with the same words
            reported |= problems
            yield result
