"""Builds the JSON document of ``workshop simulate``, whose schema is ``common.schemas.SimulateJson``."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from labhelpers.common import schemas
from labhelpers.simulation.outcomes import OutcomeSummary
from labhelpers.simulation.report.results import ScenarioResult, Surprise
from labhelpers.simulation.sources.release import PatroniChoice
from labhelpers.simulation.spec.clamping import EffectiveSettings
from labhelpers.simulation.spec.cluster import ClusterSpec

SCHEMA_VERSION = 5
UNBOUNDED_SECONDS = 1e9
"""Stands for a time that lasts until an operator intervenes. JSON has no infinity."""
UNKNOWN: Final = "unknown"
"""Not null, which would pass for a short time: ``null <= 30`` is true in jq and in JavaScript."""


def document(
    spec: ClusterSpec, settings: EffectiveSettings, patroni: PatroniChoice, seeds: range
) -> schemas.SimulateJson:
    """Return the fields that every document has."""
    return {
        "schema_version": SCHEMA_VERSION,
        "patroni": patroni.release,
        "patroni_reason": patroni.reason,
        "seed": seeds.start,
        "runs": len(seeds),
        "members": list(spec.cluster.members),
        "dcs_nodes": list(spec.cluster.etcd),
        "leader": spec.leader,
        "settings": {name: _typed(name, text) for name, text in settings.settings.items()},
        "assumptions": spec.assumptions,
        "caveats": spec.caveats,
        "corrections": settings.corrections,
        "not_simulated": list(spec.not_simulated),
        "ignored": [report for report in spec.keys if report.status == "ignored"],
        "surprises": [],
        **results_document([]),
    }


def _typed(name: str, text: str) -> int | bool | str:
    if text.lstrip("-").isdigit():
        return int(text)
    return text == "on" if text in ("on", "off") and name != "synchronous_mode" else text


def results_document(results: Sequence[ScenarioResult]) -> schemas.SimulatedResultsJson:
    """Return the outcomes of the scenarios, and apart from them the limits that were searched."""
    return {
        "scenarios": [_scenario_document(result) for result in results if not result.limit],
        "limits": {result.scenario.name: result.limit for result in results if result.limit},
    }


def _scenario_document(result: ScenarioResult) -> schemas.ScenarioJson:
    effects = [outcome_document(effect) for effect in result.effects]
    return {
        "name": result.scenario.name,
        "aliases": list(result.scenario.aliases),
        "title": result.scenario.title,
        "failure": result.failure,
        "worst_outage_seconds": _worst([effect["outage_seconds"][1] for effect in effects]),
        "worst_lost_seconds": _worst([effect["lost_seconds"] for effect in effects]),
        "worst_two_writers_seconds": _worst([effect["two_writers_seconds"] for effect in effects]),
        "effects": effects,
    }


def outcome_document(effect: OutcomeSummary) -> schemas.OutcomeSummaryJson:
    """Return the runs that ended alike."""
    lost: schemas.SecondsOrUnknown = UNKNOWN if effect.lost_seconds is None else _rounded(effect.lost_seconds)
    return {
        "kind": effect.kind,
        "share": effect.share,
        "writers": list(effect.writers),
        "outage_seconds": [_rounded(seconds) for seconds in effect.outage or [UNBOUNDED_SECONDS] * 2],
        "lost_seconds": UNBOUNDED_SECONDS if effect.is_open_ended else lost,
        "two_writers_seconds": UNBOUNDED_SECONDS if effect.is_open_ended else _rounded(effect.two_writers_seconds),
    }


def _rounded(seconds: float) -> float:
    return round(float(seconds), 2)


def _worst(times: Sequence[schemas.SecondsOrUnknown]) -> schemas.SecondsOrUnknown:
    """Return the longest time. An unknown one may exceed any other, except one that has no bound."""
    if not times or (UNKNOWN in times and UNBOUNDED_SECONDS not in times):
        return UNKNOWN
    return max(seconds for seconds in times if seconds != UNKNOWN)


def finding_document(finding: Surprise) -> schemas.SurpriseJson:
    """Return a finding with the settings that affect it."""
    return {
        "kind": finding.kind,
        "text": finding.text,
        "scenarios": list(finding.scenarios),
        "settings": list(finding.settings),
    }
