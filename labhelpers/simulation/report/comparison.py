"""Compares two configurations seed by seed, and reports only the differences that chance does not explain.

Even an irrelevant setting can change the random choices of a run. So a difference counts only if it passes a sign test
on the pairs of runs with the same seed (https://en.wikipedia.org/wiki/Sign_test).
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import replace

from labhelpers.simulation.model import RUNS
from labhelpers.simulation.report.pool import Simulator
from labhelpers.simulation.report.results import ScenarioResult
from labhelpers.simulation.report.scenarios import Scenario, scenario_named
from labhelpers.simulation.spec.cluster import ClusterSpec
from labhelpers.simulation.trace import Outcome

SIGNIFICANCE = 0.001
"""The highest probability that chance alone gives a reported difference in one measure."""
MOST_RUNS = 64
"""The number of runs up to which a scenario with an unclear difference is repeated."""
NOTICEABLE_SECONDS = 1.0


def differences(
    simulator: Simulator, specs: Sequence[ClusterSpec], scenarios: Sequence[Scenario]
) -> Iterator[tuple[ScenarioResult, ScenarioResult]]:
    """Yield both results of each scenario that ends differently with two configurations, or whose simulation fails."""
    pairs = [(scenario, scenario_named(specs[1], scenario.name)) for scenario in scenarios]
    streams = [[simulator.results(spec, [one]) for spec, one in zip(specs, pair, strict=True)] for pair in pairs]
    for pair, ((before,), (after,)) in zip(pairs, streams, strict=True):
        if before.limit and after.limit:
            # With a fault of the longer duration, one configuration must do worse than the other.
            seconds = max(before.limit.seconds, after.limit.seconds)
            faults = tuple(replace(fault, until=seconds) for fault in before.scenario.faults)
            lasting = replace(before.scenario, faults=faults, finds_limit=False)
            if before.limit.seconds != after.limit.seconds and _differing_results(simulator, specs, (lasting, lasting)):
                yield before, after
        elif before.failure or after.failure or before.scenario.depends_on_pod != after.scenario.depends_on_pod:
            yield before, after
        elif results := _differing_results(simulator, specs, pair):
            yield results


def _differing_results(
    simulator: Simulator, specs: Sequence[ClusterSpec], pair: Sequence[Scenario]
) -> tuple[ScenarioResult, ScenarioResult] | None:
    """Double the runs until a difference is significant, or too small to become so."""
    first_seed = simulator.seeds.start
    seeds = range(first_seed, first_seed + max(len(simulator.seeds), RUNS))  # fewer pairs could show nothing
    while True:
        (before,), (after,) = (simulator.results(spec, [one], seeds) for spec, one in zip(specs, pair, strict=True))
        if before.failure or after.failure:
            return before, after
        probability = chance_of(before.outcomes, after.outcomes)
        if probability <= SIGNIFICANCE:
            return before, after
        if probability > 0.25 or len(seeds) >= MOST_RUNS:
            return None
        seeds = range(seeds.start, seeds.start + min(2 * len(seeds), MOST_RUNS))


def chance_of(first: Sequence[Outcome], second: Sequence[Outcome]) -> float:
    """Return the probability that chance alone makes two series of runs as different as they are.

    Args:
        first: The outcomes with one configuration.
        second: The outcomes of the same seeds with the other.

    Returns:
        The lowest one-sided p-value among the measures of an outcome; 1 if no pair differs.
    """
    probabilities = [1.0]
    for old, new in zip(*(zip(*map(_measures, runs), strict=True) for runs in (first, second)), strict=True):
        # A configuration with more choices may have more runs.
        signs = [b > a for a, b in zip(old, new, strict=False) if a != b and abs(a - b) >= NOTICEABLE_SECONDS]
        minority = min(signs.count(True), signs.count(False))
        probabilities.append(sum(math.comb(len(signs), count) for count in range(minority + 1)) / 2 ** len(signs))
    return min(probabilities)


def _measures(outcome: Outcome) -> tuple[float, ...]:
    """Return what a user notices. Who is promoted is left out, since chance chooses among equal replicas."""
    is_split = outcome.kind == "both"
    return (
        math.inf if outcome.outage_seconds is None else outcome.outage_seconds,
        (outcome.seconds or 0.0) if outcome.outage_seconds is None else 0.0,
        math.inf if is_split else outcome.two_writers_seconds,
        outcome.lost is None,
        bool(outcome.lost),
        math.inf if is_split else (outcome.lost or 0) // 8,  # in steps of two seconds
        outcome.kind == "another",
        bool(outcome.stranded),
    )
