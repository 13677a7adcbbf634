"""Exports a save to a file and imports it on another machine, for example from a trainer.

The file is a compressed tar: ``save.json``, then the layers with owners, extended attributes and the overlay's marks
(a removed file is a character device 0:0). An import unpacks it as root into a closed directory and checks the result
(:mod:`labhelpers.lifecycle.snapshots.disks.archive_check`): it may only contain a layer's files that belong to the
nodes' own users.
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
from typing import TYPE_CHECKING, Any

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import megabytes, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.state_files import LARGEST_BYTES, decode, write
from labhelpers.lab.lock import locked, say_waiting
from labhelpers.lab.nodes.host import RootCommandFailedError, as_root
from labhelpers.lifecycle.provision import ProgressCallback, no_progress
from labhelpers.lifecycle.snapshots.compatibility import (
    FreeBytes,
    free_bytes,
    lab_config,
    require_room,
    require_usable,
)
from labhelpers.lifecycle.snapshots.disks import DiskError, call
from labhelpers.lifecycle.snapshots.disks.idshift import ID_RANGE
from labhelpers.lifecycle.snapshots.disks.survey import IMPORT
from labhelpers.lifecycle.snapshots.errors import BadArchiveError
from labhelpers.lifecycle.snapshots.records import (
    ID,
    NAME,
    Snapshot,
    are_secrets,
    name_is_taken,
    new_id,
    read_snapshots,
    record_path,
)

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

SUFFIX = ".tar.gz"
TAR_SECONDS = 900.0
ATTRIBUTES = ["--xattrs", "--xattrs-include=*", "--acls", "--numeric-owner"]
LONGEST_HEADER = 16 << 20
"""The largest header, in bytes. It contains a file's name and attributes, for which the kernel allows 64 kB each."""


def export(
    save: Snapshot,
    paths: LabPaths,
    file: Path,
    *,
    without: Collection[str] = (),
    progress: ProgressCallback = no_progress,
    free: FreeBytes = free_bytes,
) -> Path:
    """Write the save into ``file``, or into a directory under its own name; returns the file.

    ``without``: layers that the receiver has. The file is then of use to nobody else.

    Raises :class:`LabError` if the file can't be made, or if the uncompressed save
    might not fit.
    """
    if file.is_dir():
        file = file / f"{save.name}{SUFFIX}"
    if not file.parent.is_dir():
        raise LabError(
            tr(
                "There is no directory {directory}; nothing was written. Make it first: mkdir -p {directory}",
                directory=file.parent,
            )
        )
    if not os.access(file.parent, os.W_OK | os.X_OK):
        raise LabError(
            tr(
                "You are not allowed to write to {directory}; nothing was written. Name a file in a directory of your "
                "own.",
                directory=file.parent,
            )
        )
    weights = call(paths, "sizes", {})
    sent = [layer for layer in save.layers if layer not in without]
    needed, available = sum(int(weights[layer]) for layer in sent), free(file.parent)
    if available < needed:
        raise LabError(
            tr(
                "The snapshot may need {needed} MB, and {free} MB are free in {directory}; nothing was written. Name a "
                "file on another disk.",
                needed=needed >> 20,
                free=available >> 20,
                directory=file.parent,
            )
        )
    part = file.resolve().with_name(f"{file.name}.part")
    with tempfile.TemporaryDirectory() as directory, locked(paths.lab, say_waiting):
        write(Path(directory, "save.json"), save)
        layers = [f"layers/{layer}/{node}" for layer in sent for node in save.nodes]  # a layer may be a link
        argv = [
            "tar", *ATTRIBUTES, "--sparse", "--format=posix", "--sort=name", "-I", "gzip -1", "-cf", "-",
            "-C", directory, "save.json", "-C", str(paths.snapshots), *layers,
        ]  # fmt: skip
        progress(tr("Packing {needed}", needed=megabytes(needed)), {})
        try:
            as_root(["rm", "-f", str(part)])  # an interrupted export may have left it, an earlier version as root's
            with open(part, "xb", opener=_for_owner_only) as packed:
                as_root(argv, output=packed, timeout=TAR_SECONDS)
            part.replace(file)
        finally:
            as_root(["rm", "-f", str(part)], check=False)
    return file


def _for_owner_only(path: str, flags: int) -> int:
    """Open a new file that nobody else can read, because a save contains the nodes' keys and secrets."""
    return os.open(path, flags, 0o600)


def take(lab: Lab, file: Path, *, progress: ProgressCallback = no_progress) -> Snapshot:
    """Import a save from a file. Raises :class:`BadArchiveError`, :class:`LabError` and :class:`UsageError`."""
    base = lab_config(lab).id_base
    progress(tr("Reading {file}", file=file.name), {})
    save = record_in(file)
    owners = base if save.id_base is None else save.id_base
    save = replace(save, id_base=save.id_base and base)  # its files will belong to this lab's users
    require_usable(lab, save)
    if any(known.name == save.name for known in read_snapshots(lab.paths)):  # before the whole file is read
        delete = command_hint(f"snapshots --delete {save.name}", lab.name)
        raise name_is_taken(save.name, tr("Remove it first: {delete}", delete=delete))
    size = judge(file, save, free_bytes(lab.paths.root))
    require_room(lab, lambda directory: free_bytes(directory) - size)
    saves = lab.paths.snapshots
    part = saves / f"{IMPORT}{new_id()}"
    with locked(lab.name, say_waiting):
        try:
            as_root(["mkdir", "-p", str(saves / "layers")])
            # closed, because the files may seem to belong to users of this machine
            as_root(["mkdir", "-m", "700", str(part)])
            progress(tr("Unpacking {size}", size=megabytes(size)), {})
            _unpack(file, part, lab.paths, save, owners)
            if owners != base:
                call(lab.paths, "shift", {"part": part.name, "old": owners, "new": base})
            for layer in save.layers:
                if not (saves / "layers" / layer).exists():
                    _move(part / "layers" / layer, saves / "layers" / layer, file)
            # Import automatic saves as named, or the next prune would delete them.
            taken = replace(save, id=new_id(), kind="named" if save.kind == "automatic" else save.kind)
            write(record_path(lab.paths, taken), taken, mode=0o600)
        finally:
            call(lab.paths, "collect", {})
    return taken


def _move(layer: Path, to: Path, file: Path) -> None:
    try:
        as_root(["mv", str(layer), str(to)])
    except RootCommandFailedError as problem:
        raise BadArchiveError(file, tr("it builds on another snapshot, which this lab does not have")) from problem


def _unpack(file: Path, part: Path, paths: LabPaths, save: Snapshot, owners: int) -> None:
    """Unpack the file. Raises :class:`BadArchiveError`; the caller then removes the rest."""
    try:
        as_root(["tar", *ATTRIBUTES, "-I", "gzip", "-xpf", str(file.resolve()), "-C", str(part)], timeout=TAR_SECONDS)
        call(paths, "judge", {"part": part.name, "layers": save.layers, "nodes": save.nodes, "base": owners})
    except RootCommandFailedError as problem:
        raise BadArchiveError(file, (problem.stderr.strip() or str(problem)).splitlines()[0]) from problem
    except DiskError as problem:
        raise BadArchiveError(file, str(problem)) from problem


def record_in(file: Path) -> Snapshot:
    """The record of the save in the file. Raises :class:`BadArchiveError`."""
    with _readable(file) as archive:
        first = archive.next()
        written = archive.extractfile(first) if first and first.name == "save.json" and first.isfile() else None
        if written is None:
            raise BadArchiveError(file, tr("it does not begin with save.json"))
        save = decode(written.read(LARGEST_BYTES), Snapshot)
        names = all(ID.fullmatch(each) for each in save.layers) and NAME.fullmatch(save.name)
        if not names or not are_secrets(save.secrets) or save.expected.first not in (None, *save.nodes):
            raise BadArchiveError(file, tr("it contains unexpected names"))
        if save.id_base is not None and save.id_base < ID_RANGE:
            raise BadArchiveError(file, tr("its files would belong to users of this machine"))
    return save


def judge(file: Path, save: Snapshot, room: int) -> int:
    """The unpacked size of the file in bytes, after checking that it only contains the save's layers. Raises
    :class:`BadArchiveError`.

    It stops after ``room`` bytes, because a small file may unpack to any size.
    """
    size = 0
    with _readable(file) as archive:
        archive.next()
        while size <= room and (member := archive.next()):
            why = _why_not(member, save)
            if why:
                raise BadArchiveError(file, f"{member.name}: {why}")
            parts: Any = member.sparse  # for a sparse file: the offset and length of each part
            size += member.size if parts is None else sum(length for _, length in parts)
    return size


class _Stream(gzip.GzipFile):
    """Limits the size of headers, which are read into memory at once."""

    def read(self, size: int | None = -1) -> bytes:
        if size is not None and size > LONGEST_HEADER:
            raise ValueError(tr("its header is too large ({size})", size=megabytes(size)))
        return super().read(size)


@contextmanager
def _readable(file: Path) -> Iterator[tarfile.TarFile]:
    try:
        with _Stream(file) as stream, tarfile.open(fileobj=stream, mode="r:") as archive:
            yield archive
    except (tarfile.TarError, OSError, EOFError, ValueError, TypeError, KeyError, AttributeError) as error:
        raise BadArchiveError(file, tr("it is not a snapshot ({error})", error=error)) from error


def _why_not(member: tarfile.TarInfo, save: Snapshot) -> str | None:
    parts = Path(member.name).parts
    if len(parts) < 2 or parts[0] != "layers" or parts[1] not in save.layers or ".." in parts:
        return tr("outside the snapshot's layers")
    if member.size < 0:  # otherwise the same header would be read again endlessly
        return tr("a negative size")
    return None
