"""Checks whether a snapshot fits a lab: the same nodes and addresses, an image for its layers, enough disk space.

These facts are recorded with the snapshot (``new_snapshot``) and compared before anything is changed.

A disk's layers only fit the image on which they were written. After an update, the lab has a new image
(``LabConfig.image``), but its nodes stay on the old one until a ``goto`` gives them new disks. So each snapshot keeps
its own image.
"""

from __future__ import annotations

import hashlib
import shutil
from collections.abc import Callable
from dataclasses import replace
from functools import cache
from pathlib import Path

from labhelpers.common.errors import LabError, LabNotFoundError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import STATE, LabPaths
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.edition import EDITIONS
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.host import as_root
from labhelpers.lab.nodes.sites import Sites
from labhelpers.lab.nodes.topology import LabConfig, read_lab_config
from labhelpers.lifecycle.snapshots import generations, records
from labhelpers.lifecycle.snapshots.records import FRESH, Expected, Snapshot, SnapshotKind

ROOM_BYTES = 512 << 20
"""The free space that the nodes need to continue: for logs, WAL and a chapter's packages."""

FreeBytes = Callable[[Path], int]


def free_bytes(directory: Path) -> int:
    """Return the free space of a file system.

    Args:
        directory: Any directory on that file system.

    Returns:
        The free space in bytes.
    """
    return shutil.disk_usage(directory).free


def lab_config(lab: Lab) -> LabConfig:
    """Read the configuration with which a lab was built.

    Raises:
        LabConfigDamagedError: The file is damaged.
        LabNotFoundError: The lab has not been built.
    """
    config = read_lab_config(lab.name)
    if config is None:
        raise LabNotFoundError(lab.name)
    return config


@cache
def packages_of(image: str) -> str:
    """Return a digest of the packages in an image, with their versions. Reading them needs root.

    Returns:
        16 hexadecimal digits.
    """
    status = STATE / "images" / image / "root/var/lib/dpkg/status"
    lines = sorted(as_root(["grep", "-E", "^(Package|Version): ", str(status)]).stdout.splitlines())
    return hashlib.sha256("\n".join(lines).encode()).hexdigest()[:16]


def present_layers(lab: Lab) -> tuple[str, ...]:
    """Return the layers between the nodes' disks and their image.

    Returns:
        The layers' ids, the uppermost first.
    """
    return generations.below(lab.paths.root)[0]


def present_image(lab: Lab) -> str:
    """Return the image on which the nodes run."""
    return generations.below(lab.paths.root)[1]


def image_for(lab: Lab, snapshot: Snapshot) -> str | None:
    """Return the image to put below a snapshot's layers.

    Images may differ in unimportant details, such as their mirror, but not in their packages.

    Returns:
        The snapshot's own image or, if that is not on this machine, the lab's. None if neither fits.
    """
    config = lab_config(lab)
    for image in (snapshot.image, config.image):
        if _is_here(image, config.id_base) and packages_of(image) == snapshot.packages:
            return image
    return None


def _is_here(image: str, id_base: int) -> bool:
    """Return whether this machine has the image, and its files belong to the users from ``id_base`` on."""
    roots = (STATE / "images").glob("[!.]*/root")
    return any(root.parent.name == image and root.stat().st_uid == id_base for root in roots)


def new_snapshot(
    lab: Lab,
    name: str,
    kind: SnapshotKind,
    expected: Expected,
    *,
    layers: tuple[str, ...] | None = None,
    state: str | None = None,
    before: str | None = None,
) -> Snapshot:
    """Return the record for a new snapshot of the lab. Nothing is written yet.

    Args:
        kind: The snapshot's origin: ``named``, ``automatic``, or ``state`` for the state after a chapter.
        layers: The snapshot's layers; by default the nodes' present layers and a new one for their changes.
        state: For the state after a chapter, a digest of what it depends on.
        before: For an automatic snapshot, the target of the ``goto`` that takes it.
    """
    config = lab_config(lab)
    image = config.image
    if layers is None:
        layers, image = (records.new_id(), *present_layers(lab)), present_image(lab)
    return Snapshot(
        id=generations.current(lab.paths.root),
        name=name,
        kind=kind,
        created_at=records.now(),
        network=lab.topology.network,
        image=image,
        packages=packages_of(image),
        nodes=lab.topology.names,
        layers=layers,
        expected=expected,
        secrets=_secrets(lab.paths),
        state=state,
        before=before,
        id_base=config.id_base,
        edition=lab.topology.edition.name,
        sites=lab.topology.sites,
    )


def fresh(lab: Lab) -> Snapshot:
    """Return the snapshot with fresh nodes. It needs no layer, so it always exists.

    Returns:
        The record named ``fresh``.
    """
    return replace(new_snapshot(lab, FRESH, "state", records.NOTHING_EXPECTED, layers=()), id=FRESH, sites=Sites())


def _secrets(paths: LabPaths) -> dict[str, str]:
    """Return the lab's secrets, without damaged ones, which nobody could use."""
    secrets = {path.stem: path.read_text(encoding="ascii", errors="replace") for path in paths.keys.glob("*.secret")}
    return {name: secret for name, secret in secrets.items() if records.are_secrets({name: secret})}


def why_unusable(lab: Lab, snapshot: Snapshot) -> str | None:
    """Return the reason why a snapshot can't be used in a lab.

    Returns:
        A clause in the user's language, or None if the snapshot can be used.
    """
    config = lab_config(lab)
    if snapshot.edition != lab.topology.edition.name:
        option = EDITIONS[snapshot.edition].option if snapshot.edition in EDITIONS else snapshot.edition
        return tr("it needs a lab that was built with --postgres {edition}", edition=option)
    if snapshot.network != lab.topology.network:
        return tr(
            "its nodes are in {network}.0/24, and this lab is in {own_network}.0/24",
            network=snapshot.network,
            own_network=lab.topology.network,
        )
    if snapshot.nodes != lab.topology.names:
        return tr("it has other nodes ({nodes})", nodes=", ".join(snapshot.nodes))
    if snapshot.id_base != config.id_base:
        return tr(
            "its user IDs are mapped from {id_base}, and those of this lab from {own_id_base}",
            id_base=snapshot.id_base,
            own_id_base=config.id_base,
        )
    if image_for(lab, snapshot) is None:
        return tr("this machine's image has other package versions")
    return None


def require_usable(lab: Lab, snapshot: Snapshot) -> None:
    """Check that a snapshot can be used in a lab.

    Raises:
        LabError: It can't be used; the message has the reason.
    """
    if reason := why_unusable(lab, snapshot):
        message = tr(
            "The snapshot {name!r} can't be used here: {why}. See the others: {snapshots}",
            name=snapshot.name,
            why=reason,
            snapshots=command_hint("snapshots", lab.name),
        )
        raise LabError(message)


def require_room(lab: Lab, free: FreeBytes) -> None:
    """Check that the lab's disk has enough free space for the nodes to continue.

    Args:
        free: Returns the free bytes for a directory.

    Raises:
        LabError: Fewer than ``ROOM_BYTES`` bytes are free.
    """
    available = free(lab.paths.root)
    if available < ROOM_BYTES:
        message = tr(
            "Only {free} MB are free in {directory}, and the nodes need {needed} MB; nothing was changed. To free disk "
            "space, delete snapshots ({delete}), or remove the lab with its present state ({down}).",
            free=available >> 20,
            directory=lab.paths.root,
            needed=ROOM_BYTES >> 20,
            down=command_hint("down", lab.name),
            delete=command_hint(tr("snapshots --delete NAME"), lab.name),
        )
        raise LabError(message)
