"""The selected lab, and commands that target it.

People copy the command at the end of a message, so it must reach the lab that the message is about. It has ``--lab``
only if the person's shell or notebook would otherwise select another lab.

>>> command_hint("heal", "scratch")
'./workshop heal --lab scratch'
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache

MAIN = "main"
"""The trainee's lab: its containers are those that a plain ``lxc-ls -f`` shows."""


@dataclass(frozen=True, slots=True)
class _Selection:
    lab: str
    shell_lab: str


_selection: _Selection | None = None


@contextmanager
def selecting(lab: str) -> Iterator[None]:
    """Within this context, ``lab`` is the default lab: the one that the running command got by ``--lab``."""
    global _selection
    before = _selection
    # Messages of JupyterLab's server are read in the shell that started it, whose environment differs.
    _selection = _Selection(lab, shell_lab())
    program()
    try:
        yield
    finally:
        _selection = before


def default_lab() -> str:
    """The default lab: the running command's, else :func:`shell_lab`."""
    return _selection.lab if _selection else shell_lab()


def shell_lab() -> str:
    """The lab of a command that is typed without ``--lab``: ``WORKSHOP_LAB``, else the trainee's."""
    return _selection.shell_lab if _selection else os.environ.get("WORKSHOP_LAB") or MAIN


def command_hint(words: str, lab: str | None = None) -> str:
    """The command to type for that lab, by default for :func:`default_lab`.

    Only for commands that have ``--lab``. For the others, use :func:`program`.
    """
    named = lab or default_lab()
    option = "" if named == shell_lab() else f" --lab {named}"
    return f"{program()} {words}{option}"


@cache
def program() -> str:
    """``workshop`` where a shell finds it, as JupyterLab's terminals do; else ``./workshop``, as in the clone."""
    return "workshop" if shutil.which("workshop") else "./workshop"
