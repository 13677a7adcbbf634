"""Runs commands on nodes over SSH, in parallel, as they would be typed there.

Each node has one connection, which stays open because opening one costs as much as ten commands. The kernel accepts
connections for a frozen node that never answers, so every step has its own time limit.

A command is a script, which the node's bash gets as an argument (``bash -c SCRIPT``), with ``timeout`` around it. So
the script is visible in the node's process list, and so is its ``input``, in base64. Only ``env`` is sent through the
connection's standard input (``remote_command``).
"""

from __future__ import annotations

import base64
import difflib
import logging
import shlex
import socket
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from typing import TYPE_CHECKING, Any, TypedDict, Unpack

from labhelpers.common.environment import fabric_config
from labhelpers.common.errors import CommandFailedError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.output_buffer import CommandResult, OutputStream, decoded
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint
from labhelpers.common.waiting import Deadline, at_most, bounded, extended
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.host import bridge_is_up
from labhelpers.lab.nodes.network import why_misrouted
from labhelpers.lab.nodes.ssh_command import RemoteCommand, remote_command
from labhelpers.lab.nodes.topology import NodeSpec, Topology

if TYPE_CHECKING:
    from fabric import Connection
    from invoke.runners import Promise
    from invoke.runners import Result as InvokeResult

CONNECT_TIMEOUT = 5.0
"""Seconds for a node to answer the TCP connection, the SSH banner and the key exchange, each."""

GRACE = 3.0
"""Seconds that a node gets, to report that the remote ``timeout`` has ended a command."""

TIMED_OUT = 124
"""The exit status of coreutils' timeout (https://man7.org/linux/man-pages/man1/timeout.1.html)."""

INPUT_SLEEP = 0.001
"""Seconds between two polls of a command's streams: Fabric's default of 10 ms is most of a short command's time."""

LONGEST_PAUSE = 0.03
"""Seconds between two polls of a command that has been running for a while."""

OnLine = Callable[[str, str, str], None]
"""Called with the node, a line, and ``stdout`` or ``stderr``, from the thread of that node."""

logger = logging.getLogger(__name__)


class RunOptions(TypedDict, total=False):
    """The options of a command, as ``Node.try_run`` describes them."""

    user: str | None
    login: bool
    timeout: float
    input: str | None
    env: Mapping[str, str] | None
    on_line: OnLine | None


class Node:
    """One node of a running lab, on which commands are run over SSH.

    Example::

        lab.nodes["pg-1"].run("hostname").stdout

    Args:
        spec: The node's name, role and address.
        topology: The lab's topology.
        containers: The lab's containers, whose state explains why a node does not answer.
    """

    def __init__(self, spec: NodeSpec, topology: Topology, containers: Containers) -> None:
        self.spec = spec
        self.name = spec.name
        self._topology = topology
        self._containers = containers
        self._connection: Connection | None = None
        self._lock = threading.Lock()

    def run(self, command: str, **options: Unpack[RunOptions]) -> CommandResult:
        """Run a bash script on the node, like ``try_run``, and raise if it fails.

        Args:
            command: The script.
            **options: ``user``, ``login``, ``timeout``, ``input``, ``env`` and ``on_line``, as for ``Node.try_run``.

        Returns:
            The result of the successful script.

        Raises:
            CommandFailedError: The script failed or timed out, or the node can't be reached.
            UsageError: ``timeout`` is not finite, or a name in ``env`` is not valid.
        """
        result = self.try_run(command, **options)
        if result.failed:
            raise CommandFailedError([result])
        return result

    def try_run(
        self,
        command: str,
        *,
        user: str | None = None,
        login: bool = False,
        timeout: float = 60,
        input: str | None = None,
        env: Mapping[str, str] | None = None,
        on_line: OnLine | None = None,
    ) -> CommandResult:
        """Run a bash script on the node, and report any failure in the result.

        Nothing that the node's login shell prints gets into the output. Nothing that it sets gets into the environment
        either, except with ``login``.

        Args:
            command: The script.
            user: The user to run it as; by default root.
            login: Whether to use the environment of that user's login, as for a command that a person types.
            timeout: Seconds that the script may take, which ``WORKSHOP_SLOWNESS`` multiplies.
            input: The text for its standard input.
            env: Variables to export, which appear in no command line.
            on_line: Called for each line of output as it arrives.

        Returns:
            The exit status and the output, or the reason why there is none, such as a stopped or frozen node.

        Raises:
            UsageError: ``timeout`` is not finite, or a name in ``env`` is not valid.
        """
        longest = at_most(bounded(timeout))
        for variable in env or {}:
            if not variable.isidentifier():
                raise UsageError(
                    tr(
                        "{variable!r} is not a valid variable name. Use letters, digits and underscores.",
                        variable=variable,
                    )
                )
        started = time.monotonic()
        remote = remote_command(command, user=user, login=login, timeout=longest, input=input, env=env or {})
        stdout, stderr = (self._stream(name, on_line, remote.mark) for name in ("stdout", "stderr"))

        def result(exited: int | None, error: str | None = None) -> CommandResult:
            seconds = time.monotonic() - started
            logger.debug("command on %s, %.2f s: %s", self.name, seconds, error or f"exit status {exited}")
            return CommandResult(self.name, command, exited, stdout.text, stderr.text, seconds, error)

        if problem := self._problem_before():
            return result(None, problem)
        with self._lock:
            try:
                outcome = self._execute(remote, timeout, (stdout, stderr))
            except Exception as error:
                self.close()
                return result(None, self._explain(error, round(time.monotonic() - started)))
            except BaseException:  # on an interrupt, closing the channel ends the remote command
                self.close()
                raise
        if outcome.exited == TIMED_OUT and time.monotonic() - started >= longest:
            return result(None, tr("the command did not finish within {timeout:g} s and was stopped", timeout=longest))
        if not stdout.has_begun:
            login_output = (stderr.before + stdout.before).strip()
            reason = login_output or tr("its shell ended, perhaps in ~/.bashrc or ~/.profile")
            return result(None, tr("the login failed: {said}", said=reason.splitlines()[-1]))
        return result(outcome.exited)

    def read(self, path: str, *, timeout: float = 20) -> str:
        """Read a text file on the node, as root.

        Args:
            path: The file's path on the node.
            timeout: Seconds that the command may take.

        Returns:
            The file's content.

        Raises:
            CommandFailedError: The file can't be read, or the node can't be reached.
        """
        return self.run(f"cat -- {shlex.quote(path)}", timeout=timeout).stdout

    def write(self, path: str, text: str, *, owner: str = "root:root", mode: str = "644", timeout: float = 20) -> str:
        """Replace or create a text file on the node, atomically.

        Args:
            path: The file's path on the node.
            text: The new content.
            owner: The owner and group, as for ``chown``.
            mode: The permissions, as for ``chmod``.
            timeout: Seconds for each of the two commands that this runs.

        Returns:
            A unified diff of the content; empty if it is unchanged.

        Raises:
            CommandFailedError: A command failed. The old file then stays.
        """
        quoted, new = shlex.quote(path), shlex.quote(f"{path}.workshop-new")
        before = self.run(f"if [ -e {quoted} ]; then cat -- {quoted}; fi", timeout=timeout).stdout
        encoded = base64.b64encode(text.encode(errors="surrogatepass")).decode()
        self.run(
            f"set -e\nnew={new}\ntrap 'rm -f -- \"$new\"' EXIT\n"
            f'base64 -d <<< {encoded} >"$new"\nchown -- {shlex.quote(owner)} "$new"\n'
            f'chmod -- {shlex.quote(mode)} "$new"\nmv -T -- "$new" {quoted}',
            timeout=timeout,
        )
        labels = f"{path} " + tr("(before)"), f"{path} " + tr("(now)")
        old_lines, new_lines = before.splitlines(keepends=True), text.splitlines(keepends=True)
        return "".join(difflib.unified_diff(old_lines, new_lines, *labels, n=1))

    def _problem_before(self) -> str | None:
        """Return the reason why nothing should be sent to the node, or None if there is none."""
        if not bridge_is_up(self._topology):
            return tr("the lab's network is down; bring it back: {up}", up=command_hint("up", self._topology.lab))
        state = self._containers.state(self.name)
        if state in ("stopped", "absent"):
            heal = command_hint("heal", self._topology.lab)
            return tr("the node is {state}; bring it back: {heal}", state=state, heal=heal)
        return why_misrouted(self._topology)

    def _explain(self, error: Exception, waited_seconds: float) -> str:
        if self._containers.state(self.name) == "frozen":
            heal = command_hint("heal", self._topology.lab)
            return tr("the node is frozen and did not answer; thaw it: {heal}", heal=heal)
        if isinstance(error, TimeoutError):
            return tr("no answer within {timeout:g} s", timeout=waited_seconds)
        return tr("SSH failed ({error})", error=error)

    def _connect(self) -> Connection:
        import paramiko

        # The result has every error already; paramiko's log would appear in a cell.
        logging.getLogger("paramiko").setLevel(logging.CRITICAL)
        if self._connection is not None and self._connection.is_connected:
            return self._connection
        paths = LabPaths(self._topology.lab)
        login = {"key_filename": str(paths.private_key), "look_for_keys": False, "allow_agent": False}
        limit_seconds = extended(CONNECT_TIMEOUT)
        timeouts = dict.fromkeys(("banner_timeout", "auth_timeout", "channel_timeout"), limit_seconds)
        connection = _connection_class()(
            self.spec.address,
            user="root",
            connect_timeout=limit_seconds,
            config=_fabric_config(),
            connect_kwargs={**login, **timeouts},
        )
        client = connection.client
        client.load_host_keys(str(paths.known_hosts))
        client.set_missing_host_key_policy(paramiko.RejectPolicy())
        connection.open()
        transport = client.get_transport()
        assert transport is not None
        # paramiko sends many small packets: with Nagle's algorithm each command waits 40 ms for an acknowledgement.
        transport.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._connection = connection
        return connection

    def _stream(self, name: str, on_line: OnLine | None, mark: str) -> OutputStream:
        return OutputStream(None if on_line is None else lambda line: on_line(self.name, line, name), after=mark)

    def _execute(
        self, remote: RemoteCommand, timeout: float, streams: tuple[OutputStream, OutputStream]
    ) -> InvokeResult:
        """Return the result of one command line. The timeout is enforced here too, because a hung node ignores it."""
        connection = self._connect()
        try:
            promise = _start(connection, remote, *streams)
        except _NothingSentError as refused:
            if connection.is_connected and not isinstance(refused.__cause__, OSError | EOFError):
                raise  # the node itself is silent
            # The open connection was to a node that has restarted since.
            self.close()
            connection = self._connect()
            promise = _start(connection, remote, *streams)
        runner = promise.runner
        deadline = Deadline(timeout + GRACE)
        pause = INPUT_SLEEP
        try:
            if remote.sent:
                runner.write_proc_stdin(remote.sent)
            while not runner.process_is_finished and not runner.has_dead_threads:
                if deadline.has_passed():
                    connection.close()
                    raise TimeoutError
                time.sleep(pause)
                pause = min(pause * 1.2, LONGEST_PAUSE)
            return promise.join()
        finally:
            for stream in streams:
                stream.end()

    def close(self) -> None:
        """Close the SSH connection, which ends a running command. The next command opens a new connection."""
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()


class Nodes(Mapping[str, Node]):
    """The nodes of a lab by name, with methods that run a command on several at once.

    Args:
        topology: The lab's topology.
        containers: The lab's containers, whose state explains why a node does not answer.
    """

    def __init__(self, topology: Topology, containers: Containers) -> None:
        self._topology = topology
        self._nodes = {spec.name: Node(spec, topology, containers) for spec in topology.nodes}

    def __getitem__(self, name: str) -> Node:
        return self._nodes[self._topology.node(name).name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._nodes)

    def __len__(self) -> int:
        return len(self._nodes)

    def run(self, names: Iterable[str], command: str, **options: Unpack[RunOptions]) -> list[CommandResult]:
        """Run a bash script on several nodes in parallel, like ``try_run``, and raise if it fails on any.

        Args:
            names: Nodes, or groups such as ``postgres`` and ``all``.
            command: The script.
            **options: ``user``, ``login``, ``timeout``, ``input``, ``env`` and ``on_line``, as for ``Node.try_run``.

        Returns:
            One result for each node, in node order.

        Raises:
            CommandFailedError: The script failed on at least one node. The error has the results of all.
            UnknownNodeError: A name is unknown.
            UsageError: ``timeout`` is not finite, or a name in ``env`` is not valid.
        """
        results = self.try_run(names, command, **options)
        if any(result.failed for result in results):
            raise CommandFailedError(results)
        return results

    def try_run(self, names: Iterable[str], command: str, **options: Unpack[RunOptions]) -> list[CommandResult]:
        """Run a bash script on several nodes in parallel, and report any failure in the results.

        The timeout applies to each node separately: an unreachable node delays no other.

        Args:
            names: Nodes, or groups such as ``postgres`` and ``all``.
            command: The script.
            **options: ``user``, ``login``, ``timeout``, ``input``, ``env`` and ``on_line``, as for ``Node.try_run``.

        Returns:
            One result for each node, in node order.

        Raises:
            UnknownNodeError: A name is unknown.
            UsageError: ``timeout`` is not finite, or a name in ``env`` is not valid.
        """
        targets = self._topology.expand(names)
        if not targets:
            return []

        def on_node(name: str) -> CommandResult:
            return self._nodes[name].try_run(command, **options)

        if len(targets) == 1:
            return [on_node(targets[0])]
        pool = ThreadPoolExecutor(max_workers=len(targets), thread_name_prefix="node")
        try:
            return list(pool.map(on_node, targets))
        except BaseException:
            # An interrupt reaches only the waiting thread. Closing the connections ends the other nodes' commands.
            for name in targets:
                self._nodes[name].close()
            raise
        finally:
            pool.shutdown(wait=False, cancel_futures=True)

    def close(self) -> None:
        """Close the SSH connections to all nodes."""
        for node in self._nodes.values():
            node.close()


def _start(connection: Connection, remote: RemoteCommand, stdout: OutputStream, stderr: OutputStream) -> Promise:
    streams = {"in_stream": False, "out_stream": stdout, "err_stream": stderr, "encoding": "utf-8"}
    return connection.run(remote.line, hide=True, warn=True, asynchronous=True, timeout=None, **streams)


class _NothingSentError(Exception):
    """The session for a command could not be opened, so the command has not reached the node."""


@cache
def _connection_class() -> type[Connection]:
    from fabric import Connection

    class KeptConnection(Connection):
        def create_session(self) -> Any:
            try:
                return super().create_session()
            except Exception as error:
                raise _NothingSentError(str(error)) from error

    return KeptConnection


def _fabric_config() -> Any:
    from fabric.runners import Remote

    class QuickRemote(Remote):
        input_sleep = INPUT_SLEEP

        def read_proc_output(self, reader: Callable[[int], bytes]) -> Iterator[str]:
            return decoded(reader)

        def respond(self, buffer_: list[str]) -> None:
            """Discard the text, which Invoke would join after each piece to answer prompts that are not used here."""
            buffer_.clear()

    return fabric_config(remote=QuickRemote)
