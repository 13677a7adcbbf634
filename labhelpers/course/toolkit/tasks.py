"""Declares the tasks in which the trainee changes the lab.

A task is one function that raises :class:`NotDoneError` with the first thing that is wrong::

    @task("proxy", LazyText("HAProxy is running"), LazyText("It is a systemd service."), "systemctl start …")
    def proxy(lab: Lab) -> None:
        if nodes := failing_nodes(lab, "backup", "active haproxy"):
            raise NotDoneError(tr("HAProxy is not running on {nodes}", nodes=nodes))

Its conditions go from cause to consequence. It judges the result, never the method, and changes nothing in the lab. Its
near misses are in ``tests/lab/tasks/attempts``.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Callable
from dataclasses import dataclass

from labhelpers.common.errors import ServiceUnreachableError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.check import TASK, Check
from labhelpers.course.toolkit.check_helpers import ReadFailedError, lxc_option, no_answer, node_finding
from labhelpers.course.toolkit.finding import Finding, Findings
from labhelpers.lab.lab import Lab

END = "end"
"""For ``holds_until``: the end of the chapter."""


class NotDoneError(Exception):
    """A task is not done. The message is a translated clause: what was found and why it is wrong, not the remedy."""


@dataclass(frozen=True, slots=True)
class TaskCheck(Check):
    """The check that :func:`task` declares."""

    holds_until: str | None


def task(
    name: str, title: LazyText, hint: LazyText, tool: str, *, holds_until: str | None = None
) -> Callable[[Callable[[Lab], None]], TaskCheck]:
    """Return a decorator that turns a function into the check ``task.<name>``, which any chapter may use.

    Args:
        name: The task's identity, also in a trainee's notebook.
        title: What holds when the task is done.
        hint: The first hint: where to look. Both hints may have the variables of ``Topology.fill``.
        tool: The second hint: the command to use.
        holds_until: The name of a later ``%task`` or ``%check`` of the chapter, or :data:`END`. Up to there, a step
            that fails has this task checked again. By default the result, such as a frozen node, need not last.
    """

    def declare(expect_done: Callable[[Lab], None]) -> TaskCheck:
        if inspect.isgeneratorfunction(expect_done):  # its body would never run, so it would always pass
            raise TypeError(f"the task {name} must raise NotDoneError instead of yielding")

        def body(lab: Lab) -> Findings:
            # Many tasks begin with a node or a service that is down, so the task's own hints still apply then.
            try:
                problem = problem_of(expect_done, lab)
            except ServiceUnreachableError as error:
                problem = (node_finding(lab, error.node) or no_answer(error)).summary
            except ReadFailedError as error:
                problem = finding.summary if (finding := node_finding(lab, error.node)) else f"{error.node}: {error}"
            if problem:
                yield unfinished_finding(lab, problem, title, hint, tool)

        return TaskCheck(f"{TASK}.{name}", title, body, holds_until, hints=(hint, tool))

    return declare


def problem_of[**P](expect: Callable[P, object], *args: P.args, **kwargs: P.kwargs) -> str:
    """Call a task's condition, and return the message of its :class:`NotDoneError`; empty if the condition holds."""
    try:
        expect(*args, **kwargs)
    except NotDoneError as error:
        return str(error)
    return ""


def unfinished_finding(lab: Lab, problem: str, title: LazyText, hint: LazyText, tool: str) -> Finding:
    """Return the finding of an unfinished task, with the lab's values in its two hints."""
    tool = re.sub(r"lxc-\w+", lambda name: name[0] + lxc_option(lab.topology), lab.topology.fill(tool))
    return Finding(
        "task-open",
        "",
        observed=problem,
        expected=str(title),
        hint=lab.topology.fill(str(hint)),
        remedy=tr("Use: {tool}", tool=tool),
    )
