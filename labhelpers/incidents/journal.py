"""The journal of incidents: each is on the disk from before its action runs until it is undone.

**Invariant.** Before an incident changes anything, its inverse is on the disk. So ``heal`` works from any terminal,
also after ``kill -9`` or a reboot.

Each incident is a file, which is complete or absent. A process that wants to inject while another one injects gets an
error at once; one that wants to undo waits.
"""

from __future__ import annotations

import math
import secrets
import time
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated

import msgspec

from labhelpers.common import schemas
from labhelpers.common.errors import BusyError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.locks import LockHeldError, held
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.processes import Owner, boot_id
from labhelpers.common.state_files import sync, try_read, write
from labhelpers.common.suggested_commands import command_hint
from labhelpers.incidents.actions import POWEROFF_SECONDS, REACH_SECONDS, Action
from labhelpers.incidents.errors import JournalUnwritableError
from labhelpers.incidents.prediction import Prediction, SimQuery, predict
from labhelpers.incidents.site_network import DISTANCE as DISTANCE
from labhelpers.incidents.strength import BY_NAME
from labhelpers.lab.cluster import Cluster
from labhelpers.simulation import Fault
from labhelpers.simulation.incidents import NAMED_INCIDENTS

ORDER_WAIT_SECONDS = 300.0
LOCK_WAIT_SECONDS = POWEROFF_SECONDS + REACH_SECONDS + 30.0
"""The time to wait for the journal's lock. The longest undo is that of a shutdown: the node stops and starts again."""

LINK_FAULTS = frozenset(
    [DISTANCE, "packet-loss", "link-flaps", *(name for name, one in NAMED_INCIDENTS.items() if one.kind == "partition")]
)
"""The kinds of incident that affect the links between nodes, and occupy no node."""
HEALING_STEP = "healing-step"
"""The kind of the entry with which a healing isolates the members from etcd, while it compares their data."""

type Group = tuple[str, ...]
"""Nodes that an incident affects together, or one side of a partition."""


def named(*groups: Group) -> str:
    """Format groups of nodes for a message.

    Args:
        *groups: One group, or the sides of a partition.

    Returns:
        A text such as ``pg-1 e1 | pg-2 e2``.
    """
    return " | ".join(" ".join(group) for group in groups)


@dataclass(frozen=True, slots=True)
class Incident:
    """A running incident, as stored on the disk. Times ``*_monotonic`` are seconds of CLOCK_MONOTONIC.

    Attributes:
        id: The kind with a random suffix, such as ``primary-frozen-1a2b3c``.
        kind: The incident's id in the catalogue.
        nodes: The affected nodes; for a partition, those of all sides. A distance has none.
        act: The action, which also knows its inverse.
        since: The time of the entry, before the automatic undo started and before the action.
        since_monotonic: The beginning of the action; until then, the time of the entry.
        until_monotonic: The time at which the incident is undone automatically; None if only its owner's end does so.
        boot: The id of the boot to which the monotonic times belong.
        owner: The process whose end undoes the incident, if any.
        acted_monotonic: The time of the fault; None if the action has not run yet, or was done by hand.
        sides: The sides of a partition, or the sites of a distance; empty for other incidents.
        fault: The action's effect on this lab, for the simulation; None if it was not determined.
        before: The cluster just before the incident.
        question: The simulation query that predicts the outcome; None if there is none.
        instance: The name and the port of the affected instance, because any process may have to undo the incident.
        strength: The strength by its name, such as ``{"fsync_ms": 15000.0}``; empty for an incident that has none.
        sites: The site of each side, or the site that has lost its power; empty if these are not exactly sites.
    """

    id: str
    kind: str
    nodes: tuple[str, ...]
    act: Action
    since: Annotated[datetime, msgspec.Meta(tz=True)]
    since_monotonic: float
    until_monotonic: float | None
    boot: str
    owner: Owner | None = None
    acted_monotonic: float | None = None
    sides: tuple[Group, ...] = ()
    fault: Fault | None = None
    before: Cluster | None = None
    question: SimQuery | None = None
    instance: tuple[str, int] | None = None
    strength: dict[str, float] = field(default_factory=dict)
    sites: tuple[str, ...] = ()

    @property
    def prediction(self) -> Prediction:
        """The outcome, predicted from the state just before the incident.

        The action does not wait for the prediction, so reading this may take a second or two.
        """
        return predict(self.question)

    @property
    def is_healing_step(self) -> bool:
        """True for a step of a healing, which is in the journal although nobody has injected it."""
        return self.kind == HEALING_STEP

    @property
    def occupied(self) -> tuple[str, ...]:
        """The nodes that can have no other incident meanwhile, except for a fault of their links."""
        return () if self.kind in LINK_FAULTS else self.nodes

    @property
    def where(self) -> str:
        """The affected sites or nodes, as text for a message."""
        return " | ".join(self.sites) or named(*(self.sides or (self.nodes,)))

    @property
    def effective_seconds(self) -> float:
        """The time until an action with a duration of its own is over; infinite for any other."""
        return (self.acted_monotonic or math.inf) + self.act.duration_seconds - time.monotonic()

    @property
    def summary(self) -> str:
        """The affected nodes and the strength, as text for a message."""
        return ", ".join([self.where, *(BY_NAME[name].words(value) for name, value in self.strength.items())])

    @property
    def remaining_seconds(self) -> float:
        """The time until it is undone automatically; infinite without a time limit, and 0 after a reboot."""
        if self.boot != boot_id():
            return 0.0
        return math.inf if self.until_monotonic is None else self.until_monotonic - time.monotonic()

    @property
    def orphaned(self) -> bool:
        """True if the process that owns the incident has ended."""
        return self.owner is not None and not self.owner.alive

    @property
    def age_seconds(self) -> float:
        """The time since the incident began; by the wall clock after a reboot."""
        if self.boot == boot_id():
            return time.monotonic() - self.since_monotonic
        return (datetime.now(UTC) - self.since).total_seconds()

    def to_json(self) -> schemas.IncidentJson:
        """Return the incident as a part of the lab's status."""
        return {
            "id": self.id,
            "kind": self.kind,
            "nodes": list(self.nodes),
            "since": self.since.isoformat(timespec="seconds"),
            "remaining_seconds": None if self.until_monotonic is None else round(self.remaining_seconds),
        }


def new_incident(
    kind: str, groups: Sequence[Group], action: Action, *, minutes: float | None, owner: Owner | None
) -> Incident:
    """Return an incident that begins now. Nothing is written or injected yet.

    Args:
        groups: The target nodes as one group, or the sides of a partition.
        minutes: The time after which it is undone automatically; None for no time limit.
        owner: The process whose end also undoes it, if any.
    """
    now = time.monotonic()
    return Incident(
        id=f"{kind}-{secrets.token_hex(3)}",
        kind=kind,
        nodes=() if kind == DISTANCE else tuple(node for group in groups for node in group),
        act=action,
        since=datetime.now(UTC),
        since_monotonic=now,
        until_monotonic=None if minutes is None else now + 60 * minutes,
        boot=boot_id(),
        owner=owner,
        sides=tuple(groups) if len(groups) > 1 else (),
    )


class Journal:
    """The running incidents of one lab, on the disk.

    Attributes:
        directory: The directory with one file per incident, and the locks.
    """

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    @property
    def auto_undo_lock(self) -> Path:
        """The lock file that the automatic undo holds while it runs."""
        return self.directory / "auto_undo.lock"

    def watchdog_lock(self, node: str) -> Path:
        """Return the lock file that the process of a node's watchdog device holds while it runs."""
        return self.directory / f"watchdog-{node}.lock"

    def entries(self) -> list[Incident]:
        """Return the entries, oldest first. A damaged one is set aside: ``heal`` finds its effects without it."""
        incidents = [try_read(path, Incident) for path in self._glob("*.json")]
        return sorted(filter(None, incidents), key=lambda entry: entry.since)

    def find(self, incident_id: str) -> Incident | None:
        """Look a running incident up.

        Returns:
            The entry, or None if the incident is over.
        """
        return next((entry for entry in self.entries() if entry.id == incident_id), None)

    def write(self, entry: Incident) -> None:
        """Write an entry to the disk, completely or not at all.

        Args:
            entry: The incident; it replaces an entry with the same id.

        Raises:
            JournalUnwritableError: The file could not be written.
        """
        self._write(self._path(entry.id), entry)

    def remove(self, incident_id: str) -> None:
        """Remove an entry from the disk, if it exists. This undoes nothing."""
        self._path(incident_id).unlink(missing_ok=True)
        sync(self.directory)

    @contextmanager
    def injecting(self, holder: str) -> Iterator[None]:
        """Lock the journal for injecting an incident, for the duration of a ``with`` block.

        Args:
            holder: A description of the caller's work, shown to other processes.

        Raises:
            BusyError: Another incident is being injected (raised at once), or the journal stays locked.
            JournalUnwritableError: The lock file could not be created.
        """
        with ExitStack() as held_locks:
            try:
                held_locks.enter_context(held(self.directory / "inject.lock", holder))
            except LockHeldError as error:
                message = LazyText(
                    "Another incident is being injected at this very moment{who}. See what runs: {status}"
                )
                raise BusyError(message.translate(who=_holder_suffix(error), status=command_hint("status"))) from None
            except OSError as error:
                raise JournalUnwritableError(self.directory, error.strerror or str(error)) from error
            held_locks.enter_context(self.locked(holder))
            yield

    def ordering(self) -> AbstractContextManager[None]:
        """Return the lock that a healing holds while it starts the members in order. A second healing waits for it."""
        return held(self.directory / "order.lock", tr("healing"), timeout=ORDER_WAIT_SECONDS)

    @contextmanager
    def locked(self, holder: str, timeout: float = LOCK_WAIT_SECONDS) -> Iterator[None]:
        """Lock the journal for the duration of a ``with`` block, so that nobody else injects or undoes.

        Args:
            holder: A description of the caller's work, shown to other processes.
            timeout: Seconds to wait for the lock.

        Raises:
            BusyError: Another process still holds the lock after ``timeout``.
        """
        with ExitStack() as held_lock:
            try:
                held_lock.enter_context(held(self.directory / "journal.lock", holder, timeout=timeout))
            except LockHeldError as error:
                message = LazyText(
                    "Another process{who} has held the incident journal for {seconds:g} s. Try again: {heal}"
                )
                heal = command_hint("heal")
                raise BusyError(message.translate(who=_holder_suffix(error), seconds=timeout, heal=heal)) from None
            yield

    # Notebooks that have the lab open. While there is one, the automatic undo stays and adopts nodes frozen by hand.

    def open_notebook(self, kernel: Owner) -> None:
        """Record that a notebook has the lab open."""
        self._write(self.directory / f"{kernel.pid}.notebook", kernel)

    def notebooks(self) -> list[Owner]:
        """Return the running kernels that have the lab open, the latest last; remove the files of ended ones."""
        alive: list[tuple[float, Owner]] = []
        for path in self._glob("*.notebook"):
            owner = try_read(path, Owner)
            if owner is None:
                continue
            with suppress_and_log(OSError):  # the file of an ended kernel does no harm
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
        except OSError as error:
            raise JournalUnwritableError(path, error.strerror or str(error)) from error


def _holder_suffix(error: LockHeldError) -> str:
    return f" ({error.holder})" if error.holder else ""
