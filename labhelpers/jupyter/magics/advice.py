"""Recognises a command that was typed in the wrong kind of cell, and says in one sentence how to run it."""

from __future__ import annotations

import keyword
import re
import shutil
from collections.abc import Sequence

from labhelpers.common.i18n import tr
from labhelpers.common.output_buffer import CommandResult
from labhelpers.common.suggested_commands import command_hint

FIRST_LINES = {
    "%%host": r"(sudo\s+)?(lxc(-\w+)?|(\./)?workshop|ssh|scp)",
    "%%on pg-1 --user postgres": r"patronictl|psql|pgbackrest|pg_[a-z]+",
    "%%on e1": r"etcdctl|etcdutl",
    "%%on pg-1": (
        r"sudo|su|systemctl|journalctl|curl|apt|dpkg|grep|tail|ps|ss|ip|nft|ping|kill|hostname|uname|getent|echo|sed"
        r"|jq|df|du|vim?|nano|patroni|rm|rmdir|ls|ll|cat|cd|cp|mv|mkdir|pwd|less|more|man|pip|export|source"
    ),
}
"""The first line that a cell needs, and a pattern for the commands that need it."""
_NODE_COMMAND = re.compile(r"\b(psql|patronictl|etcdctl|pgbackrest|systemctl|journalctl)\b")
SQL = re.compile(r"(select|show|insert|update|delete|create|alter|drop|grant|checkpoint|explain|vacuum)\b", re.I)


def first_line_advice(code: str) -> str | None:
    """Say which first line a cell needs, if its text begins with a known shell command or with SQL.

    Returns:
        A translated sentence, or None if the text may be Python.
    """
    lines = (line.strip() for line in code.splitlines())
    command = next((line for line in lines if line and not line.startswith(("#", "--"))), "").removeprefix("$ ")
    if re.match(r"\w+(\s*=|[.(\[])", command):  # a variable that happens to have a command's name
        return None
    if SQL.match(command):
        return tr("This is a Python cell. To run SQL, make %%sql leader its first line, or %%sql and a node's name.")
    first_line = next((line for line, names in FIRST_LINES.items() if re.match(rf"({names})(?!\w)", command)), None)
    if first_line is None and not _is_other_command(command):
        return None
    return tr(
        "This is a Python cell. To run a shell command, add a first line such as: {first_line}",
        first_line=first_line or "%%on pg-1",
    )


def _is_other_command(line: str) -> bool:
    """Return whether a line is a shell's loop or condition, or calls a program of this machine with arguments."""
    if re.search(r"; *(do|then)\b", line):
        return True
    call = re.match(r"([a-z][\w.-]*) +(?:[\w'\"$~]|[-/+.]+\w)", line)
    return call is not None and not keyword.iskeyword(call[1]) and shutil.which(call[1]) is not None


def host_advice(result: CommandResult) -> str | None:
    """Explain the failure of a script on this machine that has a node's command; None if it has none."""
    if result.failed and _NODE_COMMAND.search(result.command) and "ssh " not in result.command:
        command = f"{command_hint('ssh')} {tr('NODE')} '{tr('COMMAND')}'"
        return tr("This cell runs on the host. To run a command on a node, write: {command}", command=command)
    return None


def output_advice(
    results: Sequence[CommandResult], *, user: str | None, has_answers: bool, timeout: float, etcd: Sequence[str]
) -> str | None:
    """Explain the output of a script that needs another user or node, a terminal or more time.

    Args:
        user: The user who ran the script; None for root.
        has_answers: True if the cell supplied answers to prompts.
        timeout: The seconds that the script was allowed.

    Returns:
        A translated sentence, or None if the output shows none of these mistakes.
    """
    errors = "\n".join(result.stderr for result in results)
    output = "\n".join(result.stdout for result in results) + errors
    is_root = user in (None, "root")
    has_failed = any(result.failed for result in results)
    if is_root and re.search(r"No cluster names were provided|Can not find suitable configuration of distrib", output):
        return tr("patronictl has no configuration for root: add --user postgres to the first line of the cell.")
    if not is_root and has_failed and re.search(r"not in the sudoers file|sudo: a (password|terminal) is req", errors):
        return tr(
            "This cell runs as {user}, who may not use sudo: leave sudo out or, for a command that needs root, remove "
            "--user {user} from the first line.",
            user=user,
        )
    if has_failed and "etcdctl: command not found" in errors and not any(result.node in etcd for result in results):
        return tr("etcdctl is only on the etcd members: make %%on {node} the first line of the cell.", node=etcd[0])
    if has_failed and not has_answers and (advice := _prompt_advice(output, errors)):
        return advice
    if any(result.exited is None and result.seconds >= timeout and "psql" in result.command for result in results):
        return tr(
            "The cell reached its time limit. A statement that psql had sent may still run and commit: look for it in "
            "pg_stat_activity before you run the cell again, with a longer --timeout."
        )
    if has_failed and "Editor exited with return code" in errors:
        return tr(
            "A cell cannot open an editor: run the command in a terminal, or give the change as an option, as in: "
            "patronictl edit-config --force -s NAME=VALUE"
        )
    return None


def _prompt_advice(output: str, errors: str) -> str | None:
    """Explain the failure of a command that asked a question; None if it asked none."""
    if re.search(r"Aborted!$", errors, re.M):
        if "Please confirm the cluster name to remove" in output:  # patronictl remove has no --force
            return tr("The command asked a question, and a cell cannot answer it: run the command in a terminal.")
        return tr(
            "The command asked a question, and a cell cannot answer it: run the command in a terminal, or give the "
            "answers as options and add --force. Its --help lists the options."
        )
    if re.search(r"\[Y/n\] Abort\.$", output, re.M):
        return tr("apt asked for a confirmation, and a cell cannot give it: add -y to the command.")
    return None
