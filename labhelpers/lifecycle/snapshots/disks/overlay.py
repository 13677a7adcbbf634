"""What an overlay of several layers shows, looked up as the kernel does it (``ovl_lookup`` in
https://github.com/torvalds/linux/blob/master/fs/overlayfs/namei.c).

The uppermost layer that has a name decides what it is. A directory consists of the directories of all layers, down to
the first that is opaque, or down to something else of that name. If a directory was renamed, the layers below have it
elsewhere, and the new one says where: at another name in the same directory, or at a path from the layers' root.

>>> shown([upper, lower], "etc/hosts")
b'127.0.0.1 localhost\\n'
"""

from __future__ import annotations

import errno
import os
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

from labhelpers.lifecycle.snapshots.disks.nofollow import DIRECTORY, content

OPAQUE = "trusted.overlay.opaque"
"""The mark of a directory that hides those of lower layers (https://docs.kernel.org/filesystems/overlayfs.html)."""

REDIRECT = "trusted.overlay.redirect"
"""Where the layers below have a directory that was renamed (there, "redirect_dir")."""


@dataclass(frozen=True, slots=True)
class Folder:
    """A directory of an overlay."""

    versions: Mapping[int, int]
    """Its open directories, the uppermost first, each by the number of its layer."""
    below: str | None
    """Its path in layers below all of these; None: it is hidden from them."""


class Overlay:
    """Layers, the uppermost first, open until ``opened`` ends. Their files may be a stranger's, so no link is followed
    and nothing outside is opened."""

    def __init__(self, layers: Sequence[Path], opened: ExitStack) -> None:
        self.root = Folder({number: open_directory(layer, None, opened) for number, layer in enumerate(layers)}, "")

    def folder(self, parent: Folder, name: str, opened: ExitStack) -> Folder | None:
        """The directory ``name`` in ``parent``, open until ``opened`` ends; None if it is none or does not exist.

        Raises ``OSError`` if a layer says of it what no kernel writes.
        """
        versions: dict[int, int] = {}
        sought: str | None = name
        for number, root in self.root.versions.items():
            if sought is None:
                break
            start = root if sought.startswith("/") else parent.versions.get(number)
            if start is None:
                continue
            found, sought = _in_layer(start, sought, opened)
            if found is not None:
                versions[number] = found
        if sought is not None and not sought.startswith("/"):
            sought = None if parent.below is None else f"{parent.below}/{sought}"
        return Folder(versions, sought) if versions else None


def shown(layers: Sequence[Path], path: str) -> bytes | None:
    """The content of a regular file; None if there is none, or as for :func:`.nofollow.read`."""
    *parents, last = path.split("/")
    with ExitStack() as opened, suppress(OSError):
        overlay = Overlay(layers, opened)
        folder: Folder | None = overlay.root
        for name in parents:
            folder = overlay.folder(folder, name, opened) if folder else None
        for directory in folder.versions.values() if folder else ():
            with suppress(FileNotFoundError):
                return content(last, directory)
    return None


def _in_layer(start: int, path: str, opened: ExitStack) -> tuple[int | None, str | None]:
    """The directory at ``path`` in one layer, and its path in the layers below; None, None if it hides them."""
    slash = "/" if path.startswith("/") else ""
    names = path.removeprefix("/").split("/")
    below, hidden = "", False
    for place, name in enumerate(names):
        try:
            start = open_directory(name, start, opened)
        except FileNotFoundError:
            rest = "".join(f"{slash}{each}" for each in names[place:])
            return None, None if hidden else below + rest
        except OSError:  # a file, a link or a whiteout
            return None, None
        opaque = is_opaque(start)
        renamed = None if opaque else redirect_of(start)
        if renamed and renamed.startswith("/"):
            below, hidden = renamed, False
        else:
            below, hidden = f"{below}{slash}{renamed or name}", hidden or opaque
    return start, None if hidden else below


def open_directory(name: str | Path, parent: int | None, opened: ExitStack) -> int:
    """Open a directory, but not through a link, until ``opened`` ends."""
    handle = os.open(name, DIRECTORY, dir_fd=parent)
    opened.callback(os.close, handle)
    return handle


def is_opaque(directory: int) -> bool:
    return OPAQUE in os.listxattr(directory) and os.getxattr(directory, OPAQUE) == b"y"


def redirect_of(directory: int) -> str | None:
    """Where the layers below have this directory; None: where it is. Raises ``OSError`` as the kernel does, if that is
    no such place."""
    if REDIRECT not in os.listxattr(directory):
        return None
    written = os.getxattr(directory, REDIRECT)
    if not is_redirect(written):
        raise OSError(errno.EINVAL, os.strerror(errno.EINVAL), REDIRECT)
    return os.fsdecode(written)


def is_redirect(written: bytes) -> bool:
    """Whether it is a name, or a path from the layers' root. Neither leads out of a layer."""
    names = written.removeprefix(b"/").split(b"/")
    one_place = len(names) == 1 or written.startswith(b"/")
    return one_place and b"\0" not in written and not {b"", b".", b".."} & set(names)
