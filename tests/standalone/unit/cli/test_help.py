"""The command line's help, in both languages."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
from pathlib import Path

import click
import pytest

from labhelpers.cli.main import COMMANDS, load_command, workshop
from labhelpers.common.i18n import LANGUAGES, Language

ROOT = Path(__file__).parents[4]
EXAMPLE_WIDTH = 76
"""Characters; click indents the help by two more, and a terminal has 80."""

HELP_TEXTS = """
import gettext
import json
from labhelpers.cli.main import workshop

from labhelpers.cli.main import COMMANDS
texts = {"": workshop.help}
for name in COMMANDS:
    command = workshop.get_command(None, name)
    texts[name], texts[f"{name}, in the list"] = command.help, command.short_help
    texts |= {f"{name} {each.opts[0]}": each.help for each in command.params if hasattr(each, "help")}
print(json.dumps(texts))
"""


def in_language(language: Language, *argv: str) -> str:
    environ = {**os.environ, "WORKSHOP_LANGUAGE": language}
    return subprocess.run(
        [sys.executable, *argv], cwd=ROOT, env=environ, capture_output=True, text=True, check=True, timeout=60
    ).stdout


def test_every_command_and_option_is_described_in_both_languages() -> None:
    english, french = (json.loads(in_language(language, "-c", HELP_TEXTS)) for language in LANGUAGES)
    assert english.keys() == french.keys() and all(english.values())
    assert [name for name, text in english.items() if text and text == french[name]] == []
    examples = [
        line for text in (*english.values(), *french.values()) for line in text.splitlines() if line[:2] == "  "
    ]
    assert [line for line in examples if len(line) > EXAMPLE_WIDTH] == []


@pytest.mark.parametrize("language", LANGUAGES)
def test_the_list_of_commands_has_one_line_each(language: Language) -> None:
    help_text = in_language(language, "-m", "labhelpers.cli", "--help").splitlines()
    commands = [line.split()[0] for line in help_text if line.startswith("  ") and line.split()[0] in COMMANDS]
    assert commands == list(COMMANDS)
    assert [line for line in help_text if line.startswith("     ")] == []


@pytest.mark.parametrize("name", COMMANDS)
def test_the_examples_of_a_commands_help_can_be_typed(name: str) -> None:
    examples = str(load_command(name).help).partition("Examples:\n")[2].splitlines()
    assert examples
    for example in examples:
        _, command_name, *arguments = shlex.split(example, comments=True)
        command = workshop.get_command(click.Context(workshop), command_name)
        assert command is not None
        context = click.Context(command, **command.context_settings)
        command.make_parser(context).parse_args(arguments)  # raises NoSuchOption


def test_click_messages_are_translated_into_french() -> None:
    help_text = in_language("fr", "-m", "labhelpers.cli", "goto", "--help")
    assert (
        "Usage :" in help_text
        and "par défaut\u00a0: $WORKSHOP_LAB" in help_text
        and "Afficher cette aide." in help_text
    )
    assert "Show" not in help_text


def test_the_list_of_commands_imports_no_slow_library() -> None:
    script = "import sys, labhelpers.cli.main as m; m.workshop(['-h'], standalone_mode=False); print(*sys.modules)"
    modules = set(in_language("en", "-c", script).splitlines()[-1].split())
    assert not modules & {"IPython", "ansible", "fabric", "httpx2", "nbformat", "pandas", "plotly", "psycopg", "rich"}
