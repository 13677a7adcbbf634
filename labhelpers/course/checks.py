"""Finds the checks of the chapters by name, and runs them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from labhelpers.common.activity import activity
from labhelpers.common.errors import LabError, UsageError, WaitTimeoutError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.loader import all_chapters, load_chapter
from labhelpers.course.toolkit.check import START, TASK, Check, CheckResult
from labhelpers.course.toolkit.check_helpers import NODE_AWAY
from labhelpers.course.toolkit.questions import QuestionCheck
from labhelpers.lab.lab import Lab

NEXT_HINT = LazyText("For the next hint, run %hint in a new cell.")


class CheckFailedError(LabError):
    """A step of a chapter is not done, or is done wrongly.

    Args:
        results: The results of the checks, of which at least one has failed.

    Attributes:
        results: The failed results, with their findings.
    """

    def __init__(self, results: Iterable[CheckResult]) -> None:
        self.results = tuple(result for result in results if not result.passed)
        summary = "; ".join(
            f"{result.check.title} — {finding.summary}" for result in self.results for finding in result.findings[:1]
        )
        super().__init__(tr("Not yet: {summary}.", summary=summary) + f" {NEXT_HINT}")


PROPAGATION_TIMEOUT_SECONDS = 3.0
"""Seconds within which most changes reach the nodes."""
CYCLE_TIMEOUT_SECONDS = 12.0
"""Seconds within which Patroni rereads its file after a reload: an HA loop cycle is ``loop_wait``, 10 s by default."""
UNTIL_NEXT_CYCLE = ("tag-not-in-use", "watchdog-missing", "rest-protected", "hba-by-hand")
"""The keys of findings that may disappear with Patroni's next HA loop cycle."""


def chapters() -> list[str]:
    """Return the numbers of the chapters that have checks, in course order."""
    return [chapter.number for chapter in all_chapters() if chapter.checks]


def checks_of(chapter: str) -> list[Check]:
    """Return the checks whose names begin with a prefix, in the order of their declaration.

    Args:
        chapter: A chapter's number, ``start`` for the preconditions, or ``task`` for the tasks of all chapters.

    Returns:
        The checks; none for an unknown prefix.

    Examples:
        >>> [check.name for check in checks_of("02")]
        ['02.nodes', '02.hosts', '02.scratch-gone']
    """
    return list({check.name: check for check in _declared_checks(chapter)}.values())


def _declared_checks(prefix: str) -> Iterable[Check]:
    """Iterate over the checks with that prefix, importing no more chapters than needed. Shared tasks repeat."""
    if prefix == START:
        from labhelpers.course.chapters import start_states

        return start_states.CHECKS
    if prefix == TASK:
        return (task for chapter in all_chapters() for task in chapter.tasks)
    return load_chapter(prefix).checks


def leaves_no_trace(chapter: str) -> bool:
    """Return whether a chapter leaves the lab unchanged.

    Returns:
        True if the chapter's checks also pass before it.
    """
    return load_chapter(chapter).leaves_no_trace


def cannot_tell(chapter: str) -> str:
    """Return the message for a chapter that leaves no trace and whose checks all pass."""
    return tr(
        "The lab is healthy. Chapter {chapter} changes nothing permanently, so no check can tell whether it was done.",
        chapter=chapter,
    )


def nothing_to_check(chapter: str) -> str:
    """Return the message for a chapter without checks."""
    return tr("There is nothing to check in chapter {chapter}.", chapter=chapter)


def find_check(name: str) -> Check:
    """Return a check by name.

    Args:
        name: The check's name, such as ``03.packages``.

    Raises:
        UsageError: There is no such check.
    """
    prefix = name.partition(".")[0]
    for check in _declared_checks(prefix):
        if check.name == name:
            return check
    candidates = checks_of(prefix) or [check for chapter in all_chapters() for check in chapter.checks]
    names = ", ".join(check.name for check in candidates)
    raise UsageError(tr("There is no check {name!r}. The checks are: {listed}.", name=name, listed=names))


@activity(LazyText("Checking the lab"))
def run_check(lab: Lab, name: str, *, timeout: float = 0.0, answers: Mapping[str, str] | None = None) -> CheckResult:
    """Run a check. An unreachable node or service is a finding, never an exception.

    Args:
        timeout: Seconds for which a failing check is repeated. It is not repeated if a node does not run.
        answers: The trainee's answers to questions, by the name of the check.

    Returns:
        The result of the last attempt.

    Raises:
        UsageError: There is no such check.
    """
    check = find_check(name)
    if isinstance(check, QuestionCheck) and answers:
        check = check.with_answer(answers.get(name, ""))
    results: list[CheckResult] = []

    def is_over() -> bool:
        results.append(check.run(lab))
        return results[-1].passed or any(finding.key in NODE_AWAY for finding in results[-1].findings)

    with suppress_and_log(WaitTimeoutError):
        wait_until(is_over, goal=name, timeout=timeout, every=0.25)
    return results[-1]


def check_patiently(lab: Lab, name: str, answers: Mapping[str, str] | None = None) -> CheckResult:
    """Run a check, allowing time for a change that the trainee has just made to reach the nodes.

    Args:
        answers: The trainee's answers to questions, by the name of the check.

    Returns:
        The result of the last attempt.
    """
    result = run_check(lab, name, timeout=PROPAGATION_TIMEOUT_SECONDS, answers=answers)
    if any(finding.key in UNTIL_NEXT_CYCLE for finding in result.findings):
        result = run_check(lab, name, timeout=CYCLE_TIMEOUT_SECONDS, answers=answers)
    return result


def check_in_order(lab: Lab, names: Iterable[str], answers: Mapping[str, str] | None = None) -> Iterator[CheckResult]:
    """Run several checks. After the first failure none is repeated, since most fail for the same reason.

    Args:
        answers: The trainee's answers to questions, by the name of the check.
    """
    failed = False
    for name in names:
        result = run_check(lab, name, answers=answers) if failed else check_patiently(lab, name, answers)
        failed = failed or not result.passed
        yield result


def start_results(lab: Lab, chapter: str) -> list[CheckResult]:
    """Run the preconditions of a chapter.

    Returns:
        The results, up to and including the first failure.
    """
    results = []
    for name in load_chapter(chapter).requires:
        results.append(run_check(lab, name))
        if not results[-1].passed:
            break
    return results
