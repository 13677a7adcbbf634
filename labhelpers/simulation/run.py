"""Simulates a cluster through its faults, once (``simulate``) or with several seeds (``predict``)."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Literal

from labhelpers.common.i18n import tr
from labhelpers.simulation.engine.faults import Faults
from labhelpers.simulation.engine.world import World
from labhelpers.simulation.engine.world_cache import WorldCache
from labhelpers.simulation.model import (
    MACHINE_LOSSES,
    RUNS,
    STANDBY,
    Fault,
    ImpossibleStateError,
    InitialState,
    SimulatedCluster,
    validate,
)
from labhelpers.simulation.outcomes import SimulationSummary
from labhelpers.simulation.trace import (
    PAUSE_SECONDS,
    LeaderKeyChange,
    LogLine,
    MemberState,
    Outcome,
    Trace,
    outcome_of,
    source_of,
)

ATTEMPTS = 20
"""The number of tries to reach the initial state, since past faults may by chance lead to another one."""
STEADY_SECONDS = 5.0
"""A new leader that has written for this long is assumed to continue."""
SETTLED_SECONDS = 120.0
"""The time after which a past fault has no further effect, unless the lease is longer than usual."""
LONGEST_SECONDS = 3600.0
"""The longest time for which a run waits for a start, a shutdown or a promotion to end."""
STEP_SECONDS = 1.0
"""The interval at which a run checks whether its outcome is certain."""


class _UnexpectedLeaderError(Exception):
    """By chance, the past faults have led to another leader than the one in the initial state."""


def simulate(
    cluster: SimulatedCluster,
    faults: Sequence[Fault],
    initial_state: InitialState,
    seed: int = 0,
    watch_seconds: float | None = None,
    *,
    worlds: WorldCache | None = None,
) -> Trace:
    """Simulate one run, including the faults that are already present. The same seed gives the same trace.

    Args:
        cluster: The members, the etcd members and the settings.
        faults: The faults, with times in seconds from now.
        initial_state: The state of the cluster now.
        seed: The seed for all random choices.
        watch_seconds: The virtual time to simulate from now on, or None to continue until the outcome is certain.
        worlds: A cache that makes many runs faster. It does not change their results.

    Returns:
        The trace of the run.

    Raises:
        UsageError: The cluster lacks a node that the faults or the state name.
        NotSimulatedError: The faults need something that the simulation leaves out.
        ImpossibleStateError: No run reaches the given state.
        SimulationError: The simulation itself has a bug.
    """
    return _with_run(cluster, faults, initial_state, seed, lambda run: run.trace(seed, watch_seconds), worlds)


def survives(
    cluster: SimulatedCluster,
    faults: Sequence[Fault],
    initial_state: InitialState,
    seed: int,
    *,
    worlds: WorldCache | None = None,
) -> bool:
    """Return whether the leader stays the only primary through one run, without a demotion, a restart or a reset.

    It raises the same errors as ``simulate``.

    Args:
        cluster: The members, the etcd members and the settings.
        faults: The faults, with times in seconds from now.
        initial_state: The state of the cluster now, with a leader.
        seed: The seed for all random choices.
        worlds: See ``simulate``.
    """
    return _with_run(cluster, faults, initial_state, seed, _Run.leader_survives, worlds)


def _with_run[Result](
    cluster: SimulatedCluster,
    faults: Sequence[Fault],
    initial_state: InitialState,
    seed: int,
    observe: Callable[[_Run], Result],
    worlds: WorldCache | None,
) -> Result:
    """Bring a cluster to the initial state, and return what ``observe`` makes of the run from there on."""
    validate(cluster, initial_state, faults)
    worlds = worlds or WorldCache()
    for attempt in range(ATTEMPTS):
        with suppress(_UnexpectedLeaderError):
            return worlds.use(
                cluster, initial_state, seed + attempt * 1_000_003, lambda world: observe(_Run(world, faults))
            )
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
        self._world, self._active_faults = world, Faults(world)
        self._faults = tuple(
            replace(fault, nodes=tuple(world.standby if name == STANDBY else name for name in fault.nodes))
            for fault in faults
        )
        self._last_event = max([0.0, *(moment for fault in faults for moment in (fault.at, fault.until or 0.0))])
        self._since, self._standbys = world.scheduler.now, world.standbys
        self._states: dict[str, MemberState] = {}
        self._state_changes: list[MemberState] = []
        self._replay_past_faults()
        if world.leader != world.initial_state.leader:
            raise _UnexpectedLeaderError
        for fault in self._faults:
            if fault.at >= 0:
                world.scheduler.push(world.origin + fault.at, partial(self._active_faults.inject, fault))
            if fault.until is not None and fault.until >= 0:
                world.scheduler.push(world.origin + fault.until, partial(self._active_faults.heal, fault))

    def trace(self, seed: int, watch_seconds: float | None) -> Trace:
        """Run the simulation and return its trace; the arguments are those of ``simulate``."""
        world = self._world
        world.observers.append(self._record_states)
        self._record_states()
        if watch_seconds is None:
            self._watch_until_certain()
        else:
            world.run(watch_seconds)
        return Trace(
            seed,
            world.initial_state.leader,
            self._outcome(),
            self._times(),
            self._keys(),
            tuple(self._state_changes),
            self._lines(),
            world.could_lead(),
            world.seconds,
            self._faults,
            self._standbys,
            self._blocked_times(),
        )

    def leader_survives(self) -> bool:
        """Run until the leader is no longer the only primary (False), or the cluster has recovered (True)."""
        world = self._world
        leader = world.servers[world.leader or ""]
        starts, process = leader.starts, leader.process
        while world.seconds < self._last_event + world.takeover_seconds and not self._has_recovered():
            world.run(STEP_SECONDS)
            has_rival = any(not server.standby for server in world.servers.values() if server is not leader)
            if has_rival or process.dead or leader.starts != starts or not leader.accepts:
                return False
        return True

    def _watch_until_certain(self) -> None:
        """Run until the cluster has recovered, another member has taken over, or nothing can change any more."""
        world, last_event = self._world, self._last_event
        world.run(last_event)
        deadline = last_event + world.takeover_seconds
        while world.seconds < deadline:
            world.run(min(STEADY_SECONDS, deadline - world.seconds))
            if self._has_recovered() if self._active_faults.are_over else self._is_taken_over():
                return
            if not world.dcs.majority and all(server.standby for server in world.servers.values()):
                world.run(PAUSE_SECONDS)  # a leader that has just been demoted would still count as a writer
                return  # nobody is promoted without the DCS
            is_awaited = not world.writers or self._active_faults.are_over  # a member that recovers is not stranded
            if is_awaited and world.is_in_transition and world.seconds < last_event + LONGEST_SECONDS:
                deadline = max(deadline, world.seconds + world.takeover_seconds)
            elif not world.writers and any(server.writable for server in world.servers.values()):
                deadline = max(deadline, last_event + world.standby_wait_seconds)

    def _has_recovered(self) -> bool:
        """Return whether the leader writes, all replicas follow, and it has renewed its lease since the last event."""
        world = self._world
        if world.seconds <= self._last_event or world.writers != [world.leader] or self._stranded():
            return False
        latest_lines = (line for line in reversed(world.scheduler.log_lines) if line[1] == world.leader)
        at, _, text, _ = next(latest_lines)
        return at > world.origin + self._last_event + STEP_SECONDS and text.startswith("no action")

    def _stranded(self) -> tuple[str, ...]:
        """Return the replicas that should stream, and do not."""
        world = self._world
        replicas = (node for name, node in world.nodes.items() if name != world.leader)
        return tuple(node.name for node in replicas if not node.server.streams and not node.api.patroni.nostream)

    def _is_taken_over(self) -> bool:
        """Return whether another member holds the leader key and has served all clients for a while, and can go on."""
        world = self._world
        if world.leader == world.initial_state.leader or world.writers != [world.leader] or not world.dcs.majority:
            return False
        outcome = self._outcome()
        since = outcome.seconds if outcome.kind == "another" else None
        if since is None:
            return False
        return world.seconds - max(since, self._last_event, *self._blocked_times()[-1:]) >= STEADY_SECONDS

    def _times(self) -> dict[str, tuple[float, ...]]:
        """Return the times at which each member acknowledged a commit."""
        origin = self._world.origin
        return {name: tuple(at - origin for at in stamps) for name, stamps in self._world.acknowledged.items()}

    def _blocked_times(self) -> tuple[float, ...]:
        return tuple(at - self._world.origin for at in self._world.blocked)

    def _outcome(self) -> Outcome:
        world = self._world
        lost = {name: world.lost(name) for name in world.nodes}
        outcome = outcome_of(self._times(), world.initial_state.leader, world.seconds, lost, self._blocked_times())
        if not outcome.writers and self._is_loss_unknown():
            outcome = replace(outcome, lost=None)
        return replace(outcome, stranded=self._stranded()) if self._active_faults.are_over and world.leader else outcome

    def _is_loss_unknown(self) -> bool:
        """Return whether the last leader's machine is lost, and no member with every commit has taken its place."""
        world = self._world
        lost_machines = {
            name
            for fault in self._faults
            if fault.kind in MACHINE_LOSSES and (fault.until is None or fault.until > world.seconds)
            for name in fault.nodes
        }
        holders = [change.holder for change in self._keys() if change.holder]
        if lost_machines.isdisjoint(holders):
            return False
        successor = holders[-1]  # in strict mode, it can be a primary that has every commit and acknowledges none
        return successor in lost_machines or world.servers[successor].standby or world.lost(successor) > 0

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
        running = [server for server in world.servers.values() if server.up]
        highest_lsn = max([0] + [server.lsn for server in running if not server.standby and server.writable])
        for name, server in world.servers.items():
            role: Literal["primary", "replica"] | None = None
            if server in running:
                role = "replica" if server.standby else "primary"
            lag_bytes, last = highest_lsn - server.lsn if highest_lsn > server.lsn else 0, self._states.get(name)
            if not last or last.role != role or last.timeline != server.timeline or _differ(last.lag_bytes, lag_bytes):
                self._states[name] = MemberState(world.seconds, name, role, server.timeline, lag_bytes)
                self._state_changes.append(self._states[name])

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


def _differ(first_lag: int, second_lag: int) -> bool:
    """Return whether two lags, in bytes, differ considerably."""
    return first_lag != second_lag and max(first_lag, second_lag) > 1.2 * min(first_lag, second_lag) + 1_000
