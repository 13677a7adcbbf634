"""Reads the line of a magic: options, nodes and variables.

IPython's ``magic_arguments`` describe the options, so ``%%on?`` explains them; but its splitting keeps quotes and
its errors are IPython's ``UsageError``, which nbval counts as passed. So the line is split here, and errors in it are
our own :class:`UsageError`.
"""

from __future__ import annotations

import argparse
import re
import shlex
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any

from IPython.core.error import UsageError as IPythonUsageError

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

CELL_MAGICS = ("on", "host", "file", "sql", "predict")
HOST = "host"
"""The name of this machine, for magics that accept it like a node."""
LONGEST_SECONDS = 86_400


def split(line: str) -> list[str]:
    """The words of a line, split as in a shell, except that a backslash has no special meaning.

    Raises :class:`UsageError` for an unclosed quote.

    >>> split(r'pg-1 --user postgres --input "pg-2\\n\\ny\\n"')
    ['pg-1', '--user', 'postgres', '--input', 'pg-2\\\\n\\\\ny\\\\n']
    """
    words = shlex.shlex(line, posix=True, punctuation_chars=False)
    words.whitespace_split = True
    words.commenters = ""
    words.escape = ""
    try:
        return list(words)
    except ValueError as error:
        raise UsageError(tr("The line has an unclosed quote: {line}", line=line)) from error


def parse(magic: Callable[..., Any], line: str) -> argparse.Namespace:
    """The arguments of ``magic`` in ``line``. Raises :class:`UsageError`."""
    parser: argparse.ArgumentParser = magic.parser  # type: ignore[attr-defined]
    name = magic.__name__
    name = ("%%" if name in CELL_MAGICS else "%") + name
    try:
        return parser.parse_intermixed_args(split(line))
    except (IPythonUsageError, SystemExit) as error:
        usage = " ".join(parser.format_usage().replace("::", "").split()).lstrip("%")
        usage = name + usage.removeprefix(magic.__name__)
        raise UsageError(
            tr("{name}: {error}. Usage: {usage}. More: {name}?", name=name, error=error, usage=usage)
        ) from error


def duration(text: str) -> float:
    """An option's value in seconds: a number from 0 to a day. An endless wait is not allowed."""
    try:
        value = float(text)
    except ValueError:
        value = -1.0
    if not 0 <= value <= LONGEST_SECONDS:
        raise argparse.ArgumentTypeError(
            tr(
                "{text!r} is not a number of seconds from 0 to {longest_seconds}",
                text=text,
                longest_seconds=LONGEST_SECONDS,
            )
        )
    return value


def split_command(line: str) -> tuple[str, str]:
    """The parts of the line before and after the ``--`` of ``%watch``. The command is kept as written.

    Raises :class:`UsageError` where there is no command.
    """
    before, dashes, command = f" {line.strip()} ".partition(" -- ")
    if not dashes or not command.strip():
        raise UsageError(
            tr("Write the command to watch after --, such as: %watch pg-2 --user postgres -- patronictl list")
        )
    return before.strip(), command.strip()


def answers_of(text: str) -> list[str]:
    r"""The lines that a person types: ``\n`` is the return key, which is added after the last answer if it is missing.

    >>> answers_of(r"pg-2\n\ny\n"), answers_of("y")
    (['pg-2', '', 'y'], ['y'])
    """
    typed = text.replace("\\n", "\n")
    return typed.removesuffix("\n").split("\n")


def interpolate(words: Iterable[str], names: Mapping[str, Any]) -> list[str]:
    """The words, with ``$name`` and ``{name}`` replaced by the notebook's variable of that name.

    A list becomes several words, so ``%%on $replicas`` works. Raises :class:`UsageError` if the notebook has no such
    variable, or it is neither a string nor a list.
    """
    out: list[str] = []
    for word in words:
        match = re.fullmatch(r"\$(\w+)|\{(\w+)\}", word)
        if not match:
            out.append(word)
            continue
        name = match[1] or match[2]
        if name not in names:
            raise UsageError(tr("There is no variable {name} in this notebook.", name=name))
        value = names[name]
        if isinstance(value, str):
            out.append(value)
        elif isinstance(value, Iterable):
            out.extend(str(item) for item in value)
        else:
            raise UsageError(
                tr("The variable {name} is {value!r}: neither a string nor a list of strings.", name=name, value=value)
            )
    return out


def nodes_of(lab: Lab, words: Iterable[str]) -> list[str]:
    """The nodes that ``words`` name, in node order: nodes, groups, and the present ``leader`` or ``replicas``.

    Raises :class:`UnknownNodeError`, and :class:`UsageError` if no node is named or there is no leader.
    """
    named: list[str] = []
    for word in words:
        if word == "leader":
            named.append(_leader(lab))
        elif word == "replicas":
            named.extend(lab.topology.replicas(_leader(lab)))
        else:
            named.append(word)
    if not named:
        raise UsageError(
            tr("Name at least one node: {names}, or etcd, postgres, backup, all.", names=", ".join(lab.topology.names))
        )
    return lab.topology.expand(named)


def _leader(lab: Lab) -> str:
    leader = lab.patroni.leader()
    if leader is None:
        raise UsageError(
            tr(
                "There is no leader just now, so 'leader' and 'replicas' name no node. See: %%on postgres, "
                "patronictl list"
            )
        )
    return leader
