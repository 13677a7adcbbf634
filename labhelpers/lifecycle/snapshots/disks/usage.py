"""Lists the files that each node changed, measures the overlay layers' sizes, and deletes unused layers."""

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

from labhelpers.common.state_files import StateFileTooNewError, set_aside_of, try_read
from labhelpers.lifecycle.snapshots.disks import safe_files
from labhelpers.lifecycle.snapshots.disks.overlay import OPAQUE, REDIRECT
from labhelpers.lifecycle.snapshots.disks.safe_files import remove
from labhelpers.lifecycle.snapshots.generations import current

Document = dict[str, Any]

LOCK = ".disks.lock"
"""The file in the lab's directory that the helper program locks while it works."""

LARGE_BYTES = 1 << 20
"""Larger files are compared by size and time, smaller ones by content."""

NOISE = re.compile(
    r"""(var/log|var/lib/etcd|var/lib/systemd|var/lib/private|var/lib/dbus|var/cache/ldconfig|run)/
      |(var/)?tmp/systemd-private
      |(etc|var)/\.updated$ | etc/\.pwd\.lock$ | etc/ld\.so\.cache$
      |etc/(mtab|vconsole\.conf)$ | var/(lib|cache)/private$  # at the first boot of an image that Docker has built
      |var/lib/postgresql/[^/]+/[^/]+/(base|global|pg_\w+|postmaster\.\w+|current_logfiles|log)(/|$)
      |var/lib/postgresql/[^/]+/[^/]+/(postgresql\.conf\.backup|pg_hba\.conf\.backup|patroni\.dynamic\.json)$
      |etc/postgresql/[^/]+/[^/]+/\w+\.conf\.backup$""",
    re.VERBOSE,
)
"""Files that an untouched node writes by itself. Data is compared through the database and etcd, not through files."""


DATA = {"postgresql": "var/lib/postgresql/*/*/PG_VERSION", "etcd": "var/lib/etcd/*/member"}
"""The files that show that a service has data."""


def scan(document: Document) -> Document:
    """Report the files that each node has written, except those that an untouched node writes too.

    Args:
        document: ``lab_dir``, and ``nodes``, the names of the nodes.

    Returns:
        For each node: ``digest`` of these files, the first 200 ``names``, the content of its own ``hosts`` file (or
        None), and the services with ``data``.
    """
    lab, scans = Path(document["lab_dir"]), {}
    for node in document["nodes"]:
        upper = lab / "snapshots" / "disks" / current(lab) / node
        identities: dict[str, str] = {}
        for name, basename, directory in changes(upper):
            if not NOISE.match(name):
                with contextlib.suppress(FileNotFoundError):  # it has disappeared meanwhile
                    identities[name] = identity_of(basename, directory)
        digest = hashlib.sha256()
        for name, identity in sorted(identities.items()):
            digest.update(f"{name}\0{identity}\0".encode(errors="surrogateescape"))
        hosts = safe_files.read(upper, "etc/hosts")
        scans[node] = {
            "digest": digest.hexdigest(),
            "names": sorted(identities)[:200],
            "hosts": hosts.decode(errors="replace") if hosts is not None else None,
            "data": services_with_data(lab / "nodes" / node / "root"),
        }
    return scans


def changes(upper: Path) -> Iterator[tuple[str, str, int]]:
    """Yield each file in a node's writable layer, and each directory that hides or renames one of a lower layer.

    Files that disappear meanwhile are skipped.

    Args:
        upper: The node's writable layer.

    Yields:
        The relative path, the name (``.`` for such a directory), and the descriptor of the directory that has this
        name. The descriptor stays open until the next item is requested.
    """
    for parent, _, names, handle in os.fwalk(upper, follow_symlinks=False):
        relative_parent = Path(parent).relative_to(upper)
        if {OPAQUE, REDIRECT} & set(os.listxattr(handle)):
            yield str(relative_parent), ".", handle
        for name in names:
            yield str(relative_parent / name), name, handle


def services_with_data(root: Path) -> list[str]:
    """Return the services with data on a running node's disk; the digest ignores their files.

    Returns:
        Keys of ``DATA``.
    """
    return [service for service, pattern in DATA.items() if safe_files.has(root, pattern)]


def identity_of(name: str, directory: int) -> str:
    """Return a text that changes when a file changes. Links are not followed.

    Args:
        directory: The descriptor of its directory.

    Returns:
        The mode and the owner, followed by a link's target, a small file's hash, or a large file's size and time.
    """
    status = os.stat(name, dir_fd=directory, follow_symlinks=False)
    kind = f"{status.st_mode:o} {status.st_uid} {status.st_gid}"
    if stat.S_ISLNK(status.st_mode):
        return f"{kind} {os.readlink(name, dir_fd=directory)}"
    if not stat.S_ISREG(status.st_mode):
        return kind
    by_size = f"{kind} {status.st_size} {status.st_mtime_ns}"
    if status.st_size > LARGE_BYTES:
        return by_size
    try:
        handle = os.open(name, safe_files.FILE, dir_fd=directory)
    except FileNotFoundError:
        raise
    except OSError:  # it has been replaced meanwhile
        return by_size
    with os.fdopen(handle, "rb") as file:
        return f"{kind} {hashlib.sha256(file.read(LARGE_BYTES + 1)).hexdigest()}"


def sizes(document: Document) -> Document:
    """Measure the disk space of each layer.

    Args:
        document: ``lab_dir``, the lab's directory.

    Returns:
        Bytes by layer id.
    """
    lab, bytes_by_layer = Path(document["lab_dir"]), {}
    for layer in sorted(lab.glob("snapshots/layers/*")):
        if layer.resolve() == (lab / "snapshots" / "disks" / current(lab)).resolve():
            continue  # left by an interrupted snapshot: the nodes still write there
        argv = ["find", "-H", str(layer), "!", "-type", "d", "-printf", "%i %b\\n"]  # works at any depth
        lines = subprocess.run(argv, capture_output=True, text=True, check=True).stdout.splitlines()
        blocks = dict(line.split() for line in lines)  # a file with two names counts once
        bytes_by_layer[layer.name] = 512 * sum(map(int, blocks.values()))
    return bytes_by_layer


def collect(document: Document) -> Document:
    """Remove the layers and disks that no snapshot and no generation needs.

    The caller holds the lab's lock. The layers in a damaged record also stay, in case somebody repairs it.

    Args:
        document: ``lab_dir``, the lab's directory.

    Returns:
        The ids of the removed layers, under ``removed``.
    """
    lab = Path(document["lab_dir"])
    snapshots_dir = lab / "snapshots"
    records = [*snapshots_dir.glob("*.json"), *set_aside_of(snapshots_dir / "*.json")]
    references = [safe_files.read(snapshots_dir, record.name) or b"" for record in records]
    references += [layers.read_bytes() for layers in lab.glob("generations/*/layers")]
    removed_layers, used_disks = [], []
    for layer in (snapshots_dir / "layers").glob("*"):
        if any(layer.name.encode() in reference for reference in references):
            used_disks.append(layer.resolve().name)
        else:
            remove(layer)
            removed_layers.append(layer.name)
    needed_disks = {*used_disks, *(generation.name for generation in lab.glob("generations/*"))}
    for disks in snapshots_dir.glob("disks/*"):
        if disks.name not in needed_disks:
            remove(disks)
    if not (lab / "lab.json").exists() and not needed_disks:
        remove(snapshots_dir)
        (lab / LOCK).unlink(missing_ok=True)  # it is ours: a waiting process creates a new one
        with contextlib.suppress(OSError):  # the directory is not empty
            lab.rmdir()
    return {"removed": removed_layers}


def keep_named(document: Document) -> Document:
    """Remove everything except the named snapshots, after the lab's nodes were removed.

    Args:
        document: ``lab_dir``, the lab's directory.

    Returns:
        The ids of the removed layers, under ``removed``.
    """
    lab = Path(document["lab_dir"])
    for path in (lab / "snapshots").glob("*.json"):
        with contextlib.suppress(StateFileTooNewError):  # only a later version knows its kind
            if (try_read(path, dict) or {}).get("kind", "named") != "named":
                path.unlink()
    return collect(document)
