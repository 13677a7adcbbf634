"""Builds SSH command lines that a node's login shell and its start-up files can't affect.

sshd runs no command itself: it passes it to the user's login shell. That may be any shell, and it first reads files
such as ``~/.bashrc``, which may print a greeting, set the window title, change the directory, or define functions,
options and variables. So the command is quoted in a way that all shells read alike (``for_any_shell``). It starts a
bash that inherits no functions or options, and that bash prints a mark first. Output before the mark is not the
command's.
"""

from __future__ import annotations

import base64
import math
import re
import secrets
import shlex
from collections.abc import Mapping
from dataclasses import dataclass

from labhelpers.common.waiting import timeout_factor

BASH = "/bin/bash --norc -p"
"""A bash that reads no ``~/.bashrc``, as it otherwise does under sshd, and takes no functions, options or start-up
files from the environment (https://www.gnu.org/software/bash/manual/html_node/The-Set-Builtin.html, "-p")."""

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

NEEDS_ESCAPE = re.compile(rb"[^ -~]|['\\!]")
"""The bytes that some shells treat specially between single quotes: a line feed in csh, a backslash in fish."""


@dataclass(frozen=True, slots=True)
class RemoteCommand:
    """A command that is ready to be sent over SSH.

    Attributes:
        line: The command line for the login shell.
        sent: The text to write to the connection's standard input.
        mark: The text after which the command's own output begins.
    """

    line: str
    sent: str
    mark: str


def new_mark() -> str:
    """Return a random mark of 16 hexadecimal digits, to separate a command's output from the login's."""
    return secrets.token_hex(8)


def for_any_shell(script: str, mark: str = "") -> str:
    """Wrap a bash script in a command line that any login shell can run.

    Args:
        mark: If given, it is printed on both stdout and stderr before the script runs.

    Returns:
        One line of ASCII.
    """
    # In two halves, because a shell may print the line itself (`set -x`).
    halves = f"{mark[:8]} {mark[8:]}"
    begin = f"printf %s%s {halves}; printf %s%s {halves} >&2; " if mark else ""
    escaped = NEEDS_ESCAPE.sub(lambda byte: b"\\x%02x" % byte[0][0], script.encode(errors="surrogatepass")).decode()
    return f"exec {BASH} -c '{begin}printf -v script %b \"$1\"; eval \"$script\"' bash '{escaped}'"


def behind(mark: str, text: str) -> str:
    """Remove the login's output from a command's output.

    Args:
        text: The whole output of one stream.

    Returns:
        The text after the mark, or all of it if the login never reached the command.
    """
    return text.partition(mark)[2] if mark in text else text


def remote_command(
    script: str, *, user: str | None, login: bool, timeout: float, input: str | None, env: Mapping[str, str]
) -> RemoteCommand:
    """Build the SSH command that runs a bash script on a node.

    Without a terminal, sshd leaves a command running when its connection ends. So a watcher reads the connection's
    standard input, and ends the command when that closes.

    Args:
        user: The user to run it as; None for root.
        login: Whether to use the environment of that user's login, instead of a fixed, minimal one. That one has
            ``TIME_FACTOR``, the whole number by which our scripts multiply their own limits.
        timeout: Seconds after which the node ends the script.
        input: The text for the script's standard input, or None for none.
        env: Variables to export. They are sent through the connection's standard input, because ``ps`` shows command
            lines to everybody.

    Returns:
        The command line, the text to send, and the mark.
    """
    mark, user = new_mark(), user or "root"
    setup = 'eval "$(cat <&4)"; exec 4<&-; ' if env else ""  # by a descriptor that a login leaves open
    if not login:
        name, factor = shlex.quote(user), f"TIME_FACTOR={math.ceil(timeout_factor())}"
        setup = f"export PATH={PATH} HOME=~ USER={name} LOGNAME={name} LC_ALL=C.UTF-8 {factor}; {setup}"
    command = _bounded(script, setup, timeout)
    another_login = login and user != "root"
    job = _after_a_login(command, user, mark) if login else _in_clean_environment(command, user)
    stdin = "/dev/null" if input is None else f"<(base64 -d <<< {base64.b64encode(input.encode()).decode()})"
    read_env, env_redirection = ("IFS= read -ru3 env || exit; ", ' 4< <(base64 -d <<< "$env")') if env else ("", "")
    wrapper = (
        f"exec 3<&0; {read_env}{job} < {stdin}{env_redirection} & job=$!; "
        "{ read -ru3; kill $job; } >/dev/null 2>&1 & watcher=$!; "
        "wait $job; status=$?; kill $watcher; exit $status"
    )
    return RemoteCommand(for_any_shell(wrapper, "" if another_login else mark), exports(env), mark)


def _in_clean_environment(command: str, user: str) -> str:
    """Wrap a command so that it runs in an empty environment and a fixed directory, whatever root's shell has set."""
    change = "" if user == "root" else f"/usr/sbin/runuser -u {shlex.quote(user)} -- "
    return f"{{ cd /; umask 022; exec -c {change}{command}; }}"


def _after_a_login(command: str, user: str, mark: str) -> str:
    """Wrap a command so that it runs after the user's login, which prints the mark. Root is already logged in."""
    if user == "root":
        return command
    # Not `sudo -i`: it escapes each newline of the script, which the login shell then takes for a continued line.
    return shlex.join(["/usr/sbin/runuser", "-l", "-c", for_any_shell(f"exec {command}", mark), "--", user])


def _bounded(script: str, setup: str, timeout: float) -> str:
    """Return the script under ``timeout``, to run inside the login: an outer limit would not end its session."""
    command = f"{BASH} -c {shlex.quote(script)} bash"
    if setup:  # in a shell of its own, because bash's errors quote and number the lines of the script
        launcher = setup + 'exec "$@"'
        command = f"{BASH} -c {shlex.quote(launcher)} bash {command}"
    return f"/usr/bin/timeout -k 2 {timeout:g} {command}"


def exports(env: Mapping[str, str]) -> str:
    """Encode environment variables for a command's standard input.

    Args:
        env: The values, by variable name.

    Returns:
        One line with ``export`` statements in base64; empty if there are no variables.
    """
    script = "".join(f"export {name}={shlex.quote(value)}\n" for name, value in env.items())
    return base64.b64encode(script.encode(errors="surrogatepass")).decode() + "\n" if env else ""
