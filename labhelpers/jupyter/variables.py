"""Keeps what a chapter's steps have measured, such as the timeline before a switchover, for a new kernel.

The values are in the lab's directory. A notebook would not do: it may be a stranger's, and commands use them.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import yaml

from labhelpers.common.logs import suppress_and_log
from labhelpers.common.state_files import write_text
from labhelpers.jupyter.flow import current_step


class KeptVariables:
    """The variables that the steps in one kernel have assigned, and that YAML can represent."""

    def __init__(self, ipython: Any) -> None:
        self._ipython = ipython
        self._path: Path | None = None
        self._values: dict[str, Any] = {}
        self._before: dict[str, Any] = {}
        ipython.events.register("pre_run_cell", self._note)
        ipython.events.register("post_run_cell", self._keep)

    def begin(self, path: Path, *, is_resumed: bool) -> None:
        """Give a resumed chapter the variables that a file has. A chapter that begins anew forgets them."""
        if not os.access(path.parent, os.W_OK):  # some machines have no lab
            return
        names, self._path = self._ipython.user_ns, path
        if is_resumed and path.exists():
            with suppress_and_log(yaml.YAMLError, TypeError, ValueError):  # a step that misses a variable says so
                self._values = dict(yaml.safe_load(path.read_bytes()))
            names.update(self._values | names)
        elif not is_resumed:
            for name in self._values:
                names.pop(name, None)
            self._values = {}
            path.unlink(missing_ok=True)
        self._note()

    def _note(self, _cell: object = None) -> None:
        self._before = dict(self._ipython.user_ns)

    def _keep(self, _result: object) -> None:
        before, self._before = self._before, {}
        if self._path is None or current_step(self._ipython) is None:
            return
        assigned = {
            name: value
            for name, value in self._ipython.user_ns.items()
            if not name.startswith("_") and (name not in before or before[name] is not value)
        }
        if assigned:
            self._values = {name: value for name, value in (self._values | assigned).items() if _is_plain(value)}
            write_text(self._path, yaml.safe_dump(self._values), mode=0o600)


def _is_plain(value: object) -> bool:
    try:
        return bool(yaml.safe_load(yaml.safe_dump(value)) == value)
    except yaml.YAMLError:
        return False
