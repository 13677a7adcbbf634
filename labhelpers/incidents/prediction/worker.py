"""Simulates a question, and sums its runs up.

``python -m labhelpers.incidents.prediction.worker`` reads lines with a number of runs and a question's text, and writes
a line with each prediction. Importing this module imports Patroni, which takes half a second.
"""

from __future__ import annotations

import json
import sys
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace

from patroni.version import __version__

from labhelpers.incidents.prediction.query import parts_of
from labhelpers.simulation import ImpossibleStateError, NotSimulatedError, Trace, simulate
from labhelpers.simulation.prediction import Mechanism, Prediction
from labhelpers.simulation.summary import span
from labhelpers.simulation.trace import PAUSE_SECONDS, OutcomeKind

DECISIONS = f"https://github.com/patroni/patroni/blob/v{__version__}/patroni/ha.py"
_USUAL: Mapping[OutcomeKind, Mechanism] = {
    "steady": "none", "resumed": "standby", "another": "failover", "both": "two-leaders", "read-only": "read-only",
    "nobody": "until-healed",
}  # fmt: skip


def answer(text: str, runs: int) -> Prediction:
    """The prediction for a question's text, from so many runs. Raises ``SimulationError``."""
    try:
        return summed_up([simulate(*parts_of(text), seed) for seed in range(runs)])
    except (ImpossibleStateError, NotSimulatedError):
        return Prediction("unknown")


def summed_up(stories: Sequence[Trace]) -> Prediction:
    """The most frequent outcome of these runs, with the others."""
    alike = defaultdict(list)
    for story in stories:
        alike[_mechanism(story)].append(story)
    first, *others = sorted((_of(*each) for each in alike.items()), key=lambda one: -one.runs)
    return replace(first, otherwise=tuple(others))


def _mechanism(story: Trace) -> Mechanism:
    kind = story.outcome.kind
    was_down = any(state.member == story.leader and state.role is None for state in story.states)
    if kind in ("steady", "resumed") and was_down:
        return "restart"
    if kind == "another" and story.leader in _primaries(story) and _wrote_until_replaced(story):
        return "orphan-waits"
    if kind == "read-only" and (_primaries(story) or _seconds(story) < PAUSE_SECONDS):
        return "until-healed"
    return _USUAL[kind]


def _wrote_until_replaced(story: Trace) -> bool:
    return max(story.acknowledged[story.leader or ""], default=0.0) > _seconds(story) - 2 * PAUSE_SECONDS


def _primaries(story: Trace) -> set[str]:
    """Whose PostgreSQL is a primary in the end."""
    roles = {state.member: state.role for state in story.states}
    return {member for member, role in roles.items() if role == "primary"}


def _leaders(story: Trace) -> set[str]:
    """Who writes in the end, and of two the new one. If nobody does, a primary that holds the key."""
    writers = set(story.outcome.writers)
    return writers - {story.leader} or writers or _primaries(story) & {story.keys[-1].holder}


def _seconds(story: Trace) -> float:
    """When the change came. A very short restart is only a gap between two commits."""
    return story.outcome.seconds or story.outcome.outage_seconds or 0.0


def _of(mechanism: Mechanism, stories: Sequence[Trace]) -> Prediction:
    typical = sorted(stories, key=_seconds)[len(stories) // 2]
    reason = typical.reason
    file, _, line = reason.source.partition(":") if reason else ("", "", "")
    found = Prediction(
        mechanism,
        leaders=tuple(sorted({name for story in stories for name in _leaders(story)})),
        loses=any(story.outcome.lost for story in stories),
        old_leader=typical.leader or "",
        reason=replace(reason, at=round(reason.at, 1)) if reason else None,
        url=f"{DECISIONS}#L{line}" if file == "ha.py" else "",
        runs=len(stories),
        seed=typical.seed,
    )
    if not found.has_interval:
        return found
    times = sorted(map(_seconds, stories))
    low, high = span(times)
    return replace(found, low_seconds=low, high_seconds=high, simulated=tuple(round(at, 1) for at in times))


if __name__ == "__main__":
    for asked in sys.stdin:
        count, _, question = asked.partition(" ")
        print(json.dumps(asdict(answer(question, int(count)))), flush=True)
