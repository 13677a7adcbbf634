"""Remembers which inventory the running command uses, and builds ``workshop class`` commands for it.

As with ``--lab``, a command at the end of a message names the inventory only if it would otherwise use another one.

Examples:
    select(Path("monday.yml"))
    class_command("run --resume")  # ./workshop class run --resume --inventory monday.yml
"""

from __future__ import annotations

import os
import shlex
from pathlib import Path

from labhelpers.common.suggested_commands import program

CLASS_FILE = "class.yml"
VARIABLE = "WORKSHOP_CLASS"

_selected: Path | None = None


def select(file: Path) -> None:
    """Remember the inventory of the running command."""
    global _selected
    _selected = file


def inventory_option() -> str:
    """Return the ``--inventory`` option after a space, or an empty string if the default inventory is selected."""
    if _selected is None or str(_selected) == (os.environ.get(VARIABLE) or CLASS_FILE):
        return ""
    return f" --inventory {shlex.quote(str(_selected))}"


def class_command(words: str) -> str:
    """Build a ``workshop class`` command for the selected inventory."""
    return f"{program()} class {words}{inventory_option()}"
