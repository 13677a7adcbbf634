"""Preserves hard links when another layer is put above the layer that has them.

When a node writes to a file of a lower layer, the overlay copies it, and only the name by which it was opened leads to
the copy. The file's other names would keep the old content. So a file with several names is copied beforehand, with all
of them. There are few: neither packages nor databases have many hard links.
"""

from __future__ import annotations

import shlex
import subprocess
from collections import defaultdict
from pathlib import Path

from labhelpers.common.i18n import tr
from labhelpers.lifecycle.snapshots.errors import DiskError

ATTRIBUTES = ["--xattrs", "--xattrs-include=*", "--xattrs-exclude=trusted.overlay.*", "--acls", "--numeric-owner"]


def keep_together(layer: Path, upper: Path) -> None:
    """Copy the files that have several names in a layer, with their parent directories, to the layer above it.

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
        raise DiskError(tr("Files with several names could not be copied ({reason}).", reason=reason))
