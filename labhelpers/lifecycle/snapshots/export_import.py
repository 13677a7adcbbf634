"""Exports a snapshot to a file and imports it on another machine, for example from a trainer.

The file is a compressed tar: ``save.json``, then the layers with owners, extended attributes and the overlay's marks (a
removed file is a character device 0:0). An import unpacks it as root into a closed directory and checks the result
(``disks.validate_imported_snapshot``): it may only contain a layer's files that belong to the nodes' own users.
"""

from __future__ import annotations

import gzip
import os
import tarfile
import tempfile
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any, Self

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import megabytes, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.state_files import LARGEST_BYTES, decode, write
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.lab import Lab
from labhelpers.lab.lock import locked, say_waiting
from labhelpers.lab.nodes.host_root_commands import RootCommandFailedError, as_root
from labhelpers.lifecycle.run_ansible import ProgressCallback, no_progress
from labhelpers.lifecycle.snapshots import records
from labhelpers.lifecycle.snapshots.compatibility import FreeBytes, free_bytes, lab_config, require_room, require_usable
from labhelpers.lifecycle.snapshots.disks import DiskError, call
from labhelpers.lifecycle.snapshots.disks.layer_usage_and_cleanup import IMPORT
from labhelpers.lifecycle.snapshots.disks.shift_uids import ID_RANGE
from labhelpers.lifecycle.snapshots.errors import BadArchiveError
from labhelpers.lifecycle.snapshots.records import ID, NAME, Snapshot, new_id, read_snapshots, record_path

SUFFIX = ".tar.gz"
TAR_SECONDS = 900.0
ATTRIBUTES = ["--xattrs", "--xattrs-include=*", "--acls", "--numeric-owner"]
LONGEST_HEADER = 16 << 20
"""The largest header, in bytes. It contains a file's name and attributes, for which the kernel allows 64 kB each."""


def export(
    snapshot: Snapshot,
    paths: LabPaths,
    file: Path,
    *,
    without: Collection[str] = (),
    progress: ProgressCallback = no_progress,
    free: FreeBytes = free_bytes,
) -> Path:
    """Write a snapshot to an archive that only its owner can read.

    Args:
        snapshot: The snapshot to export.
        paths: The paths of the lab that has it.
        file: The archive to write, or a directory, in which it is named after the snapshot.
        without: Layers to omit because the receiver has them. The archive is then of use to nobody else.
        progress: Called with the description of each step.
        free: Returns the free bytes for a directory.

    Returns:
        The path of the archive.

    Raises:
        LabError: The file can't be made, or the uncompressed snapshot might not fit.
    """
    if file.is_dir():
        file = file / f"{snapshot.name}{SUFFIX}"
    if not file.parent.is_dir():
        message = tr(
            "There is no directory {directory}; nothing was written. Make it first: mkdir -p {directory}",
            directory=file.parent,
        )
        raise LabError(message)
    if not os.access(file.parent, os.W_OK | os.X_OK):
        message = tr(
            "You are not allowed to write to {directory}; nothing was written. Name a file in a directory of your own.",
            directory=file.parent,
        )
        raise LabError(message)
    layer_sizes = call(paths, "sizes", {})
    included = [layer for layer in snapshot.layers if layer not in without]
    needed_bytes, available_bytes = sum(int(layer_sizes[layer]) for layer in included), free(file.parent)
    if available_bytes < needed_bytes:
        message = tr(
            "The snapshot may need {needed} MB, and {free} MB are free in {directory}; nothing was written. Name a "
            "file on another disk.",
            needed=needed_bytes >> 20,
            free=available_bytes >> 20,
            directory=file.parent,
        )
        raise LabError(message)
    part = file.resolve().with_name(f"{file.name}.part")
    with tempfile.TemporaryDirectory() as directory, locked(paths.lab, say_waiting):
        write(Path(directory, "save.json"), snapshot)
        layers = [f"layers/{layer}/{node}" for layer in included for node in snapshot.nodes]  # a layer may be a link
        argv = ["tar", *ATTRIBUTES, "--sparse", "--format=posix", "--sort=name", "-I", "gzip -1", "-cf", "-"]
        argv += ["-C", directory, "save.json", "-C", str(paths.snapshots), *layers]
        progress(tr("Packing {needed}", needed=megabytes(needed_bytes)), {})
        try:
            as_root(["rm", "-f", str(part)])  # an interrupted export may have left it, an earlier version as root's
            with open(part, "xb", opener=_for_owner_only) as output:
                as_root(argv, output=output, timeout=TAR_SECONDS)
            part.replace(file)
        finally:
            as_root(["rm", "-f", str(part)], check=False)
    return file


def _for_owner_only(path: str, flags: int) -> int:
    """Open a new file that nobody else can read, because a snapshot contains the nodes' keys and secrets."""
    return os.open(path, flags, 0o600)


def take(lab: Lab, file: Path, *, progress: ProgressCallback = no_progress) -> Snapshot:
    """Import a snapshot from an archive. The lab's present state does not change.

    Args:
        lab: The lab that receives the snapshot.
        file: An archive written by ``export``; it is not trusted.
        progress: Called with the description of each step.

    Returns:
        The imported snapshot, with a new id.

    Raises:
        BadArchiveError: The file is not a valid snapshot.
        UsageError: The lab has a snapshot of that name.
        LabError: The snapshot can't be used in this lab, or the disk is nearly full.
    """
    base = lab_config(lab).id_base
    progress(tr("Reading {file}", file=file.name), {})
    snapshot = record_in(file)
    archive_base = base if snapshot.id_base is None else snapshot.id_base
    snapshot = replace(snapshot, id_base=snapshot.id_base and base)  # its files will belong to this lab's users
    require_usable(lab, snapshot)
    if any(existing.name == snapshot.name for existing in read_snapshots(lab.paths)):  # before the whole file is read
        delete = command_hint(f"snapshots --delete {snapshot.name}", lab.name)
        raise records.name_is_taken(snapshot.name, tr("Remove it first: {delete}", delete=delete))
    size = judge(file, snapshot, free_bytes(lab.paths.root))
    require_room(lab, lambda directory: free_bytes(directory) - size)
    snapshots_dir = lab.paths.snapshots
    part = snapshots_dir / f"{IMPORT}{new_id()}"
    with locked(lab.name, say_waiting):
        try:
            as_root(["mkdir", "-p", str(snapshots_dir / "layers")])
            # closed, because the files may seem to belong to users of this machine
            as_root(["mkdir", "-m", "700", str(part)])
            progress(tr("Unpacking {size}", size=megabytes(size)), {})
            _unpack(file, part, lab.paths, snapshot, archive_base)
            if archive_base != base:
                call(lab.paths, "shift", {"part": part.name, "old": archive_base, "new": base})
            for layer in snapshot.layers:
                if not (snapshots_dir / "layers" / layer).exists():
                    _move(part / "layers" / layer, snapshots_dir / "layers" / layer, file)
            # Import automatic snapshots as named, or the next prune would delete them.
            imported = replace(snapshot, id=new_id(), kind="named" if snapshot.kind == "automatic" else snapshot.kind)
            write(record_path(lab.paths, imported), imported, mode=0o600)
        finally:
            call(lab.paths, "collect", {})
    return imported


def _move(layer: Path, destination: Path, file: Path) -> None:
    try:
        as_root(["mv", str(layer), str(destination)])
    except RootCommandFailedError as error:
        raise BadArchiveError(file, tr("it builds on another snapshot, which this lab does not have")) from error


def _unpack(file: Path, part: Path, paths: LabPaths, snapshot: Snapshot, archive_base: int) -> None:
    """Unpack the file and check the result. After a ``BadArchiveError``, the caller removes the unpacked files."""
    try:
        as_root(["tar", *ATTRIBUTES, "-I", "gzip", "-xpf", str(file.resolve()), "-C", str(part)], timeout=TAR_SECONDS)
        allowed = {"layers": snapshot.layers, "nodes": snapshot.nodes, "base": archive_base}
        call(paths, "judge", {"part": part.name, **allowed})
    except RootCommandFailedError as error:
        raise BadArchiveError(file, (error.stderr.strip() or str(error)).splitlines()[0]) from error
    except DiskError as error:
        raise BadArchiveError(file, str(error)) from error


def record_in(file: Path) -> Snapshot:
    """Read and validate the snapshot's record in an archive.

    Args:
        file: The archive.

    Returns:
        The record from ``save.json``.

    Raises:
        BadArchiveError: The record is missing or invalid.
    """
    with _readable(file) as archive:
        first = archive.next()
        record_file = archive.extractfile(first) if first and first.name == "save.json" and first.isfile() else None
        if record_file is None:
            raise BadArchiveError(file, tr("it does not begin with save.json"))
        snapshot = decode(record_file.read(LARGEST_BYTES), Snapshot)
        has_valid_names = all(ID.fullmatch(layer) for layer in snapshot.layers) and NAME.fullmatch(snapshot.name)
        has_valid_leader = snapshot.expected.first in (None, *snapshot.nodes)
        if not (has_valid_names and has_valid_leader and records.are_secrets(snapshot.secrets)):
            raise BadArchiveError(file, tr("it contains unexpected names"))
        if snapshot.id_base is not None and snapshot.id_base < ID_RANGE:
            raise BadArchiveError(file, tr("its files would belong to users of this machine"))
    return snapshot


def judge(file: Path, snapshot: Snapshot, room: int) -> int:
    """Check that an archive only contains the snapshot's layers, and return its unpacked size.

    Args:
        file: The archive.
        snapshot: The record in the archive.
        room: The number of bytes after which reading stops, because a small file may unpack to any size.

    Returns:
        The size in bytes; a lower bound if it exceeds ``room``.

    Raises:
        BadArchiveError: A member is outside the layers, or the archive is malformed.
    """
    size = 0
    with _readable(file) as archive:
        archive.next()
        while size <= room and (member := archive.next()):
            if reason := _why_not(member, snapshot):
                raise BadArchiveError(file, f"{member.name}: {reason}")
            parts: Any = member.sparse  # for a sparse file: the offset and length of each part
            size += member.size if parts is None else sum(length for _, length in parts)
    return size


class _Stream(gzip.GzipFile):
    """A gzip stream that limits the size of tar headers, which are read into memory at once."""

    def read(self, size: int | None = -1) -> bytes:
        if size is not None and size > LONGEST_HEADER:
            raise ValueError(tr("its header is too large ({size})", size=megabytes(size)))
        return super().read(size)


class _Member(tarfile.TarInfo):
    """A member whose invalid header is an error. tarfile takes it for the archive's end, but GNU tar reads on."""

    @classmethod
    def fromtarfile(cls, archive: tarfile.TarFile) -> Self:
        try:
            return super().fromtarfile(archive)
        except tarfile.InvalidHeaderError as error:  # type: ignore[attr-defined]
            raise tarfile.ReadError(str(error)) from error


@contextmanager
def _readable(file: Path) -> Iterator[tarfile.TarFile]:
    try:
        with _Stream(file) as stream, tarfile.open(fileobj=stream, mode="r:", tarinfo=_Member) as archive:
            yield archive
    except (tarfile.TarError, OSError, EOFError, ValueError, TypeError, KeyError, AttributeError) as error:
        raise BadArchiveError(file, tr("it is not a snapshot ({error})", error=error)) from error


def _why_not(member: tarfile.TarInfo, snapshot: Snapshot) -> str | None:
    parts = Path(member.name).parts
    if len(parts) < 2 or parts[0] != "layers" or parts[1] not in snapshot.layers or ".." in parts:
        return tr("outside the snapshot's layers")
    if member.size < 0:  # otherwise the same header would be read again endlessly
        return tr("a negative size")
    return None
