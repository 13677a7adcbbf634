"""The records on the disk: each save in its own JSON file, and the save that the lab was put at."""

from __future__ import annotations

import datetime
import itertools
import re
import secrets
import unicodedata
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import SECRET_NAME, LabPaths
from labhelpers.common.state_files import try_read, write
from labhelpers.lifecycle.snapshots.generations import current

FORMAT = 2
"""The format of a save; a higher one comes from a later version of the workshop and is refused. 2: its layers may have
renamed directories, which the mounts of format 1 do not follow."""

SnapshotKind = Literal["named", "automatic", "state"]

LONGEST_NAME = 40
NAME = re.compile(rf"[a-z][a-z0-9._-]{{0,{LONGEST_NAME - 1}}}")
FRESH = "fresh"
"""The name of the state with new nodes."""
RESERVED = ("auto-", "after-", FRESH)
"""Prefixes and names of the workshop's own saves."""

AUTOMATIC_KEPT = 5

ID = re.compile(r"[0-9a-f]{8}")
"""The id of a layer or a generation."""
SECRET = re.compile(r"[!-~]{1,256}")
"""A secret's value, which is one line in a file."""


@dataclass(frozen=True, slots=True)
class Expected:
    """What worked when the lab was saved, and is awaited after a return."""

    etcd: bool = False
    """Whether etcd had a majority."""
    replicas: int | None = None
    """So many replicas streamed from a running leader; None: there was no leader."""
    first: str | None = None
    """The former leader. Start it first: a replica stopped earlier lacks its last WAL. As leader, it would lose commits
    and the old leader would diverge."""


NOTHING_EXPECTED = Expected()


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A saved state of all nodes: their layers, and the conditions for using it."""

    id: str
    """That of the generation which it keeps; a new one after an import."""
    name: str
    kind: SnapshotKind
    created_at: str
    """ISO 8601, local time with offset."""
    network: str
    image: str
    packages: str
    """A digest of the image's packages: two machines may have built the same image at different times."""
    nodes: tuple[str, ...]
    layers: tuple[str, ...]
    """The uppermost first, above the image; none: fresh nodes."""
    expected: Expected
    secrets: dict[str, str]
    state: str | None = None
    """For the state after a chapter: a digest of what it depends on
    (:mod:`labhelpers.course.execution.start_states`)."""
    before: str | None = None
    """For an automatic save: the target of the ``goto`` that made it."""
    id_base: int | None = None
    """The first id of the nodes' users, who own the files; None in an older record."""
    format: int = FORMAT

    def __post_init__(self) -> None:
        datetime.datetime.fromisoformat(self.created_at)


@dataclass(frozen=True, slots=True)
class Position:
    """The save that the lab was put at (``state.json``)."""

    save: str
    """Its id."""
    name: str
    state: str | None
    """The same as in the save."""
    settled: bool
    """Whether the nodes were healthy there."""
    fingerprint: str | None
    """The lab's fingerprint there (:mod:`labhelpers.lifecycle.snapshots.inspection`); None: unknown, which counts as
    changed."""
    expected: Expected
    command: str = "goto"
    """While the lab is not settled, what is under way, such as ``snapshot mine``."""
    leaving: bool = False
    """Whether that command is still stopping the nodes."""


def read_position(paths: LabPaths) -> Position | None:
    """The lab's position. None: the lab is as it was built, or the position is unknown."""
    return try_read(paths.root / "current" / "state.json", Position)


def write_position(paths: LabPaths, position: Position) -> None:
    write(paths.root / "current" / "state.json", position)


def new_id() -> str:
    return secrets.token_hex(4)


def are_secrets(found: object) -> bool:
    """Whether the names are valid file names and the values are single lines."""
    return isinstance(found, dict) and all(
        isinstance(name, str) and isinstance(value, str) and SECRET_NAME.fullmatch(name) and SECRET.fullmatch(value)
        for name, value in found.items()
    )


def now() -> str:
    return datetime.datetime.now().astimezone().isoformat(timespec="seconds")


def automatic_name(taken: Iterable[str]) -> str:
    """``auto-1123-174510``: month, day, time."""
    return free_name(f"auto-{datetime.datetime.now():%m%d-%H%M%S}", taken)


def free_name(base: str, taken: Iterable[str]) -> str:
    """``base``, with a number where that name is taken."""
    names, numbered = set(taken), (f"{base}-{number}" for number in itertools.count(2))
    return next(name for name in itertools.chain([base], numbered) if name not in names)


def read_snapshots(paths: LabPaths) -> list[Snapshot]:
    """All saves of a lab, the oldest first; a damaged record is reported and skipped.

    The record of the generation in use does not count yet, because the nodes may still change its disks.
    """
    in_use = current(paths.root)
    found = [try_read(path, Snapshot) for path in sorted(paths.snapshots.glob("*.json")) if path.stem != in_use]
    return sorted(filter(None, found), key=lambda save: (save.created_at, save.name))


def record_path(paths: LabPaths, save: Snapshot) -> Path:
    return paths.snapshots / f"{save.id}.json"


def checked_name(name: str, existing: Iterable[Snapshot], *, replace: bool = False) -> str:
    """Return the name if a person may use it for a new save; with ``replace``, also that of an existing one.

    Raises :class:`UsageError`.
    """
    reserved = next((prefix for prefix in RESERVED if name.startswith(prefix)), None)
    save = command_hint(f"snapshot {_proposed(name)}")
    if reserved:
        raise UsageError(
            tr(
                "Names that begin with {reserved!r} are reserved for the workshop's own snapshots. You can use this "
                "one: {snapshot}",
                reserved=reserved,
                snapshot=save,
            )
        )
    if not NAME.fullmatch(name):
        raise UsageError(
            tr(
                "{name!r} can't be a snapshot's name: a lower-case letter, then lower-case letters, digits, '.', '_' "
                "or '-', at most 40 characters. This one can: {snapshot}",
                name=name,
                snapshot=save,
            )
        )
    if not replace and any(save.name == name for save in existing):
        force = command_hint(f"snapshot --force {name}")
        raise name_is_taken(name, tr("Take another name, or replace it: {force}", force=force))
    return name


def _proposed(name: str) -> str:
    """A valid name that is as similar as possible to the given one."""
    letters = unicodedata.normalize("NFKD", name).encode("ascii", "ignore").decode()  # é: e
    plain = re.sub(r"[^a-z0-9._-]+", "-", letters.lower()).strip("-._")
    if not NAME.fullmatch(plain[:LONGEST_NAME]) or plain.startswith(RESERVED):
        plain = f"my-{plain}".rstrip("-")
    return "my-save" if plain == "my" else plain[:LONGEST_NAME]


def outdated(saves: Iterable[Snapshot], stands_at: str | None = None) -> list[Snapshot]:
    """The automatic saves to delete: all except the last five and the one at which the lab is (given by id)."""
    automatic = [save for save in saves if save.kind == "automatic"]
    return [save for save in automatic[: max(0, len(automatic) - AUTOMATIC_KEPT)] if save.id != stands_at]


def name_is_taken(name: str, way_on: str) -> UsageError:
    """The name is taken. ``way_on`` is the sentence that says what to do."""
    return UsageError(tr("There is a snapshot {name!r} already. {way_on}", name=name, way_on=way_on))
