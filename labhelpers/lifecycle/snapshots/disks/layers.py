"""Merges the layers above an image into one without copying data, and preserves the hard links within a layer."""

from __future__ import annotations

import os
import shlex
import stat
import subprocess
from collections import defaultdict
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from labhelpers.common.i18n import tr
from labhelpers.lifecycle.snapshots.disks.overlay import OPAQUE, REDIRECT, Folder, Overlay
from labhelpers.lifecycle.snapshots.disks.safe_files import open_directory
from labhelpers.lifecycle.snapshots.errors import DiskError


def merge(layers: Sequence[Path], image: Path, target: Path) -> None:
    """Make one layer that has the same effect above the image as several layers.

    Args:
        layers: One node's directories in the layers, the uppermost first.
        image: The root directory of the image below them.
        target: The directory to create.

    Raises:
        OSError: The layers can't be merged.
    """
    target.mkdir()
    with ExitStack() as stack:
        overlay = Overlay(layers, stack)
        _fill(overlay, image, overlay.root, open_directory(target, None, stack))


def _fill(overlay: Overlay, image: Path, folder: Folder, target: int) -> None:
    """Link the folder's files into the open directory ``target``, and do the same for each directory in it."""
    # The kernel lists a whiteout as a file where no lower layer has that directory.
    is_in_image = folder.below is not None and Path(f"{image}{folder.below}").is_dir()
    linked_names: set[str] = set()
    for directory in folder.versions.values():
        with os.scandir(directory) as entries:
            new_entries = [entry for entry in entries if entry.name not in linked_names]
        linked_names.update(entry.name for entry in new_entries)
        for entry in new_entries:
            if entry.is_dir(follow_symlinks=False):
                _fill_directory(overlay, image, folder, entry.name, target)
            elif is_in_image or not stat.S_ISCHR(entry.stat(follow_symlinks=False).st_mode):
                os.link(entry.name, entry.name, src_dir_fd=directory, dst_dir_fd=target, follow_symlinks=False)
    _take_over_attributes(next(iter(folder.versions.values())), target)


def _fill_directory(overlay: Overlay, image: Path, parent: Folder, name: str, target: int) -> None:
    with ExitStack() as stack:
        folder = overlay.folder(parent, name, stack)
        assert folder is not None  # it was listed as a directory
        os.mkdir(name, dir_fd=target)
        new_directory = open_directory(name, target, stack)
        _fill(overlay, image, folder, new_directory)
        if folder.below is None and parent.below is not None:
            os.setxattr(new_directory, OPAQUE, b"y")
        elif folder.below is not None and folder.below != f"{parent.below}/{name}":
            os.setxattr(new_directory, REDIRECT, os.fsencode(folder.below))


def _take_over_attributes(source: int, target: int) -> None:
    status = os.fstat(source)
    os.fchown(target, status.st_uid, status.st_gid)
    os.fchmod(target, stat.S_IMODE(status.st_mode))
    for name in os.listxattr(source):
        if not name.startswith("trusted.overlay."):
            os.setxattr(target, name, os.getxattr(source, name))
    os.utime(target, ns=(status.st_atime_ns, status.st_mtime_ns))


ATTRIBUTES = ["--xattrs", "--xattrs-include=*", "--xattrs-exclude=trusted.overlay.*", "--acls", "--numeric-owner"]


def keep_together(layer: Path, upper: Path) -> None:
    """Copy the files that have several names in a layer, with their parent directories, to the layer above it.

    When a node writes to a file of a lower layer, the overlay copies it, and only the name by which it was opened leads
    to the copy. The file's other names would keep the old content. There are few such files.

    Args:
        layer: One node's directory in the uppermost read-only layer.
        upper: The node's new, empty writable layer.

    Raises:
        DiskError: Copying failed, for example because the disk is full.
    """
    find_argv = ["find", ".", "-type", "f,l", "-links", "+1", "-printf", r"%i %p\0"]
    listing = subprocess.run(find_argv, cwd=layer, stdout=subprocess.PIPE, check=True).stdout
    names: dict[bytes, list[bytes]] = defaultdict(list)
    for line in listing.split(b"\0")[:-1]:
        inode, _, name = line.partition(b" ")
        names[inode].append(name)  # a merged layer's files have names in other layers too
    linked_names = [name for aliases in names.values() if len(aliases) > 1 for name in aliases]
    if not linked_names:
        return
    parents = {name[:end] for name in linked_names for end, letter in enumerate(name) if letter == ord("/")}
    pack = ["tar", *ATTRIBUTES, "--sparse", "--format=posix", "--no-recursion", "--null", "-cf", "-", "-T", "-"]
    unpack = ["tar", *ATTRIBUTES, "-xpf", "-", "-C", str(upper)]
    copy = ["bash", "-o", "pipefail", "-c", f"{shlex.join(pack)} | {shlex.join(unpack)}"]
    members = b"\0".join([*sorted(parents), *linked_names])
    result = subprocess.run(copy, cwd=layer, input=members, capture_output=True, check=False)
    if result.returncode:
        reason = result.stderr.decode(errors="replace").strip().splitlines()[0]
        raise DiskError(tr("Files with hard links could not be copied ({reason}).", reason=reason))
