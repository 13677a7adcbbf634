"""Polls every machine of a class over SSH for the state of its lab and its trainee's progress.

A trainer looks at this all day, so it has to come within seconds. This module does not use a playbook, because Ansible
starts a process for each machine at each poll. Fabric keeps its connections open in one process.
"""

from __future__ import annotations

import logging
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec
from invoke import Result
from invoke.exceptions import CommandTimedOut, Failure, WatcherError
from invoke.watchers import StreamWatcher

from labhelpers.common.i18n import language, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.nodes.ssh_command import behind, for_any_shell, new_mark
from labhelpers.trainer.classroom.inventory import SSH_PORT, TraineeHost
from labhelpers.trainer.classroom.playbook import no_course, why_unreachable

if TYPE_CHECKING:
    from fabric import Connection, Group
    from paramiko import HostKeys

CONNECT_TIMEOUT_SECONDS = 3
"""Seconds for a machine to accept the connection. Short, because a machine that is switched off delays all."""

HANDSHAKE_TIMEOUT_SECONDS = 8
"""Seconds for sshd to answer, at each step of a login."""

COMMAND_TIMEOUT_SECONDS = 15
"""Seconds for a lab to answer. A lab under load may take several seconds."""

HUNG = ("No existing session", "Error reading SSH protocol banner", "Timeout opening channel")
"""The beginnings of paramiko's messages for a machine that accepts connections and then sends nothing."""

MAX_OUTPUT_CHARACTERS = 1_000_000
"""The longest accepted output. A trainee's documents have a few thousand characters."""

NO_COURSE = 77
"""The exit status of ``STATUS_SCRIPT`` if the course is not installed."""

STATUS_SCRIPT = f"""
course=.venv/bin/workshop
cd ~/patroni-workshop 2>/dev/null && [ -x $course ] || exit {NO_COURSE}
export PATH="$PATH:/usr/sbin:/sbin"
exec 3< <(progress=$($course progress --json) || progress=null; printf %s "$progress")
status=$($course status --json) || {{ printf %s "$status"; exit 1; }}
printf '{{"status": %s, "progress": %s}}' "$status" "$(cat <&3)"
"""
"""Prints both documents at once. It avoids ``./workshop``, which would begin to install what is missing."""


@dataclass(frozen=True, slots=True)
class HostStatus:
    """The state of one trainee's machine, as it reported it.

    Attributes:
        host: The trainee's machine.
        reachable: True if SSH reached the machine.
        problem: The reason why there is no ``status``, in one sentence; otherwise empty.
        status: The output of ``workshop status --json`` there, decoded.
        progress: The output of ``workshop progress --json`` there, decoded; None if there is no lab.
    """

    host: TraineeHost
    reachable: bool
    problem: str = ""
    status: dict[str, Any] | None = None
    progress: dict[str, Any] | None = None


class _StatusOutput(msgspec.Struct, frozen=True):
    """The output of ``STATUS_SCRIPT``: both documents, or the error that prevented them."""

    status: dict[str, Any] | None = None
    progress: dict[str, Any] | None = None
    error: str = ""


class HostConnections:
    """SSH connections to the trainees' machines, which stay open from one poll to the next."""

    def __init__(self, hosts: Collection[TraineeHost]) -> None:
        from fabric import ThreadingGroup

        # Each answer says what went wrong; paramiko's log would repeat it on the terminal.
        logging.getLogger("paramiko").setLevel(logging.CRITICAL)
        known_hosts = _known_hosts()
        self._hosts = {_connection(host, known_hosts): host for host in hosts}
        self._group = ThreadingGroup.from_connections(self._hosts)

    def poll(self) -> list[HostStatus]:
        """Return the current status of each machine, in the order in which the machines were given."""
        return [host_status(host, result) for host, result in self.run(STATUS_SCRIPT).items()]

    def run(self, script: str) -> dict[TraineeHost, Any]:
        """Run a bash script on each machine. It is retried once on a machine whose connection broke.

        Returns:
            For each machine, Fabric's result or the exception that took its place.
        """
        from fabric import ThreadingGroup
        from paramiko import SSHException

        results = _run_on_group(self._group, script)
        broken = [connection for connection, result in results.items() if isinstance(result, SSHException | EOFError)]
        results.update(_run_on_group(ThreadingGroup.from_connections(broken), script))
        return {host: results[connection] for connection, host in self._hosts.items()}

    def close(self) -> None:
        """Close all connections."""
        self._group.close()


class Limit(StreamWatcher):
    """A watcher that ends a command with a ``Failure`` if its output exceeds ``MAX_OUTPUT_CHARACTERS``."""

    def submit(self, stream: str) -> tuple[()]:
        """Raise ``WatcherError`` if the output so far is too long, and return no response otherwise."""
        if len(stream) > MAX_OUTPUT_CHARACTERS:
            raise WatcherError(tr("its answer is too long"))
        return ()


def _run_on_group(group: Group, script: str) -> dict[Connection, Any]:
    from fabric.exceptions import GroupException

    mark = new_mark()
    command = for_any_shell(f"export WORKSHOP_LANGUAGE={language()}; {script}", mark)
    try:
        results = group.run(
            command, hide=True, warn=True, in_stream=False, timeout=COMMAND_TIMEOUT_SECONDS, watchers=[Limit()]
        )
    except GroupException as error:
        results = error.result
        for connection in results.failed:
            connection.close()  # the next poll opens another one
    for result in results.values():
        if isinstance(result, Result):
            result.stdout, result.stderr = behind(mark, result.stdout), behind(mark, result.stderr)
    return dict(results)


def _known_hosts() -> HostKeys:
    """Return the user's known hosts, without the unreadable lines.

    Paramiko's own reader gives up at a line that it can't read, such as one with ``@cert-authority``.
    """
    from paramiko import HostKeys, SSHException
    from paramiko.hostkeys import HostKeyEntry, InvalidHostKey

    host_keys, file = HostKeys(), Path.home() / ".ssh" / "known_hosts"
    for line in file.read_text(encoding="utf-8", errors="replace").splitlines() if file.exists() else ():
        with suppress_and_log(InvalidHostKey, SSHException, ValueError):
            entry = HostKeyEntry.from_line(line.strip())
            for name in entry.hostnames if entry else ():
                host_keys.add(name, entry.key.get_name(), entry.key)
    return host_keys


def _connection(host: TraineeHost, known_hosts: HostKeys) -> Connection:
    """Prepare a connection as ``ssh`` would: with the user's own SSH configuration, agent and known hosts."""
    from fabric import Connection

    options: dict[str, Any] = {"key_filename": host.key} if host.key else {}
    options |= dict.fromkeys(("banner_timeout", "auth_timeout", "channel_timeout"), HANDSHAKE_TIMEOUT_SECONDS)
    port = None if host.port == SSH_PORT else host.port
    connection = Connection(
        host.address,
        user=host.user,
        port=port,
        forward_agent=False,  # whatever the user's SSH configuration says: the trainee is root there
        connect_timeout=CONNECT_TIMEOUT_SECONDS,
        connect_kwargs=options,
    )
    # The configuration may name another host and port, and known_hosts has those.
    name = connection.host if connection.port == SSH_PORT else f"[{connection.host}]:{connection.port}"
    for kind, key in (known_hosts.lookup(name) or {}).items():
        connection.client.get_host_keys().add(name, kind, key)
    return connection


def host_status(host: TraineeHost, result: Any) -> HostStatus:
    """Interpret a machine's answer to ``STATUS_SCRIPT``.

    Args:
        result: Fabric's result, or the exception that took its place.

    Returns:
        The status, with either the documents or a problem.
    """
    if isinstance(result, BaseException):
        return without_answer(host, result)
    if result.exited == NO_COURSE:
        return HostStatus(host, True, no_course(host))
    try:
        output = msgspec.json.decode(result.stdout, type=_StatusOutput)
    except (ValueError, RecursionError):
        last = (result.stderr.strip().splitlines() or [tr("no answer")])[-1]
        return HostStatus(host, True, tr("its lab can't be queried ({why})", why=last))
    if output.status is None:
        return HostStatus(host, True, output.error or tr("its lab can't be queried ({why})", why=tr("no answer")))
    return HostStatus(host, True, status=output.status, progress=output.progress)


def without_answer(host: TraineeHost, error: BaseException) -> HostStatus:
    """Interpret an exception that ``HostConnections.run`` returned for a machine.

    Returns:
        A status whose ``problem`` gives the reason.
    """
    if isinstance(error, CommandTimedOut):
        return HostStatus(host, True, tr("its lab did not answer within {seconds} s", seconds=COMMAND_TIMEOUT_SECONDS))
    if isinstance(error, Failure):
        return HostStatus(host, True, tr("its lab can't be queried ({why})", why=error.reason))
    if isinstance(error, EOFError) or str(error).startswith(HUNG):
        message = tr("it accepts connections and does not answer")
    else:
        message = str(getattr(error, "strerror", None) or error) or type(error).__name__
    return HostStatus(host, False, why_unreachable(host, message))
