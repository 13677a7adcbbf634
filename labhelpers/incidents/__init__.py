"""Injects faults into the lab, and always repairs them.

    frozen = incidents.inject(lab, "primary-frozen")  # the current leader, for at most five minutes
    incidents.extend(lab, frozen, 5)                  # give it more time
    incidents.heal(lab, frozen)                       # undo that one alone
    incidents.heal(lab)                               # everything, also what was done by hand

    with incidents.incident(lab, "dcs-lost"):         # undone at the end, whatever happens
        ...

    incidents.inject(lab, "partition", "pg-1,e1", "pg-2,pg-3,e2,e3")

Each incident is written to the disk with its inverse before it is injected (:mod:`.journal`). A process of the lab
undoes it after its time, or when the notebook has ended (:mod:`.auto_undo`).

What there is:

catalogue  the incidents: their targets, their acts, and what to watch
acts       the acts that incidents consist of, each with its inverse
situation  the lab's present state, and the nodes that an incident would strike
usual      makes the table of the predictions that the course needs most
errors     the errors of incidents

Injecting and undoing:

engine     inject, undo, give more time
journal    the incidents on the disk, from before the act until it is undone
auto_undo  the process that undoes incidents automatically
heal       undoes the journal, then repairs everything else
recovery   waits for a healthy cluster, and reports what prevents it
signals    blocks signals, so that acts and their inverses are never interrupted
eventlog   the log of incidents, shared by all processes

Access to the lab:

lab_driver      the parts of a lab that acts and healing use, real or scripted
live_cluster    the present state of Patroni and etcd, and repairs without data loss
network         cuts and slow links, by rules of this machine's network
client_network  a separate network for the client, so that it can be cut off from a node
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from labhelpers.common.errors import BusyError
from labhelpers.common.i18n import tr
from labhelpers.common.process_identity import Owner
from labhelpers.incidents import auto_undo
from labhelpers.incidents.catalogue import CATALOGUE, IncidentSpec, kind_of, label_of
from labhelpers.incidents.engine import DEFAULT_MINUTES, Engine, checked_minutes
from labhelpers.incidents.errors import (
    AutoUndoNotRunningError,
    HealIncompleteError,
    IncidentNotPossibleError,
    JournalUnwritableError,
)
from labhelpers.incidents.heal import HealReport, Leftover, find_leftovers
from labhelpers.incidents.heal import heal as _heal_everything
from labhelpers.incidents.journal import Group, Incident, Journal
from labhelpers.incidents.lab_driver import driver_of
from labhelpers.lab.exam_mode import refuse_in_exam
from labhelpers.lab.lock import is_held

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab


_engines: dict[str, tuple[Lab, Engine]] = {}


def engine(lab: Lab) -> Engine:
    """The lab's engine, which is reused with its open connections."""
    known = _engines.get(lab.name)
    if known is None or known[0] is not lab:
        made = Engine(driver_of(lab), ensure_auto_undo=lambda: auto_undo.ensure_running(lab))
        known = _engines[lab.name] = (lab, made)
    return known[1]


def inject(
    lab: Lab,
    kind: str,
    *nodes: str | Group,
    minutes: float = DEFAULT_MINUTES,
    owned: bool = True,
) -> Incident:
    """Inject an incident for at most ``minutes``, on ``nodes`` or on suitable ones.

    For a partition, name its groups instead, each as one word: ``"pg-1,e1", "pg-2,pg-3,e2,e3"``.

    With ``owned``, the incident belongs to this process: when that ends, it is undone within 10 s. Incidents from the
    command line have no owner, and end after their time. Raises the errors of :mod:`labhelpers.incidents.errors`.
    """
    _refuse_while_busy(lab)
    owner = Owner.of() if owned else None
    return engine(lab).inject(kind, nodes, minutes=checked_minutes(minutes), owner=owner)


def _refuse_while_busy(lab: Lab) -> None:
    """Raise :class:`BusyError` while the lab's nodes are being replaced."""
    if is_held(lab.name):
        raise BusyError(
            tr(
                "The lab {lab!r} is being built, restored or destroyed right now. Wait for its end, then try again.",
                lab=lab.name,
            )
        )


@contextmanager
def incident(lab: Lab, kind: str, *nodes: str | Group, minutes: float = DEFAULT_MINUTES) -> Iterator[Incident]:
    """Inject an incident for at most ``minutes``, and always undo it at the end of the block.

    Raises what :func:`inject` raises, and :class:`HealIncompleteError` on exit.
    """
    running = inject(lab, kind, *nodes, minutes=minutes)
    try:
        yield running
    finally:
        engine(lab).undo(running.id)


def extend(lab: Lab, incident: Incident | str, minutes: float = DEFAULT_MINUTES) -> Incident:
    """Give the incident ``minutes`` more. Raises :class:`LabError` if it is over, or if they are too many."""
    return Journal(lab.paths.journal).extend(_id_of(incident), checked_minutes(minutes))


def _id_of(incident: Incident | str) -> str:
    return incident if isinstance(incident, str) else incident.id


def heal(
    lab: Lab,
    incident: Incident | str | None = None,
    *,
    wait: bool = True,
    progress: Callable[[str], None] = lambda _: None,
) -> HealReport:
    """Undo one incident or everything. The latter also repairs what was done by hand, and waits until the lab is
    healthy.

    Raises :class:`BusyError`, and for one incident :class:`HealIncompleteError`; for everything, the
    report has what could not be undone.
    """
    _refuse_while_busy(lab)
    refuse_in_exam(lab.paths)
    if incident is None:
        return _heal_everything(engine(lab), wait=wait, progress=progress)
    report = HealReport()
    undone = engine(lab).undo(_id_of(incident))
    if undone is not None:
        report.undone.append(label_of(undone))
    return report


def active(lab: Lab) -> list[Incident]:
    """The running incidents in the journal, oldest first, whoever injected them."""
    return Journal(lab.paths.journal).entries()


def leftovers(lab: Lab) -> list[Leftover]:
    """Everything that differs from a healed lab; empty if there is nothing to repair."""
    return find_leftovers(engine(lab).driver, [incident.id for incident in active(lab)])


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
    "extend",
    "heal",
    "incident",
    "inject",
    "kind_of",
    "leftovers",
]
