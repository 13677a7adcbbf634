"""Words the verdict and the recommendation of ``workshop simulate``, for the terminal and for the HTML page."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Literal, NamedTuple

from labhelpers.common.i18n import tr
from labhelpers.simulation.advice.changes import Change, as_yaml, assignments, edit_config_command, places_of
from labhelpers.simulation.advice.objectives import Miss, Objectives
from labhelpers.simulation.advice.preconditions import preconditions
from labhelpers.simulation.advice.price import gain, price
from labhelpers.simulation.advice.search import SHORTEST_TIMES, Recommendation
from labhelpers.simulation.advice.unknowns import Unknown
from labhelpers.simulation.model import RUNS
from labhelpers.simulation.report import formatting
from labhelpers.simulation.report.results import ScenarioResult
from labhelpers.simulation.spec.cluster import ClusterSpec


class Paragraph(NamedTuple):
    """One paragraph of the advice.

    Attributes:
        kind: How it is shown. A ``title`` begins a section, and a ``heading`` a list of ``item`` paragraphs.
        text: The translated text.
    """

    kind: Literal["title", "heading", "text", "warning", "note", "command", "item"]
    text: str


def verdict_paragraphs(
    objectives: Objectives, results: Sequence[ScenarioResult], unknowns: Sequence[Unknown]
) -> Iterator[Paragraph]:
    """Yield whether the objectives are met, and which scenarios do not count.

    Args:
        objectives: The user's objectives.
        results: The result of each scenario.
        unknowns: What keeps objectives that are met from being confirmed.
    """
    misses = list(objectives.misses(*results))
    goals = {"RTO": objectives.rto_seconds, "RPO": objectives.rpo_seconds}
    listed = ", ".join(f"{name} {formatting.time_text(value)}" for name, value in goals.items() if value < math.inf)
    verdict = (
        tr("Objectives missed: {listed}", listed=listed) if misses else tr("Objectives met: {listed}", listed=listed)
    )
    yield Paragraph("title", tr("Objectives not confirmed: {listed}", listed=listed) if unknowns else verdict)
    for sentence in (*_miss_sentences(misses), *(unknown.text for unknown in unknowns)):
        yield Paragraph("warning", sentence)
    if objectives.rpo_seconds < math.inf:
        text = tr("The RPO is for replicas without lag, and leaves out what a manual failover would lose.")
        yield Paragraph("note", text)
    names = (result.scenario.name for result in results if not result.scenario.finds_limit)
    if others := [name for name in names if name not in objectives.scenarios]:
        text = tr("Not counted, since more than one thing fails (--scenario): {listed}.", listed=", ".join(others))
        yield Paragraph("note", text)


def _miss_sentences(misses: Sequence[Miss]) -> Iterator[str]:
    labels = {
        "rto": tr("Outage"),
        "rpo": tr("Lost commits"),
        "split-brain": tr("Split brain"),
        "failed": tr("not known"),
    }
    groups = defaultdict(list)
    for miss in misses:
        time = "" if miss.kind == "failed" else f" ({formatting.time_text(miss.seconds)})"
        groups[miss.kind].append(miss.scenario + time)
    return (f"{labels[kind]}{tr(':')} {', '.join(entries)}" for kind, entries in groups.items())


def recommendation_paragraphs(
    spec: ClusterSpec, objectives: Objectives, recommendation: Recommendation
) -> Iterator[Paragraph]:
    """Yield the change to make with its preconditions, its gain and its price, or why there is none.

    Args:
        spec: The cluster before the change.
        objectives: The user's objectives.
        recommendation: The result of the search.
    """
    change = recommendation.change
    if change is None:
        yield Paragraph("title", tr("No setting meets these objectives."))
        text = tr(
            "The modes that this deployment allows were tried, with times down to {times}. The best combination still "
            "misses at least these:",
            times=", ".join(assignments(SHORTEST_TIMES)),
        )
        yield Paragraph("text", text)
        for sentence in _miss_sentences(recommendation.obstacles):
            yield Paragraph("warning", sentence)
        if recommendation.protected:
            text = tr(
                "Not weakened: {listed}. Without that protection, commits can be acknowledged with a single copy, and "
                "lost. If you accept that, name the setting with --allow.",
                listed=", ".join(recommendation.protected),
            )
            yield Paragraph("text", text)
        return
    if not change:
        yield Paragraph("title", tr("The cluster as it was simulated needs no change."))
        return
    yield Paragraph("title", tr("One change meets the objectives in the simulation, perhaps without a margin."))
    yield from _list(tr("Preconditions"), list(preconditions(spec, objectives, change)))
    yield Paragraph("heading", tr("The change"))
    yield from _instructions(spec, change)
    yield from _list(tr("Gain"), gain(recommendation))
    yield from _list(tr("Price"), price(spec, recommendation))
    if len(recommendation.results[0].outcomes) < RUNS:
        text = tr("With fewer than {runs} runs (--runs), a gain may be chance, and a price may be missing.", runs=RUNS)
        yield Paragraph("warning", text)
    everywhere = replace(objectives, scenarios=tuple(result.scenario.name for result in recommendation.results))
    remaining = list(everywhere.misses(*recommendation.results))
    yield from _list(tr("Missed afterwards, in scenarios that do not count"), list(_miss_sentences(remaining)))


def _list(heading: str, items: Sequence[str]) -> Iterator[Paragraph]:
    if items:
        yield Paragraph("heading", heading)
        yield from (Paragraph("item", item) for item in items)


def _instructions(spec: ClusterSpec, change: Change) -> Iterator[Paragraph]:
    """Yield where to make each part of a change, for this kind of deployment."""
    places = places_of(spec, change)
    if places.manifest:
        text = tr("Merge this into the manifest: for these settings, the operator overwrites patronictl edit-config.")
        yield from (Paragraph("text", text), Paragraph("command", as_yaml(places.manifest)))
    if places.dynamic:
        if spec.deployment.operator:
            text = tr(
                "The manifest has no field for the following, so the operator leaves it alone. Run this in a Pod, and "
                "again if the cluster is recreated:"
            )
        else:
            text = tr(
                "Run this on one member, with PATRONICTL_CONFIG_FILE set to that member's file. Editing bootstrap.dcs "
                "does not change a running cluster. If an operator, a Helm chart or Ansible manages these settings, "
                "change them there instead, or it may overwrite them."
            )
        yield from (Paragraph("text", text), Paragraph("command", edit_config_command(spec, change)))
    if places.local:
        if "watchdog.mode" in change:
            text = tr(
                "Merge this into each member's file. A reload may not open the device, so restart Patroni on one "
                "replica at a time, switch over, and restart it on the former leader. Each step ends sessions."
            )
        else:
            text = tr("Merge this into each member's file, which overrides the DCS, and reload Patroni:")
        yield from (Paragraph("text", text), Paragraph("command", as_yaml(places.local)))
