"""Summarises a recording's outage for the report of a batch run and for the trainee's progress log."""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING, Any, Protocol

from labhelpers.common.i18n import tr
from labhelpers.incidents.catalogue import CATALOGUE, title_of
from labhelpers.lab import progress
from labhelpers.recording.analysis.audit import lost_commits
from labhelpers.recording.analysis.outage import find_fault
from labhelpers.recording.records import Mark, client_label

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab
    from labhelpers.recording.analysis.audit import Account
    from labhelpers.recording.analysis.outage import Outage
    from labhelpers.recording.collectors.workload_launcher import Client
    from labhelpers.recording.storage import Recording
    from labhelpers.simulation.settings import Timing

SWITCHOVER = "switchover"
"""The name with which chapters mark a switchover, which is not an incident of the catalogue."""


class EndedSession(Protocol):
    """The part of a stopped ``Session`` that this module reads.

    Attributes:
        lab: The recorded lab.
        name: The recording's name.
        clients: The recording's clients.
        accounts: The commit audit of each client; empty if the commits were not counted.
    """

    lab: Lab
    name: str
    clients: list[Client]
    accounts: list[Account]

    @property
    def recording(self) -> Recording:
        """All records of the session."""

    def outage(self) -> Outage | None:
        """Return the outage after the latest incident; None if there was no fault."""


def outage_finding(session: EndedSession, timing: Timing | None = None) -> dict[str, Any] | None:
    """Describe the outage of a recording for the report of a batch run.

    Args:
        session: A recording that has ended.
        timing: Patroni's timings when it began; None if they could not be read.

    Returns:
        JSON-compatible data; None if there was no fault. Its ``seconds`` is the time that clients waited: 0 if they
        noticed nothing, None if they were still waiting or were not measured.
    """
    outage = session.outage()
    if outage is None:
        return None
    fault, prediction = find_fault(session.recording), outage.prediction
    interval = [prediction.low_seconds, prediction.high_seconds] if prediction and prediction.has_interval else None
    return {
        "kind": "outage",
        "name": session.name,
        "title": title_of_fault(fault) if fault else session.name,
        "seconds": outage.waited_seconds,
        "client": measured_client(session.recording),
        # A list, because a notebook's file sorts dictionaries.
        "phases": [[phase.title, phase.seconds] for phase in outage.phases],
        "predicted": interval,
        "measure": prediction.measure if prediction else None,
        "measured": outage.measured_seconds,
        "as_predicted": outage.within_prediction,
        "outcome_predicted": outage.outcome_predicted,
        "leader": [outage.old_leader, outage.new_leader],
        "acknowledged": sum(account.acknowledged for account in session.accounts) if session.accounts else None,
        "lost": lost_commits(session.accounts),
        "sentence": outage.sentence(),
        **_timing_fields(timing),
    }


def measured_client(recording: Recording) -> str | None:
    """Return the label of the client whose outage a recording reports; None if there is no other client."""
    if len(recording.clients) < 2:
        return None
    return client_label(min(recording.clients, key=lambda info: info.pinned_to is not None).client)


def duration_finding(name: str, kind: str, seconds: float, timing: Timing | None) -> dict[str, Any]:
    """Describe an outage that a chapter measured without a recording, so that its lost commits are unknown.

    Args:
        kind: Its cause: an id of the catalogue, ``SWITCHOVER``, or any other word.
        seconds: The time that the client waited.
        timing: Patroni's timings; None if they could not be read.

    Returns:
        Those fields of ``outage_finding`` that are known.
    """
    title = known_title(kind) or kind
    return {"kind": "outage", "name": name, "title": title, "seconds": seconds, **_timing_fields(timing)}


def _timing_fields(timing: Timing | None) -> dict[str, float]:
    return asdict(timing) if timing else {}


def note_outage(session: EndedSession) -> None:
    """Write a recording's outage into the trainee's progress log, if it was measured.

    Args:
        session: A recording that has ended.
    """
    if not progress.is_kept() or not session.clients:
        return
    outage, fault = session.outage(), find_fault(session.recording)
    if outage is not None and outage.wrote_before and fault is not None:
        entry = progress.OutageEntry(session.name, fault.what, outage.waited_seconds, lost_commits(session.accounts))
        progress.write(session.lab.paths, entry)


def without_commit(recording: Recording) -> str | None:
    """Explain that no outage can be measured because the clients committed nothing.

    Returns:
        A sentence with the last error; None if there was an acknowledged commit or no client.
    """
    if not recording.clients or any(attempt.outcome == "acknowledged" for attempt in recording.attempts):
        return None
    last_error = next((attempt.error for attempt in reversed(recording.attempts) if attempt.error), None)
    reason = tr(" The last error: {last}", last=last_error) if last_error else ""
    return tr("No client committed anything in this recording.{why}", why=reason)


def title_of_fault(fault: Mark) -> str:
    """Return the title of a marked incident.

    Returns:
        The title from the catalogue, or else the mark's label, or else its kind.
    """
    return known_title(fault.what) or fault.label or fault.what


def known_title(kind: str) -> str | None:
    """Look up the title of an incident or of a switchover.

    Args:
        kind: An id of the catalogue, or ``SWITCHOVER``.

    Returns:
        The translated title; None for any other kind.
    """
    if kind == SWITCHOVER:
        return tr("Switchover")
    return title_of(kind) if kind in CATALOGUE else None
