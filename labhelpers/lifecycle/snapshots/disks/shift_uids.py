"""Shifts the user and group ids of a disk layer's files to another machine's id range.

Access lists and capabilities contain ids too. A change of owner removes the set-user-id bits and the capabilities, so
these are set again.
"""

from __future__ import annotations

import os
import stat
import struct
from collections.abc import Callable
from pathlib import Path
from typing import Any

ID_RANGE = 65536
"""The number of user ids of a node."""

IdMap = Callable[[int], int]

ACL_HEADER, ACL_ENTRY = struct.Struct("<I"), struct.Struct("<HHI")
ACL_NAMED = (0x02, 0x08)
"""Tags of the entries that name a user or a group (linux/posix_acl.h)."""

CAPABILITY = struct.Struct("<5I")
CAPABILITY_ROOT = struct.Struct("<I")
"""The last field of a capability of the third revision (linux/capability.h, struct vfs_ns_cap_data)."""


def shift(document: dict[str, Any]) -> dict[str, Any]:
    """Change the owners of an unpacked archive from one range of ids to another.

    Args:
        document: ``lab_dir``; ``part``, the directory's name in ``saves``; ``old`` and ``new``, the first ids of the
            two ranges.

    Returns:
        An empty dict.
    """
    directory = Path(document["lab_dir"]) / "saves" / document["part"]
    old, new = document["old"], document["new"]

    def map_id(number: int) -> int:
        return number - old + new if old <= number < old + ID_RANGE else number

    changed_inodes = set()
    for parent, folders, files in os.walk(directory):
        for path in (Path(parent, name) for name in (*folders, *files)):
            status = path.lstat()
            if status.st_ino not in changed_inodes:  # a file with two names is changed once
                changed_inodes.add(status.st_ino)
                move(path, status, map_id)
    return {}


def move(path: Path, status: os.stat_result, map_id: IdMap) -> None:
    """Change the ids of one file, keeping its mode and its extended attributes.

    Args:
        path: The file; a symbolic link is not followed.
        status: The result of ``lstat`` for the file.
        map_id: Returns the new id for an old one.
    """
    names = set(os.listxattr(path, follow_symlinks=False)) & WITH_IDS.keys()
    attributes = {name: os.getxattr(path, name, follow_symlinks=False) for name in names}
    os.lchown(path, map_id(status.st_uid), map_id(status.st_gid))
    if not stat.S_ISLNK(status.st_mode):
        path.chmod(stat.S_IMODE(status.st_mode))
    for name, value in attributes.items():
        os.setxattr(path, name, WITH_IDS[name](value, map_id), follow_symlinks=False)


def move_acl(value: bytes, map_id: IdMap) -> bytes:
    """Return a POSIX access list with the ids of its named users and groups changed.

    Args:
        value: The raw extended attribute.
        map_id: Returns the new id for an old one.

    Returns:
        The new raw value.
    """
    entries = ACL_ENTRY.iter_unpack(value[ACL_HEADER.size :])
    new_entries = (
        ACL_ENTRY.pack(tag, permissions, map_id(number) if tag in ACL_NAMED else number)
        for tag, permissions, number in entries
    )
    return value[: ACL_HEADER.size] + b"".join(new_entries)


def move_capability(value: bytes, map_id: IdMap) -> bytes:
    """Return a file capability with its root id changed, if it has one.

    Args:
        value: The raw extended attribute.
        map_id: Returns the new id for an old one.

    Returns:
        The new raw value.
    """
    rest = value[CAPABILITY.size :]
    return value[: CAPABILITY.size] + (CAPABILITY_ROOT.pack(map_id(*CAPABILITY_ROOT.unpack(rest))) if rest else b"")


WITH_IDS: dict[str, Callable[[bytes, IdMap], bytes]] = {
    "system.posix_acl_access": move_acl,
    "system.posix_acl_default": move_acl,
    "security.capability": move_capability,
}
