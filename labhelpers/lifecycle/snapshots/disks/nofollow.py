"""Reads files in directories that a node or a stranger's save has filled, without following any link.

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


def read(directory: Path, path: str) -> bytes | None:
    """A regular file's content; None if there is none, a link leads to it, or it has more than
    :data:`OWN_FILE_BYTES`."""
    *parents, last = path.split("/")
    with ExitStack() as opened, suppress(OSError):
        here = None
        for name in (str(directory), *parents):
            here = os.open(name, DIRECTORY, dir_fd=here)
            opened.callback(os.close, here)
        return content(last, here)
    return None


def content(name: str, directory: int | None) -> bytes | None:
    """The content of a regular file in an open directory, or None as for :func:`read`. Raises ``OSError`` if it can't
    be opened, as a link can't."""
    with os.fdopen(os.open(name, FILE, dir_fd=directory), "rb") as source:
        if not stat.S_ISREG(os.fstat(source.fileno()).st_mode):
            return None
        found = source.read(OWN_FILE_BYTES + 1)
    return found if len(found) <= OWN_FILE_BYTES else None


def is_directory(path: Path) -> bool:
    """Whether this is a directory and not a link to one."""
    with suppress(OSError):
        return stat.S_ISDIR(path.lstat().st_mode)
    return False


def has(directory: Path, pattern: str) -> bool:
    """Whether anything matches a path such as ``var/lib/*/member``, in which parts may have wildcards."""
    with suppress(OSError):
        handle = os.open(directory, DIRECTORY)
        try:
            return _has(handle, Path(pattern).parts)
        finally:
            os.close(handle)
    return False


def _has(directory: int, parts: tuple[str, ...]) -> bool:
    first, *rest = parts
    for name in fnmatch.filter(os.listdir(directory), first):
        if not rest:
            return True
        try:
            below = os.open(name, DIRECTORY, dir_fd=directory)
        except OSError:
            continue
        try:
            if _has(below, tuple(rest)):
                return True
        finally:
            os.close(below)
    return False


def remove(directory: Path) -> None:
    """Remove a tree of any depth, even if it is too deep for Python."""
    subprocess.run(["rm", "-rf", "--one-file-system", "--", str(directory)], check=True)
