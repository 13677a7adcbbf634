"""Generates the Markdown reference of the commands, the magics and the Python API.

The pages are committed, so they must be the same on every machine. They are therefore built from the declared options,
and not from the help that click and argparse format, which changes with their versions and the terminal's width.
"""

from __future__ import annotations

import argparse
import inspect
import json
import os
import re
import subprocess
import sys
import textwrap
from collections.abc import Callable, Iterator, Sequence

import click

from labhelpers.cli.api_reference import api_pages
from labhelpers.cli.decorators import NO_REWRAP
from labhelpers.cli.main import COMMANDS, load_command
from labhelpers.jupyter.magics import magic_classes

COMMANDS_INTRODUCTION = """\
# Commands

Run each command as `workshop COMMAND`, or in a clone as `./workshop COMMAND`. With `--help`, it prints the text of its
section. [Your notebooks](../notebooks.md) says where your folder is."""
MAGICS_INTRODUCTION = """\
# Magics

`%load_ext labhelpers` registers these magics in a notebook. A cell magic begins with `%%` and takes the rest of the
cell as its input. To read the same help in a notebook, add a question mark: `%%on?`."""
CODE_OR_MARKUP = re.compile(r"(?P<code>``.*?``|`.*?`)|[\\*<]|(?<!\w)_")


def reference_pages() -> dict[str, str]:
    """Return the English pages of ``docs/reference``, by name.

    They are made in a new process, because a help text gets its language and the program's name at its import.
    """
    environment = os.environ | {"WORKSHOP_LANGUAGE": "en", "PATH": "", "SUDO_USER": "root"}
    output = subprocess.check_output([sys.executable, "-P", "-m", __name__], env=environment)
    return dict(json.loads(output))


def commands_page() -> str:
    """Return the page of the commands, in the order of ``workshop --help``."""
    sections = (text for name in COMMANDS for text in _command_section(["workshop", name], load_command(name)))
    return "\n\n".join([COMMANDS_INTRODUCTION, *sections]) + "\n"


def magics_page() -> str:
    """Return the page of the magics: the cell magics, then the line magics, each in alphabetical order."""
    magics = {
        f"{prefix}{name}": getattr(magic_class, name)
        for magic_class in magic_classes()
        for kind, prefix in (("cell", "%%"), ("line", "%"))
        for name in magic_class.magics[kind]
    }
    sections = (text for name in sorted(magics) for text in _magic_section(name, magics[name]))
    return "\n\n".join([MAGICS_INTRODUCTION, *sections]) + "\n"


def _command_section(words: Sequence[str], command: click.Command) -> Iterator[str]:
    arguments = [parameter for parameter in command.params if isinstance(parameter, click.Argument)]
    options = [parameter for parameter in command.params if isinstance(parameter, click.Option)]
    subcommands = command.commands if isinstance(command, click.Group) else {}
    usage = [*words, *(["[OPTIONS]"] if options else []), *map(_argument_term, arguments)]
    yield f"{'#' * len(words)} {' '.join(words)}"
    yield _fenced(" ".join([*usage, "COMMAND"] if subcommands else usage))
    for paragraph in (command.help or "").split("\n\n"):
        yield _fenced(paragraph.removeprefix(NO_REWRAP)) if paragraph.startswith(NO_REWRAP) else _escaped(paragraph)
    rows = [(_argument_term(argument), argument.help or "") for argument in arguments]
    yield from _table(rows + [_option_row(option) for option in options if not option.hidden])
    for name, subcommand in subcommands.items():
        if not subcommand.hidden:
            yield from _command_section([*words, name], subcommand)


def _argument_term(argument: click.Argument) -> str:
    name = argument.metavar or str(argument.name).upper()
    if name.startswith("[") or name.endswith("..."):
        return name
    return (name if argument.required else f"[{name}]") + ("..." if argument.nargs == -1 else "")


def _option_row(option: click.Option) -> tuple[str, str]:
    term = " / ".join(filter(None, [", ".join(option.opts), ", ".join(option.secondary_opts)]))
    if not option.is_flag:
        choices = "|".join(map(str, option.type.choices)) if isinstance(option.type, click.Choice) else None
        term += f" {option.metavar or choices or str(option.name).upper()}"
    return term, (option.help or "") + (f" Default: {option.default}." if option.show_default else "")


def _magic_section(name: str, magic: Callable[..., object]) -> Iterator[str]:
    parser = getattr(magic, "parser", None) or argparse.ArgumentParser(description=magic.__doc__, add_help=False)
    actions = parser._actions  # argparse has no public list of a parser's arguments
    arguments = [action for action in actions if not action.option_strings]
    options = [action for action in actions if action.option_strings]
    paragraphs = inspect.cleandoc(parser.description or "").split("\n\n")
    yield f"## {name}"
    if not any(paragraph.lstrip().startswith(name) for paragraph in paragraphs):  # the docstring's usage is more exact
        yield _fenced(" ".join([name, *map(_action_term, arguments), *(["[OPTIONS]"] if options else [])]))
    for paragraph in paragraphs:
        is_code = paragraph.startswith((" ", "%"))
        yield _fenced(textwrap.dedent(paragraph)) if is_code else _escaped(paragraph)
    yield from _table(
        [(_action_term(action), (action.help or "").replace("%%", "%")) for action in arguments + options]
    )


def _action_term(action: argparse.Action) -> str:
    value = str(action.metavar or action.dest.upper())
    forms: dict[int | str | None, str] = {0: "", "?": f"[{value}]", "*": f"[{value}]...", "+": f"{value}..."}
    return f"{', '.join(action.option_strings)} {forms.get(action.nargs, value)}".strip()


def _table(rows: Sequence[tuple[str, str]]) -> Iterator[str]:
    """Yield a table of arguments and options, unless there is none."""
    if rows:
        # In a table, Markdown's dialects disagree on a bar between backticks, but not on an entity.
        cells = [
            (f"<code>{_escaped(term)}</code>" if "|" in term else f"`{term}`", _escaped(text)) for term, text in rows
        ]
        lines = (f"| {' | '.join(cell.replace('|', '&#124;') for cell in row)} |" for row in cells)
        yield "\n".join(["| argument | meaning |", "|---|---|", *lines])


def _fenced(text: str) -> str:
    return f"```text\n{text}\n```"


def _escaped(text: str) -> str:
    """Return plain text as Markdown, except that what stands between backticks is code."""
    return CODE_OR_MARKUP.sub(lambda match: match["code"] or ("&lt;" if match[0] == "<" else f"\\{match[0]}"), text)


if __name__ == "__main__":
    json.dump({"commands": commands_page(), "magics": magics_page(), **api_pages()}, sys.stdout)
