"""Composes the commands that messages suggest, for the lab that is currently selected.

Users copy the command at the end of a message, so it must reach the lab that the message is about. It has ``--lab``
only if the user's shell or notebook would otherwise select another lab. For example::

    command_hint("heal", "scratch")  # './workshop heal --lab scratch'
"""

from __future__ import annotations

import os
import shlex
import shutil
import sysconfig
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from labhelpers.common.i18n import tr
from labhelpers.common.installation import CLONE

MAIN = "main"
"""The trainee's lab: its containers are those that a plain ``lxc-ls -f`` shows."""

SCRIPT = Path(sysconfig.get_path("scripts"), "workshop")


@dataclass(frozen=True, slots=True)
class _Selection:
    lab: str
    shell_lab: str


_selection: _Selection | None = None


@contextmanager
def selecting(lab: str) -> Iterator[None]:
    """Make a lab the default lab for the duration of a ``with`` block.

    Args:
        lab: The name of the lab that the running command received with ``--lab``.
    """
    global _selection
    previous = _selection
    # Messages of JupyterLab's server are read in the shell that started it, whose environment differs.
    _selection = _Selection(lab, shell_lab())
    program()
    try:
        yield
    finally:
        _selection = previous


def default_lab() -> str:
    """Return the name of the running command's lab or, outside a command, that of ``shell_lab``."""
    return _selection.lab if _selection else shell_lab()


def shell_lab() -> str:
    """Return the lab of a command that is typed without ``--lab``: ``WORKSHOP_LAB``, else the trainee's lab."""
    return _selection.shell_lab if _selection else os.environ.get("WORKSHOP_LAB") or MAIN


def command_hint(words: str, lab: str | None = None) -> str:
    """Return the command that a user types to operate on a lab.

    Use it only for commands that have ``--lab``. For the others, use ``program``.

    Args:
        words: The subcommand and its arguments, such as ``goto 07``.
        lab: The lab's name; None for ``default_lab``.

    Returns:
        The command line, with ``--lab`` only if the user's shell would select another lab.
    """
    lab_name = lab or default_lab()
    option = "" if lab_name == shell_lab() else f" --lab {lab_name}"
    return f"{program()} {words}{option}"


@cache
def program() -> str:
    """Return how this user types our command: ``workshop`` if the ``PATH`` leads to this installation, else its path.

    Whoever has typed ``sudo`` in front of this command needs it for the next one too. In the environment's own shell,
    such as JupyterLab's terminal, they are root already.
    """
    found = shutil.which("workshop")
    if found and Path(found) == SCRIPT:
        return "workshop"
    target = Path(found).resolve() if found else None
    is_ours = target and (target == SCRIPT.resolve() or (CLONE and target.is_relative_to(CLONE)))
    name = "workshop" if is_ours else program_path()
    return f"sudo {name}" if is_under_sudo() else name


def program_path() -> str:
    """Return our command as a path, which ``sudo`` and ``su`` find too."""
    return "./workshop" if CLONE else shlex.quote(str(SCRIPT))


def container_command() -> str:
    """Return the command that starts the course in its container, which is built from a clone."""
    return "docker compose up" if CLONE else "docker compose up   # " + tr("in a clone of the course")


def is_under_sudo() -> bool:
    """Return whether another user has started this process as root."""
    return os.environ.get("SUDO_USER", "root") != "root" and os.geteuid() == 0
