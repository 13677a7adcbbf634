"""Merges the layers above an image into one with hard links, without copying data."""

from __future__ import annotations

import os
import stat
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from labhelpers.lifecycle.snapshots.disks.overlay import OPAQUE, REDIRECT, Folder, Overlay, open_directory


def merge(layers: Sequence[Path], image: Path, target: Path) -> None:
    """Make ``target``, which shows above the image what ``layers`` show there, the uppermost first. Raises ``OSError``
    if they can't be merged."""
    target.mkdir()
    with ExitStack() as opened:
        overlay = Overlay(layers, opened)
        _fill(overlay, image, overlay.root, open_directory(target, None, opened))


def _fill(overlay: Overlay, image: Path, folder: Folder, target: int) -> None:
    """Link the folder's files into the open directory ``target``, and do the same for each directory in it."""
    # The kernel lists a whiteout as a file where no lower layer has that directory.
    is_in_image = folder.below is not None and Path(f"{image}{folder.below}").is_dir()
    seen: set[str] = set()
    for directory in folder.versions.values():
        with os.scandir(directory) as entries:
            new = [entry for entry in entries if entry.name not in seen]
        seen.update(entry.name for entry in new)
        for entry in new:
            if entry.is_dir(follow_symlinks=False):
                _fill_directory(overlay, image, folder, entry.name, target)
            elif is_in_image or not stat.S_ISCHR(entry.stat(follow_symlinks=False).st_mode):
                os.link(entry.name, entry.name, src_dir_fd=directory, dst_dir_fd=target, follow_symlinks=False)
    _take_over_attributes(next(iter(folder.versions.values())), target)


def _fill_directory(overlay: Overlay, image: Path, parent: Folder, name: str, target: int) -> None:
    with ExitStack() as opened:
        folder = overlay.folder(parent, name, opened)
        assert folder is not None  # it was listed as a directory
        os.mkdir(name, dir_fd=target)
        made = open_directory(name, target, opened)
        _fill(overlay, image, folder, made)
        if folder.below is None and parent.below is not None:
            os.setxattr(made, OPAQUE, b"y")
        elif folder.below is not None and folder.below != f"{parent.below}/{name}":
            os.setxattr(made, REDIRECT, os.fsencode(folder.below))


def _take_over_attributes(source: int, target: int) -> None:
    like = os.fstat(source)
    os.fchown(target, like.st_uid, like.st_gid)
    os.fchmod(target, stat.S_IMODE(like.st_mode))
    for name in os.listxattr(source):
        if not name.startswith("trusted.overlay."):
            os.setxattr(target, name, os.getxattr(source, name))
    os.utime(target, ns=(like.st_atime_ns, like.st_mtime_ns))
