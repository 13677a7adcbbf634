"""Checks an unpacked save from somebody else. The files on the disk are checked, not the tar, which two programs may
read differently.

Until then they are in a directory that no other user of this machine can enter.
"""

from __future__ import annotations

import os
import stat
from collections import Counter
from pathlib import Path
from typing import Any

from labhelpers.common.i18n import tr
from labhelpers.lifecycle.snapshots.disks.idshift import CAPABILITY, CAPABILITY_ROOT, ID_RANGE
from labhelpers.lifecycle.snapshots.disks.overlay import OPAQUE, REDIRECT, is_redirect
from labhelpers.lifecycle.snapshots.errors import DiskError

OF_A_NODE = ("user.", "system.posix_acl_", "security.capability")
"""The prefixes of the extended attributes that a node's files may have."""

OF_THE_OVERLAY = frozenset(f"trusted.overlay.{name}" for name in ("origin", "impure", "uuid"))
"""The overlay's notes for itself, besides :data:`.overlay.OPAQUE` and :data:`.overlay.REDIRECT`. Others, such as
``metacopy``, it only writes with options that a lab does not use, and then shows another file's data."""

REVISION_WITH_ROOT = 3
"""The revision of capabilities that apply to one container's root only. Older ones apply to every root, including this
machine's (https://man7.org/linux/man-pages/man7/capabilities.7.html, "File capability versioning")."""


def judge(document: dict[str, Any]) -> dict[str, Any]:
    """Raises :class:`DiskError` if ``saves/PART`` contains anything but files of ``nodes`` in ``layers``, owned by
    users from ``base`` on."""
    part = Path(document["lab_dir"]) / "saves" / document["part"]
    names: Counter[int] = Counter()
    linked: dict[int, tuple[str, int]] = {}
    for parent, folders, files in os.walk(part):
        for path in (Path(parent, name) for name in (*folders, *files)):
            name, about = str(path.relative_to(part)), path.lstat()
            why = _why_not(path, Path(name).parts, about, document)
            if why:
                raise DiskError(f"{name}: {why}")
            if about.st_nlink > 1 and not stat.S_ISDIR(about.st_mode):
                names[about.st_ino] += 1
                linked[about.st_ino] = (name, about.st_nlink)
    for inode, (name, links) in linked.items():
        if names[inode] != links:
            raise DiskError(f"{name}: " + tr("a link that leads out of the snapshot"))
    return {}


def _why_not(path: Path, parts: tuple[str, ...], about: os.stat_result, wanted: dict[str, Any]) -> str | None:
    allowed = (("save.json", "layers"), wanted["layers"], wanted["nodes"])
    if len(parts) <= len(allowed) and parts[-1] not in allowed[len(parts) - 1]:
        return tr("outside the snapshot's layers")
    if len(parts) <= len(allowed) and parts != ("save.json",) and not stat.S_ISDIR(about.st_mode):
        return tr("not a directory")
    if stat.S_ISBLK(about.st_mode) or (stat.S_ISCHR(about.st_mode) and about.st_rdev != 0):
        return tr("a device")
    base = wanted["base"]
    of_a_node = all(_is_of(number, base) for number in (about.st_uid, about.st_gid))
    # The overlay's own marks belong to root; an empty file is harmless.
    if not of_a_node and len(parts) >= len(allowed) and not stat.S_ISCHR(about.st_mode):
        owner = f"{about.st_uid}:{about.st_gid}"
        return tr("owned by {owner}, which is not a user of a node", owner=owner)
    for attribute in os.listxattr(path, follow_symlinks=False):
        if not _is_harmless(attribute, os.getxattr(path, attribute, follow_symlinks=False), base):
            return tr("attribute {attribute}", attribute=attribute)
    return None


def _is_of(number: int, base: int) -> bool:
    return bool(base <= number < base + ID_RANGE)


def _is_harmless(name: str, value: bytes, base: int) -> bool:
    if name == "security.capability":
        rest = value[CAPABILITY.size :]
        return value[3] == REVISION_WITH_ROOT and CAPABILITY_ROOT.unpack(rest) == (base,)
    if name == OPAQUE:
        return value == b"y"
    if name == REDIRECT:
        return is_redirect(value)
    return name in OF_THE_OVERLAY or name.startswith(OF_A_NODE)
