"""Injects incidents into the lab, and undoes them on request or automatically.

    frozen = incidents.inject(lab, "primary-frozen")  # the current leader, until this process ends
    incidents.heal(lab, frozen)                       # undo that one alone
    incidents.heal(lab)                               # everything, also what was done by hand

    with incidents.incident(lab, "dcs-lost"):         # undone at the end, whatever happens
        ...

    incidents.inject(lab, "partition", "pg-1,e1", "pg-2,pg-3,e2,e3")

Each incident is written to the disk with its inverse before it is injected (``journal``). A background process undoes
it when its time is over, or when the notebook has ended (``auto_undo``). Start with ``catalogue``, which lists the
incidents, and ``engine``, which injects and undoes them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from labhelpers.common.processes import Owner
from labhelpers.incidents import auto_undo
from labhelpers.incidents.catalogue import CATALOGUE, IncidentSpec, kind_of
from labhelpers.incidents.driver import driver_of
from labhelpers.incidents.engine import DEFAULT_MINUTES, Engine, checked_minutes
from labhelpers.incidents.errors import (
    AutoUndoNotRunningError,
    HealIncompleteError,
    IncidentNotPossibleError,
    JournalUnwritableError,
    LabBusyError,
)
from labhelpers.incidents.healing.leftovers import Leftover, survey
from labhelpers.incidents.healing.repair import heal as _heal_everything
from labhelpers.incidents.healing.report import HealReport
from labhelpers.incidents.journal import Group, Incident, Journal
from labhelpers.lab.exam import noting_heal, refuse_in_exam
from labhelpers.lab.lab import Lab
from labhelpers.lab.lock import is_held
from labhelpers.lab.nodes.network import require_route

_engines: dict[str, tuple[Lab, Engine]] = {}


def engine(lab: Lab) -> Engine:
    """Return the lab's incident engine, which is reused with its open connections.

    Args:
        lab: The lab whose incidents the engine injects and undoes.

    Returns:
        The same engine for every call with this ``Lab`` object.
    """
    cached = _engines.get(lab.name)
    if cached is None or cached[0] is not lab:
        new_engine = Engine(driver_of(lab), ensure_auto_undo=lambda: auto_undo.ensure_running(lab))
        cached = _engines[lab.name] = (lab, new_engine)
    return cached[1]


def inject(
    lab: Lab, kind: str, *nodes: str | Group, minutes: float | None = None, owned: bool = True, **strength: float
) -> Incident:
    """Inject an incident, which is undone automatically when this process ends or after a time.

    Args:
        lab: The lab to break.
        kind: The incident's id in ``CATALOGUE``, such as ``"primary-frozen"``.
        *nodes: The target nodes; suitable ones are chosen if there is none. For a partition or a distance, its groups
            instead, each as one word: ``"pg-1,e1", "pg-2,pg-3,e2,e3"``. ``"sync-standby"`` stands for the member that
            is the only synchronous standby at this moment, and a site's name for its nodes.
        minutes: The longest duration of the incident, at most 120. By default an owned incident has no time limit, so
            that nothing is undone under a trainee who is still working on it. Any other lasts five minutes.
        owned: If true, the incident belongs to this process, and is undone within 10 s after the process ends.
            Incidents from the command line have no owner, and end after their time.
        **strength: ``round_trip_ms`` for ``distance``, ``loss_percent`` for ``packet-loss``, ``fsync_ms`` for
            ``slow-disk``, ``cpu_percent`` (of one core) for ``cpu-starved``, and ``down_seconds``, ``up_seconds`` and
            ``times`` for ``link-flaps``. Each has a default.

    Returns:
        The running incident.

    Raises:
        UsageError: The kind, the nodes, the duration or the strength are invalid.
        IncidentNotPossibleError: The lab's present state does not allow the incident.
        BusyError: The lab's nodes are being replaced, or another incident is being injected.
        JournalUnwritableError: The incident could not be written to the disk.
        AutoUndoNotRunningError: The process that would undo the incident did not start.
        LabError: The action itself failed.
    """
    _refuse_while_busy(lab)
    owner = Owner.of() if owned else None
    time_limit = None if minutes is None else checked_minutes(minutes)
    return engine(lab).inject(kind, nodes, minutes=time_limit, owner=owner, strength=strength)


def _refuse_while_busy(lab: Lab) -> None:
    """Raise ``BusyError`` while the lab's nodes are being replaced."""
    if is_held(lab.name):
        raise LabBusyError(lab.name)


@contextmanager
def incident(
    lab: Lab, kind: str, *nodes: str | Group, minutes: float | None = None, **strength: float
) -> Iterator[Incident]:
    """Inject an incident, and always undo it at the end of the ``with`` block.

    On entry, it raises the same errors as ``inject``.

    Args:
        lab: The lab to break.
        kind: The incident's id in ``CATALOGUE``.
        *nodes: The target nodes, or the groups of a partition, as for ``inject``.
        minutes: The longest duration of the incident, even if the block lasts longer; by default no limit.
        **strength: As for ``inject``, such as ``fsync_ms=15000``.

    Yields:
        The running incident.

    Raises:
        HealIncompleteError: The incident could not be undone on exit.
    """
    injected = inject(lab, kind, *nodes, minutes=minutes, owned=True, **strength)
    try:
        yield injected
    finally:
        engine(lab).undo(injected.id)


def _id_of(incident: Incident | str) -> str:
    return incident if isinstance(incident, str) else incident.id


def heal(
    lab: Lab,
    incident: Incident | str | None = None,
    *,
    wait: bool = True,
    progress: Callable[[str], None] = lambda _: None,
) -> HealReport:
    """Undo one incident, or heal the whole lab.

    Healing the whole lab also repairs what was done by hand, and waits until the lab is healthy. Without a leader,
    the member with the newest data is started first. A member that has provably diverged is rebuilt from the leader if
    a trial copy succeeds; its old data is kept.

    Args:
        lab: The lab to heal.
        incident: The incident to undo, or its id; None for the whole lab.
        wait: For the whole lab, False to return without waiting for a healthy cluster.
        progress: For the whole lab, called with a line of text at each step.

    Returns:
        The report. For the whole lab, it includes what could not be undone.

    Raises:
        BusyError: The lab's nodes are being replaced, or the journal stays locked.
        HealIncompleteError: The single ``incident`` could not be undone.
        HostError: This machine routes the lab's addresses elsewhere.
    """
    _refuse_while_busy(lab)
    refuse_in_exam(lab.paths)
    with noting_heal(lab.paths) as note:
        if incident is None:
            require_route(lab.topology)
            report = _heal_everything(engine(lab), wait=wait, progress=progress, lab_is_busy=lambda: is_held(lab.name))
        else:
            report = HealReport()
            if entry := engine(lab).undo(_id_of(incident)):
                report.add_ended(entry)
        note.is_repair = bool(report.undone or report.repaired)
    return report


def active(lab: Lab) -> list[Incident]:
    """Return the running incidents, whoever injected them.

    Args:
        lab: The lab whose journal is read.

    Returns:
        The incidents, oldest first. The steps of a healing are not among them.
    """
    return [entry for entry in Journal(lab.paths.journal).entries() if not entry.is_healing_step]


def leftovers(lab: Lab) -> list[Leftover]:
    """Return everything that differs from a healed lab.

    Args:
        lab: The lab to inspect.

    Returns:
        The leftovers, including running incidents; empty if there is nothing to repair.
    """
    return [
        *(Leftover("journal", None, incident.id) for incident in engine(lab).active()),
        *survey(engine(lab).driver).leftovers,
    ]


__all__ = [
    "CATALOGUE",
    "DEFAULT_MINUTES",
    "AutoUndoNotRunningError",
    "HealIncompleteError",
    "HealReport",
    "Incident",
    "IncidentNotPossibleError",
    "IncidentSpec",
    "JournalUnwritableError",
    "Leftover",
    "active",
    "heal",
    "incident",
    "inject",
    "kind_of",
    "leftovers",
]
