"""Manages the generations of a lab's disks. A generation is one set of disks for all nodes.

A link names the one in use, as in OSTree (https://ostreedev.github.io/ostree/atomic-upgrades/).

    current                     a link to a generation
    generations/ID/layers       its read-only layers, the uppermost first, and the image below them
    generations/ID/keys         the host keys and the secrets that belong to these disks
    generations/ID/state.json   the snapshot at which it began
    generations/ID/sites.json   the lab's sites
    snapshots/disks/ID/NODE     what the node has written since
    snapshots/layers/LAYER      a link to the disks that a snapshot keeps; a directory, if merged
"""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.state_files import sync
from labhelpers.common.suggested_commands import command_hint


def current(lab_dir: Path) -> str:
    """Return the generation in use."""
    return (lab_dir / "current").resolve().name


def below(lab_dir: Path) -> tuple[tuple[str, ...], str]:
    """Return the read-only layers and the image of the generation in use.

    Returns:
        The layers' ids, the uppermost first, and the image's name.

    Raises:
        LabError: The list of layers is damaged.
    """
    file = lab_dir / "current" / "layers"
    directories = [Path(os.fsdecode(line)) for line in file.read_bytes().splitlines()] if file.is_file() else []
    if not directories or directories[-1].name != "root":
        down = command_hint("down", lab_dir.name)
        message = tr("{file} is damaged. Remove the lab (its named snapshots are kept): {down}", file=file, down=down)
        raise LabError(message)
    return tuple(layer.name for layer in directories[:-1]), directories[-1].parent.name


def begin(lab_dir: Path, generation: str) -> Path:
    """Make a new generation's directory, with a copy of the present keys.

    While this directory exists, the removal of unused disks (the verb ``collect`` of ``disks``) keeps the generation's
    disks.
    """
    directory = lab_dir / "generations" / generation
    shutil.copytree(lab_dir / "current" / "keys", directory / "keys", copy_function=_copy_and_sync)
    return directory


def _copy_and_sync(source: str, target: str) -> None:
    with Path(shutil.copy(source, target)).open("rb") as copy:
        os.fsync(copy.fileno())


def switch(lab_dir: Path, generation: str) -> None:
    """Put a generation into use atomically, and remove the directories of the others. The nodes must be stopped.

    Args:
        generation: The id of a completely built generation.
    """
    link = lab_dir / ".current"
    link.unlink(missing_ok=True)
    link.symlink_to(f"generations/{generation}")
    link.replace(lab_dir / "current")
    sync(lab_dir)
    for other in (lab_dir / "generations").iterdir():
        if other.name != generation:
            shutil.rmtree(other, ignore_errors=True)  # the helper of a killed command may still write there
