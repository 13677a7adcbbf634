"""The journal of incidents: entries are on the disk from before the act until it is undone.

**Invariant.** Before an incident changes anything, its inverse is on the disk. So ``heal`` works from any terminal,
also after ``kill -9`` or a reboot.

Each incident is a file, which is complete or absent. A process that wants to inject while the journal is locked gets an
error at once; one that wants to undo waits.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, TypeAlias

import msgspec

from labhelpers.common import json_output
from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import BusyError, LabError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import LockHeldError, held
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.process_identity import Owner, boot_id
from labhelpers.common.state_files import sync, try_read, write
from labhelpers.incidents.actions import POWEROFF_SECONDS, REACH_SECONDS, Action
from labhelpers.incidents.errors import JournalUnwritableError
from labhelpers.incidents.prediction import Prediction, SimQuery, predict
from labhelpers.lab.cluster_state import Cluster
from labhelpers.simulation import Fault

LOCK_WAIT_SECONDS = POWEROFF_SECONDS + REACH_SECONDS + 30.0
"""How long others wait for the journal. The longest undo is that of a shutdown: the node has to stop and start
again."""

Group: TypeAlias = tuple[str, ...]
"""Nodes that an incident strikes together, or one side of a partition."""


def named(*groups: Group) -> str:
    """``pg-1 e1 | pg-2 e2``: the nodes as text, with the sides of a partition separated."""
    return " | ".join(" ".join(group) for group in groups)


@dataclass(frozen=True, slots=True)
class Incident:
    """A running incident, as stored on the disk. Times ``*_monotonic`` are seconds of this boot's CLOCK_MONOTONIC.

    ``since`` is the time of the entry, before the automatic undo started and before the act. ``acted_monotonic`` is the
    time of the fault; None: not done yet, or done by hand.
    """

    id: str
    kind: str
    nodes: tuple[str, ...]
    act: Action
    since: Annotated[datetime, msgspec.Meta(tz=True)]
    since_monotonic: float
    until_monotonic: float
    boot: str
    owner: Owner | None = None
    acted_monotonic: float | None = None
    sides: tuple[Group, ...] = ()
    """The sides of a partition; ``nodes`` has the nodes of all sides."""
    fault: Fault | None = None
    """What the act means on this lab; None: nobody looked."""
    before: Cluster | None = None
    """The cluster just before it."""
    question: SimQuery | None = None
    instance: tuple[str, int] | None = None
    """The name and the port of the instance that it strikes; any process may have to undo it."""

    @property
    def prediction(self) -> Prediction:
        """The outcome, predicted from the state just before it. The act does not wait for it, but this may, for a
        second or two."""
        return predict(self.question)

    @property
    def where(self) -> str:
        """The nodes, for a sentence."""
        return named(*(self.sides or (self.nodes,)))

    @property
    def remaining_seconds(self) -> float:
        """The time until it is undone automatically; 0 after a reboot."""
        return self.until_monotonic - time.monotonic() if self.boot == boot_id() else 0.0

    @property
    def orphaned(self) -> bool:
        return self.owner is not None and not self.owner.alive

    @property
    def age_seconds(self) -> float:
        if self.boot == boot_id():
            return time.monotonic() - self.since_monotonic
        return (datetime.now(UTC) - self.since).total_seconds()

    def to_json(self) -> json_output.IncidentJson:
        """The incident as a part of the lab's status."""
        return {
            "id": self.id, "kind": self.kind, "nodes": list(self.nodes),
            "since": self.since.isoformat(timespec="seconds"), "remaining_seconds": round(self.remaining_seconds),
        }  # fmt: skip


def new_incident(kind: str, groups: Sequence[Group], act: Action, *, minutes: float, owner: Owner | None) -> Incident:
    """A new incident that begins now and ends after ``minutes``; nothing is written yet."""
    now = time.monotonic()
    return Incident(
        id=f"{kind}-{secrets.token_hex(3)}",
        kind=kind,
        nodes=tuple(node for group in groups for node in group),
        act=act,
        since=datetime.now(UTC),
        since_monotonic=now,
        until_monotonic=now + 60 * minutes,
        boot=boot_id(),
        owner=owner,
        sides=tuple(groups) if len(groups) > 1 else (),
    )


class Journal:
    """The entries of one lab, in ``directory``."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    @property
    def auto_undo_lock(self) -> Path:
        return self.directory / "auto_undo.lock"

    def entries(self) -> list[Incident]:
        """The entries, oldest first. A damaged one is set aside: ``heal`` finds its incident's effects without it."""
        found = [try_read(path, Incident) for path in self._glob("*.json")]
        return sorted(filter(None, found), key=lambda entry: entry.since)

    def find(self, incident_id: str) -> Incident | None:
        return next((entry for entry in self.entries() if entry.id == incident_id), None)

    def write(self, entry: Incident) -> None:
        """Write ``entry`` safely to the disk, or raise :class:`JournalUnwritableError` and leave nothing."""
        self._write(self._path(entry.id), entry)

    def extend(self, incident_id: str, minutes: float) -> Incident:
        """Give a running incident ``minutes`` more. Raises :class:`LabError` if it is already undone."""
        with self.locked("extend"):
            entry = self.find(incident_id)
            if entry is None:
                status = command_hint("status")
                raise LabError(
                    tr(
                        "The incident {incident_id} is over. See what runs: {status}",
                        incident_id=incident_id,
                        status=status,
                    )
                )
            start = max(entry.until_monotonic, time.monotonic())
            longer = replace(entry, until_monotonic=start + 60 * minutes)
            self.write(longer)
        return longer

    def remove(self, incident_id: str) -> None:
        self._path(incident_id).unlink(missing_ok=True)
        sync(self.directory)

    @contextmanager
    def injecting(self, holder: str) -> Iterator[None]:
        """Lock the journal for injecting. If it is already locked, :class:`BusyError` is raised at once."""
        with ExitStack() as held_locks:
            try:
                held_locks.enter_context(held(self.directory / "inject.lock", holder))
            except LockHeldError as problem:
                who, status = f" ({problem.holder})" if problem.holder else "", command_hint("status")
                raise BusyError(
                    tr(
                        "Another incident is being injected at this very moment{who}. See what runs: {status}",
                        who=who,
                        status=status,
                    )
                ) from None
            except OSError as problem:
                raise JournalUnwritableError(self.directory, problem.strerror or str(problem)) from problem
            held_locks.enter_context(self.locked(holder))
            yield

    @contextmanager
    def locked(self, holder: str, within_seconds: float = LOCK_WAIT_SECONDS) -> Iterator[None]:
        """Lock the journal, so that nobody else injects or undoes. Raises :class:`BusyError` after
        ``within_seconds``."""
        with ExitStack() as held_lock:
            try:
                held_lock.enter_context(held(self.directory / "journal.lock", holder, timeout=within_seconds))
            except LockHeldError as problem:
                who = f" ({problem.holder})" if problem.holder else ""
                heal = command_hint("heal")
                raise BusyError(
                    tr(
                        "Another process{who} has held the incident journal for {seconds:g} s. Try again: {heal}",
                        who=who,
                        seconds=within_seconds,
                        heal=heal,
                    )
                ) from None
            yield

    # Notebooks that have the lab open. While there is one, the automatic undo stays and adopts nodes frozen by hand.

    def open_notebook(self, kernel: Owner) -> None:
        self._write(self.directory / f"{kernel.pid}.notebook", kernel)

    def notebooks(self) -> list[Owner]:
        """The running kernels, the latest last; the notes of ended ones are removed."""
        alive: list[tuple[float, Owner]] = []
        for path in self._glob("*.notebook"):
            owner = try_read(path, Owner)
            if owner is None:
                continue
            with suppress_and_log(OSError):  # the note of an ended kernel does no harm
                if owner.alive:
                    alive.append((path.stat().st_mtime, owner))
                else:
                    path.unlink(missing_ok=True)
        return [owner for _, owner in sorted(alive, key=lambda pair: pair[0])]

    def _path(self, incident_id: str) -> Path:
        return self.directory / f"{incident_id}.json"

    def _glob(self, pattern: str) -> list[Path]:
        return sorted(self.directory.glob(pattern)) if self.directory.is_dir() else []

    def _write(self, path: Path, value: Incident | Owner) -> None:
        try:
            write(path, value)
        except OSError as problem:
            raise JournalUnwritableError(path, problem.strerror or str(problem)) from problem
