"""Reads files in directories that a node has filled, without following any link.

Root in a node can change anything on its disk: ``/etc/ssh`` may be a link to a directory of this machine, or become one
while we read. So each part of a path is opened relative to the one before it, never by the whole path (``O_NOFOLLOW``,
https://man7.org/linux/man-pages/man2/open.2.html), and only a regular file is read.
"""

from __future__ import annotations

import fnmatch
import os
import stat
import subprocess
from contextlib import ExitStack, suppress
from pathlib import Path

DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
FILE = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_NOCTTY
"""Opening a link fails. A pipe opens without waiting for a writer, and is then refused."""

OWN_FILE_BYTES = 1 << 20
"""Larger than any key, host table or list of keys."""


def open_directory(name: str | Path, parent: int | None, stack: ExitStack) -> int:
    """Open a directory, but not through a link.

    Args:
        parent: The descriptor to which ``name`` is relative, or None.
        stack: Closes the directory when it exits.

    Returns:
        The descriptor.
    """
    handle = os.open(name, DIRECTORY, dir_fd=parent)
    stack.callback(os.close, handle)
    return handle


def read(directory: Path, path: str) -> bytes | None:
    """Read a regular file without following any link.

    Args:
        directory: The directory at which the lookup begins.
        path: The file's path, relative to ``directory``.

    Returns:
        The content; None if there is no such file, a link leads to it, or it has more than ``OWN_FILE_BYTES``.
    """
    *parents, basename = path.split("/")
    with ExitStack() as stack, suppress(OSError):
        descriptor = None
        for name in (str(directory), *parents):
            descriptor = open_directory(name, descriptor, stack)
        return content(basename, descriptor)
    return None


def content(name: str, directory: int | None) -> bytes | None:
    """Read a regular file in an open directory.

    Args:
        directory: The directory's descriptor; None for the working directory.

    Returns:
        The content; None if the file is not regular, or has more than ``OWN_FILE_BYTES``.

    Raises:
        OSError: The file can't be opened, for example because it is a link.
    """
    with os.fdopen(os.open(name, FILE, dir_fd=directory), "rb") as source:
        if not stat.S_ISREG(os.fstat(source.fileno()).st_mode):
            return None
        data = source.read(OWN_FILE_BYTES + 1)
    return data if len(data) <= OWN_FILE_BYTES else None


def is_directory(path: Path) -> bool:
    """Return whether a path is a directory and not a link to one.

    Args:
        path: The path, whose last component is not followed.

    Returns:
        False also if the path can't be examined.
    """
    with suppress(OSError):
        return stat.S_ISDIR(path.lstat().st_mode)
    return False


def has(directory: Path, pattern: str) -> bool:
    """Return whether anything matches a pattern, without following any link.

    Args:
        directory: The directory at which the lookup begins.
        pattern: A relative path whose components may have wildcards, such as ``var/lib/*/member``.

    Returns:
        False also if the directory can't be read.
    """
    with ExitStack() as stack, suppress(OSError):
        return _has(open_directory(directory, None, stack), Path(pattern).parts)
    return False


def _has(directory: int, parts: tuple[str, ...]) -> bool:
    first, *rest = parts
    for name in fnmatch.filter(os.listdir(directory), first):
        if not rest:
            return True
        with ExitStack() as stack:
            try:
                subdirectory = open_directory(name, directory, stack)
            except OSError:
                continue
            if _has(subdirectory, tuple(rest)):
                return True
    return False


def remove(directory: Path) -> None:
    """Remove a tree of any depth, even if it is too deep for Python.

    Args:
        directory: The root of the tree. File systems mounted in it are skipped.
    """
    subprocess.run(["rm", "-rf", "--one-file-system", "--", str(directory)], check=True)
