"""Holds each simulated scenario's worst outage, data loss and split brain, and finds the surprising results."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from labhelpers.common.i18n import tr
from labhelpers.simulation.prediction import UNNOTICED_SECONDS
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.summary import OutcomeSummary, SimulationSummary, effects
from labhelpers.simulation.trace import LogLine, Outcome, Trace

DIFFERENT_SECONDS = 2.0


def differ(first: Sequence[OutcomeSummary], second: Sequence[OutcomeSummary]) -> bool:
    """Return whether a user would notice a difference between two results of a scenario.

    The writers are not compared, since chance decides which of several equal replicas becomes leader.

    Args:
        first: The summarised outcomes with one configuration.
        second: The summarised outcomes with the other.
    """
    if {effect.kind for effect in first} != {effect.kind for effect in second}:
        return True
    second_by_kind = {effect.kind: effect for effect in second}
    return any(_summaries_differ(effect, second_by_kind[effect.kind]) for effect in first)


def _summaries_differ(first: OutcomeSummary, second: OutcomeSummary) -> bool:
    if (first.outage is None) != (second.outage is None) or (first.lost_seconds > 0) != (second.lost_seconds > 0):
        return True
    times = [
        *zip(first.outage or (), second.outage or (), strict=False),
        *zip(first.stops_after or (), second.stops_after or (), strict=False),
        (first.lost_seconds, second.lost_seconds),
        (first.two_writers_seconds, second.two_writers_seconds),
    ]
    return any(abs(before - after) >= DIFFERENT_SECONDS for before, after in times)


@dataclass(frozen=True, slots=True)
class ScenarioResult:
    """The result of simulating one scenario.

    Attributes:
        scenario: The scenario that was simulated.
        outcomes: The outcome of each run; empty if the simulation failed.
        effects: One summary for each kind of outcome, the most frequent first.
        typical: The trace of a typical run, or None if the simulation failed.
        failure: The error message, if the simulation failed.
    """

    scenario: Scenario
    outcomes: tuple[Outcome, ...]
    effects: tuple[OutcomeSummary, ...]
    typical: Trace | None
    failure: str = ""

    @classmethod
    def of(cls, scenario: Scenario, summary: SimulationSummary) -> ScenarioResult:
        """Return the result of a scenario whose runs have all finished.

        Args:
            scenario: The scenario that was simulated.
            summary: The summary of its runs.
        """
        return cls(scenario, summary.outcomes, effects(summary.outcomes), summary.typical)

    @property
    def log(self) -> list[LogLine]:
        """Patroni's log of the typical run."""
        return self.typical.log if self.typical else []


@dataclass(frozen=True, slots=True)
class Surprise:
    """A result that few users expect.

    Attributes:
        kind: ``nobody-leads``, ``two-writers`` or ``synchronous-loss``.
        text: The explanation for the user.
        faults: The names of the scenarios that show it.
    """

    kind: str
    text: str
    faults: tuple[str, ...]


def surprises(results: Sequence[ScenarioResult], synchronous: bool) -> Iterator[Surprise]:
    """Yield the results that few users expect.

    Args:
        results: The results of all scenarios.
        synchronous: Whether the cluster is in synchronous mode, in which a lost commit is a surprise.
    """
    double_losses = [result for result in results if len(result.scenario.faults) > 1 and _ends_without_leader(result)]
    for result in double_losses:
        reason = result.typical.reason if result.typical else None
        text = tr("Nobody leads after two losses.")
        if reason is not None:
            text += " " + tr("{member} says: “{said}”", member=reason.member, said=reason.text)
        yield Surprise("nobody-leads", text, (result.scenario.name,))
    overlaps = {
        result.scenario.name: max((effect.two_writers_seconds for effect in result.effects), default=0.0)
        for result in results
    }
    overlaps = {name: seconds for name, seconds in overlaps.items() if seconds >= UNNOTICED_SECONDS}
    if overlaps:
        text = tr("Two nodes accept writes at once, and what one of them acknowledges will be lost.")
        yield Surprise("two-writers", text, tuple(overlaps))
    lossy_scenarios = [
        result.scenario.name for result in results if any(effect.lost_seconds for effect in result.effects)
    ]
    if synchronous and lossy_scenarios:
        text = tr("Acknowledged commits are lost, although the cluster is synchronous.")
        yield Surprise("synchronous-loss", text, tuple(lossy_scenarios))


def _ends_without_leader(result: ScenarioResult) -> bool:
    return any(effect.outage is None for effect in result.effects)
