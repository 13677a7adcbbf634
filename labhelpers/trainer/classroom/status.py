"""The state of every machine of a class: its lab, and what its trainee has done.

A trainer looks at this all day, so it has to come within seconds. Ansible can't do that: for a hundred machines it
needs 5 s of this machine's processor at each look. Fabric, with its connections kept open, needs half a second. So this
is the one thing that does not go through a playbook. (``BENCHMARKS.md``, "A whole class at a glance")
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
from labhelpers.lab.nodes.remote_command import behind, for_any_shell, new_mark
from labhelpers.trainer.classroom.ansible import no_course, why_unreachable
from labhelpers.trainer.classroom.inventory import SSH_PORT, TraineeHost

if TYPE_CHECKING:
    from fabric import Connection, Group
    from paramiko import HostKeys

CONNECT_SECONDS = 3
"""Within which a machine has to accept the connection. All wait for one that is switched off, so this is short."""

HANDSHAKE_SECONDS = 8
"""Within which its sshd has to answer, at each step of a login."""

ANSWER_SECONDS = 15
"""Within which its lab has to answer. One under load may take several seconds."""

HUNG = ("No existing session", "Error reading SSH protocol banner", "Timeout opening channel")
"""How paramiko's exceptions begin where a machine accepts connections and then says nothing."""

MOST_CHARACTERS = 1_000_000
"""So long may an answer be. A trainee's documents have some thousand."""

NO_COURSE = 77
"""The exit status of :data:`LOOK` where the course is not installed."""

LOOK = f"""
course=.venv/bin/workshop
cd ~/patroni-workshop 2>/dev/null && [ -x $course ] || exit {NO_COURSE}
export PATH="$PATH:/usr/sbin:/sbin"
exec 3< <(progress=$($course progress --json) || progress=null; printf %s "$progress")
status=$($course status --json) || {{ printf %s "$status"; exit 1; }}
printf '{{"status": %s, "progress": %s}}' "$status" "$(cat <&3)"
"""
"""Asks for both documents at once. Not by ``./workshop``, which would begin to install what is missing."""


@dataclass(frozen=True, slots=True)
class HostStatus:
    """A seat's state.

    ``status`` is the document of ``workshop status --json`` there, ``progress`` that of ``workshop progress --json``
    (None: there is no lab). Without ``status``, ``problem`` says why, in one sentence; otherwise it is empty.
    """

    seat: TraineeHost
    reachable: bool
    problem: str = ""
    status: dict[str, Any] | None = None
    progress: dict[str, Any] | None = None


class _Said(msgspec.Struct, frozen=True):
    """What :data:`LOOK` prints: both documents, or why there is none."""

    status: dict[str, Any] | None = None
    progress: dict[str, Any] | None = None
    error: str = ""


class Lookout:
    """Connections to the seats, which stay open from one look to the next."""

    def __init__(self, seats: Collection[TraineeHost]) -> None:
        from fabric import ThreadingGroup

        # Each answer says what went wrong; paramiko's log would repeat it on the terminal.
        logging.getLogger("paramiko").setLevel(logging.CRITICAL)
        known = _known_hosts()
        self._seats = {_connection(seat, known): seat for seat in seats}
        self._group = ThreadingGroup.from_connections(self._seats)

    def look(self) -> list[HostStatus]:
        """The present state of each seat, in their order."""
        return [host_status(seat, result) for seat, result in self.ask(LOOK).items()]

    def ask(self, script: str) -> dict[TraineeHost, Any]:
        """Run a bash script on each seat; returns Fabric's results, or the exceptions in their place.

        A seat whose connection broke is asked once more.
        """
        from fabric import ThreadingGroup
        from paramiko import SSHException

        results = _ask(self._group, script)
        broken = [each for each, result in results.items() if isinstance(result, SSHException | EOFError)]
        results.update(_ask(ThreadingGroup.from_connections(broken), script))
        return {seat: results[connection] for connection, seat in self._seats.items()}

    def close(self) -> None:
        self._group.close()


class Limit(StreamWatcher):
    """Ends a command whose output is longer than :data:`MOST_CHARACTERS`, with a ``Failure``."""

    def submit(self, stream: str) -> tuple[()]:
        if len(stream) > MOST_CHARACTERS:
            raise WatcherError(tr("its answer has no end"))
        return ()


def _ask(group: Group, script: str) -> dict[Connection, Any]:
    from fabric.exceptions import GroupException

    mark = new_mark()
    command = for_any_shell(f"export WORKSHOP_LANGUAGE={language()}; {script}", mark)
    try:
        results = group.run(command, hide=True, warn=True, in_stream=False, timeout=ANSWER_SECONDS, watchers=[Limit()])
    except GroupException as partly:
        results = partly.result
        for connection in results.failed:
            connection.close()  # the next look opens another one
    for result in results.values():
        if isinstance(result, Result):
            result.stdout, result.stderr = behind(mark, result.stdout), behind(mark, result.stderr)
    return dict(results)


def _known_hosts() -> HostKeys:
    """The person's known hosts. Paramiko's own reader gives up at a line that it can't read, such as one with
    ``@cert-authority``; here only that line is left out."""
    from paramiko import HostKeys, SSHException
    from paramiko.hostkeys import HostKeyEntry, InvalidHostKey

    known, file = HostKeys(), Path.home() / ".ssh" / "known_hosts"
    for line in file.read_text(encoding="utf-8", errors="replace").splitlines() if file.exists() else ():
        with suppress_and_log(InvalidHostKey, SSHException, ValueError):
            entry = HostKeyEntry.from_line(line.strip())
            for name in entry.hostnames if entry else ():
                known.add(name, entry.key.get_name(), entry.key)
    return known


def _connection(seat: TraineeHost, known: HostKeys) -> Connection:
    """As ``ssh`` would connect: with the person's own SSH configuration, agent and known hosts."""
    from fabric import Connection

    connection = Connection(
        seat.address, user=seat.user, port=None if seat.port == SSH_PORT else seat.port,
        connect_timeout=CONNECT_SECONDS,
        connect_kwargs={
            **({"key_filename": seat.key} if seat.key else {}),
            **dict.fromkeys(("banner_timeout", "auth_timeout", "channel_timeout"), HANDSHAKE_SECONDS),
        },
    )  # fmt: skip
    # The configuration may name another host and port, and known_hosts has those.
    name = connection.host if connection.port == SSH_PORT else f"[{connection.host}]:{connection.port}"
    for kind, key in (known.lookup(name) or {}).items():
        connection.client.get_host_keys().add(name, kind, key)
    return connection


def host_status(seat: TraineeHost, result: Any) -> HostStatus:
    """What the answer to :data:`LOOK` means. ``result``: Fabric's, or the exception in its place."""
    if isinstance(result, BaseException):
        return without_answer(seat, result)
    if result.exited == NO_COURSE:
        return HostStatus(seat, True, no_course(seat))
    try:
        said = msgspec.json.decode(result.stdout, type=_Said)
    except (ValueError, RecursionError):
        last = (result.stderr.strip().splitlines() or [tr("no answer")])[-1]
        return HostStatus(seat, True, tr("its lab can't be asked ({why})", why=last))
    if said.status is None:
        return HostStatus(seat, True, said.error or tr("its lab can't be asked ({why})", why=tr("no answer")))
    return HostStatus(seat, True, status=said.status, progress=said.progress)


def without_answer(seat: TraineeHost, error: BaseException) -> HostStatus:
    """What an exception that :meth:`Lookout.ask` returns says about the seat."""
    if isinstance(error, CommandTimedOut):
        return HostStatus(seat, True, tr("its lab did not answer within {seconds} s", seconds=ANSWER_SECONDS))
    if isinstance(error, Failure):
        return HostStatus(seat, True, tr("its lab can't be asked ({why})", why=error.reason))
    if isinstance(error, EOFError) or str(error).startswith(HUNG):
        words = tr("it accepts connections and does not answer")
    else:
        words = str(getattr(error, "strerror", None) or error) or type(error).__name__
    return HostStatus(seat, False, why_unreachable(seat, words))
