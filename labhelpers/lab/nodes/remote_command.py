"""Writes a command for a node so that nothing of the node's shells gets into it or into its output.

sshd runs no command itself: it hands it to the user's login shell. That may be any shell, and it first reads files such
as ``~/.bashrc``, which may greet, name the window, change the directory, or define functions, options and variables.
So the command is written as every shell reads it (:func:`for_any_shell`). It starts a bash that takes over no functions
and options, and that bash prints a mark first. What comes before the mark is not the command's.
"""

from __future__ import annotations

import base64
import re
import secrets
import shlex
from collections.abc import Mapping
from dataclasses import dataclass

BASH = "/bin/bash --norc -p"
"""It reads no ``~/.bashrc``, as it otherwise does below sshd, and takes no functions, options and start files from the
environment (https://www.gnu.org/software/bash/manual/html_node/The-Set-Builtin.html, "-p")."""

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

NOT_AS_IT_IS = re.compile(rb"[^ -~]|['\\!]")
"""The bytes that shells read differently between single quotes, such as csh a line feed and fish a backslash."""


@dataclass(frozen=True, slots=True)
class RemoteCommand:
    """``line`` is for the login shell and ``sent`` for the standard input; the output begins after ``mark``."""

    line: str
    sent: str
    mark: str


def new_mark() -> str:
    return secrets.token_hex(8)


def for_any_shell(script: str, mark: str = "") -> str:
    """A line by which any login shell runs a bash script. With ``mark``, both its streams begin with that."""
    # In two halves, because a shell may print the line itself (`set -x`).
    halves = f"{mark[:8]} {mark[8:]}"
    begin = f"printf %s%s {halves}; printf %s%s {halves} >&2; " if mark else ""
    written = NOT_AS_IT_IS.sub(lambda byte: b"\\x%02x" % byte[0][0], script.encode(errors="surrogatepass")).decode()
    return f"exec {BASH} -c '{begin}printf -v script %b \"$1\"; eval \"$script\"' bash '{written}'"


def behind(mark: str, text: str) -> str:
    """What comes after the mark; all of the text, if that login never came to the command."""
    return text.partition(mark)[2] if mark in text else text


def remote_command(
    script: str, *, user: str | None, login: bool, timeout: float, input: str | None, env: Mapping[str, str]
) -> RemoteCommand:
    """Run the bash script as ``user`` (root, if None) for at most ``timeout`` seconds, and type ``input`` to it.

    With ``login``, it has the environment that the user has after a login, otherwise one that nobody has changed.
    ``env`` is sent through the standard input, because ``ps`` shows command lines to everybody.

    Without a terminal sshd leaves a command running when its connection ends, so a watcher reads the connection's own
    input and ends the command when that closes.
    """
    mark, user = new_mark(), user or "root"
    if env:  # by a descriptor that a login leaves open
        script = f'eval "$(cat <&4)"; exec 4<&-; {script}'
    another_login = login and user != "root"
    job = _after_a_login(script, user, timeout, mark) if login else _unchanged(script, user, timeout)
    typed = "/dev/null" if input is None else f"<(base64 -d <<< {base64.b64encode(input.encode()).decode()})"
    take, given = ("IFS= read -ru3 env || exit; ", ' 4< <(base64 -d <<< "$env")') if env else ("", "")
    whole = (
        f"exec 3<&0; {take}{job} < {typed}{given} & job=$!; "
        "{ read -ru3; kill $job; } >/dev/null 2>&1 & watcher=$!; "
        "wait $job; status=$?; kill $watcher; exit $status"
    )
    return RemoteCommand(for_any_shell(whole, "" if another_login else mark), exports(env), mark)


def _unchanged(script: str, user: str, timeout: float) -> str:
    """The command in the same environment and directory, whatever root's shell has set."""
    name = shlex.quote(user)
    change = "" if user == "root" else f"/usr/sbin/runuser -u {name} -- "
    script = f"export PATH={PATH} HOME=~ USER={name} LOGNAME={name} LC_ALL=C.UTF-8; {script}"
    return f"{{ cd /; umask 022; exec -c {change}{_bounded(script, timeout)}; }}"


def _after_a_login(script: str, user: str, timeout: float, mark: str) -> str:
    """The command as that user would type it. Root is already logged in; another user's login prints the mark."""
    if user == "root":
        return _bounded(script, timeout)
    # Not `sudo -i`: it escapes each newline of the script, which the login shell then takes for a continued line.
    line = for_any_shell(f"exec {_bounded(script, timeout)}", mark)
    return shlex.join(["/usr/sbin/runuser", "-l", "-c", line, "--", user])


def _bounded(script: str, timeout: float) -> str:
    """The script with its time limit. It is inside a login, which is a session of its own that an outer limit would not
    end."""
    return f"/usr/bin/timeout -k 2 {timeout:g} {BASH} -c {shlex.quote(script)} bash"


def exports(env: Mapping[str, str]) -> str:
    """The variables as one line for the command's standard input; empty without any."""
    script = "".join(f"export {name}={shlex.quote(value)}\n" for name, value in env.items())
    return base64.b64encode(script.encode(errors="surrogatepass")).decode() + "\n" if env else ""
