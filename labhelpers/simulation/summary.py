"""What a fault will do: many runs, from the same state."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from labhelpers.simulation.model import RUNS, Fault, InitialState, SimulatedCluster
from labhelpers.simulation.run import simulate
from labhelpers.simulation.trace import Outcome, OutcomeKind, Trace

LATER_SECONDS = 0.5
"""What a real client may add to the simulated time: its pace, and its login. ``BENCHMARKS.md`` says how often the lab's
times were inside the interval."""


@dataclass(frozen=True, slots=True)
class SimulationSummary:
    """``outcomes``: one for each run. ``typical``: the run in the middle of the most frequent outcome."""

    outcomes: tuple[Outcome, ...]
    typical: Trace

    @property
    def kind(self) -> OutcomeKind:
        """The most frequent outcome."""
        return self.typical.outcome.kind

    @property
    def shares(self) -> dict[OutcomeKind, float]:
        """How often each outcome comes, the most frequent first."""
        counted = Counter(one.kind for one in self.outcomes)
        return {kind: count / len(self.outcomes) for kind, count in counted.most_common()}

    @property
    def seconds(self) -> tuple[float, ...]:
        """When the change came in each run with the most frequent outcome, in order; empty if there is none."""
        return tuple(sorted(one.seconds for one in self.outcomes if one.kind == self.kind and one.seconds is not None))

    @property
    def interval(self) -> tuple[float, float] | None:
        """Between which seconds after the fault a real cluster will do it; None: nothing changes."""
        return span(self.seconds) if self.seconds else None

    @property
    def leaders(self) -> dict[str, float]:
        """Who writes after the most frequent outcome, with its share."""
        runs = [one for one in self.outcomes if one.kind == self.kind]
        counted = Counter(name for one in runs for name in one.writers)
        return {name: count / len(runs) for name, count in counted.most_common()}

    @property
    def loses(self) -> float:
        """In which share of the runs acknowledged commits are lost."""
        return sum(one.lost > 0 for one in self.outcomes) / len(self.outcomes)


def span(times: Sequence[float]) -> tuple[int, int]:
    """Between which whole seconds a real cluster will do what simulated ones did at these."""
    return math.floor(round(min(times), 1)), math.ceil(round(max(times), 1) + LATER_SECONDS)


def predict(
    cluster: SimulatedCluster, faults: Sequence[Fault], situation: InitialState, runs: int = RUNS
) -> SimulationSummary:
    """Run it so often, and sum up. Raises what :func:`labhelpers.simulation.run.simulate` raises."""
    stories = [simulate(cluster, faults, situation, seed) for seed in range(runs)]
    [(kind, _)] = Counter(story.outcome.kind for story in stories).most_common(1)
    alike = sorted((story for story in stories if story.outcome.kind == kind), key=lambda one: one.outcome.seconds or 0)
    return SimulationSummary(tuple(story.outcome for story in stories), alike[len(alike) // 2])
