"""Prepares a recording's outage for a batch's report and the trainee's ledger."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Protocol

from labhelpers.common.i18n import tr
from labhelpers.incidents.catalogue import CATALOGUE, title_of
from labhelpers.lab import progress_log
from labhelpers.recording.commit_audit import lost_commits
from labhelpers.recording.events import Mark
from labhelpers.recording.outage import find_fault

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab
    from labhelpers.recording.commit_audit import Account
    from labhelpers.recording.history import Recording
    from labhelpers.recording.outage import Outage
    from labhelpers.recording.workload_process import Client

SWITCHOVER = "switchover"
"""The name with which chapters mark a switchover, which is not an incident of the catalogue."""


class EndedSession(Protocol):
    """What this module reads of a :class:`labhelpers.recording.session.Session` that has ended."""

    lab: Lab
    name: str
    clients: list[Client]
    accounts: list[Account]

    @property
    def recording(self) -> Recording: ...

    def outage(self) -> Outage | None: ...


def outage_finding(session: EndedSession) -> dict[str, Any] | None:
    """The outage of a recording that has ended; None if there was no fault.

    ``seconds``: how long clients waited; 0 if they noticed nothing, None if they were still waiting or not measured.
    """
    outage = session.outage()
    if outage is None:
        return None
    fault, foreseen = find_fault(session.recording), outage.prediction
    interval = [foreseen.low_seconds, foreseen.high_seconds] if foreseen and foreseen.has_interval else None
    return {
        "kind": "outage",
        "name": session.name,
        "title": title_of_fault(fault) if fault else session.name,
        "seconds": outage.waited_seconds,
        # A list, because a notebook's file sorts dictionaries.
        "layers": [[layer.title, layer.seconds] for layer in outage.layers],
        "predicted": interval,
        "measured": outage.measured_seconds,
        "as_predicted": outage.within_prediction,
        "outcome_predicted": outage.outcome_predicted,
        "leader": [outage.old_leader, outage.new_leader],
        "acknowledged": sum(account.acknowledged for account in session.accounts) if session.accounts else None,
        "lost": lost_commits(session.accounts),
        "sentence": outage.sentence(),
    }


def note_outage(session: EndedSession) -> None:
    """Write the outage of a recording that has ended into the trainee's ledger, if it was measured."""
    if not progress_log.is_kept() or not session.clients:
        return
    outage, fault = session.outage(), find_fault(session.recording)
    if outage is not None and outage.wrote_before and fault is not None:
        lost = lost_commits(session.accounts)
        progress_log.write(
            session.lab.paths, progress_log.OutageEntry(session.name, fault.what, outage.waited_seconds, lost)
        )


def without_commit(recording: Recording) -> str | None:
    """The sentence for a recording whose clients committed nothing, from which no outage can be measured. None if there
    was an acknowledged commit or no client."""
    if not recording.clients or any(attempt.outcome == "acknowledged" for attempt in recording.attempts):
        return None
    last = next((attempt.error for attempt in reversed(recording.attempts) if attempt.error), None)
    why = tr(" The last error: {last}", last=last) if last else ""
    return tr("No client committed anything in this recording.{why}", why=why)


def title_of_fault(fault: Mark) -> str:
    """The fault's title, from the catalogue or from its mark."""
    return known_title(fault.what) or fault.label or fault.what


def known_title(what: str) -> str | None:
    """The title of that incident, or of a switchover; None if it is neither."""
    if what == SWITCHOVER:
        return tr("Switchover")
    return title_of(what) if what in CATALOGUE else None
