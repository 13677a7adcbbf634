"""Finds the nodes' changes, the layers' sizes, and layers that nothing needs any more."""

from __future__ import annotations

import contextlib
import hashlib
import os
import re
import stat
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from labhelpers.common.state_files import set_aside_of, try_read
from labhelpers.lifecycle.snapshots.disks import nofollow
from labhelpers.lifecycle.snapshots.disks.nofollow import remove
from labhelpers.lifecycle.snapshots.disks.overlay import OPAQUE, REDIRECT
from labhelpers.lifecycle.snapshots.generations import current

Document = dict[str, Any]

LOCK = ".disks.lock"
"""The program holds it while it works."""

IMPORT = ".import-"
"""The prefix of the directories in ``saves`` into which imports unpack."""

LARGE_BYTES = 1 << 20
"""Larger files are compared by size and time, smaller ones by content."""

NOISE = re.compile(
    r"""(var/log|var/lib/etcd|var/lib/systemd|var/lib/private|var/lib/dbus|var/cache/ldconfig|run)/
      |(var/)?tmp/systemd-private
      |(etc|var)/\.updated$ | etc/\.pwd\.lock$ | etc/ld\.so\.cache$
      |var/lib/postgresql/[^/]+/[^/]+/(base|global|pg_\w+|postmaster\.\w+|current_logfiles|log)(/|$)
      |var/lib/postgresql/[^/]+/[^/]+/(postgresql\.conf\.backup|pg_hba\.conf\.backup|patroni\.dynamic\.json)$
      |etc/postgresql/[^/]+/[^/]+/\w+\.conf\.backup$""",
    re.VERBOSE,
)
"""Files that an untouched node writes by itself. Data is compared through the database and etcd, not through files."""


DATA = {"postgresql": "var/lib/postgresql/*/*/PG_VERSION", "etcd": "var/lib/etcd/*/member"}
"""The files that show that a service has data."""


def scan(document: Document) -> Document:
    """For each node: a digest of the files that an untouched node would not write, their names, and the services with
    data."""
    lab, found = Path(document["lab_dir"]), {}
    for node in document["nodes"]:
        upper = lab / "saves" / "disks" / current(lab) / node
        written: dict[str, str] = {}
        for name, last, directory in changes(upper):
            if not NOISE.match(name):
                with contextlib.suppress(FileNotFoundError):  # it has disappeared meanwhile
                    written[name] = identity_of(last, directory)
        digest = hashlib.sha256()
        for name, identity in sorted(written.items()):
            digest.update(f"{name}\0{identity}\0".encode(errors="surrogateescape"))
        hosts = nofollow.read(upper, "etc/hosts")
        found[node] = {"digest": digest.hexdigest(), "names": sorted(written)[:200],
                       "hosts": hosts.decode(errors="replace") if hosts is not None else None,
                       "data": services_with_data(lab / "nodes" / node / "root")}  # fmt: skip
    return found


def changes(upper: Path) -> Iterator[tuple[str, str, int]]:
    """Each file below it, and each directory that hides or renames one of a lower layer: its relative path, its name
    (``.`` for such a directory), and the open directory.

    That stays open until the next one is requested. Files that disappear meanwhile are skipped.
    """
    for parent, _, names, handle in os.fwalk(upper, follow_symlinks=False):
        above = Path(parent).relative_to(upper)
        if {OPAQUE, REDIRECT} & set(os.listxattr(handle)):
            yield str(above), ".", handle
        for name in names:
            yield str(above / name), name, handle


def services_with_data(root: Path) -> list[str]:
    """The services with data on a running node's disk; the digest ignores their files."""
    return [service for service, mark in DATA.items() if nofollow.has(root, mark)]


def identity_of(name: str, directory: int) -> str:
    about = os.stat(name, dir_fd=directory, follow_symlinks=False)
    kind = f"{about.st_mode:o} {about.st_uid} {about.st_gid}"
    if stat.S_ISLNK(about.st_mode):
        return f"{kind} {os.readlink(name, dir_fd=directory)}"
    if not stat.S_ISREG(about.st_mode):
        return kind
    by_size = f"{kind} {about.st_size} {about.st_mtime_ns}"
    if about.st_size > LARGE_BYTES:
        return by_size
    try:
        handle = os.open(name, nofollow.FILE, dir_fd=directory)
    except FileNotFoundError:
        raise
    except OSError:  # it has been replaced meanwhile
        return by_size
    with os.fdopen(handle, "rb") as file:
        return f"{kind} {hashlib.sha256(file.read(LARGE_BYTES + 1)).hexdigest()}"


def sizes(document: Document) -> Document:
    lab, found = Path(document["lab_dir"]), {}
    for layer in sorted(lab.glob("saves/layers/*")):
        if layer.resolve() == (lab / "saves" / "disks" / current(lab)).resolve():
            continue  # left by an interrupted save: the nodes still write there
        files = ["find", "-H", str(layer), "!", "-type", "d", "-printf", "%i %b\\n"]  # works at any depth
        listed = subprocess.run(files, capture_output=True, text=True, check=True).stdout.splitlines()
        blocks = dict(line.split() for line in listed)  # a file with two names counts once
        found[layer.name] = 512 * sum(map(int, blocks.values()))
    return found


def collect(document: Document) -> Document:
    """Remove what imports have left, and the layers and disks that no save and no generation needs.
    The caller holds the lab's lock, as an import does.

    The layers in a damaged record also stay, in case somebody repairs it.
    """
    lab = Path(document["lab_dir"])
    saves = lab / "saves"
    records = [*saves.glob("*.json"), *set_aside_of(saves / "*.json")]
    lists = [*lab.glob("generations/*/layers"), *lab.glob("nodes/*/layers")]  # the latter before there were generations
    needing = [*(nofollow.read(saves, record.name) or b"" for record in records),
               *(layers.read_bytes() for layers in lists)]  # fmt: skip
    removed, kept = [], []
    for layer in (saves / "layers").glob("*"):
        if any(layer.name.encode() in written for written in needing):
            kept.append(layer.resolve().name)
        else:
            remove(layer)
            removed.append(layer.name)
    needed = {*kept, *(generation.name for generation in lab.glob("generations/*"))}
    unused = [disks for disks in saves.glob("disks/*") if disks.name not in needed]
    for left in (*unused, *saves.glob(f"{IMPORT}*")):
        remove(left)
    if not (lab / "lab.json").exists() and not needed:
        remove(saves)
        (lab / LOCK).unlink(missing_ok=True)  # it is ours: a waiting process creates a new one
        with contextlib.suppress(OSError):  # the directory is not empty
            lab.rmdir()
    return {"removed": removed}


def keep_named(document: Document) -> Document:
    """Remove everything except the named saves, after the lab's nodes were removed."""
    lab = Path(document["lab_dir"])
    for path in (lab / "saves").glob("*.json"):
        record = try_read(path, dict)
        if record is not None and record.get("kind", "named") != "named":
            path.unlink()
    return collect(document)
