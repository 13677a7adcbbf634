"""Explains why an acceptance test of a case study has failed, in words and on a page with the chart."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace

from labhelpers import incidents
from labhelpers.common.html_templates import environment
from labhelpers.common.i18n import language, tr
from labhelpers.common.patroni.settings import Settings
from labhelpers.course.case_studies.verdict import Verdict
from labhelpers.recording.analysis.audit import Account
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.storage import Recording


def explain(verdict: Verdict, outage: Outage | None, settings: Settings) -> str:
    """Explain a failed test by its measurements and the settings.

    Args:
        outage: The phases of the outage, as measured before the incident was undone.

    Returns:
        What was measured, and the likely cause if the measurements point to one.
    """
    sentences = [replace(outage, prediction=None).sentence()] if outage else []
    causes = [_cause_of_delay(verdict.trial.incident, outage, settings)] if verdict.is_late and outage else []
    if verdict.lost and not verdict.may_lose:
        causes.append(_cause_of_loss(settings))
    sentences += [tr("Likely cause: {cause}", cause=cause) for cause in causes if cause]
    return " ".join(sentences)


def _cause_of_loss(settings: Settings) -> str:
    if settings.synchronous == "off":
        return tr("synchronous_mode is off, so the leader acknowledged commits that no replica had.")
    return tr(
        "the leader acknowledged commits that its successor did not have, although synchronous_mode is on. Look at "
        "synchronous_commit and synchronous_mode_strict."
    )


def _cause_of_delay(incident: str, outage: Outage, settings: Settings) -> str:
    target = incidents.kind_of(incident).target
    timing = settings.timing
    is_synchronous = settings.synchronous != "off"
    if outage.failed_over:
        waiting_phases = [phase for phase in outage.phases if phase.name != "writes go on"]
        longest = max(waiting_phases, key=lambda phase: phase.seconds, default=None)
        if not outage.is_over or (longest and longest.name == "reconnect"):
            return tr(
                "there was a new leader, but the client's commit still waited: on its old connection, or for a "
                "synchronous standby."
            )
        if longest and longest.name == "detect":
            return tr(
                "no replica may take over until the leader key has expired, and ttl is {ttl:g} s.",
                ttl=timing.ttl_seconds,
            )
    elif target == "replica" and is_synchronous:
        return tr("commits waited for the lost replica, until Patroni stopped using it as a synchronous standby.")
    elif target in ("etcd-all", "etcd-majority") and not settings.failsafe:
        return tr("a leader that cannot renew its leader key demotes itself, because failsafe_mode is off.")
    elif incident == "postgres-crash":
        return tr(
            "Patroni restarts PostgreSQL only in its next HA loop cycle, and loop_wait is {seconds:g} s.",
            seconds=timing.loop_wait_seconds,
        )
    elif outage.key_gone_at is not None and outage.key_taken_at is None and is_synchronous:
        return tr("the leader key expired, but no replica that could reach etcd was known to have every commit.")
    return ""


def html_page(verdict: Verdict, recording: Recording, outage: Outage | None, accounts: Sequence[Account]) -> str:
    """Render a self-contained page with a test's verdict and chart."""
    from labhelpers.recording.charts.incident import incident_figure
    from labhelpers.recording.charts.svg import picture

    figure = incident_figure(recording, outage, accounts, title="")
    template = environment(language(), "labhelpers.course.case_studies").get_template("case_study.html.j2")
    return template.render(
        title=incidents.kind_of(verdict.trial.incident).title,
        verdict=verdict,
        picture=picture(json.loads(figure.to_json()), "test"),
    )
