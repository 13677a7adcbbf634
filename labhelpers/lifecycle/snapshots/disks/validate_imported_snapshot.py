"""Checks the unpacked files of an imported snapshot, which is not trusted.

The files on the disk are checked, not the tar, which two programs may read differently. Until they pass, they are in a
directory that no other user of this machine can enter.
"""

from __future__ import annotations

import os
import stat
from collections import Counter
from pathlib import Path
from typing import Any

from labhelpers.common.i18n import tr
from labhelpers.lifecycle.snapshots.disks.overlay_lookup import OPAQUE, REDIRECT, is_redirect
from labhelpers.lifecycle.snapshots.disks.shift_uids import CAPABILITY, CAPABILITY_ROOT, ID_RANGE
from labhelpers.lifecycle.snapshots.errors import DiskError

NODE_ATTRIBUTE_PREFIXES = ("user.", "system.posix_acl_", "security.capability")
"""The prefixes of the extended attributes that a node's files may have."""

OVERLAY_ATTRIBUTES = frozenset(f"trusted.overlay.{name}" for name in ("origin", "impure", "uuid"))
"""The overlay's own attributes that are allowed, besides ``OPAQUE`` and ``REDIRECT``.

The overlay writes others, such as ``metacopy``, only with options that a lab does not use, and then shows another
file's data.
"""

REVISION_WITH_ROOT = 3
"""The revision of capabilities that apply to one container's root only.

Older ones apply to every root, including this machine's (https://man7.org/linux/man-pages/man7/capabilities.7.html,
"File capability versioning").
"""


def judge(document: dict[str, Any]) -> dict[str, Any]:
    """Check that an unpacked archive contains only layers of nodes, with files that the nodes' users own.

    Args:
        document: ``lab_dir``; ``part``, the directory's name in ``saves``; the allowed ``layers`` and ``nodes``;
            ``base``, the first id of the nodes' users.

    Returns:
        An empty dict.

    Raises:
        DiskError: A file is not allowed; the message names it and the reason.
    """
    part = Path(document["lab_dir"]) / "saves" / document["part"]
    name_counts: Counter[int] = Counter()
    hard_links: dict[int, tuple[str, int]] = {}
    for parent, folders, files in os.walk(part):
        for path in (Path(parent, name) for name in (*folders, *files)):
            name, status = str(path.relative_to(part)), path.lstat()
            if reason := _why_not(path, Path(name).parts, status, document):
                raise DiskError(f"{name}: {reason}")
            if status.st_nlink > 1 and not stat.S_ISDIR(status.st_mode):
                name_counts[status.st_ino] += 1
                hard_links[status.st_ino] = (name, status.st_nlink)
    for inode, (name, links) in hard_links.items():
        if name_counts[inode] != links:
            raise DiskError(f"{name}: " + tr("a link that leads out of the snapshot"))
    return {}


def _why_not(path: Path, parts: tuple[str, ...], status: os.stat_result, document: dict[str, Any]) -> str | None:
    allowed = (("save.json", "layers"), document["layers"], document["nodes"])
    if len(parts) <= len(allowed) and parts[-1] not in allowed[len(parts) - 1]:
        return tr("outside the snapshot's layers")
    if len(parts) <= len(allowed) and parts != ("save.json",) and not stat.S_ISDIR(status.st_mode):
        return tr("not a directory")
    if stat.S_ISBLK(status.st_mode) or (stat.S_ISCHR(status.st_mode) and status.st_rdev != 0):
        return tr("a device")
    base = document["base"]
    is_owned_by_node = all(_is_node_id(number, base) for number in (status.st_uid, status.st_gid))
    # The overlay's own marks belong to root; an empty file is harmless.
    if not is_owned_by_node and len(parts) >= len(allowed) and not stat.S_ISCHR(status.st_mode):
        owner = f"{status.st_uid}:{status.st_gid}"
        return tr("owned by {owner}, which is not a user of a node", owner=owner)
    for attribute in os.listxattr(path, follow_symlinks=False):
        if not _is_harmless(attribute, os.getxattr(path, attribute, follow_symlinks=False), base):
            return tr("attribute {attribute}", attribute=attribute)
    return None


def _is_node_id(number: int, base: int) -> bool:
    return bool(base <= number < base + ID_RANGE)


def _is_harmless(name: str, value: bytes, base: int) -> bool:
    if name == "security.capability":
        rest = value[CAPABILITY.size :]
        return value[3] == REVISION_WITH_ROOT and CAPABILITY_ROOT.unpack(rest) == (base,)
    if name == OPAQUE:
        return value == b"y"
    if name == REDIRECT:
        return is_redirect(value)
    return name in OVERLAY_ATTRIBUTES or name.startswith(NODE_ATTRIBUTE_PREFIXES)
