"""Looks paths up in the layers of an overlay file system without mounting it, as the kernel would.

See ``ovl_lookup`` in https://github.com/torvalds/linux/blob/master/fs/overlayfs/namei.c.

The uppermost layer that has a name decides what it is. A directory consists of the directories of all layers, down to
the first that is opaque, or down to something else of that name. If a directory was renamed, the layers below have it
elsewhere, and the new one says where: at another name in the same directory, or at a path from the layers' root.

    shown([upper, lower], "etc/hosts")  # the content that a node would read
"""

from __future__ import annotations

import errno
import os
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

from labhelpers.lifecycle.snapshots.disks.safe_files import content, open_directory

OPAQUE = "trusted.overlay.opaque"
"""The mark of a directory that hides those of lower layers (https://docs.kernel.org/filesystems/overlayfs.html)."""

REDIRECT = "trusted.overlay.redirect"
"""The attribute with the path of a renamed directory in the layers below ("redirect_dir" in the same document)."""


@dataclass(frozen=True, slots=True)
class Folder:
    """A directory of an overlay.

    Attributes:
        versions: Its open descriptor in each layer that has it, by the layer's number, the uppermost first.
        below: Its path in layers below all of these; None if it hides them.
    """

    versions: Mapping[int, int]
    below: str | None


class Overlay:
    """A stack of open layers. Their files are not trusted, so no link is followed and nothing outside is opened.

    Args:
        layers: The layers' directories, the uppermost first.
        stack: Closes the directories when it exits.

    Attributes:
        root: The overlay's root directory.
    """

    def __init__(self, layers: Sequence[Path], stack: ExitStack) -> None:
        self.root = Folder({number: open_directory(layer, None, stack) for number, layer in enumerate(layers)}, "")

    def folder(self, parent: Folder, name: str, stack: ExitStack) -> Folder | None:
        """Open a subdirectory in all layers that have it.

        Args:
            stack: Closes the descriptors when it exits.

        Returns:
            The directory; None if the name does not exist or is not a directory.

        Raises:
            OSError: A layer has a redirect that no kernel writes.
        """
        versions: dict[int, int] = {}
        path: str | None = name
        for number, root in self.root.versions.items():
            if path is None:
                break
            start = root if path.startswith("/") else parent.versions.get(number)
            if start is None:
                continue
            descriptor, path = _in_layer(start, path, stack)
            if descriptor is not None:
                versions[number] = descriptor
        if path is not None and not path.startswith("/"):
            path = None if parent.below is None else f"{parent.below}/{path}"
        return Folder(versions, path) if versions else None


def shown(layers: Sequence[Path], path: str) -> bytes | None:
    """Read a regular file as the overlay would show it.

    Args:
        layers: The layers' directories, the uppermost first.
        path: The file's path, relative to the layers' root.

    Returns:
        The content; None if there is no such file, a link leads to it, or it is too large (``OWN_FILE_BYTES``).
    """
    *parents, basename = path.split("/")
    with ExitStack() as stack, suppress(OSError):
        overlay = Overlay(layers, stack)
        folder: Folder | None = overlay.root
        for name in parents:
            folder = overlay.folder(folder, name, stack) if folder else None
        for directory in folder.versions.values() if folder else ():
            with suppress(FileNotFoundError):
                return content(basename, directory)
    return None


def _in_layer(start: int, path: str, stack: ExitStack) -> tuple[int | None, str | None]:
    """Return the directory at ``path`` in one layer, and its path in the layers below; None for each that is absent."""
    slash = "/" if path.startswith("/") else ""
    names = path.removeprefix("/").split("/")
    below, is_hidden = "", False
    for index, name in enumerate(names):
        try:
            start = open_directory(name, start, stack)
        except FileNotFoundError:
            rest = "".join(f"{slash}{component}" for component in names[index:])
            return None, None if is_hidden else below + rest
        except OSError:  # a file, a link or a whiteout
            return None, None
        opaque = is_opaque(start)
        redirect = None if opaque else redirect_of(start)
        if redirect and redirect.startswith("/"):
            below, is_hidden = redirect, False
        else:
            below, is_hidden = f"{below}{slash}{redirect or name}", is_hidden or opaque
    return start, None if is_hidden else below


def is_opaque(directory: int) -> bool:
    """Return whether a directory hides those of the same name in lower layers.

    Args:
        directory: The descriptor of a directory in one layer.

    Returns:
        True if it has the ``OPAQUE`` mark.
    """
    return OPAQUE in os.listxattr(directory) and os.getxattr(directory, OPAQUE) == b"y"


def redirect_of(directory: int) -> str | None:
    """Return the location of a renamed directory in the layers below.

    Args:
        directory: The descriptor of a directory in one layer.

    Returns:
        A name or a path from the layers' root; None if the directory was not renamed.

    Raises:
        OSError: The redirect is invalid; the kernel fails in the same way.
    """
    if REDIRECT not in os.listxattr(directory):
        return None
    value = os.getxattr(directory, REDIRECT)
    if not is_redirect(value):
        raise OSError(errno.EINVAL, os.strerror(errno.EINVAL), REDIRECT)
    return os.fsdecode(value)


def is_redirect(value: bytes) -> bool:
    """Return whether a value is a valid redirect.

    Args:
        value: The raw value of the ``REDIRECT`` attribute.

    Returns:
        True for a name, or a path from the layers' root. Neither leads out of a layer.
    """
    names = value.removeprefix(b"/").split(b"/")
    is_name_or_absolute = len(names) == 1 or value.startswith(b"/")
    return is_name_or_absolute and b"\0" not in value and not {b"", b".", b".."} & set(names)
