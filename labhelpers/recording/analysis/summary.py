"""Summarises a recording's latest incident: for its reader, for a batch's report, and for the progress log."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING, Any, Protocol

from labhelpers.common.i18n import seconds as format_seconds
from labhelpers.common.i18n import tr
from labhelpers.incidents.catalogue import CATALOGUE, title_of
from labhelpers.lab import progress
from labhelpers.recording.analysis.results import (
    ClientResult,
    credible,
    lost_elsewhere,
    result_of,
    results_of,
    total_lost,
)
from labhelpers.recording.analysis.wording import Outage, exit_sentence, lost_elsewhere_sentences
from labhelpers.recording.records import PROGRAM, SWITCHOVER, Mark, client_label

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab
    from labhelpers.recording.analysis.audit import Account
    from labhelpers.recording.storage import Recording
    from labhelpers.simulation.settings import Timing


class EndedSession(Protocol):
    """The part of a stopped ``Session`` that this module reads.

    Attributes:
        lab: The recorded lab.
        name: The recording's name.
        accounts: The commit audit of each client; empty if the commits were not counted.
    """

    lab: Lab
    name: str
    accounts: list[Account]

    @property
    def recording(self) -> Recording:
        """All records of the session."""

    def outage(self) -> Outage | None:
        """Return the outage after the latest incident; None if there was no fault."""


def summary_sentences(session: EndedSession) -> list[str]:
    """Return the translated sentences on the latest incident's outages, on the audits, and on what was not recorded."""
    outage, recording = session.outage(), session.recording
    results = results_of(recording, session.accounts)
    latest = result_of(results, outage)
    sentences = [outage.sentence()] if outage else []
    if outage and outage.was_observed and (client := measured_client(recording)):
        sentences.append(tr("Measured with the client {client}.", client=client))
    for program in latest.programs:
        if program.outage is not None:
            sentences.append(program.outage.sentence())
        elif (end := program.program_end) is not None and (end.status is not None or end.is_pattern_slow):
            sentences.append(exit_sentence(end))
    for other in latest.clients:
        if other.outage and not other.client.is_program and other.client is not recording.main_client:
            sentences += other.outage.recovery_sentences()
    sentences += [account.sentence() for account in credible(recording, session.accounts)]
    sentences += lost_elsewhere_sentences(lost_elsewhere(results, latest))
    if no_commit_sentence := without_commit(recording):
        sentences.append(no_commit_sentence)
    elif not sentences:
        sentences.append(tr("No incident was injected."))
    if unwatched_seconds := sum(stall.seconds for stall in recording.stalls.unwatched(recording.end)):
        duration = format_seconds(unwatched_seconds)
        sentences.append(tr("The nodes were not sampled for {unseen}, so the chart has a gap.", unseen=duration))
    return sentences


def outage_finding(session: EndedSession, timing: Timing | None = None) -> dict[str, Any] | None:
    """Describe the latest incident of a recording for the report of a batch run.

    Args:
        session: A recording that has ended.
        timing: Patroni's timings when it began; None if they could not be read.

    Returns:
        JSON-compatible data; None if there was no fault. Its ``seconds`` is the time that clients waited: 0 if they
        noticed nothing, None if they were still waiting or were not measured. The built-in clients share it, and
        ``programs`` has, for each program, the fields that differ.
    """
    outage = session.outage()
    if outage is None:
        return None
    fault, prediction = outage.fault, outage.prediction
    accounts = [account for account in session.accounts if not account.client.startswith(PROGRAM)]
    results = results_of(session.recording, session.accounts)
    latest = result_of(results, outage)
    interval = [prediction.low_seconds, prediction.high_seconds] if prediction and prediction.has_interval else None
    return {
        "kind": "outage",
        "name": session.name,
        "title": title_of_fault(fault) if fault else session.name,
        "seconds": outage.waited_seconds,
        "client": measured_client(session.recording),
        "client_name": session.recording.client_names.get(outage.client or ""),
        "recovered": outage.recovered,
        "programs": [_program_finding(program, session.accounts) for program in latest.programs],
        # A list, because a notebook's file sorts dictionaries.
        "phases": [[phase.title, phase.seconds] for phase in outage.phases],
        "predicted": interval,
        "measure": prediction.measure if prediction else None,
        "measured": outage.measured_seconds,
        "as_predicted": outage.within_prediction,
        "outcome_predicted": outage.outcome_predicted,
        "leader": [outage.old_leader, outage.new_leader],
        "acknowledged": sum(account.acknowledged for account in accounts) if accounts else None,
        "lost": total_lost(latest.built_in),
        "sentence": " ".join([outage.sentence(), *lost_elsewhere_sentences(lost_elsewhere(results, latest))]),
        **_timing_fields(timing),
    }


def _program_finding(program: ClientResult, accounts: Sequence[Account]) -> dict[str, Any]:
    outage, name = program.outage, program.client.client
    return {
        "client": client_label(name),
        "client_name": client_label(name),
        "seconds": outage.waited_seconds if outage else None,
        "recovered": outage.recovered if outage else None,
        "acknowledged": next((account.acknowledged for account in accounts if account.client == name), None),
        "lost": program.lost,
        "remark": " ".join([outage.client_sentence(), *outage.recovery_sentences()]) if outage else None,
    }


def measured_client(recording: Recording) -> str | None:
    """Return the label of the client whose outage a recording reports; None if there is no other client."""
    return client_label(recording.main_client.client) if recording.main_client and recording.clients[1:] else None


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
    outage = session.outage() if progress.is_kept() else None
    if outage is not None and outage.was_observed and outage.fault is not None:
        lost = result_of(results_of(session.recording, session.accounts), outage).lost
        entry = progress.OutageEntry(session.name, outage.fault.what, outage.waited_seconds, lost)
        progress.write(session.lab.paths, entry)


def without_commit(recording: Recording) -> str | None:
    """Explain that no outage can be measured because the clients committed nothing.

    Returns:
        A sentence with the last error; None if there was an acknowledged commit or no client.
    """
    if not recording.clients or recording.commits:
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
