"""Starts, finds and kills the helper programs of a lab's incidents (``labhelpers.lab.nodes.delays``).

Each holds a lock beside the journal, named after its incident. So it is found also if the incident's entry is lost.
"""

from __future__ import annotations

import json
import signal
from pathlib import Path
from typing import Literal

from labhelpers.common.environment import PYTHON, python_argv
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import is_locked
from labhelpers.common.suggested_commands import command_hint
from labhelpers.incidents import background_process
from labhelpers.lab.nodes.host import as_root


class Helpers:
    """The helper programs of one lab. Each is known by its incident's id, ``tag``."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def start(self, tag: str, program: Literal["relay", "fsync"], **arguments: object) -> None:
        """Start a helper, and wait until its delay is in effect.

        Raises:
            HostError: It failed, as on a kernel that lacks a feature.
        """
        settings = [f"{name}={value}" for name, value in {**PYTHON, "PYTHONDONTWRITEBYTECODE": "1"}.items()]
        command = python_argv(f"labhelpers.lab.nodes.delays.{program}", str(self._lock(tag)), json.dumps(arguments))
        result = as_root(["env", *settings, *command], check=False)  # by `env`, because sudo removes them
        if result.returncode:
            reason, doctor = result.stderr.strip().rpartition("\n")[2], command_hint("doctor")
            raise HostError(tr("its helper failed ({reason}); see `{doctor}`", reason=reason, doctor=doctor))

    def runs(self, tag: str) -> bool:
        """Return whether an incident's helper is running."""
        return is_locked(self._lock(tag))

    def running(self) -> list[str]:
        """Return the tags of all running helpers."""
        return sorted(lock.stem for lock in self._directory.glob("*.helper") if is_locked(lock))

    def stop(self, tag: str) -> None:
        """Kill an incident's helper, if it runs. SIGKILL also ends one that is suspended."""
        background_process.stop(self._lock(tag), tr("the end of the incident's helper"), by=signal.SIGKILL)
        self._lock(tag).unlink(missing_ok=True)

    def _lock(self, tag: str) -> Path:
        return self._directory / f"{tag}.helper"
