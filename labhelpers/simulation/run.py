"""Runs a cluster through its faults."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Literal

from labhelpers.common.i18n import tr
from labhelpers.simulation.engine.faults import Faults
from labhelpers.simulation.engine.world import World
from labhelpers.simulation.model import (
    RUNS,
    Fault,
    ImpossibleStateError,
    InitialState,
    SimulatedCluster,
    refuse_unknown,
)
from labhelpers.simulation.summary import SimulationSummary
from labhelpers.simulation.trace import Key, Line, Outcome, State, Trace, judge, place_of

ATTEMPTS = 20
"""So many runs may come into another state than the situation's."""
STEADY_SECONDS = 5.0
"""Who has written for so long goes on."""
SETTLED_SECONDS = 120.0
"""So long after a fault nothing more happens, unless the lease is longer than usual."""


class _OtherPastError(Exception):
    """By chance the faults that are already there have had another effect than in the situation."""


def simulate(
    cluster: SimulatedCluster,
    faults: Sequence[Fault],
    situation: InitialState,
    seed: int = 0,
    watch_seconds: float | None = None,
) -> Trace:
    """One run, from the faults that are already there until so long after now. The same seed, the same story.

    ``watch_seconds`` None: until the outcome of what happens now is certain.

    Raises:
        UsageError: the cluster does not have what the faults or the situation name.
        NotSimulatedError: they need something that the simulation leaves out.
        ImpossibleStateError: no run comes into that state.
        SimulationError: the simulation is wrong.
    """
    refuse_unknown(cluster, situation, faults)
    for attempt in range(ATTEMPTS):
        world = World(cluster, situation, seed + attempt * 1_000_003)
        try:
            return _Run(world, faults).trace(seed, watch_seconds)
        except _OtherPastError:
            continue
        finally:
            world.close()
    raise ImpossibleStateError(
        tr("In the simulation, {leader} never leads after these faults.", leader=situation.leader or "—")
    )


def predict(
    cluster: SimulatedCluster, faults: Sequence[Fault], situation: InitialState, runs: int = RUNS
) -> SimulationSummary:
    """Simulate the same faults with the seeds 0 to ``runs - 1``, and summarise the runs.

    Args:
        cluster: The members, the etcd members and the settings.
        faults: The faults, with times in seconds from now.
        situation: The state of the cluster now.
        runs: The number of runs.

    Returns:
        The outcome of each run, and the trace of a typical one.

    Raises:
        UsageError: The cluster lacks a node that the faults or the state name.
        NotSimulatedError: The faults need something that the simulation leaves out.
        ImpossibleStateError: No run reaches the given state.
    """
    return SimulationSummary.of([simulate(cluster, faults, situation, seed) for seed in range(runs)])


class _Run:
    """The world's faults at their times, and a record of what happens."""

    def __init__(self, world: World, faults: Sequence[Fault]) -> None:
        self._world, self._faults, self._present = world, faults, Faults(world)
        self._since = world.kernel.now
        self._states: dict[str, State] = {}
        self._told: list[State] = []

    def trace(self, seed: int, watch_seconds: float | None) -> Trace:
        world = self._world
        self._live_the_past()
        leader = world.initial_state.leader
        if world.leader != leader:
            raise _OtherPastError
        world.watchers.append(self._look)
        for fault in self._faults:
            if fault.at >= 0:
                world.kernel.push(world.begun + fault.at, partial(self._present.strike, fault))
            if fault.until is not None and fault.until >= 0:
                world.kernel.push(world.begun + fault.until, partial(self._present.heal, fault))
        self._look()
        if watch_seconds is None:
            self._watch_until_certain()
        else:
            world.run(watch_seconds)
        return Trace(
            seed, leader, self._outcome(), self._times(), self._keys(), tuple(self._told), self._lines(),
            world.could_lead(), world.seconds,
        )  # fmt: skip

    def _watch_until_certain(self) -> None:
        """Until nobody can take over any more, or somebody has."""
        last = max([0.0, *(each for fault in self._faults for each in (fault.at, fault.until or 0.0))])
        self._world.run(last)
        ends = last + self._world.certain_after_seconds
        while self._world.seconds < ends and not self._is_taken_over(last):
            self._world.run(min(STEADY_SECONDS, ends - self._world.seconds))

    def _is_taken_over(self, last: float) -> bool:
        """Whether another member holds the key and has written for a while, and the old leader has not."""
        outcome = self._outcome()
        since = outcome.seconds if outcome.kind == "another" else None
        return (
            since is not None
            and outcome.writers == (self._world.leader,)
            and self._world.seconds - max(since, last) >= STEADY_SECONDS
        )

    def _times(self) -> dict[str, tuple[float, ...]]:
        """When each member acknowledged a commit."""
        begun = self._world.begun
        return {name: tuple(at - begun for at in stamps) for name, stamps in self._world.acknowledged.items()}

    def _outcome(self) -> Outcome:
        world = self._world
        lost = {name: world.lost(name) for name in world.nodes}
        return judge(self._times(), world.initial_state.leader, world.seconds, lost)

    def _live_the_past(self) -> None:
        """The faults that are already there, with no more time between them than has an effect."""
        world = self._world
        settled = max(SETTLED_SECONDS, 4 * world.lease)
        past = sorted(
            [(fault.at, True, fault) for fault in self._faults if fault.at < 0]
            + [(fault.until, False, fault) for fault in self._faults if fault.until is not None and fault.until < 0],
            key=lambda each: each[0],
        )
        if world.initial_state.led_before and world.initial_state.leader:
            world.reserve(world.initial_state.leader)
        for (at, begins, fault), after in zip(past, [*(each[0] for each in past), 0.0][1:], strict=True):
            (self._present.strike if begins else self._present.heal)(fault)
            world.run(min(after - at, settled))
        world.begin_to_count()

    def _look(self) -> None:
        """Note each member whose state is another one."""
        world = self._world
        ahead = max((server.lsn for server in world.servers.values() if server.writable), default=0)
        for name, server in world.servers.items():
            role: Literal["primary", "replica"] | None = None
            if server.up:
                role = "replica" if server.standby else "primary"
            state = State(world.seconds, name, role, server.timeline, max(ahead - server.lsn, 0))
            if name not in self._states or _differs(state, self._states[name]):
                self._states[name] = state
                self._told.append(state)

    def _keys(self) -> tuple[Key, ...]:
        begun = self._world.begun
        changes = [(at, holder) for at, holder in self._world.holders() if at > begun]
        return (Key(0.0, self._world.initial_state.leader), *(Key(at - begun, holder) for at, holder in changes))

    def _lines(self) -> tuple[Line, ...]:
        world = self._world
        return tuple(
            Line(at - world.begun, member, text, (place_of(text) if place.startswith("__main__") else None) or place)
            for at, member, text, place in world.kernel.said
            if at >= self._since
        )


def _differs(one: State, other: State) -> bool:
    """In its role or timeline, or much in its lag."""
    if (one.role, one.timeline) != (other.role, other.timeline):
        return True
    least, most = sorted((one.lag_bytes, other.lag_bytes))
    return most > 1.2 * least + 1_000
