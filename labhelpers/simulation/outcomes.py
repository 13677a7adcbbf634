"""Groups simulated runs by their outcome, and summarises the times of each group.

:class:`SimulationSummary` is the result of the public API, :func:`effects` makes the rows of ``workshop simulate``, and
:func:`prediction_from` makes the prediction for an incident in the lab. All three group the runs and round their times
in the same way. Importing this module does not import Patroni.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass, replace
from operator import attrgetter

from labhelpers.simulation.model import COMMIT_EVERY_SECONDS, Span
from labhelpers.simulation.patroni_versions import patroni_version
from labhelpers.simulation.prediction import UNNOTICED_SECONDS, Prediction
from labhelpers.simulation.trace import Outcome, OutcomeKind, Trace

LATER_SECONDS = 0.5
"""Seconds that a real client's pace and login may add to a simulated time. ``docs/simulator-accuracy.md`` says how
often the lab's times were inside the interval."""


def span(times: Sequence[float]) -> tuple[int, int]:
    """Return the interval, in whole seconds, in which a real cluster is expected to do what the simulated ones did.

    Args:
        times: The time of the event in each run, in seconds; at least one.
    """
    return math.floor(round(min(times), 1)), math.ceil(round(max(times), 1) + LATER_SECONDS)


def _grouped[Run: (Outcome, Trace)](runs: Iterable[Run], key: Callable[[Run], Hashable]) -> list[list[Run]]:
    """Return the runs grouped by ``key``, the largest group first; equally large groups keep their order."""
    groups = defaultdict(list)
    for run in runs:
        groups[key(run)].append(run)
    return sorted(groups.values(), key=len, reverse=True)


@dataclass(frozen=True, slots=True)
class OutcomeSummary:
    """The runs that ended with the same kind of outcome.

    Attributes:
        kind: The kind of outcome.
        share: The fraction of all runs that ended so.
        writers: The members that accept writes in the end, the most frequent first. They are alternatives, unless
            ``kind`` is ``both``.
        outage: Seconds in which a client could not write. ``(0, 0)`` if it was too short to notice, None if it lasts
            until an operator intervenes.
        stops_after: Seconds until the last writer stopped, if the outage does not end and did not begin at once.
        lost_seconds: Seconds of acknowledged commits that were lost in the worst run; None if unknown in any run.
        two_writers_seconds: Seconds in which two members accepted writes in the worst run.
        stranded: The members that, in some run, do not follow the leader again after the faults are over.
        is_refused: Whether Patroni has refused the scenario's switchover.
    """

    kind: OutcomeKind
    share: float
    writers: tuple[str, ...]
    outage: Span | None
    stops_after: Span | None
    lost_seconds: float | None
    two_writers_seconds: float
    stranded: tuple[str, ...] = ()
    is_refused: bool = False

    @property
    def is_open_ended(self) -> bool:
        """True if two members write until an operator intervenes.

        ``lost_seconds`` and ``two_writers_seconds`` then only tell when the simulation stopped.
        """
        return self.kind == "both"

    def is_bad(self, synchronous: bool) -> bool:
        """Return whether a switchover is refused, an outage does not end, two members write, or too much is lost.

        Args:
            synchronous: Whether the cluster is in synchronous mode, which allows no loss.
        """
        allowed_seconds = 0.0 if synchronous else UNNOTICED_SECONDS
        is_split = self.two_writers_seconds >= UNNOTICED_SECONDS
        return self.is_refused or self.outage is None or is_split or (self.lost_seconds or 0) > allowed_seconds


def effects(outcomes: Sequence[Outcome]) -> tuple[OutcomeSummary, ...]:
    """Return one summary for each kind of outcome, the most frequent first.

    Args:
        outcomes: The outcomes of several runs of the same faults.
    """
    return tuple(_effect(group, len(group) / len(outcomes)) for group in _grouped(outcomes, attrgetter("kind")))


def _effect(outcomes: Sequence[Outcome], share: float) -> OutcomeSummary:
    writers = Counter(name for outcome in outcomes for name in outcome.writers)
    outages = [outcome.outage_seconds for outcome in outcomes if outcome.outage_seconds is not None]
    outage = span(outages) if len(outages) == len(outcomes) else None
    stops = [outcome.seconds for outcome in outcomes if outcome.seconds is not None]
    losses = [outcome.lost for outcome in outcomes if outcome.lost is not None]
    return OutcomeSummary(
        kind=outcomes[0].kind,
        share=share,
        writers=tuple(sorted(writers, key=lambda name: (-writers[name], name))),
        outage=(0.0, 0.0) if outage and max(outages) < UNNOTICED_SECONDS else outage,
        stops_after=span(stops) if not writers and stops and max(stops) >= UNNOTICED_SECONDS else None,
        lost_seconds=max(losses) * COMMIT_EVERY_SECONDS if len(losses) == len(outcomes) else None,
        two_writers_seconds=max(outcome.two_writers_seconds for outcome in outcomes),
        stranded=tuple(sorted({name for outcome in outcomes for name in outcome.stranded})),
    )


@dataclass(frozen=True, slots=True)
class SimulationSummary:
    """The result of several runs of the same faults.

    Attributes:
        outcomes: The outcome of each run.
        typical: The median run among those with the most frequent kind of outcome.
    """

    outcomes: tuple[Outcome, ...]
    typical: Trace

    @classmethod
    def of(cls, traces: Sequence[Trace]) -> SimulationSummary:
        """Return the summary of several runs.

        Args:
            traces: The traces of one or more runs of the same faults.
        """
        majority = sorted(_grouped(traces, attrgetter("outcome.kind"))[0], key=lambda run: run.outcome.seconds or 0)
        return cls(tuple(trace.outcome for trace in traces), majority[len(majority) // 2])

    @property
    def kind(self) -> OutcomeKind:
        """The most frequent kind of outcome."""
        return self.typical.outcome.kind

    @property
    def shares(self) -> dict[OutcomeKind, float]:
        """The fraction of the runs for each kind of outcome, the most frequent first."""
        return {effect.kind: effect.share for effect in effects(self.outcomes)}

    @property
    def seconds(self) -> tuple[float, ...]:
        """Sorted seconds from the fault to the change, in the runs of the most frequent kind. Empty if none came."""
        return tuple(sorted(run.seconds for run in self.outcomes if run.kind == self.kind and run.seconds is not None))

    @property
    def interval(self) -> Span | None:
        """The seconds after the fault between which a real cluster will change, or None if nothing changes."""
        return span(self.seconds) if self.seconds else None

    @property
    def leaders(self) -> dict[str, float]:
        """The members that write in the end, each with its fraction of the runs of the most frequent kind."""
        runs = [run for run in self.outcomes if run.kind == self.kind]
        writers = Counter(name for run in runs for name in run.writers)
        return {name: count / len(runs) for name, count in writers.most_common()}

    @property
    def loses(self) -> float:
        """The fraction of all runs in which acknowledged commits are known to be lost."""
        return sum(bool(run.lost) for run in self.outcomes) / len(self.outcomes)


_SOURCE = "https://github.com/patroni/patroni/blob"


def prediction_from(traces: Sequence[Trace]) -> Prediction:
    """Return the prediction for the most frequent mechanism, with the rarer ones in ``otherwise``.

    Args:
        traces: The traces of one or more runs of the same faults.
    """
    most_frequent, *others = map(_prediction, _grouped(traces, attrgetter("mechanism")))
    return replace(most_frequent, otherwise=tuple(others))


def _prediction(traces: Sequence[Trace]) -> Prediction:
    typical = sorted(traces, key=attrgetter("change_seconds"))[len(traces) // 2]
    reason = typical.reason
    file, _, line = reason.source.partition(":") if reason else ("", "", "")
    prediction = Prediction(
        typical.mechanism,
        leaders=tuple(sorted({name for trace in traces for name in trace.final_leaders})),
        loses=any(trace.outcome.lost for trace in traces),
        old_leader=typical.leader or "",
        reason=replace(reason, at=round(reason.at, 1)) if reason else None,
        url=f"{_SOURCE}/v{patroni_version()}/patroni/ha.py#L{line}" if file == "ha.py" else "",
        runs=len(traces),
        seed=typical.seed,
    )
    if not prediction.has_interval:
        return prediction
    times = sorted(trace.change_seconds for trace in traces)
    low, high = span(times)
    return replace(prediction, low_seconds=low, high_seconds=high, simulated=tuple(round(at, 1) for at in times))
