"""Declares the tasks in which the trainee looks something up, and types the answer into the card."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.output_buffer import shortened
from labhelpers.course.toolkit.answers import match_answer
from labhelpers.course.toolkit.check import TASK, Check
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import rest_api, script_output
from labhelpers.course.toolkit.tasks import unfinished_finding
from labhelpers.lab.lab import Lab

Lookup = Callable[[Lab, str], Iterable[object] | None]
"""A function that asks the named node for the right answers to a question."""

LONGEST_QUOTED_ANSWER = 60
WRONG_ANSWER = "wrong-answer"
"""The key of the finding for an answer that is not accepted."""


def members_with(role: str, field: str = "name") -> Lookup:
    """Build the lookup of a field of the members that have a role in ``GET /cluster``, such as ``sync_standby``."""
    return lambda lab, node: [
        member[field] for member in rest_api(lab, node, "cluster")["members"] if member["role"] == role
    ]


@dataclass(frozen=True, slots=True)
class LookupTask:
    """The source of the right answers to a task in which the trainee looks something up.

    Attributes:
        node: The node that is asked.
        source: A shell script that prints each right answer on a line, or a function that uses the lab's clients.
    """

    node: str
    source: str | Lookup

    def answers(self, lab: Lab) -> list[str]:
        """Ask the node for the right answers.

        Returns:
            The answers, at least one.

        Raises:
            LabError: The lab has no answer at present.
        """
        values: Iterable[object] = ()
        if isinstance(self.source, str):
            output = script_output(lab, self.node, self.source)
            values = () if output == "null" else output.splitlines()
        else:
            values = self.source(lab, self.node) or ()
        answers = [str(value) for value in values if value is not None]
        if not answers:
            raise LabError(
                tr("This question can't be answered in the lab's current state. Do the steps above it first.")
            )
        return answers


@dataclass(frozen=True, slots=True)
class QuestionCheck(Check):
    """The check of a question. It fails unless it is given the trainee's answer with :meth:`with_answer`.

    Attributes:
        lookup: Finds the right answers.
        judge: Yields the findings for a lab and an answer.
    """

    lookup: LookupTask
    judge: Callable[[Lab, str], Iterator[Finding]]

    def with_answer(self, answer: str) -> QuestionCheck:
        """Bind the trainee's answer to the check.

        Returns:
            A copy of the check that judges this answer.
        """
        return replace(self, body=lambda lab: self.judge(lab, answer))


def question(
    name: str,
    title: LazyText,
    lookup: LookupTask,
    hint: LazyText,
    tool: str,
    *,
    explain: Callable[[Lab, str], str | None] | None = None,
    objection: Callable[[Lab, str], str | None] | None = None,
) -> QuestionCheck:
    """Declare a task in which the trainee looks something up.

    Args:
        name: The check's name without ``task.``.
        title: What to find.
        lookup: Finds the right answers.
        hint: The first hint: where to look.
        tool: The second hint: the command to use.
        explain: Given the lab and a wrong answer, returns why it is wrong, or None if it has no explanation. The
            answer is in lower case. Of a pasted line, it is the one node, address or number that the line contains.
        objection: For a question whose right answers cannot be listed: given the lab and the answer as typed, returns
            why it is wrong, or None to accept it. ``lookup`` then only supplies the answer that the solution shows.

    Returns:
        The check ``task.<name>``.
    """

    def compare(lab: Lab, answer: str) -> str | None:
        match = match_answer(answer, lookup.answers(lab), {node.name: node.address for node in lab.topology.nodes})
        if match.is_right:
            return None
        reason = explain(lab, match.value) if explain and not match.is_ambiguous else None
        value = shortened(match.value, LONGEST_QUOTED_ANSWER)
        return reason or match.problem or tr("“{answer}” is not what the question asks for", answer=value)

    def judge(lab: Lab, answer: str = "") -> Iterator[Finding]:
        if not answer:
            yield unfinished_finding(lab, tr("no answer yet"), title, hint, tool)
        elif reason := (objection or compare)(lab, answer):
            yield replace(unfinished_finding(lab, reason, title, hint, tool), key=WRONG_ANSWER)

    return QuestionCheck(f"{TASK}.{name}", title, judge, lookup, judge, hints=(hint, tool))
