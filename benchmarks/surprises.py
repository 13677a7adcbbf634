"""Looks for what nobody expects of Patroni: ``python -m benchmarks.surprises [--runs 100000] [--results FILE]``.

Each run has its number as its seed. It draws settings, tags, one to three faults and their order, and is simulated
once. Half of the runs are healed in the end. Four invariants are judged:

  one-writer     two members never acknowledge commits at the same time
  nothing-lost   in synchronous mode, whoever writes in the end has every acknowledged commit
  somebody-leads somebody holds the leader key if a member could, and has every acknowledged commit
  all-well       after healing, one member writes and all are on its timeline

FILE has a line for each batch that is done, from which the same command continues. Then the first runs that break
each invariant are reduced to the fewest steps, and printed by kind. ``--tell N``: Patroni's log of a reduced run.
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
from labhelpers.simulation.model import FaultKind

MEMBERS, ETCD_MEMBERS = ("pg-1", "pg-2", "pg-3"), ("e1", "e2", "e3")
BATCH = 200
OURS = "simulation-failed"
"""In place of an invariant: such a run says nothing about Patroni."""
ALWAYS = {"check_timeline": True, "postgresql": {"use_pg_rewind": True}}
"""As in Debian's template."""
TIMINGS: Sequence[Mapping[str, int]] = (
    {},
    {},
    {"ttl": 20, "loop_wait": 10, "retry_timeout": 5},
    {"ttl": 20, "loop_wait": 6, "retry_timeout": 6},
)
SETTINGS: Mapping[str, Sequence[Any]] = {
    "synchronous_mode": (None, True, "quorum"),
    "synchronous_mode_strict": (None, None, True),
    "synchronous_node_count": (None, None, 2),
    "failsafe_mode": (None, True),
    "primary_start_timeout": (None, None, 0),
}
"""None: as Patroni has it by default."""
TAGS: Sequence[Mapping[str, Any]] = ({}, {}, {}, {}, {"nofailover": True}, {"nosync": True}, {"failover_priority": 2})
KINDS: Sequence[FaultKind] = (
    "freeze",
    "freeze",
    "power-cut",
    "power-cut",
    "partition",
    "partition",
    "shutdown",
    "crash-postgres",
    "hang-postgres",
    "crash-patroni",
    "stop-patroni",
)
SECONDS_BETWEEN = (0.5, 5, 15, 40)
RECOVERY_SECONDS = 60


@dataclass(frozen=True, slots=True)
class Scenario:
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
        cluster = SimulatedCluster(members, ETCD_MEMBERS, {**ALWAYS, **self.settings})
        return simulate(cluster, self.faults, InitialState(MEMBERS[0]), self.seed, watch)

    def simpler(self) -> Iterator[Scenario]:
        """The same without one fault, one setting or one member's tags."""
        for fault in self.faults if len(self.faults) > 1 else ():
            yield replace(self, faults=tuple(other for other in self.faults if other is not fault))
        for name in self.settings:
            yield replace(self, settings={key: value for key, value in self.settings.items() if key != name})
        for name in self.tags:
            yield replace(self, tags={key: value for key, value in self.tags.items() if key != name})

    @property
    def kind(self) -> str:
        """What similar scenarios have in common."""
        modes = [f"{name}={value}" for name, value in self.settings.items() if name in SETTINGS]
        tags = sorted({tag for tags in self.tags.values() for tag in tags})
        return " ".join([*modes, *tags, *(fault.kind for fault in self.faults)])

    def __str__(self) -> str:
        steps = (
            f"{fault.at:g}–{fault.until or ''} s {fault.kind} {'|'.join(map(','.join, fault.groups or [fault.nodes]))}"
            for fault in self.faults
        )
        return f"{self.seed}: {dict(self.settings)} {dict(self.tags)} {'; '.join(steps)}"


def drawn(seed: int) -> Scenario:
    """The scenario with that number."""
    dice = random.Random(seed)
    settings = {name: value for name, values in SETTINGS.items() if (value := dice.choice(values)) is not None}
    tags = {name: member_tags for name in MEMBERS[1:] if (member_tags := dice.choice(TAGS))}
    faults, at = [], 0.0
    for _ in range(dice.randint(1, 3)):
        faults.append(_fault(dice, at))
        at += dice.choice(SECONDS_BETWEEN)
    if dice.random() < 0.5:
        faults = [replace(fault, until=at + dice.choice((0, 0, 20))) for fault in faults]
    return Scenario(seed, {**dice.choice(TIMINGS), **settings}, tags, tuple(faults))


def _fault(dice: random.Random, at: float) -> Fault:
    kind = dice.choice(KINDS)
    if kind == "partition":
        side = tuple(sorted(dice.sample((*MEMBERS, *ETCD_MEMBERS), dice.randint(1, 3))))
        return Fault(kind, groups=(side, tuple(name for name in (*MEMBERS, *ETCD_MEMBERS) if name not in side)), at=at)
    targets: list[tuple[str, ...]] = [MEMBERS[:1], *((name,) for name in MEMBERS)]
    if kind in ("freeze", "power-cut"):
        targets += [MEMBERS[1:], ETCD_MEMBERS[: dice.randint(1, 3)]]
    return Fault(kind, dice.choice(targets), at=at)


def broken(scenario: Scenario) -> list[str]:
    """The invariants that do not hold in its run."""
    try:
        trace = scenario.trace()
    except SimulationError:
        return [OURS]
    outcome, last = trace.outcome, {state.member: state for state in trace.states}.values()
    all_follow = all(state.role for state in last) and len({state.timeline for state in last}) == 1
    holds = {
        "one-writer": not outcome.two_writers_seconds,
        "nothing-lost": not (scenario.settings.get("synchronous_mode") and outcome.lost),
        "somebody-leads": bool(trace.keys[-1].holder or outcome.writers or not trace.could_lead),
        "all-well": not scenario.is_healed or (len(outcome.writers) == 1 and all_follow),
    }
    return [name for name, held in holds.items() if not held]


def reduced(seed: int, invariant: str) -> Scenario:
    """That scenario without whatever it does not need to break the invariant."""
    scenario = drawn(seed)
    while simpler := next((candidate for candidate in scenario.simpler() if invariant in broken(candidate)), None):
        scenario = simpler
    return scenario


def batch(first: int) -> dict[str, Any]:
    """A line of the results: each run of the batch that breaks something, with what it breaks."""
    seeds = range(first, first + BATCH)
    return {"first": first, "broken": [(seed, name) for seed in seeds for name in broken(drawn(seed))]}


def search(run_count: int, results: Path) -> dict[str, list[int]]:
    """By invariant, the runs that break it. Only those that are not in ``results`` yet are simulated."""
    lines = results.read_text(encoding="utf-8").splitlines() if results.exists() else []
    batches = {line["first"]: line for line in map(json.loads, lines)}
    first_seeds = range(0, run_count, BATCH)
    with Pool() as pool, results.open("a", encoding="utf-8") as file:
        for line in pool.imap(batch, [first for first in first_seeds if first not in batches]):
            print(json.dumps(line), file=file, flush=True)
            batches[line["first"]] = line
            say(f"{line['first'] + BATCH:,} of {run_count:,}")
    seeds_by_invariant = defaultdict(list)
    for first in first_seeds:
        for seed, name in batches[first]["broken"]:
            seeds_by_invariant[name].append(seed)
    return seeds_by_invariant


def print_kinds(invariant: str, seeds: Sequence[int]) -> None:
    """How many of these runs are of each kind once they are reduced, and the first of them."""
    kinds = defaultdict(list)
    with Pool() as pool:
        for scenario in pool.starmap(reduced, [(seed, invariant) for seed in seeds]):
            kinds[scenario.kind].append(scenario)
    for scenarios in sorted(kinds.values(), key=len, reverse=True):
        print(f"{len(scenarios):5} like {scenarios[0]}")


def tell(seed: int) -> None:
    """Patroni's log of that run, reduced if it breaks an invariant."""
    invariants = broken(drawn(seed))
    scenario = reduced(seed, invariants[0]) if invariants else drawn(seed)
    print(scenario, *invariants)
    for line in scenario.trace().log:
        print(f"{line.at:7.2f} s  {line.member}  {line.source:18} {line.text}")


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="benchmarks.surprises", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--runs", type=int, default=100_000, help=f"rounded up to a multiple of {BATCH}")
    parser.add_argument("--results", type=Path, default=Path("surprises.jsonl"), help="what is done, and goes on")
    parser.add_argument("--reduce", type=int, default=40, metavar="N", help="so many runs for each invariant")
    parser.add_argument("--tell", type=int, metavar="N")
    options = parser.parse_args(arguments)
    if options.tell is not None:
        tell(options.tell)
        return 0
    seeds_by_invariant = search(options.runs, options.results)
    for invariant, seeds in sorted(seeds_by_invariant.items()):
        print(f"\n{invariant}: {len(seeds):,} runs")
        print_kinds(invariant, seeds[: options.reduce])
    return 1 if OURS in seeds_by_invariant else 0


if __name__ == "__main__":
    sys.exit(main())
