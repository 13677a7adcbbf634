"""The checks of tasks whose result does not last until the chapter's end: a frozen node, a setting for one experiment.

Their names begin with ``task.``, and any chapter may use them. They judge the result, never the way. Each has two
hints: where to look, and the ``tool`` to use. The third is the chapter's solution.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.check import TASK, Check
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import PROBE_SECONDS, lxc_option, run_probes

if TYPE_CHECKING:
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
"""What the scripts of tasks may call. They run as root."""

Goal = Callable[["Lab"], list[str]]
"""Returns the nodes on which it is not reached yet."""


def on(nodes: str, test: str) -> Goal:
    """The shell's test succeeds on each of these nodes or groups."""

    def lacking(lab: Lab) -> list[str]:
        names = lab.topology.expand(nodes.split())
        facts, _ = run_probes(lab, names, {"test": TOOLS + test})
        return [node for node in names if node not in facts or not facts[node].ok("test")]

    return lacking


def state(nodes: str, wanted: str) -> Goal:
    """LXC shows these nodes as ``running`` or ``frozen``."""
    return lambda lab: [node for node in nodes.split() if lab.containers.state(node) != wanted]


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
        here = re.sub(r"lxc-\w+", lambda name: name[0] + lxc_option(lab), tool)
        for node in goal(lab):
            yield _open(node, tr("not done yet"), title, hint, here)

    return Check(f"{TASK}.{name}", title, body)


@dataclass(frozen=True, slots=True)
class LookupTask:
    """A task that is to find something out. On ``node``, the ``script`` prints each right answer on a line."""

    node: str
    script: str

    def answers(self, lab: Lab) -> list[str]:
        """Raises :class:`LabError` if the lab has none at present."""
        found = lab.nodes[self.node].try_run(TOOLS + self.script, timeout=PROBE_SECONDS).stdout.strip()
        if found in ("", "null"):
            raise LabError(tr("The lab has no answer to this question now. Run the cells above it first."))
        return found.splitlines()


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
        """Return a copy of the check that judges this answer."""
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
            yield _open("", tr("no answer yet"), title, hint, tool)
        elif _plain(answer) not in map(_plain, lookup.answers(lab)):
            yield _open("", tr("it is not {answer}", answer=answer), title, hint, tool)

    return QuestionCheck(f"{TASK}.{name}", title, judge, lookup, judge)


def _plain(answer: str) -> str:
    """Without quotes, capitals, or the unit that the question has named."""
    return re.sub(r"^(\d+)\s*(s|seconde?s?|bytes|octets)$", r"\1", answer.strip(" \t\"'`.").casefold())


def _open(node: str, found: str, title: LazyText, hint: LazyText, tool: str) -> Finding:
    last = tr("Unfold the solution below the empty cell.")
    return Finding("task-open", node, found, str(title), str(hint), tr("Use: {tool}", tool=tool), last)
