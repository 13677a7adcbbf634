"""The paths of a lab's files.

A lab outlives the clone that made it: its keys, journal, saves and recordings are in its own directory on the machine,
so that any clone can work with it.
"""

from __future__ import annotations

import os
import re
from dataclasses import dataclass
from pathlib import Path

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr

STATE = Path(os.environ.get("WORKSHOP_STATE") or "/var/lib/patroni-workshop")
"""The workshop's directory on this machine: images, and a directory for each lab."""

LONGEST_LAB_NAME = 11
_LAB_NAME = re.compile(rf"[a-z][a-z0-9-]{{0,{LONGEST_LAB_NAME - 1}}}")

SECRET_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]{0,63}")
"""Valid names of secrets; each becomes a file's name."""


def is_lab_name(name: str) -> bool:
    return _LAB_NAME.fullmatch(name) is not None


def validate_lab_name(name: str) -> str:
    """Return the name if it is valid. Raises :class:`UsageError`."""
    if not is_lab_name(name):
        raise UsageError(
            tr(
                "{name!r} is not a lab's name: a lower-case letter, then lower-case letters, digits or hyphens,"
                " at most {longest} characters, such as 'scratch'.",
                name=name,
                longest=LONGEST_LAB_NAME,
            )
        )
    return name


@dataclass(frozen=True, slots=True)
class LabPaths:
    """The files of one lab. Those below ``nodes`` and ``lxc`` belong to root, the others to the lab's user.

    Raises :class:`UsageError`: so no file is ever read, created or locked for an invalid name.
    """

    lab: str

    def __post_init__(self) -> None:
        validate_lab_name(self.lab)

    @property
    def root(self) -> Path:
        return STATE / "labs" / self.lab

    @property
    def description(self) -> Path:
        """``lab.json``, written last by the set-up: network, image and creation of this lab."""
        return self.root / "lab.json"

    @property
    def keys(self) -> Path:
        return self.root / "keys"

    @property
    def private_key(self) -> Path:
        return self.keys / "id_ed25519"

    @property
    def known_hosts(self) -> Path:
        return self.keys / "known_hosts"

    @property
    def ssh_config(self) -> Path:
        return self.root / "ssh_config"

    @property
    def nodes(self) -> Path:
        return self.root / "nodes"

    @property
    def journal(self) -> Path:
        return self.root / "journal"

    @property
    def snapshots(self) -> Path:
        return self.root / "saves"

    @property
    def recordings(self) -> Path:
        return self.root / "recordings"

    @property
    def log(self) -> Path:
        return self.root / "log"

    @property
    def ledger(self) -> Path:
        """``ledger.jsonl``: what its trainee answered, checked and measured (:mod:`labhelpers.lab.progress_log`)."""
        return self.root / "ledger.jsonl"

    @property
    def lock(self) -> Path:
        """Locked while the lab is built, restored or destroyed. It is beside the lab's directory, so that it outlives a
        ``down``."""
        return STATE / "locks" / self.lab

    @property
    def exists(self) -> bool:
        return self.description.exists()
