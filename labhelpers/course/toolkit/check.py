"""A named check of the lab's state, and its result.

A check inspects the nodes, never the notebook, so it does not matter how the state was reached. It yields a
:class:`Finding` for each problem, from cause to consequence, and nothing if it passes::

    @check("03.packages", title=LazyText("etcd is installed"))
    def packages(lab: Lab) -> Findings:
        ...

Declaring a check does not register it: its chapter lists it in ``CHAPTER``.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace

from labhelpers.common.errors import CommandFailedError, LabError, ServiceUnreachableError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.toolkit.check_helpers import ReadFailedError, no_answer, why_unreachable
from labhelpers.course.toolkit.finding import Finding
from labhelpers.lab import progress
from labhelpers.lab.diagnosis.start_advice import must_wait
from labhelpers.lab.lab import Lab

Body = Callable[["Lab"], Iterable[Finding]]
"""A check's function."""

START, TASK = "start", "task"
"""The name prefixes of preconditions and of tasks, which any chapter may use."""


@dataclass(frozen=True, slots=True)
class Check:
    """A named check.

    Attributes:
        name: A chapter's number, ``start`` or ``task``, then a dot and a word.
        title: What holds when the check passes.
        body: Yields the findings. Another check may call it to include them in its own.
        hints: A task's first hint and its command, if they are the same for every finding.
        is_momentary: True if the chapter's next steps undo what it checks, so that it cannot explain a later failure.
    """

    name: str
    title: LazyText
    body: Body
    hints: tuple[LazyText, str] | None = field(default=None, kw_only=True)
    is_momentary: bool = field(default=False, kw_only=True)

    @property
    def chapter(self) -> str:
        """The part of the name before the dot."""
        return self.name.partition(".")[0]

    @property
    def own_chapter(self) -> str | None:
        """The chapter's number, or None for a check that any chapter may use."""
        return None if self.chapter in (START, TASK) else self.chapter

    def alias(self, name: str, title: LazyText | None = None) -> Check:
        """Copy the check under another name, for a later chapter that repeats it.

        Args:
            title: The title of the copy; by default the same.

        Returns:
            A check with the same body.
        """
        return replace(self, name=name, title=title or self.title)

    def run(self, lab: Lab) -> CheckResult:
        """Run the check once. An unreachable node or service is a finding, never an exception."""
        return CheckResult(self, _with_safe_starts(lab, tuple(_findings(lab, self))))


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The result of running one check.

    Attributes:
        check: The check that was run.
        findings: The problems, from cause to consequence; empty if the check passed.
    """

    check: Check
    findings: tuple[Finding, ...]

    @property
    def passed(self) -> bool:
        """True if there is no finding."""
        return not self.findings

    def to_progress_entry(self) -> progress.CheckEntry:
        """Return the entry for the trainee's progress log."""
        keys = tuple(dict.fromkeys(finding.key for finding in self.findings))
        return progress.CheckEntry(self.check.name, self.passed, keys, chapter=self.check.own_chapter)


def check(name: str, *, title: LazyText, is_momentary: bool = False) -> Callable[[Body], Check]:
    """Turn a function into a check.

    Args:
        name: The check's name, such as ``03.packages``.
        title: What holds when the check passes.
        is_momentary: True if the chapter's next steps undo that on purpose.

    Returns:
        A decorator that replaces the function by a :class:`Check`.
    """
    return lambda body: Check(name, title, body, is_momentary=is_momentary)


def _findings(lab: Lab, check: Check) -> Iterator[Finding]:
    try:
        yield from check.body(lab)
    except ServiceUnreachableError as error:
        yield why_unreachable(lab, error.node) or no_answer(error)
    except LabError as error:
        node = _node_of(error)
        if node and (node_problem := why_unreachable(lab, node)):
            yield node_problem
            return
        hint = tr("The check could not reach the lab. Is it up?")
        if isinstance(error, ReadFailedError):
            hint = tr("Until this error is repaired, it is not known whether the step is done.")
        yield Finding(
            "unknown",
            node or "—",
            observed=str(error),
            expected=str(check.title),
            hint=hint,
            remedy=tr("See which nodes and services are running."),
            command=command_hint("status", lab.topology.lab),
        )


def _with_safe_starts(lab: Lab, findings: tuple[Finding, ...]) -> tuple[Finding, ...]:
    """Advise healing instead of a start of Patroni or etcd that could give the leader key to a member with old data."""
    if not any(finding.starts for finding in findings):
        return findings
    waiting = must_wait(lab, lab.nodes)
    remedy = tr("There is no leader, and the member with the newest data must start first. Healing does that.")
    return tuple(
        replace(finding, remedy=remedy, command=command_hint("heal", lab.topology.lab))
        if waiting and (finding.starts == "etcd" or (finding.starts and finding.node in waiting))
        else finding
        for finding in findings
    )


def _node_of(error: LabError) -> str:
    """Return the node that an error is about, or an empty string if it names none."""
    node = getattr(error, "node", None)
    if isinstance(node, str):
        return node
    return error.failed[0].node if isinstance(error, CommandFailedError) and error.failed else ""
