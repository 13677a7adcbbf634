"""Builds the JSON document of ``workshop simulate``, whose schema is ``common.schemas.SimulateJson``."""

from __future__ import annotations

from collections.abc import Sequence
from importlib.metadata import version

from labhelpers.common import schemas
from labhelpers.simulation.outcomes import OutcomeSummary
from labhelpers.simulation.report.results import ScenarioResult, Surprise
from labhelpers.simulation.spec.clamping import EffectiveSettings
from labhelpers.simulation.spec.cluster import ClusterSpec

SCHEMA_VERSION = 4
UNBOUNDED_SECONDS = 1e9
"""Stands for an endless or unknown time. JSON has no infinity, and ``null <= 30`` is true in JavaScript."""


def document(
    spec: ClusterSpec, settings: EffectiveSettings, seeds: range, results: Sequence[ScenarioResult]
) -> schemas.SimulateJson:
    """Return the fields that every document has."""
    return {
        "schema_version": SCHEMA_VERSION,
        "patroni": version("patroni"),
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
        **results_document(results),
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
    return {
        "name": result.scenario.name,
        "aliases": list(result.scenario.aliases),
        "title": result.scenario.title,
        "failure": result.failure,
        "worst_outage_seconds": _seconds(result.worst_outage_seconds),
        "worst_lost_seconds": _seconds(result.worst_lost_seconds),
        "worst_two_writers_seconds": _seconds(result.worst_two_writers_seconds),
        "effects": [_outcome_document(effect) for effect in result.effects],
    }


def _outcome_document(effect: OutcomeSummary) -> schemas.OutcomeSummaryJson:
    return {
        "kind": effect.kind,
        "share": effect.share,
        "writers": list(effect.writers),
        "outage_seconds": [_seconds(seconds) for seconds in effect.outage or [UNBOUNDED_SECONDS] * 2],
        "lost_seconds": UNBOUNDED_SECONDS if effect.is_open_ended else _seconds(effect.lost_seconds),
        "two_writers_seconds": UNBOUNDED_SECONDS if effect.is_open_ended else _seconds(effect.two_writers_seconds),
    }


def _seconds(seconds: float | None) -> float:
    return UNBOUNDED_SECONDS if seconds is None else round(float(min(seconds, UNBOUNDED_SECONDS)), 2)


def finding_document(finding: Surprise) -> schemas.SurpriseJson:
    """Return a finding with the settings that affect it."""
    return {
        "kind": finding.kind,
        "text": finding.text,
        "scenarios": list(finding.scenarios),
        "settings": list(finding.settings),
    }
