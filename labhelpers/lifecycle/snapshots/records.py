"""The records of snapshots on the disk: one JSON file for each, and one for the lab's current snapshot."""

from __future__ import annotations

import datetime
import itertools
import re
import secrets
import unicodedata
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import SECRET_NAME, LabPaths
from labhelpers.common.state_files import StateFileTooNewError, report_once, try_read, valid_time, write
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.edition import DEFAULT_EDITION
from labhelpers.lab.lock import is_held
from labhelpers.lab.nodes.sites import Sites
from labhelpers.lifecycle.snapshots.generations import current

SnapshotKind = Literal["named", "automatic", "state"]

LONGEST_NAME = 40
NAME = re.compile(rf"[a-z][a-z0-9._-]{{0,{LONGEST_NAME - 1}}}")
FRESH = "fresh"
"""The name of the state with new nodes."""
RESERVED = ("auto-", "after-", FRESH)
"""Prefixes and names of the workshop's own snapshots."""

AUTOMATIC_KEPT = 5

ID = re.compile(r"[0-9a-f]{8}")
"""The id of a layer or a generation."""
SECRET = re.compile(r"[!-~]{1,256}")
"""A secret's value, which is one line in a file."""


@dataclass(frozen=True, slots=True)
class Expected:
    """The services that worked when a snapshot was taken, and are awaited after it is restored.

    Attributes:
        etcd: Whether etcd had a majority.
        replicas: The number of replicas that streamed from a running leader; None if there was no leader.
        first: The leader. It comes first among members with equal data, and its point-in-time recovery is over.
    """

    etcd: bool = False
    replicas: int | None = None
    first: str | None = None


NOTHING_EXPECTED = Expected()


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A saved state of all nodes: their layers, and the conditions for using it.

    Attributes:
        id: The id of the generation whose disks it keeps.
        name: The name by which users refer to it.
        kind: ``named`` by a user, ``automatic`` from a ``goto``, or ``state`` for the state after a chapter.
        created_at: ISO 8601, local time with offset.
        network: The first three numbers of the nodes' IPv4 addresses.
        image: The name of the image below the layers.
        packages: A digest of the image's packages: an image of the same name may have been built again since.
        nodes: The names of the nodes.
        layers: The ids of the layers above the image, the uppermost first; empty for fresh nodes.
        expected: The services that worked when it was taken.
        secrets: The lab's secrets, by name.
        id_base: The first id of the nodes' users, who own the files.
        state: For the state after a chapter, a digest of what it depends on
            (``labhelpers.course.execution.start_states``).
        before: For an automatic snapshot, the target of the ``goto`` that took it.
        edition: The name of the lab's edition. A named snapshot outlives its lab, and the next may have another.
        sites: The lab's sites.
    """

    id: str
    name: str
    kind: SnapshotKind
    created_at: str
    network: str
    image: str
    packages: str
    nodes: tuple[str, ...]
    layers: tuple[str, ...]
    expected: Expected
    secrets: dict[str, str]
    id_base: int
    state: str | None = None
    before: str | None = None
    edition: str = DEFAULT_EDITION.name
    sites: Sites = field(default_factory=Sites)

    def __post_init__(self) -> None:
        valid_time(datetime.datetime.fromisoformat(self.created_at))


@dataclass(frozen=True, slots=True)
class Position:
    """The snapshot that the lab was last put at (``state.json``).

    Attributes:
        snapshot_id: The snapshot's id.
        name: The snapshot's name.
        state: The snapshot's ``state``.
        settled: Whether the wait for healthy nodes has ended.
        fingerprint: The lab's fingerprint at that moment (``changes``); None counts as changed.
        expected: The services to wait for when the nodes start.
        command: While the lab is not settled, the command in progress, such as ``snapshot mine``.
        leaving: Whether that command is still stopping the nodes.
    """

    snapshot_id: str
    name: str
    state: str | None
    settled: bool
    fingerprint: str | None
    expected: Expected
    command: str = "goto"
    leaving: bool = False


def read_position(paths: LabPaths) -> Position | None:
    """Read the snapshot that a lab was last put at.

    Returns:
        The position; None if the lab is as it was built, or the position is unknown.
    """
    return try_read(paths.root / "current" / "state.json", Position)


def is_in_transition(paths: LabPaths) -> bool:
    """Return whether a running command is restarting the lab's nodes, to take or restore a snapshot."""
    position = read_position(paths)
    return position is not None and not position.settled and is_held(paths.lab)


def write_position(paths: LabPaths, position: Position) -> None:
    """Write the lab's position into its current generation.

    Args:
        position: The position, which replaces the previous one.
    """
    write(paths.root / "current" / "state.json", position)


def new_id() -> str:
    """Return a random id for a layer or a generation."""
    return secrets.token_hex(4)


def are_secrets(candidate: object) -> bool:
    """Return whether a value is a valid mapping of secrets.

    Args:
        candidate: Any value, such as one read from a damaged record.

    Returns:
        True for a dict whose keys are valid file names and whose values are single lines.
    """
    return isinstance(candidate, dict) and all(
        isinstance(name, str) and isinstance(value, str) and SECRET_NAME.fullmatch(name) and SECRET.fullmatch(value)
        for name, value in candidate.items()
    )


def now() -> str:
    """Return the local time in ISO 8601, with its offset."""
    return datetime.datetime.now().astimezone().isoformat(timespec="seconds")


def automatic_name(taken: Iterable[str]) -> str:
    """Return a name for a new automatic snapshot.

    Returns:
        A name such as ``auto-1123-174510``: month, day, time. If that is in use, it gets a number: ``-2``, ``-3``, …
    """
    base = f"auto-{datetime.datetime.now():%m%d-%H%M%S}"
    names, numbered = set(taken), (f"{base}-{number}" for number in itertools.count(2))
    return next(name for name in itertools.chain([base], numbered) if name not in names)


def read_snapshots(paths: LabPaths) -> list[Snapshot]:
    """Read the records of a lab's snapshots. A damaged record, or one of a later format, is reported and skipped.

    The record of the generation in use does not count yet, because the nodes may still change its disks.

    Returns:
        The snapshots, the oldest first.
    """
    in_use = current(paths.root)
    snapshots = [_try_read_snapshot(path) for path in sorted(paths.snapshots.glob("*.json")) if path.stem != in_use]
    return sorted(filter(None, snapshots), key=lambda snapshot: (snapshot.created_at, snapshot.name))


def _try_read_snapshot(path: Path) -> Snapshot | None:
    try:
        return try_read(path, Snapshot)
    except StateFileTooNewError as problem:  # the other snapshots stay usable
        report_once(problem)
        return None


def record_path(paths: LabPaths, snapshot: Snapshot) -> Path:
    """Return the path of a snapshot's JSON file.

    Returns:
        The path, whether or not the file exists.
    """
    return paths.snapshots / f"{snapshot.id}.json"


def checked_name(name: str, existing: Iterable[Snapshot], *, replace: bool = False) -> str:
    """Validate the name that a user gives to a new snapshot.

    Args:
        replace: Whether the name of an existing snapshot is allowed.

    Returns:
        ``name``, unchanged.

    Raises:
        UsageError: The name is reserved, malformed or taken.
    """
    reserved = next((prefix for prefix in RESERVED if name.startswith(prefix)), None)
    hint = command_hint(f"snapshot {_proposed(name)}")
    if reserved:
        message = tr(
            "Names that begin with {reserved!r} are reserved for the workshop's own snapshots. You can use this "
            "one: {snapshot}",
            reserved=reserved,
            snapshot=hint,
        )
        raise UsageError(message)
    if not NAME.fullmatch(name):
        message = tr(
            "{name!r} is not a valid snapshot name. Use a lower-case letter, then lower-case letters, digits, '.', '_' "
            "or '-', at most 40 characters. For example: {snapshot}",
            name=name,
            snapshot=hint,
        )
        raise UsageError(message)
    if not replace and any(snapshot.name == name for snapshot in existing):
        force = command_hint(f"snapshot --force {name}")
        message = tr(
            "There is a snapshot {name!r} already. Take another name, or replace it: {force}", name=name, force=force
        )
        raise UsageError(message)
    return name


def _proposed(name: str) -> str:
    """Return a valid name that is as similar as possible to the given one."""
    letters = unicodedata.normalize("NFKD", name).encode("ascii", "ignore").decode()  # é: e
    plain = re.sub(r"[^a-z0-9._-]+", "-", letters.lower()).strip("-._")
    if not NAME.fullmatch(plain[:LONGEST_NAME]) or plain.startswith(RESERVED):
        plain = f"my-{plain}".rstrip("-")
    return "my-snapshot" if plain == "my" else plain[:LONGEST_NAME]


def outdated(snapshots: Iterable[Snapshot], stands_at: str | None = None) -> list[Snapshot]:
    """Return the automatic snapshots to delete.

    Args:
        snapshots: All snapshots of the lab, the oldest first.
        stands_at: The id of the snapshot that the lab is at, which is kept.

    Returns:
        The automatic snapshots except that one and the last five.
    """
    automatic = [snapshot for snapshot in snapshots if snapshot.kind == "automatic"]
    return [snapshot for snapshot in automatic[: max(0, len(automatic) - AUTOMATIC_KEPT)] if snapshot.id != stands_at]
