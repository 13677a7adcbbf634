"""The selected class, and commands that target it.

As with ``--lab``, a command at the end of a message names the inventory only if it would otherwise use another one.

>>> select(Path("monday.yml"))
>>> class_command("run --resume")
'./workshop class run --resume --inventory monday.yml'
"""

from __future__ import annotations

import os
import shlex
from pathlib import Path

from labhelpers.common.command_hints import program

CLASS_FILE = "class.yml"
VARIABLE = "WORKSHOP_CLASS"

_selected: Path | None = None


def select(file: Path) -> None:
    """The running command got this inventory."""
    global _selected
    _selected = file


def inventory_option() -> str:
    """What a command needs in order to use the selected inventory, with a blank before it; mostly nothing."""
    if _selected is None or str(_selected) == (os.environ.get(VARIABLE) or CLASS_FILE):
        return ""
    return f" --inventory {shlex.quote(str(_selected))}"


def class_command(words: str) -> str:
    """The command of ``workshop class`` to type for the selected inventory."""
    return f"{program()} class {words}{inventory_option()}"
