"""Tells a user's files from generated ones, and keeps them in the user's folder. No work is ever overwritten."""

from __future__ import annotations

import hashlib
import itertools
import os
import stat
from collections.abc import Iterable
from pathlib import Path

from labhelpers.common.errors import HostError
from labhelpers.common.git import git
from labhelpers.common.state_files import ensure_text, write_text
from labhelpers.course.authoring.provenance import has_work

DELIVERED = ".delivered"
"""The subfolder that has each of the course's files as it was delivered."""
GENERATED = ".generated"
"""The file with a hash of each text that the generator has written in this clone."""


def have_same_content(path: Path, other: Path) -> bool:
    """Return whether both files exist and are equal."""
    return path.is_file() and other.is_file() and path.read_bytes() == other.read_bytes()


def has_link(folder: Path, name: Path) -> bool:
    """Return whether a relative path is a symbolic link in a folder, or leads through one."""
    return any((folder / part).is_symlink() for part in (name, *name.parents[:-1]))


def is_replaceable(own: Path, name: Path) -> bool:
    """Return whether a file of the user's folder is absent, or is the course's and has not been edited."""
    path = own / name
    if has_link(own, name):
        return False
    # What was delivered can have work in it too: an image is built from the clone as it is.
    return not path.exists() or (_is_as_delivered(path, own, name) and not has_work(path))


def _is_as_delivered(path: Path, own: Path, name: Path) -> bool:
    return not has_link(own, DELIVERED / name) and have_same_content(path, own / DELIVERED / name)


def keep(path: Path, own: Path, name: Path) -> Path:
    """Copy a file into the user's folder, unless it is there already, and return the copy.

    Args:
        name: The copy's path in that folder. If other work has that name, a number is added.
    """
    names = itertools.chain([name], (name.with_stem(f"{name.stem}-{number}") for number in itertools.count(2)))
    for other in names:
        copy = own / other
        if not os.path.lexists(copy) or is_replaceable(own, other):
            write_text(copy, path.read_bytes(), mode=stat.S_IMODE(path.stat().st_mode))
            break
        if not copy.is_symlink() and have_same_content(path, copy):
            break
    if _is_as_delivered(copy, own, name):
        (own / DELIVERED / name).unlink()  # otherwise the copy would count as unedited
    return copy


def record_generated(texts: Iterable[str], own: Path) -> None:
    """Record that the generator writes these texts, for ``is_users``."""
    hashes = _generated_hashes(own) | {hashlib.sha256(text.encode()).hexdigest() for text in texts}
    ensure_text(own / GENERATED, "\n".join(sorted(hashes)))


def is_users(path: Path, own: Path) -> bool:
    """Return whether a file among the generated ones may be a user's: it was neither generated here nor committed."""
    content = path.read_bytes()
    if hashlib.sha256(content).hexdigest() in _generated_hashes(own):
        return False
    return has_work(path) or content != _committed_content(path)


def _generated_hashes(own: Path) -> set[str]:
    path = own / GENERATED
    return set(path.read_text(encoding="utf-8").split()) if path.exists() else set()


def _committed_content(path: Path) -> bytes | None:
    """Return a file as the current commit has it; None without git or a repository."""
    try:
        return git(path.parent, "cat-file", "blob", f"HEAD:./{path.name}")
    except HostError:
        return None
