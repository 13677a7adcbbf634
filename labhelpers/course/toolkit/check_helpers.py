"""Helpers for checks: collect facts from the nodes in one round trip, and build the findings that checks share."""

from __future__ import annotations

import shlex
from collections.abc import Generator, Iterable, Iterator, Mapping
from dataclasses import dataclass

from labhelpers.common.errors import (
    LabError,
    PatroniRefusedError,
    PostgresUnreachableError,
    ServiceUnreachableError,
    quoted,
    rest_api_access_hint,
)
from labhelpers.common.i18n import tr
from labhelpers.common.output_buffer import CommandResult
from labhelpers.common.suggested_commands import MAIN, command_hint
from labhelpers.course.toolkit.finding import Finding
from labhelpers.lab.diagnosis import Problem, without_answer
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import Topology

PROBE_SECONDS = 15.0
_MARK = "=====workshop:"


class ReadFailedError(LabError):
    """A command that should read something on a node has failed, so the answer is unknown.

    Attributes:
        node: The node's name.
        reason: The command's error.
    """

    def __init__(self, node: str, reason: str) -> None:
        self.node, self.reason = node, reason
        super().__init__(tr("a command of the check failed: {reason}", reason=reason))


@dataclass(frozen=True, slots=True)
class Facts:
    """One node's results of named probes. Indexing returns a probe's output, or an empty string.

    Attributes:
        node: The node's name.
        texts: The stripped output of each command, by the probe's name.
        statuses: The exit status of each command, by the probe's name.
        errors: The standard error of each command in one line, by the probe's name.
    """

    node: str
    texts: Mapping[str, str]
    statuses: Mapping[str, int]
    errors: Mapping[str, str]

    def __getitem__(self, name: str) -> str:
        return self.texts.get(name, "")

    def ok(self, name: str) -> bool:
        """Return whether a probe succeeded.

        Returns:
            True if its command exited with status 0.
        """
        return self.statuses.get(name) == 0

    def require(self, name: str, *, unless: str | None = None) -> str:
        """Return the output of a probe whose failure must not be taken for an empty answer.

        Args:
            unless: A part of the one error that is an answer, such as ``No such file``.

        Raises:
            ReadFailedError: The command failed with another error, which the check then shows as its finding.
        """
        error = self.errors.get(name, "")
        if not self.ok(name) and not (unless and unless in error):
            raise ReadFailedError(self.node, error or tr("exit status {status}", status=self.statuses.get(name, "?")))
        return self[name]


def run_probes(
    lab: Lab, nodes: Iterable[str], probes: Mapping[str, str], timeout: float = PROBE_SECONDS
) -> tuple[dict[str, Facts], list[Finding]]:
    """Run several shell commands on each node, in one round trip per node.

    Args:
        probes: The shell commands, by a name of the caller's choice.
        timeout: Seconds that each node has for all of them.

    Returns:
        The facts of the nodes that answered, by node, and a finding for each node that did not.
    """
    script = "".join(
        f"echo '{_MARK}{name}'\necho {_MARK}{name} >&2\n"
        f'( {command}\n) </dev/null\nstatus=$?\necho\necho "{_MARK}$status"\n'
        for name, command in probes.items()
    )
    facts: dict[str, Facts] = {}
    findings: list[Finding] = []
    for result in lab.nodes.try_run(list(nodes), script, timeout=timeout):
        if result.exited is None:
            findings.append(why_unreachable(lab, result.node) or _no_ssh_finding(lab, result.node, result.error or ""))
        else:
            facts[result.node] = _read(result)
    return facts, findings


def probe(lab: Lab, nodes: Iterable[str], /, **commands: str) -> Generator[Finding, None, dict[str, Facts]]:
    """Run shell commands on several nodes. A check calls this with ``yield from``.

    Args:
        **commands: The shell commands, by a name of the caller's choice.

    Yields:
        A finding for each node that did not answer.

    Returns:
        The facts of the nodes that answered, by node.
    """
    facts, unreachable = run_probes(lab, nodes, commands)
    yield from unreachable
    return facts


def _read(result: CommandResult) -> Facts:
    texts: dict[str, str] = {}
    statuses: dict[str, int] = {}
    name: str | None = None
    lines: list[str] = []
    for line in result.stdout.splitlines():
        if line.startswith(_MARK):
            rest = line[len(_MARK) :]
            if name is None:
                name, lines = rest, []
            else:
                texts[name], statuses[name] = "\n".join(lines).strip(), int(rest or 1)
                name = None
        else:
            lines.append(line)
    sections = (section.partition("\n") for section in result.stderr.split(_MARK)[1:])
    return Facts(result.node, texts, statuses, {title: quoted(error) for title, _, error in sections})


def output_lines(lab: Lab, nodes: Iterable[str], script: str, user: str | None = None) -> Iterator[tuple[str, str]]:
    """Run a script on several nodes, and iterate over the lines of its output.

    Args:
        user: The user to run it as; None for the default user.

    Yields:
        The node and the line.

    Raises:
        CommandFailedError: The script failed on a node.
    """
    for result in lab.nodes.run(list(nodes), script, user=user, timeout=PROBE_SECONDS):
        yield from ((result.node, line) for line in result.stdout.splitlines())


def query_rows(lab: Lab, nodes: Iterable[str], sql: str) -> Iterator[tuple[str, str]]:
    """Run a query as a superuser in the application's database, on several nodes.

    Returns:
        An iterator over each row's node and text, as ``psql -At`` prints it.

    Raises:
        CommandFailedError: The query failed on a node; raised during the iteration.
    """
    return output_lines(lab, nodes, f"psql -XAtq -v ON_ERROR_STOP=1 -d app <<<{shlex.quote(sql)}", "postgres")


NODE_AWAY = ("node-frozen", "node-stopped", "node-absent", "node-silent")
"""The keys of findings that are about a whole node: it has to run again before anything else can be checked."""


def node_finding(lab: Lab, node: str) -> Finding | None:
    """Report a node that does not run.

    Returns:
        The finding with its remedy, or None if the node runs or is not in this lab.
    """
    if node not in lab.topology.names:
        return None
    state = lab.containers.state(node)
    if state == "running":
        return None
    up = command_hint("up", lab.topology.lab)  # after a reboot of this machine, lxc-start lacks the lab's network
    observed, command = {
        "frozen": (tr("the node is frozen"), f"sudo lxc-unfreeze{lxc_option(lab.topology)} {node}"),
        "stopped": (tr("the node is stopped"), up),
        "absent": (tr("the node does not exist"), up),
    }[state]
    hint = tr("Start the lab's nodes: {up}", up=up)
    if state != "stopped":
        hint = tr("Look at the state of the containers: sudo lxc-ls{lxc} -f", lxc=lxc_option(lab.topology))
    return Finding(
        f"node-{state}",
        node,
        observed=observed,
        expected=tr("the node runs"),
        hint=hint,
        remedy=tr("Bring the node back, then wait a few seconds."),
        command=command,
    )


def why_unreachable(lab: Lab, node: str) -> Finding | None:
    """Explain why a service on a node did not answer.

    Returns:
        The finding that the node does not run, or that its PostgreSQL answers no new connection; None if neither is
        the case.
    """
    if finding := node_finding(lab, node):
        return finding
    postgres_nodes = [node] if node in lab.topology.postgres else []
    return next(map(hanging, without_answer(lab.nodes, postgres_nodes, lab.topology)), None)


def hanging(problem: Problem) -> Finding:
    """Build the finding that a node's PostgreSQL answers no new connection."""
    node = problem.node or ""
    return Finding(
        problem.kind,
        node,
        observed=problem.text,
        expected=tr("{service} answers", service="PostgreSQL"),
        hint=tr("In which state are its processes? ps -C postgres -o pid,stat,args"),
        remedy=tr("Resume the process, or find out what it is waiting for."),
        command=on_cell(node, problem.remedy),
    )


def no_answer(error: ServiceUnreachableError) -> Finding:
    """Build the finding that a service on a running node does not answer or refuses access.

    Returns:
        A finding with the key ``service-silent`` or ``rest-protected``.
    """
    if isinstance(error, PatroniRefusedError):
        observed = tr("Patroni refuses the request ({reason})", reason=error.reason)
        expected = tr("Patroni answers this machine")
        hint = tr("What is in the section restapi of its Patroni configuration?")
        remedy = rest_api_access_hint(error.reason)
        return Finding(
            "rest-protected",
            error.node,
            observed=observed,
            expected=expected,
            hint=hint,
            remedy=remedy,
            command=on_cell(error.node, "grep -A12 '^restapi:' /etc/patroni/*.yml"),
        )
    by_service = {"etcd": ["etcd"], "Patroni": ["'patroni@*'"], "PostgreSQL": ["'postgresql@*'", "'patroni@*'"]}
    units = by_service[error.service]
    observed = tr("{service} does not answer ({reason})", service=error.service, reason=error.reason)
    expected = tr("{service} answers", service=error.service)
    hint = tr("Does the service run on {node}, and what does its log say?", node=error.node)
    remedy = tr("Read the last lines of its log, correct the configuration, then start the service.")
    if error.service == "PostgreSQL":
        remedy = tr("On a member, Patroni starts PostgreSQL. Start Patroni if it is stopped; otherwise read its log.")
    return Finding(
        "service-silent",
        error.node,
        observed=observed,
        expected=expected,
        hint=hint,
        remedy=remedy,
        command=f"systemctl status {' '.join(units)} ; journalctl -n 30 -u {' -u '.join(units)}",
    )


def _no_ssh_finding(lab: Lab, node: str, reason: str) -> Finding:
    return Finding(
        "node-silent",
        node,
        observed=reason or tr("no answer"),
        expected=tr("the node answers"),
        hint=tr("Does SSH answer on the node?"),
        remedy=tr(
            "Look at the lab's state. If a change with ip or nft has locked you out, run {stop}, then {up}.",
            stop=command_hint("stop", lab.topology.lab),
            up=command_hint("up", lab.topology.lab),
        ),
        command=command_hint("status", lab.topology.lab),
    )


def all_running(lab: Lab, nodes: Iterable[str]) -> Iterator[Finding]:
    """Check that nodes are running."""
    yield from filter(None, (node_finding(lab, node) for node in nodes))


def leader_or_first(lab: Lab) -> str:
    """Return the node that a finding about the whole cluster names.

    Returns:
        The leader or, without one, the first PostgreSQL node.
    """
    return lab.patroni.leader() or lab.topology.postgres[0]


def accepts_writes(lab: Lab, node: str) -> bool:
    """Return whether a node's PostgreSQL accepts writes.

    Returns:
        False if PostgreSQL is in recovery or does not answer.
    """
    try:
        return not lab.postgres.is_in_recovery(node)
    except PostgresUnreachableError:
        return False


def list_installed(packages: Iterable[str]) -> str:
    """Build a shell command that lists installed packages.

    Returns:
        A command that prints each installed one on a line.
    """
    names = " ".join(shlex.quote(name) for name in packages)
    return "dpkg-query -W -f '${db:Status-Status} ${Package}\\n' " + names + " | sed -n 's/^installed //p'"


def start_commands(unit: str, enabled: str) -> str:
    """Build the shell commands that enable and start a service.

    Args:
        enabled: Its state according to ``systemctl is-enabled``. A masked unit is unmasked first.
    """
    unmask = f"systemctl unmask {unit}\n" if enabled == "masked" else ""
    return f"{unmask}systemctl enable --now {unit}"


def on_cell(nodes: str, command: str, options: str = "") -> str:
    """Build the text of an ``%%on`` cell.

    Args:
        nodes: The nodes or groups, as the magic takes them.
    """
    return f"%%on {nodes}{' ' + options if options else ''}\n{command}"


def host_cell(command: str) -> str:
    """Build the text of a ``%%host`` cell, for steps that several nodes must take in order."""
    return f"%%host\n{command}"


def postgres_cell(nodes: str, command: str, options: str = "") -> str:
    """Build the text of an ``%%on`` cell that runs as the user postgres.

    Args:
        nodes: The nodes or groups, as the magic takes them.
    """
    return on_cell(nodes, command, f"--user postgres {options}".rstrip())


def lxc_option(topology: Topology) -> str:
    """Return the option with which an LXC command finds a lab's nodes.

    Returns:
        ``-P`` and the path, after a space; empty for the main lab.
    """
    return "" if topology.lab == MAIN else f" -P {topology.lxc_path}"
