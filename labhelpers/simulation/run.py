"""Simulates a cluster through its faults, once (``simulate``) or with several seeds (``predict``)."""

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
    validate,
)
from labhelpers.simulation.summary import SimulationSummary
from labhelpers.simulation.trace import LeaderKeyChange, LogLine, MemberState, Outcome, Trace, outcome_of, source_of

ATTEMPTS = 20
"""The number of tries to reach the initial state, since past faults may by chance lead to another one."""
STEADY_SECONDS = 5.0
"""A new leader that has written for this long is assumed to continue."""
SETTLED_SECONDS = 120.0
"""The time after which a past fault has no further effect, unless the lease is longer than usual."""


class _UnexpectedLeaderError(Exception):
    """By chance, the past faults have led to another leader than the one in the initial state."""


def simulate(
    cluster: SimulatedCluster,
    faults: Sequence[Fault],
    initial_state: InitialState,
    seed: int = 0,
    watch_seconds: float | None = None,
) -> Trace:
    """Simulate one run, including the faults that are already present. The same seed gives the same trace.

    Args:
        cluster: The members, the etcd members and the settings.
        faults: The faults, with times in seconds from now.
        initial_state: The state of the cluster now.
        seed: The seed for all random choices.
        watch_seconds: The virtual time to simulate from now on, or None to continue until the outcome is certain.

    Returns:
        The trace of the run.

    Raises:
        UsageError: The cluster lacks a node that the faults or the state name.
        NotSimulatedError: The faults need something that the simulation leaves out.
        ImpossibleStateError: No run reaches the given state.
        SimulationError: The simulation itself has a bug.
    """
    validate(cluster, initial_state, faults)
    for attempt in range(ATTEMPTS):
        world = World(cluster, initial_state, seed + attempt * 1_000_003)
        try:
            return _Run(world, faults).trace(seed, watch_seconds)
        except _UnexpectedLeaderError:
            continue
        finally:
            world.close()
    raise ImpossibleStateError(
        tr("In the simulation, {leader} never leads after these faults.", leader=initial_state.leader or "—")
    )


def predict(
    cluster: SimulatedCluster, faults: Sequence[Fault], initial_state: InitialState, runs: int = RUNS
) -> SimulationSummary:
    """Simulate the same faults with the seeds 0 to ``runs - 1``, and summarise the runs.

    Args:
        cluster: The members, the etcd members and the settings.
        faults: The faults, with times in seconds from now.
        initial_state: The state of the cluster now.
        runs: The number of runs.

    Returns:
        The outcome of each run, and the trace of a typical one.

    Raises:
        UsageError: The cluster lacks a node that the faults or the state name.
        NotSimulatedError: The faults need something that the simulation leaves out.
        ImpossibleStateError: No run reaches the given state.
    """
    return SimulationSummary.of([simulate(cluster, faults, initial_state, seed) for seed in range(runs)])


class _Run:
    """One run: injects and heals the faults at their times, and records what happens."""

    def __init__(self, world: World, faults: Sequence[Fault]) -> None:
        self._world, self._faults, self._active_faults = world, faults, Faults(world)
        self._since = world.scheduler.now
        self._states: dict[str, MemberState] = {}
        self._state_changes: list[MemberState] = []

    def trace(self, seed: int, watch_seconds: float | None) -> Trace:
        """Run the simulation and return its trace; the arguments are those of ``simulate``."""
        world = self._world
        self._replay_past_faults()
        leader = world.initial_state.leader
        if world.leader != leader:
            raise _UnexpectedLeaderError
        world.observers.append(self._record_states)
        for fault in self._faults:
            if fault.at >= 0:
                world.scheduler.push(world.origin + fault.at, partial(self._active_faults.inject, fault))
            if fault.until is not None and fault.until >= 0:
                world.scheduler.push(world.origin + fault.until, partial(self._active_faults.heal, fault))
        self._record_states()
        if watch_seconds is None:
            self._watch_until_certain()
        else:
            world.run(watch_seconds)
        return Trace(
            seed,
            leader,
            self._outcome(),
            self._times(),
            self._keys(),
            tuple(self._state_changes),
            self._lines(),
            world.could_lead(),
            world.seconds,
        )

    def _watch_until_certain(self) -> None:
        """Run until another member has taken over, or none can any more."""
        last_event = max([0.0, *(moment for fault in self._faults for moment in (fault.at, fault.until or 0.0))])
        self._world.run(last_event)
        deadline = last_event + self._world.certain_after_seconds
        while self._world.seconds < deadline and not self._is_taken_over(last_event):
            self._world.run(min(STEADY_SECONDS, deadline - self._world.seconds))

    def _is_taken_over(self, last_event: float) -> bool:
        """Return whether another member holds the leader key and has been the only writer for a while."""
        outcome = self._outcome()
        since = outcome.seconds if outcome.kind == "another" else None
        return (
            since is not None
            and outcome.writers == (self._world.leader,)
            and self._world.seconds - max(since, last_event) >= STEADY_SECONDS
        )

    def _times(self) -> dict[str, tuple[float, ...]]:
        """Return the times at which each member acknowledged a commit."""
        origin = self._world.origin
        return {name: tuple(at - origin for at in stamps) for name, stamps in self._world.acknowledged.items()}

    def _outcome(self) -> Outcome:
        world = self._world
        lost = {name: world.lost(name) for name in world.nodes}
        return outcome_of(self._times(), world.initial_state.leader, world.seconds, lost)

    def _replay_past_faults(self) -> None:
        """Replay the past faults, shortening each gap between them to the time that can have an effect."""
        world = self._world
        longest_gap = max(SETTLED_SECONDS, 4 * world.lease)
        past = sorted(
            [(fault.at, True, fault) for fault in self._faults if fault.at < 0]
            + [(fault.until, False, fault) for fault in self._faults if fault.until is not None and fault.until < 0],
            key=lambda event: event[0],
        )
        if world.initial_state.led_before and world.initial_state.leader:
            world.reserve(world.initial_state.leader)
        for (at, begins, fault), next_at in zip(past, [*(event[0] for event in past), 0.0][1:], strict=True):
            (self._active_faults.inject if begins else self._active_faults.heal)(fault)
            world.run(min(next_at - at, longest_gap))
        world.set_origin()

    def _record_states(self) -> None:
        """Record the state of each member whose state has changed."""
        world = self._world
        highest_lsn = max((server.lsn for server in world.servers.values() if server.writable), default=0)
        for name, server in world.servers.items():
            role: Literal["primary", "replica"] | None = None
            if server.up:
                role = "replica" if server.standby else "primary"
            state = MemberState(world.seconds, name, role, server.timeline, max(highest_lsn - server.lsn, 0))
            if name not in self._states or _differs(state, self._states[name]):
                self._states[name] = state
                self._state_changes.append(state)

    def _keys(self) -> tuple[LeaderKeyChange, ...]:
        origin = self._world.origin
        changes = [(at, holder) for at, holder in self._world.dcs.holders() if at > origin]
        return (
            LeaderKeyChange(0.0, self._world.initial_state.leader),
            *(LeaderKeyChange(at - origin, holder) for at, holder in changes),
        )

    def _lines(self) -> tuple[LogLine, ...]:
        world = self._world
        return tuple(
            LogLine(
                at - world.origin, member, text, (source_of(text) if place.startswith("__main__") else None) or place
            )
            for at, member, text, place in world.scheduler.log_lines
            if at >= self._since
        )


def _differs(first: MemberState, second: MemberState) -> bool:
    """Return whether two states differ in role or timeline, or considerably in lag."""
    if (first.role, first.timeline) != (second.role, second.timeline):
        return True
    least, most = sorted((first.lag_bytes, second.lag_bytes))
    return most > 1.2 * least + 1_000
