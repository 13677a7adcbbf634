"""Judges the summarised runs of scenarios: whether two results differ, and which results are surprising."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from labhelpers.common.i18n import tr
from labhelpers.simulation.prediction import UNNOTICED_SECONDS
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.summary import OutcomeSummary, SimulationSummary, effects
from labhelpers.simulation.trace import Line, Outcome, Trace

DIFFERENT_SECONDS = 2.0


def differ(one: Sequence[OutcomeSummary], other: Sequence[OutcomeSummary]) -> bool:
    """Whether a person would notice. Which of several equal replicas leads is chance."""
    if {effect.kind for effect in one} != {effect.kind for effect in other}:
        return True
    now = {effect.kind: effect for effect in other}
    return any(_apart(effect, now[effect.kind]) for effect in one)


def _apart(one: OutcomeSummary, other: OutcomeSummary) -> bool:
    if (one.outage is None) != (other.outage is None) or (one.lost_seconds > 0) != (other.lost_seconds > 0):
        return True
    times = [
        *zip(one.outage or (), other.outage or (), strict=False),
        *zip(one.stops_after or (), other.stops_after or (), strict=False),
        (one.lost_seconds, other.lost_seconds), (one.twice_seconds, other.twice_seconds),
    ]  # fmt: skip
    return any(abs(before - after) >= DIFFERENT_SECONDS for before, after in times)


@dataclass(frozen=True, slots=True)
class ScenarioResult:
    """A fault, what came of it in each run and in all, and a typical run. Without a run, the simulation has failed."""

    scenario: Scenario
    outcomes: tuple[Outcome, ...]
    effects: tuple[OutcomeSummary, ...]
    typical: Trace | None
    failure: str = ""

    @classmethod
    def of(cls, scenario: Scenario, summary: SimulationSummary) -> ScenarioResult:
        """Return the result of a scenario whose runs have all finished."""
        return cls(scenario, summary.outcomes, effects(summary.outcomes), summary.typical)

    @property
    def told(self) -> list[Line]:
        """Patroni's log of the typical run."""
        return self.typical.told if self.typical else []


@dataclass(frozen=True, slots=True)
class Surprise:
    """``faults``: the runs that show it, by name."""

    kind: str
    """``nobody-leads``, ``two-writers`` or ``synchronous-loss``"""
    text: str
    faults: tuple[str, ...]


def surprises(results: Sequence[ScenarioResult], synchronous: bool) -> Iterator[Surprise]:
    """What these runs have shown and few people expect."""
    after_two = [result for result in results if len(result.scenario.faults) > 1 and _ends_without_leader(result)]
    for result in after_two:
        reason = result.typical.reason if result.typical else None
        text = tr("Nobody leads after two losses.")
        if reason is not None:
            text += " " + tr("{member} says: “{said}”", member=reason.member, said=reason.text)
        yield Surprise("nobody-leads", text, (result.scenario.name,))
    twice = {
        result.scenario.name: max((one.twice_seconds for one in result.effects), default=0.0) for result in results
    }
    twice = {name: seconds for name, seconds in twice.items() if seconds >= UNNOTICED_SECONDS}
    if twice:
        text = tr("Two nodes accept writes at once, and what one of them acknowledges will be lost.")
        yield Surprise("two-writers", text, tuple(twice))
    lost = [result.scenario.name for result in results if any(one.lost_seconds for one in result.effects)]
    if synchronous and lost:
        text = tr("Acknowledged commits are lost, although the cluster is synchronous.")
        yield Surprise("synchronous-loss", text, tuple(lost))


def _ends_without_leader(result: ScenarioResult) -> bool:
    return any(effect.outage is None for effect in result.effects)
