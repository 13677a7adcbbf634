"""Queries for checks: collects many facts from the nodes in one round trip, and makes the findings that all checks
share."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from labhelpers.common.command_hints import MAIN, command_hint
from labhelpers.common.errors import PatroniRefusedError, PostgresUnreachableError, ServiceUnreachableError, letting_in
from labhelpers.common.i18n import tr
from labhelpers.course.toolkit.finding import Finding
from labhelpers.lab.diagnosis import Problem, without_answer

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

PROBE_SECONDS = 15.0
_MARK = "=====workshop:"


@dataclass(frozen=True, slots=True)
class Facts:
    """What one node answered to named questions: each command's output, stripped, and its exit status."""

    texts: Mapping[str, str]
    statuses: Mapping[str, int]

    def __getitem__(self, question: str) -> str:
        return self.texts.get(question, "")

    def ok(self, question: str) -> bool:
        """Whether the command of that question succeeded."""
        return self.statuses.get(question) == 0


def run_probes(lab: Lab, nodes: Iterable[str], questions: Mapping[str, str]) -> tuple[dict[str, Facts], list[Finding]]:
    """Run each question's command on each node, in one round trip a node.

    Returns the facts of the nodes that answered, and a finding for each that did not.
    """
    script = "".join(
        f"echo '{_MARK}{name}'\n( {command}\n) 2>/dev/null </dev/null\nstatus=$?\necho\necho \"{_MARK}$status\"\n"
        for name, command in questions.items()
    )
    facts: dict[str, Facts] = {}
    silent: list[Finding] = []
    for result in lab.nodes.try_run(list(nodes), script, timeout=PROBE_SECONDS):
        if result.exited is None:
            silent.append(why_silent(lab, result.node) or _silent(lab, result.node, result.error or ""))
        else:
            facts[result.node] = _read(result.stdout)
    return facts, silent


def _read(output: str) -> Facts:
    texts: dict[str, str] = {}
    statuses: dict[str, int] = {}
    question: str | None = None
    lines: list[str] = []
    for line in output.splitlines():
        if line.startswith(_MARK):
            rest = line[len(_MARK) :]
            if question is None:
                question, lines = rest, []
            else:
                texts[question], statuses[question] = "\n".join(lines).strip(), int(rest or 1)
                question = None
        else:
            lines.append(line)
    return Facts(texts, statuses)


def printed(lab: Lab, nodes: Iterable[str], script: str, user: str | None = None) -> Iterator[tuple[str, str]]:
    """Each line that the script prints, with its node. Raises :class:`CommandFailedError`."""
    for result in lab.nodes.run(list(nodes), script, user=user, timeout=PROBE_SECONDS):
        yield from ((result.node, line) for line in result.stdout.splitlines())


def selected(lab: Lab, nodes: Iterable[str], sql: str) -> Iterator[tuple[str, str]]:
    """Each row that a superuser gets in the application's database, with its node. Raises
    :class:`CommandFailedError`."""
    return printed(lab, nodes, f"psql -XAtq -v ON_ERROR_STOP=1 -d app <<<{shlex.quote(sql)}", "postgres")


NODE_AWAY = ("node-frozen", "node-stopped", "node-absent", "node-silent")
"""The keys of findings that are about a whole node: it has to run again before anything else can be checked."""


def node_finding(lab: Lab, node: str) -> Finding | None:
    """The finding that the node does not run, with its remedy; None if it runs."""
    if node not in lab.topology.names:
        return None
    state = lab.containers.state(node)
    if state == "running":
        return None
    path = lxc_option(lab)
    remedy = {
        "frozen": f"sudo lxc-unfreeze{path} {node}",
        "stopped": f"sudo lxc-start{path} {node}",
        "absent": command_hint("up", lab.topology.lab),
    }[state]
    return Finding(
        f"node-{state}",
        node,
        {
            "frozen": tr("the node is frozen"),
            "stopped": tr("the node is stopped"),
            "absent": tr("the node does not exist"),
        }[state],
        tr("the node runs"),
        tr("Look at the state of the containers: sudo lxc-ls -f"),
        tr("Bring the node back, then wait a few seconds."),
        remedy,
    )


def why_silent(lab: Lab, node: str) -> Finding | None:
    """The finding that explains why something on the node did not answer: the node does not run, or its PostgreSQL
    answers nobody new. None if neither is the case."""
    if finding := node_finding(lab, node):
        return finding
    databases = [node] if node in lab.topology.postgres else []
    return next(map(hanging, without_answer(lab.nodes, databases, lab.topology)), None)


def hanging(trouble: Problem) -> Finding:
    """The finding that a node's PostgreSQL answers no new connection."""
    node = trouble.node or ""
    return Finding(
        trouble.kind,
        node,
        trouble.text,
        tr("{service} answers", service="PostgreSQL"),
        tr("In which state are its processes? ps -C postgres -o pid,stat,args"),
        tr("Let the process go on, or find out what it waits for."),
        on_cell(node, trouble.remedy),
    )


def no_answer(error: ServiceUnreachableError) -> Finding:
    """The finding that a service on a running node does not answer or refuses access."""
    if isinstance(error, PatroniRefusedError):
        return Finding(
            "rest-protected",
            error.node,
            tr("Patroni refuses the request ({reason})", reason=error.reason),
            tr("Patroni answers this machine"),
            tr("What does its file say below restapi?"),
            letting_in(),
            on_cell(error.node, "grep -A12 '^restapi:' /etc/patroni/*.yml"),
        )
    unit = {"etcd": "etcd", "Patroni": "'patroni@*'", "PostgreSQL": "'postgresql@*' 'patroni@*'"}[error.service]
    return Finding(
        "service-silent",
        error.node,
        tr("{service} does not answer ({reason})", service=error.service, reason=error.reason),
        tr("{service} answers", service=error.service),
        tr("Does the service run on {node}, and what does its log say?", node=error.node),
        tr("Read the last lines of its log, correct the configuration, then start the service."),
        f"systemctl status {unit} ; journalctl -n 30 -u {unit}",
    )


def _silent(lab: Lab, node: str, reason: str) -> Finding:
    return Finding(
        "node-silent",
        node,
        reason or tr("no answer"),
        tr("the node answers"),
        tr("Does SSH answer on the node?"),
        tr("Look at the lab's state."),
        command_hint("status", lab.topology.lab),
    )


def all_running(lab: Lab, nodes: Iterable[str]) -> Iterator[Finding]:
    """The findings for the nodes that do not run."""
    for node in nodes:
        finding = node_finding(lab, node)
        if finding:
            yield finding


def leader_or_first(lab: Lab) -> str:
    """The node that stands for the cluster: its leader or, without one, its first member."""
    return lab.patroni.leader() or lab.topology.postgres[0]


def accepts_writes(lab: Lab, node: str) -> bool:
    """Whether the node's PostgreSQL accepts writes; one that does not answer accepts none."""
    try:
        return not lab.postgres.is_in_recovery(node)
    except PostgresUnreachableError:
        return False


def installed(packages: Iterable[str]) -> str:
    """A command that prints each of the packages that is installed."""
    names = " ".join(shlex.quote(name) for name in packages)
    return "dpkg-query -W -f '${db:Status-Status} ${Package}\\n' " + names + " | sed -n 's/^installed //p'"


def started(unit: str, enabled: str) -> str:
    """The command that starts a service for good. ``enabled`` is systemd's state of it; a masked service has to be
    unmasked first."""
    unmask = f"systemctl unmask {unit}\n" if enabled == "masked" else ""
    return f"{unmask}systemctl enable --now {unit}"


def on_cell(nodes: str, command: str, options: str = "") -> str:
    """The text of a cell: a magic line and the command below it."""
    return f"%%on {nodes}{' ' + options if options else ''}\n{command}"


def lxc_option(lab: Lab) -> str:
    """What follows the name of an LXC command, so that it finds this lab's nodes."""
    return "" if lab.topology.lab == MAIN else f" -P {lab.topology.lxc_path}"
