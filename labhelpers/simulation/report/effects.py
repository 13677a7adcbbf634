"""What becomes of the cluster after a fault, summed up from its runs; and what of it surprises people."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from labhelpers.common.i18n import tr
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.trace import Line, Outcome, OutcomeKind, Trace

NOTICED_SECONDS = 1.0
"""No person notices a shorter outage."""
DIFFERENT_SECONDS = 2.0

Span = tuple[float, float]


@dataclass(frozen=True, slots=True)
class OutcomeSummary:
    """What happened in ``share`` of the runs."""

    kind: OutcomeKind
    share: float
    writers: tuple[str, ...]
    """Who writes in the end, the most frequent first. They are alternatives, unless the kind is ``both``."""
    outage: Span | None
    """For how many seconds no client could write; (0, 0): nobody noticed anything; None: it does not end by itself."""
    stops_after: Span | None
    """When the last one stopped writing, if the outage has no end and did not begin at once."""
    lost_seconds: float
    """Acknowledged commits of so long a time are gone, at worst. 0: none."""
    twice_seconds: float
    """For how long two members accepted writes at once, at worst."""

    def is_bad(self, synchronous: bool) -> bool:
        """Nobody writes, two do, or more is lost than the mode allows."""
        allowed = 0.0 if synchronous else NOTICED_SECONDS
        return self.outage is None or self.twice_seconds >= NOTICED_SECONDS or self.lost_seconds > allowed


def effects(outcomes: Sequence[Outcome]) -> tuple[OutcomeSummary, ...]:
    """One for each kind of outcome, the most frequent first. Only a process that simulates should call it: it imports
    Patroni."""
    kinds = Counter(outcome.kind for outcome in outcomes).most_common()
    return tuple(_effect([one for one in outcomes if one.kind == kind], count / len(outcomes)) for kind, count in kinds)


def _effect(alike: Sequence[Outcome], share: float) -> OutcomeSummary:
    from labhelpers.simulation.engine.world import COMMIT_EVERY_SECONDS
    from labhelpers.simulation.summary import span

    writers = Counter(name for outcome in alike for name in outcome.writers)
    order = sorted(writers, key=lambda name: (-writers[name], name))
    outages = [outcome.outage_seconds for outcome in alike if outcome.outage_seconds is not None]
    outage = span(outages) if len(outages) == len(alike) else None
    stops = [outcome.seconds for outcome in alike if outcome.seconds is not None]
    return OutcomeSummary(
        alike[0].kind, share, tuple(order),
        (0.0, 0.0) if outages and outage and max(outages) < NOTICED_SECONDS else outage,
        span(stops) if outage is None and stops and max(stops) >= NOTICED_SECONDS else None,
        max(outcome.lost for outcome in alike) * COMMIT_EVERY_SECONDS,
        max(outcome.twice_seconds for outcome in alike),
    )  # fmt: skip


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
    twice = {name: seconds for name, seconds in twice.items() if seconds >= NOTICED_SECONDS}
    if twice:
        text = tr("Two nodes accept writes at once, and what one of them acknowledges will be lost.")
        yield Surprise("two-writers", text, tuple(twice))
    lost = [result.scenario.name for result in results if any(one.lost_seconds for one in result.effects)]
    if synchronous and lost:
        text = tr("Acknowledged commits are lost, although the cluster is synchronous.")
        yield Surprise("synchronous-loss", text, tuple(lost))


def _ends_without_leader(result: ScenarioResult) -> bool:
    return any(effect.outage is None for effect in result.effects)
