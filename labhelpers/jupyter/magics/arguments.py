"""Reads the line of a magic: options, nodes and variables.

IPython's ``magic_arguments`` describe the options, so ``%%on?`` explains them; but its splitting keeps quotes and
its errors are IPython's ``UsageError``, which nbval counts as passed. So the line is split here, and errors in it are
our own ``UsageError``.
"""

from __future__ import annotations

import argparse
import inspect
import re
import shlex
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any

from IPython.core.error import UsageError as IPythonUsageError
from IPython.core.magic import no_var_expand
from IPython.core.magic_arguments import magic_arguments

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import parse_number, tr

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

HOST = "host"
"""The name of this machine, for magics that accept it like a node."""
LONGEST_SECONDS = 86_400


def with_arguments[Magic: Callable[..., Any]](magic: Magic) -> Magic:
    """Give a magic the parser that its ``@argument`` decorators describe, and stop IPython from expanding its line.

    Returns:
        The same method, for ``parse``.
    """
    no_var_expand(magic_arguments()(magic))
    return magic


def split(line: str) -> list[str]:
    r"""Split a line as a shell does, except that a backslash has no special meaning.

    >>> split(r'pg-1 --user postgres --input "pg-2\\n\\ny\\n"')
    ['pg-1', '--user', 'postgres', '--input', 'pg-2\\\\n\\\\ny\\\\n']

    Returns:
        The words, without their quotes.

    Raises:
        UsageError: A quote is not closed.
    """
    words = shlex.shlex(line, posix=True, punctuation_chars=False)
    words.whitespace_split = True
    words.commenters = ""
    words.escape = ""
    try:
        return list(words)
    except ValueError as error:
        raise UsageError(tr("The line has an unclosed quote: {line}", line=line)) from error


def without_comment(line: str) -> str:
    """Remove the caption that the generator appends to the first line of a folded cell."""
    return line.partition(" #")[0]


def parse(magic: Callable[..., Any], line: str) -> argparse.Namespace:
    """Parse the line of a magic.

    Args:
        magic: The magic's method, decorated with ``with_arguments``.

    Raises:
        UsageError: The line does not match the magic's usage.
    """
    parser: argparse.ArgumentParser = magic.parser  # type: ignore[attr-defined]
    name = ("%%" if "cell" in inspect.signature(magic).parameters else "%") + magic.__name__
    try:
        return parser.parse_intermixed_args(split(line))
    except (IPythonUsageError, SystemExit) as error:
        usage = " ".join(parser.format_usage().replace("::", "").split()).lstrip("%")
        usage = name + usage.removeprefix(magic.__name__)
        raise UsageError(
            tr("{name}: {error}. Usage: {usage}. More: {name}?", name=name, error=error, usage=usage)
        ) from error


def duration(text: str) -> float:
    """Parse an option's value as a number of seconds; an endless wait is not allowed.

    Returns:
        The seconds, from 0 to one day.

    Raises:
        argparse.ArgumentTypeError: The value is not a number in that range.
    """
    try:
        value = parse_number(text)
    except ValueError:
        value = -1.0
    if not 0 <= value <= LONGEST_SECONDS:
        raise argparse.ArgumentTypeError(
            tr("{text!r} is not a number of seconds from 0 to {longest}", text=text, longest=LONGEST_SECONDS)
        )
    return value


def split_command(line: str) -> tuple[str, str]:
    """Split the line of ``%watch`` at its ``--``.

    Returns:
        The options before ``--``, and the command after it as written.

    Raises:
        UsageError: There is no command.
    """
    before, dashes, command = f" {line.strip()} ".partition(" -- ")
    if not dashes or not command.strip():
        raise UsageError(
            tr("Write the command to watch after --, such as: %watch pg-2 --user postgres -- patronictl list")
        )
    return before.strip(), command.strip()


def answers_of(text: str) -> list[str]:
    r"""Split the value of ``--input`` into the lines that a person would type.

    >>> answers_of(r"pg-2\n\ny\n"), answers_of("y")
    (['pg-2', '', 'y'], ['y'])

    Args:
        text: The value, in which ``\n`` is the return key. It may be missing after the last answer.

    Returns:
        One answer for each prompt.
    """
    keystrokes = text.replace("\\n", "\n")
    return keystrokes.removesuffix("\n").split("\n")


def interpolate(words: Iterable[str], names: Mapping[str, Any]) -> list[str]:
    """Replace the words ``$name`` and ``{name}`` by the notebook's variable of that name.

    A list becomes several words, so ``%%on $replicas`` works.

    Raises:
        UsageError: The notebook has no such variable, or it is neither a string nor a list.
    """
    expanded_words: list[str] = []
    for word in words:
        match = re.fullmatch(r"\$(\w+)|\{(\w+)\}", word)
        if not match:
            expanded_words.append(word)
            continue
        name = match[1] or match[2]
        if name not in names:
            raise UsageError(tr("There is no variable {name} in this notebook.", name=name))
        value = names[name]
        if isinstance(value, str):
            expanded_words.append(value)
        elif isinstance(value, Iterable):
            expanded_words.extend(str(item) for item in value)
        else:
            raise UsageError(
                tr("The variable {name} is {value!r}: neither a string nor a list of strings.", name=name, value=value)
            )
    return expanded_words


def nodes_of(lab: Lab, words: Iterable[str]) -> list[str]:
    """Resolve the words of a magic's line to nodes.

    Args:
        words: Nodes, groups, ``leader`` or ``replicas``.

    Returns:
        The names of the nodes, in node order.

    Raises:
        UnknownNodeError: A word is no node, group or role.
        UsageError: No node is named, or a role is named while there is no leader.
    """
    names: list[str] = []
    for word in words:
        if word == "leader":
            names.append(_leader(lab))
        elif word == "replicas":
            names.extend(lab.topology.replicas(_leader(lab)))
        else:
            names.append(word)
    if not names:
        raise UsageError(
            tr("Name at least one node: {names}, or etcd, postgres, backup, all.", names=", ".join(lab.topology.names))
        )
    return lab.topology.expand(names)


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
