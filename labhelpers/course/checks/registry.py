"""Registers, finds and runs the named checks of the chapters.

A check looks at the nodes, never at the notebook: it does not matter how the state was reached. It yields a
:class:`Finding` for each thing that is wrong, from cause to consequence, and nothing when all is well::

    @check("03.packages", title=LazyText("etcd is installed"))
    def packages(lab: Lab) -> Iterator[Finding]:
        ...

A chapter is one module, ``chNN.py``, imported when the chapter is asked for; its checks stand in the order of the
chapter's steps. One that an earlier chapter has is repeated: ``alias_check("11.cluster", of="04.cluster")``.
"""

from __future__ import annotations

import importlib
import pkgutil
import re
import sys
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import CommandFailedError, LabError, ServiceUnreachableError, UsageError, WaitTimeoutError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import wait_until
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import NODE_AWAY, no_answer, why_silent
from labhelpers.lab import progress_log

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab


Body = Callable[["Lab"], Iterable[Finding]]
"""A check's function."""


@dataclass(frozen=True, slots=True)
class Check:
    """A named check. ``title`` says what holds when it passes."""

    name: str
    chapter: str
    title: LazyText
    body: Body
    place: tuple[str, int]
    """The module and the line that declare it. They give the order, whichever module was imported first."""

    @property
    def own_chapter(self) -> str | None:
        """None for a check that any chapter may use."""
        return None if self.chapter in _MODULES else self.chapter


@dataclass(frozen=True, slots=True)
class CheckResult:
    """What one check found. No findings: passed."""

    check: Check
    findings: tuple[Finding, ...]

    @property
    def passed(self) -> bool:
        return not self.findings

    def to_ledger(self) -> progress_log.CheckEntry:
        """The entry for the trainee's ledger."""
        wrong = tuple(dict.fromkeys(finding.key for finding in self.findings))
        return progress_log.CheckEntry(self.check.name, self.passed, wrong, chapter=self.check.own_chapter)


class CheckFailedError(LabError):
    """A step is not done, or not right. ``result`` has the findings."""

    def __init__(self, results: Iterable[CheckResult]) -> None:
        self.results = tuple(result for result in results if not result.passed)
        said = "; ".join(
            f"{result.check.name} — {': '.join(filter(None, (finding.node, finding.found)))}"
            for result in self.results
            for finding in result.findings[:1]
        )
        first = self.results[0].check.name
        super().__init__(tr("{said}. Next hint: %hint {first}", said=said, first=first))


HEARD_SECONDS = 3.0
"""Within which the nodes hear of most changes."""
ROUND_SECONDS = 12.0
"""Within which Patroni reads its file again after a reload: a round takes ``loop_wait``, 10 s by default."""
UNTIL_NEXT_ROUND = ("tag-not-in-use", "watchdog-missing", "rest-protected")
"""Findings that may end with Patroni's next round."""

_checks: dict[str, Check] = {}

_PACKAGE = "labhelpers.course.chapters"
"""The package whose modules declare the checks."""

TASK = "task"
_MODULES = {"start": "preconditions", TASK: "tasks"}
"""The checks that belong to no chapter: of the states that chapters start from, and of tasks."""


def check(name: str, *, title: LazyText) -> Callable[[Body], Body]:
    """Register the function as the check of that name, which begins with its chapter and a dot."""
    place = _caller()

    def register(body: Body) -> Body:
        _checks[name] = Check(name, name.partition(".")[0], title, body, place)
        return body

    return register


def alias_check(name: str, *, of: str) -> None:
    """Register an earlier chapter's check again under this name, with its title."""
    _checks[name] = replace(find_check(of), name=name, chapter=name.partition(".")[0], place=_caller())


def _caller() -> tuple[str, int]:
    """The module and the line that called :func:`check` or :func:`alias_check`."""
    frame = sys._getframe(2)
    return frame.f_globals["__name__"], frame.f_lineno


def chapters() -> list[str]:
    """The chapters that have checks, in order."""
    return [name[2:] for name in _modules() if re.fullmatch(r"ch[0-9]{2}", name)]


def _modules() -> list[str]:
    return sorted(module.name for module in pkgutil.iter_modules(importlib.import_module(_PACKAGE).__path__))


def _load(chapter: str) -> None:
    """Import the chapter's modules: ``chNN``, and ``chNN_…`` where one is not enough."""
    wanted = _MODULES.get(chapter, f"ch{chapter}")
    for module in _modules():
        if module == wanted or module.startswith(f"{wanted}_"):
            importlib.import_module(f"{_PACKAGE}.{module}")


def checks_of(chapter: str) -> list[Check]:
    """The chapter's checks, in the order of its steps.

    >>> [each.name for each in checks_of("02")]
    ['02.nodes', '02.hosts', '02.scratch-gone']
    """
    _load(chapter)
    return sorted((each for each in _checks.values() if each.chapter == chapter), key=lambda each: each.place)


def leaves_no_trace(chapter: str) -> bool:
    """Whether the chapter leaves the lab as it found it, so that its checks also pass before it
    (``LEAVES_NO_TRACE``)."""
    module = f"ch{chapter}"
    return module in _modules() and hasattr(importlib.import_module(f"{_PACKAGE}.{module}"), "LEAVES_NO_TRACE")


def cannot_tell(chapter: str) -> str:
    """The message if all checks of such a chapter pass."""
    return tr(
        "The lab is healthy. Chapter {chapter} leaves no trace, so it is not known whether it was done.",
        chapter=chapter,
    )


def nothing_to_check(chapter: str) -> str:
    """The message for a chapter without checks."""
    return tr("There is nothing to check in chapter {chapter}.", chapter=chapter)


def find_check(name: str) -> Check:
    """The check of that name. Raises :class:`UsageError`."""
    chapter = name.partition(".")[0]
    _load(chapter)
    if name not in _checks:
        known = [each.name for each in checks_of(chapter)] or [
            each.name for known in chapters() for each in checks_of(known)
        ]
        listed = ", ".join(known)
        raise UsageError(tr("There is no check {name!r}. The checks are: {listed}.", name=name, listed=listed))
    return _checks[name]


def run_check(lab: Lab, name: str, *, timeout: float = 0.0) -> CheckResult:
    """Run a check. A node or a service that does not answer is a finding, never an exception.

    ``timeout``: for so many seconds, a check that fails is repeated, unless a node does not run: it stays away.
    """
    found = find_check(name)
    results: list[CheckResult] = []

    def is_over() -> bool:
        results.append(CheckResult(found, tuple(_findings(lab, found))))
        return results[-1].passed or any(finding.key in NODE_AWAY for finding in results[-1].findings)

    with suppress_and_log(WaitTimeoutError):
        wait_until(is_over, what=name, timeout=timeout, every=1.0)
    return results[-1]


def check_patiently(lab: Lab, name: str) -> CheckResult:
    """Run a check for a person who has just done something. A lab is never still, so a node may not have heard of it
    yet."""
    result = run_check(lab, name, timeout=HEARD_SECONDS)
    if any(finding.key in UNTIL_NEXT_ROUND for finding in result.findings):
        result = run_check(lab, name, timeout=ROUND_SECONDS)
    return result


def check_in_order(lab: Lab, names: Iterable[str]) -> Iterator[CheckResult]:
    """Run these checks, patiently until one fails: the others most often fail for the same reason."""
    failed = False
    for name in names:
        result = run_check(lab, name) if failed else check_patiently(lab, name)
        failed = failed or not result.passed
        yield result


def _findings(lab: Lab, found: Check) -> Iterator[Finding]:
    try:
        yield from found.body(lab)
    except ServiceUnreachableError as error:
        yield why_silent(lab, error.node) or no_answer(error)
    except LabError as error:
        node = _node_of(error)
        silent = why_silent(lab, node) if node else None
        if silent:
            yield silent
            return
        yield Finding(
            "unknown",
            node or "—",
            str(error),
            str(found.title),
            tr("The check could not reach the lab. Is it up?"),
            tr("See what runs."),
            command_hint("status", lab.topology.lab),
        )


def _node_of(error: LabError) -> str:
    """The node that an error is about; "" if it names none."""
    node = getattr(error, "node", None)
    if isinstance(node, str):
        return node
    return error.failed[0].node if isinstance(error, CommandFailedError) and error.failed else ""
