"""A generation is one set of disks for all nodes. A link names the one in use, as in OSTree
(https://ostreedev.github.io/ostree/atomic-upgrades/).

    current                     a link to a generation
    generations/ID/layers       its read-only layers, the uppermost first, and the image below them
    generations/ID/keys         the host keys and the secrets that belong to these disks
    generations/ID/state.json   the save at which it began
    saves/disks/ID/NODE         what the node has written since
    saves/layers/LAYER          a link to the disks of a generation that was saved; a directory, if imported or merged

A layer gets its own name when it is saved: machines that were cloned from one have the same generation, and may
exchange saves.
"""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.state_files import sync


def current(lab_dir: Path) -> str:
    """The id of the generation in use."""
    return (lab_dir / "current").resolve().name


def is_from_earlier_version(lab_dir: Path) -> bool:
    """Whether the lab was built before there were generations."""
    return all((lab_dir / name).exists() for name in ("lab.json", "mount-node")) and not (lab_dir / "current").exists()


def below(lab_dir: Path) -> tuple[tuple[str, ...], str]:
    """The layers in use, the uppermost first, and their image. Raises :class:`LabError` if their list is damaged."""
    file = lab_dir / "current" / "layers"
    listed = [Path(os.fsdecode(line)) for line in file.read_bytes().splitlines()] if file.is_file() else []
    if not listed or listed[-1].name != "root":
        said = tr(
            "{file} is damaged. Remove the lab, whose named snapshots stay: {down}",
            file=file,
            down=command_hint("down", lab_dir.name),
        )
        raise LabError(said)
    return tuple(layer.name for layer in listed[:-1]), listed[-1].parent.name


def begin(lab_dir: Path, generation: str) -> Path:
    """Make a new generation's directory, with the present keys. Its disks are not collected while that exists."""
    new = lab_dir / "generations" / generation
    shutil.copytree(lab_dir / "current" / "keys", new / "keys", copy_function=_copy_for_good)
    return new


def _copy_for_good(source: str, target: str) -> None:
    with Path(shutil.copy(source, target)).open("rb") as copy:
        os.fsync(copy.fileno())


def switch(lab_dir: Path, generation: str) -> None:
    """Put a generation into use, in one step. The nodes must be stopped."""
    link = lab_dir / ".current"
    link.unlink(missing_ok=True)
    link.symlink_to(f"generations/{generation}")
    link.replace(lab_dir / "current")
    sync(lab_dir)
    for other in (lab_dir / "generations").iterdir():
        if other.name != generation:
            shutil.rmtree(other, ignore_errors=True)  # the helper of a killed command may still write there
