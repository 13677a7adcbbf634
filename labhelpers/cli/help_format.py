"""Formats the help that each command declares."""

from __future__ import annotations

from collections.abc import Mapping

import click

from labhelpers.common.command_hints import program
from labhelpers.common.i18n import tr

NO_REWRAP = "\b\n"
"""Begins a paragraph that click does not rewrap."""


def command_help(*paragraphs: str, examples: Mapping[str, str]) -> str:
    """Compose the ``help`` of a click command.

    Args:
        *paragraphs: The translated text. The first paragraph is the summary in the list of commands.
        examples: What to type after ``workshop``, each with a translated comment, which may be empty.

    Returns:
        The paragraphs, followed by the aligned examples.
    """
    width = max(map(len, examples))
    lines = (f"  {program()} {words:{width}}  # {comment}".rstrip("# ") for words, comment in examples.items())
    return "\n\n".join((*paragraphs, "\n".join((NO_REWRAP + tr("Examples:"), *lines))))


def summary(command: click.Command) -> str:
    """Return the first paragraph of a command's help, which click's own short help would truncate.

    Args:
        command: A command whose help was composed by ``command_help``.

    Returns:
        The paragraph; empty if the command has no help.
    """
    return (command.help or "").partition("\n\n")[0]
