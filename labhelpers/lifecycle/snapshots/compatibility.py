"""Checks whether a save fits a lab: the same nodes and addresses, an image for its layers, and enough disk space.

These are recorded with the save (:func:`new_snapshot`) and compared before anything is changed.

A disk's layers only fit the image on which they were written. After an update, the lab has a new image
(:attr:`LabConfig.image`), but its nodes stay on the old one until a ``goto`` gives them new disks. So each save keeps
its own image.
"""

from __future__ import annotations

import hashlib
import shutil
from collections.abc import Callable
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import LabError, LabNotFoundError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import STATE, LabPaths
from labhelpers.lab.nodes.host import as_root
from labhelpers.lab.nodes.topology import LabConfig, read_lab_config
from labhelpers.lifecycle.snapshots import generations
from labhelpers.lifecycle.snapshots.records import (
    FORMAT,
    FRESH,
    NOTHING_EXPECTED,
    Expected,
    Snapshot,
    SnapshotKind,
    are_secrets,
    new_id,
    now,
)

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

ROOM_BYTES = 512 << 20
"""The free space that the nodes need to continue: for logs, WAL and a chapter's packages."""

FreeBytes = Callable[[Path], int]


def free_bytes(directory: Path) -> int:
    return shutil.disk_usage(directory).free


def lab_config(lab: Lab) -> LabConfig:
    """How the lab was built. Raises :class:`LabConfigDamagedError` and :class:`LabNotFoundError`."""
    built = read_lab_config(lab.name)
    if built is None:
        raise LabNotFoundError(lab.name)
    return built


@cache
def packages_of(image: str) -> str:
    """A digest of the packages in an image, with their versions. Only root can read it."""
    status = STATE / "images" / image / "root/var/lib/dpkg/status"
    kept = sorted(as_root(["grep", "-E", "^(Package|Version): ", str(status)]).stdout.splitlines())
    return hashlib.sha256("\n".join(kept).encode()).hexdigest()[:16]


def present_layers(lab: Lab) -> tuple[str, ...]:
    """The layers below the nodes' disks and above their image, the uppermost first."""
    return generations.below(lab.paths.root)[0]


def present_image(lab: Lab) -> str:
    """The image on which the nodes are."""
    return generations.below(lab.paths.root)[1]


def image_for(lab: Lab, save: Snapshot) -> str | None:
    """The image for the save's layers: its own or, if that is not on this machine, the lab's. None: neither fits.

    Images may differ in unimportant details, such as their mirror, but not in their packages.
    """
    about = lab_config(lab)
    for image in (save.image, about.image):
        if _is_here(image, about.id_base) and packages_of(image) == save.packages:
            return image
    return None


def _is_here(image: str, id_base: int) -> bool:
    """Whether this machine has the image, and its files belong to the users from ``id_base`` on."""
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
    """A new save of the lab's present state: the nodes' present layers and a new one for their changes, or the given
    ``layers``."""
    about = lab_config(lab)
    image = about.image
    if layers is None:
        layers, image = (new_id(), *present_layers(lab)), present_image(lab)
    return Snapshot(
        id=generations.current(lab.paths.root), name=name, kind=kind, created_at=now(),
        network=lab.topology.network, image=image,
        packages=packages_of(image), nodes=lab.topology.names, layers=layers, expected=expected,
        secrets=_secrets(lab.paths), state=state, before=before, id_base=about.id_base,
    )  # fmt: skip


def fresh(lab: Lab) -> Snapshot:
    """The save with fresh nodes. It needs no layer, so it always exists."""
    return replace(new_snapshot(lab, FRESH, "state", NOTHING_EXPECTED, layers=()), id=FRESH)


def _secrets(paths: LabPaths) -> dict[str, str]:
    """The lab's secrets, without damaged ones, which nobody could use."""
    found = {path.stem: path.read_text(encoding="ascii", errors="replace") for path in paths.keys.glob("*.secret")}
    return {name: secret for name, secret in found.items() if are_secrets({name: secret})}


def why_unusable(lab: Lab, save: Snapshot) -> str | None:
    """The reason why the save can't be used in this lab, None if it can."""
    about = lab_config(lab)
    if save.format > FORMAT:
        return tr(
            "it was made by another version of the workshop (format {format}, this one is {own_format})",
            format=save.format,
            own_format=FORMAT,
        )
    if save.network != lab.topology.network:
        return tr(
            "its nodes are in {network}.0/24, and this lab is in {own_network}.0/24",
            network=save.network,
            own_network=lab.topology.network,
        )
    if save.nodes != lab.topology.names:
        return tr("it has other nodes ({nodes})", nodes=", ".join(save.nodes))
    if save.id_base is None and not _is_here(save.image, about.id_base):
        return tr("it needs the image {image}, and this lab uses {own_image}", image=save.image, own_image=about.image)
    if save.id_base not in (None, about.id_base):
        return tr(
            "its files have owner ids from {id_base} on, and those of this lab start at {own_id_base}",
            id_base=save.id_base,
            own_id_base=about.id_base,
        )
    if image_for(lab, save) is None:
        return tr("the image here has other versions of the packages")
    return None


def require_usable(lab: Lab, save: Snapshot) -> None:
    """Raises :class:`LabError` if the save can't be used in this lab, with the reason."""
    why = why_unusable(lab, save)
    if why:
        saves = command_hint("snapshots", lab.name)
        raise LabError(
            tr(
                "The snapshot {name!r} can't be used here: {why}. See the others: {snapshots}",
                name=save.name,
                why=why,
                snapshots=saves,
            )
        )


def require_room(lab: Lab, free: FreeBytes) -> None:
    """Raises :class:`LabError` if fewer than ``ROOM_BYTES`` bytes are free."""
    available = free(lab.paths.root)
    if available < ROOM_BYTES:
        delete = command_hint(tr("snapshots --delete NAME"), lab.name)
        raise LabError(
            tr(
                "Only {free} MB are free in {directory}, and the nodes need {needed} MB to go on; nothing was changed."
                " Make room: {delete}",
                free=available >> 20,
                directory=lab.paths.root,
                needed=ROOM_BYTES >> 20,
                delete=delete,
            )
        )
