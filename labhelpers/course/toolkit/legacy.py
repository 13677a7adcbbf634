"""Builders for questions, and for tasks whose result does not last until the chapter's end, such as a frozen node.

Their names begin with ``task.``, and any chapter may use them. They judge the result, never the method. Each has two
hints: where to look, and the ``tool`` to use. Scripts and hints may have the variables of ``Topology.fill``.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from labhelpers.common.errors import failure_reason
from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.check import TASK, Check
from labhelpers.course.toolkit.check_helpers import PROBE_SECONDS, ReadFailedError, lxc_option, run_probes
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.rest_conditions import LEADS, Condition, evaluate
from labhelpers.lab.lab import Lab

TOOLS = """\
sql() { timeout 5 runuser -u postgres -- psql -XAtc "$@"; }
holds() { [ "$(sql "$@")" = t ]; }
shows() { [ "$(sql "show $1")" = "$2" ]; }
admits() { psql -w -h "$(hostname)" -U "$1" -d "$2" -c '' 2>&1 | grep 'no password supplied'; }
installed() { for each; do [ "$(dpkg-query -W -f '${db:Status-Status}' $each)" = installed ] || return; done; }
active() { systemctl is-active -q "$1"; }
ended() { [[ $(systemctl is-active "$1") =~ ^(inactive|failed)$ ]]; }
log() { journalctl -qu "${1:-$patroni_unit}" -o cat; }
"""
"""Shell functions that the scripts of tasks may call. The scripts run as root."""

Goal = Callable[["Lab"], list[str]]
"""A function that returns the nodes on which a task's goal is not reached yet."""
Observation = Callable[["Lab"], str]
"""A function that describes the lab's present state in a translated clause, such as "pg-3 is the leader"."""

_CONNECTION_ERROR = "psql: error:"
LONGEST_QUOTED_ANSWER = 60
WRONG_ANSWER = "wrong-answer"
"""The key of the finding for an answer that is not accepted."""


@dataclass(frozen=True, slots=True)
class _DescribedGoal:
    """A goal that can describe the lab from its failing nodes, for a task that has no observation of its own."""

    failing_nodes: Callable[[Lab], dict[str, str]]
    describe: Callable[[Lab, dict[str, str]], str]

    def __call__(self, lab: Lab) -> list[str]:
        return list(self.failing_nodes(lab))


def on(nodes: str, *conditions: str | Condition) -> Goal:
    """Build the goal that conditions hold on several nodes.

    Args:
        nodes: The names of nodes or groups, separated by spaces.
        *conditions: Shell commands, which may call the functions of ``TOOLS``, or functions that use the lab's clients.
            They are tested in order, up to the first that fails.

    Returns:
        A function that returns the nodes on which a condition fails or that do not answer.
    """

    def failing_nodes(lab: Lab) -> dict[str, str]:
        names, failing = lab.topology.expand(nodes.split()), dict[str, str]()
        for condition in conditions:
            if passing := [node for node in names if node not in failing]:
                failing.update(_failures(lab, passing, condition))
        return {node: failing[node] for node in names if node in failing}

    def describe(lab: Lab, failing: dict[str, str]) -> str:
        if absent := [node for node in failing if lab.containers.state(node) != "running"]:
            return _describe_states(lab, absent)
        if LEADS in conditions and (leader := lab.patroni.leader()) not in failing:
            return describe_leader(leader)
        if unread := next((node for node, error in failing.items() if error), None):
            return f"{unread}: {failing[unread]}"
        if passing := [node for node in lab.topology.expand(nodes.split()) if node not in failing]:
            return tr("done on {done}, not yet on {open}", done=", ".join(passing), open=", ".join(failing))
        return tr("not done yet (checked on {nodes})", nodes=", ".join(failing))

    return _DescribedGoal(failing_nodes, describe)


def frozen(nodes: str, *, unless: Callable[[Lab], bool] = lambda lab: False) -> Goal:
    """Build the goal that some nodes are frozen, and no others.

    Args:
        nodes: The names of nodes or groups, separated by spaces.
        unless: Returns whether the freeze has had its effect, so that the nodes may already be thawed.

    Returns:
        A function that returns the nodes that have yet to be frozen or thawed.
    """

    def failing_nodes(lab: Lab) -> dict[str, str]:
        targets = lab.topology.expand(nodes.split())
        states = {node: lab.containers.state(node) for node in lab.topology.names}
        failing = {node: str(state) for node, state in states.items() if (state == "frozen") != (node in targets)}
        return {} if set(failing.values()) == {"running"} and unless(lab) else failing

    def describe(lab: Lab, failing: dict[str, str]) -> str:
        clauses = {
            "running": LazyText("{node} is still running"),
            "frozen": LazyText("{node} is frozen but should keep running (lxc-unfreeze thaws it)"),
        }
        other = LazyText("{node} is stopped instead of frozen (lxc-start starts it)")
        return ", ".join(clauses.get(state, other).translate(node=node) for node, state in failing.items())

    return _DescribedGoal(failing_nodes, describe)


def describe_leader(leader: str | None) -> str:
    """Return the translated clause that says which member is the leader.

    Args:
        leader: The leader's node, or None if there is no leader.
    """
    return tr("{found} is the leader", found=leader) if leader else tr("there is no leader")


def script_output(lab: Lab, node: str, script: str) -> str:
    """Run a task's script as root, and return its output without surrounding white space, even if it fails.

    Args:
        node: The node that runs the script.
        script: Shell commands, which may call the functions of ``TOOLS``.

    Raises:
        ReadFailedError: The node does not answer, or ``psql`` could not connect and nothing was printed.
    """
    result = lab.nodes[node].try_run(lab.topology.fill(TOOLS + script), timeout=PROBE_SECONDS)
    if result.exited is None or (not result.stdout and _CONNECTION_ERROR in result.stderr):
        raise ReadFailedError(node, failure_reason(result))
    return result.stdout.strip()


def _describe_states(lab: Lab, nodes: list[str]) -> str:
    clauses = {"frozen": LazyText("{node} is frozen"), "stopped": LazyText("{node} is stopped")}
    other = LazyText("{node} is not running")
    return ", ".join(clauses.get(lab.containers.state(node), other).translate(node=node) for node in nodes)


def _failures(lab: Lab, nodes: list[str], condition: str | Condition) -> Iterator[tuple[str, str]]:
    """Yield each node on which a condition does not hold, with the error if it could not be tested."""
    if isinstance(condition, str):
        facts, findings = run_probes(lab, nodes, {"test": lab.topology.fill(TOOLS + condition)})
        yield from ((finding.node, finding.observed) for finding in findings)
        for node, fact in facts.items():
            if not fact.ok("test"):
                error = fact.errors.get("test", "")
                yield node, error if _CONNECTION_ERROR in error else ""
        return
    for node in nodes:
        try:
            if not evaluate(condition, lab, node):
                yield node, ""
        except ReadFailedError as failure:
            yield node, str(failure)


def task(
    name: str, title: LazyText, goal: Goal, hint: LazyText, tool: str, *, observe: Observation | None = None
) -> Check:
    """Declare a task in which the trainee changes the lab.

    Args:
        name: The check's name without ``task.``.
        title: What holds when the task is done.
        goal: Returns the nodes on which it does not hold yet.
        hint: The first hint: where to look.
        tool: The second hint: the command to use.
        observe: Describes what the lab shows now, for the card of the unfinished task. By default, a goal from
            :func:`on` names the leader, the nodes' states, or the nodes on which it does not hold.

    Returns:
        The check ``task.<name>``.
    """

    def body(lab: Lab) -> Iterator[Finding]:
        tool_for_lab = re.sub(r"lxc-\w+", lambda name: name[0] + lxc_option(lab), tool)
        failing = goal.failing_nodes(lab) if isinstance(goal, _DescribedGoal) else dict.fromkeys(goal(lab), "")
        if not failing:
            return
        if observe:
            observed = observe(lab)
        else:
            observed = goal.describe(lab, failing) if isinstance(goal, _DescribedGoal) else tr("not done yet")
        yield _unfinished_finding(lab, observed, title, hint, tool_for_lab)

    return Check(f"{TASK}.{name}", title, body)


def _unfinished_finding(lab: Lab, observed: str, title: LazyText, hint: LazyText, tool: str) -> Finding:
    fill = lab.topology.fill
    return Finding("task-open", "", observed, str(title), fill(str(hint)), tr("Use: {tool}", tool=fill(tool)))
