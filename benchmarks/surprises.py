"""Looks for what nobody expects of Patroni: ``python -m benchmarks.surprises [--stories 100000] [--results FILE]``.

Each story has its number as its seed. It draws settings, tags, one to three faults and their order, and is simulated
once. Half of the stories are healed in the end. Four invariants are judged:

  one-writer     two members never acknowledge commits at the same time
  nothing-lost   in synchronous mode, whoever writes in the end has every acknowledged commit
  somebody-leads somebody holds the leader key if a member could, and has every acknowledged commit
  all-well       after healing, one member writes and all are on its timeline

FILE has a line for each batch that is done, from which the same command continues. Then the first stories that break
each invariant are reduced to the fewest steps, and printed by kind. ``--tell N``: Patroni's log of a reduced story.
A finding says something about Patroni only once it was seen in its source or on the lab: docs/surprises.md.
"""

from __future__ import annotations

import argparse
import json
import random
import sys
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from multiprocessing import Pool
from pathlib import Path
from typing import Any

from benchmarks.progress import say
from labhelpers.simulation import Fault, InitialState, SimulatedCluster, Trace, simulate
from labhelpers.simulation.engine.world import SimulationError
from labhelpers.simulation.model import Kind

MEMBERS, ARBITERS = ("pg-1", "pg-2", "pg-3"), ("e1", "e2", "e3")
BATCH = 200
OURS = "simulation-failed"
"""In place of an invariant: such a story says nothing about Patroni."""
ALWAYS = {"check_timeline": True, "postgresql": {"use_pg_rewind": True}}
"""As in Debian's template."""
TIMINGS: Sequence[Mapping[str, int]] = (
    {},
    {},
    {"ttl": 20, "loop_wait": 10, "retry_timeout": 5},
    {"ttl": 20, "loop_wait": 6, "retry_timeout": 6},
)
SETTINGS: Mapping[str, Sequence[Any]] = {
    "synchronous_mode": (None, True, "quorum"), "synchronous_mode_strict": (None, None, True),
    "synchronous_node_count": (None, None, 2), "failsafe_mode": (None, True), "primary_start_timeout": (None, None, 0),
}  # fmt: skip
"""None: as Patroni has it by default."""
TAGS: Sequence[Mapping[str, Any]] = ({}, {}, {}, {}, {"nofailover": True}, {"nosync": True}, {"failover_priority": 2})
KINDS: Sequence[Kind] = (
    "freeze", "freeze", "power-cut", "power-cut", "partition", "partition", "shutdown", "crash-postgres",
    "hang-postgres", "crash-patroni", "stop-patroni",
)  # fmt: skip
SECONDS_BETWEEN = (0.5, 5, 15, 40)
RECOVERY_SECONDS = 60


@dataclass(frozen=True, slots=True)
class Plot:
    """What is simulated. ``pg-1`` leads at first."""

    seed: int
    settings: Mapping[str, Any]
    tags: Mapping[str, Mapping[str, Any]]
    faults: tuple[Fault, ...]

    @property
    def is_healed(self) -> bool:
        return all(fault.until is not None for fault in self.faults)

    def trace(self) -> Trace:
        """Raises :class:`SimulationError`."""
        members = {name: {"tags": self.tags.get(name, {})} for name in MEMBERS}
        watch = max(fault.until or 0 for fault in self.faults) + RECOVERY_SECONDS if self.is_healed else None
        cluster = SimulatedCluster(members, ARBITERS, {**ALWAYS, **self.settings})
        return simulate(cluster, self.faults, InitialState(MEMBERS[0]), self.seed, watch)

    def simpler(self) -> Iterator[Plot]:
        """The same without one fault, one setting or one member's tags."""
        for fault in self.faults if len(self.faults) > 1 else ():
            yield replace(self, faults=tuple(other for other in self.faults if other is not fault))
        for name in self.settings:
            yield replace(self, settings={key: value for key, value in self.settings.items() if key != name})
        for name in self.tags:
            yield replace(self, tags={key: value for key, value in self.tags.items() if key != name})

    @property
    def kind(self) -> str:
        """What similar plots have in common."""
        modes = [f"{name}={value}" for name, value in self.settings.items() if name in SETTINGS]
        tags = sorted({tag for tags in self.tags.values() for tag in tags})
        return " ".join([*modes, *tags, *(fault.kind for fault in self.faults)])

    def __str__(self) -> str:
        steps = (
            f"{fault.at:g}–{fault.until or ''} s {fault.kind} {'|'.join(map(','.join, fault.groups or [fault.nodes]))}"
            for fault in self.faults
        )
        return f"{self.seed}: {dict(self.settings)} {dict(self.tags)} {'; '.join(steps)}"


def drawn(seed: int) -> Plot:
    """The plot with that number."""
    dice = random.Random(seed)
    settings = {name: value for name, values in SETTINGS.items() if (value := dice.choice(values)) is not None}
    tags = {name: chosen for name in MEMBERS[1:] if (chosen := dice.choice(TAGS))}
    faults, at = [], 0.0
    for _ in range(dice.randint(1, 3)):
        faults.append(_fault(dice, at))
        at += dice.choice(SECONDS_BETWEEN)
    if dice.random() < 0.5:
        faults = [replace(fault, until=at + dice.choice((0, 0, 20))) for fault in faults]
    return Plot(seed, {**dice.choice(TIMINGS), **settings}, tags, tuple(faults))


def _fault(dice: random.Random, at: float) -> Fault:
    kind = dice.choice(KINDS)
    if kind == "partition":
        side = tuple(sorted(dice.sample((*MEMBERS, *ARBITERS), dice.randint(1, 3))))
        return Fault(kind, groups=(side, tuple(name for name in (*MEMBERS, *ARBITERS) if name not in side)), at=at)
    targets: list[tuple[str, ...]] = [MEMBERS[:1], *((name,) for name in MEMBERS)]
    if kind in ("freeze", "power-cut"):
        targets += [MEMBERS[1:], ARBITERS[: dice.randint(1, 3)]]
    return Fault(kind, dice.choice(targets), at=at)


def broken(plot: Plot) -> list[str]:
    """The invariants that do not hold in its story."""
    try:
        story = plot.trace()
    except SimulationError:
        return [OURS]
    outcome, last = story.outcome, {state.member: state for state in story.states}.values()
    all_follow = all(state.role for state in last) and len({state.timeline for state in last}) == 1
    holds = {
        "one-writer": not outcome.twice_seconds,
        "nothing-lost": not (plot.settings.get("synchronous_mode") and outcome.lost),
        "somebody-leads": bool(story.keys[-1].holder or outcome.writers or not story.could_lead),
        "all-well": not plot.is_healed or (len(outcome.writers) == 1 and all_follow),
    }
    return [name for name, held in holds.items() if not held]


def reduced(seed: int, invariant: str) -> Plot:
    """That plot without whatever it does not need to break the invariant."""
    plot = drawn(seed)
    while simpler := next((each for each in plot.simpler() if invariant in broken(each)), None):
        plot = simpler
    return plot


def batch(first: int) -> dict[str, Any]:
    """A line of the results: each story of the batch that breaks something, with what it breaks."""
    seeds = range(first, first + BATCH)
    return {"first": first, "broken": [(seed, name) for seed in seeds for name in broken(drawn(seed))]}


def search(stories: int, results: Path) -> dict[str, list[int]]:
    """By invariant, the stories that break it. Only those that are not in ``results`` yet are simulated."""
    written = results.read_text(encoding="utf-8").splitlines() if results.exists() else []
    done = {line["first"]: line for line in map(json.loads, written)}
    wanted = range(0, stories, BATCH)
    with Pool() as pool, results.open("a", encoding="utf-8") as file:
        for line in pool.imap(batch, [first for first in wanted if first not in done]):
            print(json.dumps(line), file=file, flush=True)
            done[line["first"]] = line
            say(f"{line['first'] + BATCH:,} of {stories:,}")
    found = defaultdict(list)
    for first in wanted:
        for seed, name in done[first]["broken"]:
            found[name].append(seed)
    return found


def print_kinds(invariant: str, seeds: Sequence[int]) -> None:
    """How many of these stories are of each kind once they are reduced, and the first of them."""
    kinds = defaultdict(list)
    with Pool() as pool:
        for plot in pool.starmap(reduced, [(seed, invariant) for seed in seeds]):
            kinds[plot.kind].append(plot)
    for plots in sorted(kinds.values(), key=len, reverse=True):
        print(f"{len(plots):5} like {plots[0]}")


def tell(seed: int) -> None:
    """Patroni's log of that story, reduced if it breaks an invariant."""
    found = broken(drawn(seed))
    plot = reduced(seed, found[0]) if found else drawn(seed)
    print(plot, *found)
    for line in plot.trace().told:
        print(f"{line.at:7.2f} s  {line.member}  {line.source:18} {line.text}")


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="benchmarks.surprises", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--stories", type=int, default=100_000, help=f"rounded up to a multiple of {BATCH}")
    parser.add_argument("--results", type=Path, default=Path("surprises.jsonl"), help="what is done, and goes on")
    parser.add_argument("--reduce", type=int, default=40, metavar="N", help="so many stories for each invariant")
    parser.add_argument("--tell", type=int, metavar="N")
    options = parser.parse_args(arguments)
    if options.tell is not None:
        tell(options.tell)
        return 0
    found = search(options.stories, options.results)
    for invariant, seeds in sorted(found.items()):
        print(f"\n{invariant}: {len(seeds):,} stories")
        print_kinds(invariant, seeds[: options.reduce])
    return 1 if OURS in found else 0


if __name__ == "__main__":
    sys.exit(main())
