"""Defines where a lab's files are on this machine, and which lab names are valid.

A lab outlives the clone that made it: its keys, journal, snapshots and recordings are in its own directory on the
machine, so that any clone can work with it.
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
BUNDLED_STATE = Path("/usr/share/patroni-workshop")
"""The directory of the course's container image that holds the nodes' image; ``warmup.sh`` links to it."""

LONGEST_LAB_NAME = 11
_LAB_NAME = re.compile(rf"[a-z][a-z0-9-]{{0,{LONGEST_LAB_NAME - 1}}}")

SECRET_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]{0,63}")
"""Valid names of secrets; each becomes a file's name."""


def is_lab_name(name: str) -> bool:
    """Return whether a string is a valid name for a lab.

    Args:
        name: The string to test. The lab need not exist.

    Returns:
        True for a lower-case letter followed by lower-case letters, digits or hyphens, up to ``LONGEST_LAB_NAME``
        characters in all.
    """
    return _LAB_NAME.fullmatch(name) is not None


def validate_lab_name(name: str) -> str:
    """Check that a string is a valid name for a lab.

    Returns:
        The name, unchanged.

    Raises:
        UsageError: The name is not valid.
    """
    if not is_lab_name(name):
        message = tr(
            "{name!r} is not a valid lab name. Use a lower-case letter, then lower-case letters, digits or hyphens, at "
            "most {longest} characters, such as 'scratch'.",
            name=name,
            longest=LONGEST_LAB_NAME,
        )
        raise UsageError(message)
    return name


@dataclass(frozen=True, slots=True)
class LabPaths:
    """The paths of one lab's files.

    The files below ``nodes`` and ``lxc`` belong to root, the others to the lab's user.

    Attributes:
        lab: The lab's name.

    Raises:
        UsageError: The name is not valid, so that no file is ever read, created or locked for an invalid name.
    """

    lab: str

    def __post_init__(self) -> None:
        validate_lab_name(self.lab)

    @property
    def root(self) -> Path:
        """The lab's own directory."""
        return STATE / "labs" / self.lab

    @property
    def description(self) -> Path:
        """The file ``lab.json``, which the set-up writes last: the lab's network, image and creation."""
        return self.root / "lab.json"

    @property
    def edition(self) -> Path:
        """The file that names the lab's versions. It is not part of ``lab.json``, which can be written again."""
        return self.root / "edition"

    @property
    def baseline(self) -> Path:
        """The configuration of the last working cluster (see ``labhelpers.lab.configuration``)."""
        return self.root / "baseline.json"

    @property
    def sites(self) -> Path:
        """The lab's sites. They belong to the nodes' present disks, and are replaced with them."""
        return self.root / "current" / "sites.json"

    @property
    def keys(self) -> Path:
        """The directory of the lab's SSH keys and secrets."""
        return self.root / "keys"

    @property
    def private_key(self) -> Path:
        """The private SSH key for logging in to the nodes."""
        return self.keys / "id_ed25519"

    @property
    def known_hosts(self) -> Path:
        """The file with the nodes' SSH host keys."""
        return self.keys / "known_hosts"

    @property
    def ssh_config(self) -> Path:
        """The OpenSSH client configuration for the nodes."""
        return self.root / "ssh_config"

    @property
    def nodes(self) -> Path:
        """The directory of the nodes' files, which belong to root."""
        return self.root / "nodes"

    @property
    def journal(self) -> Path:
        """The directory of the incident journal."""
        return self.root / "journal"

    @property
    def snapshots(self) -> Path:
        """The directory of the lab's snapshots."""
        return self.root / "snapshots"

    @property
    def recordings(self) -> Path:
        """The directory of the lab's recordings."""
        return self.root / "recordings"

    @property
    def kept_recordings(self) -> list[Path]:
        """The directories in which ``workshop down`` has kept the recordings of earlier labs, the oldest first."""
        return sorted(self.root.glob("recordings-*"))

    @property
    def log(self) -> Path:
        """The directory of the lab's log files."""
        return self.root / "log"

    @property
    def jupyter(self) -> Path:
        """The directory of JupyterLab's files, which exists before the lab does."""
        return self.root / "jupyter"

    @property
    def build_lock(self) -> Path:
        """The lock that JupyterLab holds while it builds or restarts the lab."""
        return self.jupyter / "build.lock"

    @property
    def bookmark(self) -> Path:
        """The trainee's learning path and place in the course, for JupyterLab's first page."""
        return self.jupyter / "bookmark.json"

    @property
    def state_id(self) -> Path:
        """A random ID by which an open chapter recognises its lab. Restoring a snapshot removes it."""
        return self.jupyter / "state-id"

    @property
    def preparation_lock(self) -> Path:
        """The lock that JupyterLab holds while it prepares the lab for a chapter."""
        return self.jupyter / "preparation.lock"

    @property
    def progress_log(self) -> Path:
        """The trainee's progress log of answers, checks and measurements (see ``labhelpers.lab.progress``)."""
        return self.root / "progress.jsonl"

    @property
    def lock(self) -> Path:
        """The file that is locked while the lab is built, restored or destroyed.

        It is outside the lab's directory, so that it outlives ``workshop down``.
        """
        return STATE / "locks" / self.lab

    @property
    def exists(self) -> bool:
        """True if the lab's set-up has finished, that is, ``lab.json`` exists."""
        return self.description.exists()
