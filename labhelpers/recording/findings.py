"""Describes a recording's latest incident as data: for the report of a batch, and for the trainee's progress log."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from labhelpers.lab import progress
from labhelpers.recording.analysis.results import (
    ClientResult,
    IncidentResult,
    lost_elsewhere,
    result_of,
    results_of,
    total_lost,
)
from labhelpers.recording.analysis.summary import EndedSession, known_title, measured_client, title_of_fault
from labhelpers.recording.analysis.wording import lost_elsewhere_sentences
from labhelpers.recording.pressure import busy_sentences, pressure_percents
from labhelpers.recording.records import PROGRAM, client_label
from labhelpers.recording.tables import FIGURES, figures_of

if TYPE_CHECKING:
    from labhelpers.common.patroni.settings import Timing
    from labhelpers.recording.analysis.audit import Account


def outage_finding(session: EndedSession, timing: Timing | None = None) -> dict[str, Any] | None:
    """Describe the latest incident of a recording for the report of a batch run.

    Args:
        session: A recording that has ended.
        timing: Patroni's timings when it began; None if they could not be read.

    Returns:
        JSON-compatible data; None if there was neither a fault nor a distance. Its ``seconds`` is the time that clients
        waited: 0 if they noticed nothing, None if they were still waiting or were not measured. The built-in clients
        share it, and ``programs`` has, for each program, the fields that differ.
    """
    outage, recording = session.outage(), session.recording
    if outage is None and not any(mark.strength for mark in recording.marks):
        return None
    accounts = [account for account in session.accounts if not account.client.startswith(PROGRAM)]
    results = results_of(recording, session.accounts)
    latest = result_of(results, outage)
    main = next((result for result in latest.clients if result.client is recording.main_client), None)
    pressures = pressure_percents(recording, [result.row for result in results])
    pressure = next(percent for result, percent in zip(results, pressures, strict=True) if result is latest)
    finding = {
        "kind": "outage",
        "name": session.name,
        "title": title_of_fault(outage.fault) if outage and outage.fault else session.name,
        **_client_fields(latest, main, pressure, busy_sentences(pressures)),
        "client": measured_client(recording),
        "client_name": recording.client_names.get(main.client.client) if main else None,
        "programs": [_program_finding(latest, program, pressure, session.accounts) for program in latest.programs],
        "acknowledged": sum(account.acknowledged for account in accounts) if accounts else None,
        "lost": total_lost(latest.built_in),
        **_timing_fields(timing),
    }
    if outage is None:
        return finding
    prediction = outage.prediction
    interval = [prediction.low_seconds, prediction.high_seconds] if prediction and prediction.has_interval else None
    return finding | {
        # A list, because a notebook's file sorts dictionaries.
        "phases": [[phase.title, phase.seconds] for phase in outage.phases],
        "predicted": interval,
        "measure": prediction.measure if prediction else None,
        "measured": outage.measured_seconds,
        "as_predicted": outage.within_prediction,
        "outcome_predicted": outage.outcome_predicted,
        "leader": [outage.old_leader, outage.new_leader],
        "sentence": " ".join([outage.sentence(), *lost_elsewhere_sentences(lost_elsewhere(results, latest))]),
    }


def _client_fields(
    incident: IncidentResult, result: ClientResult | None, pressure: float | None, warnings: Sequence[str] = ()
) -> dict[str, Any]:
    """Return a client's figures, and a remark for a program or for what its longest pause does not tell."""
    outage = result.outage if result else None
    figures = figures_of(incident, result) | {"cpu_pressure_percent": pressure}
    remarks = []
    if result and outage:
        is_plain = not result.client.is_program and outage.is_over and (outage.outages or 0) < 2
        is_plain = is_plain and not outage.died_with_site
        remarks = [*([] if is_plain else [outage.client_sentence()]), *outage.recovery_sentences()]
    return {
        "seconds": outage.outage_seconds if outage else None,
        "recovered": outage.recovered if outage else None,
        "figures": {name: figures.get(name) for name in FIGURES},
        "remark": " ".join([*remarks, *warnings]) or None,
    }


def _program_finding(
    incident: IncidentResult, program: ClientResult, pressure: float | None, accounts: Sequence[Account]
) -> dict[str, Any]:
    name = program.client.client
    return {
        **_client_fields(incident, program, pressure),
        "client": client_label(name),
        "client_name": client_label(name),
        "acknowledged": next((account.acknowledged for account in accounts if account.client == name), None),
        "lost": program.lost_commits,
    }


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
        lost = result_of(results_of(session.recording, session.accounts), outage).lost_commits
        entry = progress.OutageEntry(session.name, outage.fault.what, outage.outage_seconds, lost)
        progress.write(session.lab.paths, entry)
