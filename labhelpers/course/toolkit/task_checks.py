"""Declares the checks of tasks whose result does not last until the chapter's end, such as a frozen node.

Their names begin with ``task.``, and any chapter may use them. They judge the result, never the method. Each has two
hints: where to look, and the ``tool`` to use. The third is the chapter's solution.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.check_helpers import PROBE_SECONDS, lxc_option, run_probes
from labhelpers.course.toolkit.check_spec import TASK, Check
from labhelpers.course.toolkit.finding import Finding
from labhelpers.lab.lab import Lab

TOOLS = """\
api() { curl -sf -m 3 "http://$(hostname):${api:-8008}/$1" | jq -ern "input | $2"; }
sql() { timeout 5 runuser -u postgres -- psql -XAtc "$@"; }
holds() { [ "$(sql "$@")" = t ]; }
shows() { [ "$(sql "show $1")" = "$2" ]; }
admits() { psql -w -h "$(hostname)" -U "$1" -d "$2" -c '' 2>&1 | grep 'no password supplied'; }
installed() { for each; do [ "$(dpkg-query -W -f '${db:Status-Status}' $each)" = installed ] || return; done; }
rules() { python3 -c 'import sys, yaml
for rule in yaml.safe_load(sys.stdin)["bootstrap"]["dcs"]["postgresql"]["pg_hba"]: print(rule)' <"$1"; }
active() { systemctl is-active -q "$1"; }
ended() { [[ $(systemctl is-active "$1") =~ ^(inactive|failed)$ ]]; }
log() { journalctl -qu "${1:-patroni@17-main}" -o cat; }
leads() { api primary '.role == "primary" and .state == "running"'; }
streams() { api patroni '.replication_state == "streaming"'; }
"""
"""Shell functions that the scripts of tasks may call. The scripts run as root."""

Goal = Callable[["Lab"], list[str]]
"""A function that returns the nodes on which a task's goal is not reached yet."""


def on(nodes: str, test: str) -> Goal:
    """Build the goal that a shell command succeeds on several nodes.

    Args:
        nodes: The names of nodes or groups, separated by spaces.
        test: The command, which may call the functions of ``TOOLS``.

    Returns:
        A function that returns the nodes on which the command fails or that do not answer.
    """

    def failing_nodes(lab: Lab) -> list[str]:
        names = lab.topology.expand(nodes.split())
        facts, _ = run_probes(lab, names, {"test": TOOLS + test})
        return [node for node in names if node not in facts or not facts[node].ok("test")]

    return failing_nodes


def state(nodes: str, expected: str) -> Goal:
    """Build the goal that LXC shows several nodes in a state.

    Args:
        nodes: The names of the nodes, separated by spaces.
        expected: ``running`` or ``frozen``.

    Returns:
        A function that returns the nodes in another state.
    """
    return lambda lab: [node for node in nodes.split() if lab.containers.state(node) != expected]


def task(name: str, title: LazyText, goal: Goal, hint: LazyText, tool: str) -> Check:
    """Declare a task in which the trainee changes the lab.

    Args:
        name: The check's name without ``task.``.
        title: What holds when the task is done.
        goal: Returns the nodes on which it does not hold yet.
        hint: The first hint: where to look.
        tool: The second hint: the command to use.

    Returns:
        The check ``task.<name>``.
    """

    def body(lab: Lab) -> Iterator[Finding]:
        tool_for_lab = re.sub(r"lxc-\w+", lambda name: name[0] + lxc_option(lab), tool)
        for node in goal(lab):
            yield _unfinished_finding(node, tr("not done yet"), title, hint, tool_for_lab)

    return Check(f"{TASK}.{name}", title, body)


@dataclass(frozen=True, slots=True)
class LookupTask:
    """The source of the right answers to a task in which the trainee looks something up.

    Attributes:
        node: The node on which the script runs.
        script: A shell script that prints each right answer on a line.
    """

    node: str
    script: str

    def answers(self, lab: Lab) -> list[str]:
        """Run the script to get the right answers.

        Args:
            lab: The lab to inspect.

        Returns:
            The answers, at least one.

        Raises:
            LabError: The lab has no answer at present.
        """
        output = lab.nodes[self.node].try_run(TOOLS + self.script, timeout=PROBE_SECONDS).stdout.strip()
        if output in ("", "null"):
            raise LabError(tr("The lab has no answer to this question now. Run the cells above it first."))
        return output.splitlines()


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

        Args:
            answer: The text that the trainee typed.

        Returns:
            A copy of the check that judges this answer.
        """
        return replace(self, body=lambda lab: self.judge(lab, answer))


def question(name: str, title: LazyText, lookup: LookupTask, hint: LazyText, tool: str) -> QuestionCheck:
    """Declare a task in which the trainee looks something up.

    Args:
        name: The check's name without ``task.``.
        title: What to find.
        lookup: Finds the right answers.
        hint: The first hint: where to look.
        tool: The second hint: the command to use.

    Returns:
        The check ``task.<name>``.
    """

    def judge(lab: Lab, answer: str = "") -> Iterator[Finding]:
        if not answer:
            yield _unfinished_finding("", tr("no answer yet"), title, hint, tool)
        elif _normalise(answer) not in map(_normalise, lookup.answers(lab)):
            yield _unfinished_finding("", tr("it is not {answer}", answer=answer), title, hint, tool)

    return QuestionCheck(f"{TASK}.{name}", title, judge, lookup, judge)


def _normalise(answer: str) -> str:
    """Return the answer without quotes, capitals, or the unit that the question has named."""
    return re.sub(r"^(\d+)\s*(s|seconde?s?|bytes|octets)$", r"\1", answer.strip(" \t\"'`.").casefold())


def _unfinished_finding(node: str, observed: str, title: LazyText, hint: LazyText, tool: str) -> Finding:
    last_hint = tr("Unfold the solution below the empty cell.")
    return Finding("task-open", node, observed, str(title), str(hint), tr("Use: {tool}", tool=tool), last_hint)
