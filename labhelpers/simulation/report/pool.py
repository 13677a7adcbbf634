"""Runs simulations in a pool of processes, and yields their results in order as they become available."""

from __future__ import annotations

import gc
import os
import signal
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import Future, ProcessPoolExecutor
from functools import cache
from typing import TYPE_CHECKING, Self

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.simulation import InitialState, SimulatedCluster
from labhelpers.simulation.report.fork_server import start_fork_server
from labhelpers.simulation.report.results import ScenarioResult
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.settings import Timing
from labhelpers.simulation.spec.cluster import ClusterSpec
from labhelpers.simulation.tolerance import survival_limit

if TYPE_CHECKING:
    from labhelpers.simulation.engine.world_cache import WorldCache

MOST_PROCESSES = 8
LIMIT_RUNS = 8
"""The seeds of a search for a limit. Their number sets its safety margin, so it must not depend on ``--runs``."""
CACHED_WORLDS = 64
"""The number of settled clusters that a worker keeps, at about 1 MB each."""
ALLOCATIONS_PER_COLLECTION = 100_000
"""A run keeps most of its objects until it ends, so Python's default of 700 only costs time."""


class Simulator:
    """A pool of processes that simulates scenarios, and never the same run twice. Use it as a context manager.

    Args:
        seeds: The seeds of a scenario's runs, unless ``results`` is given others.
    """

    def __init__(self, seeds: range) -> None:
        self.seeds = seeds
        self._futures: dict[str, Future[ScenarioResult]] = {}
        processes = min(os.cpu_count() or 1, MOST_PROCESSES)
        self._pool = ProcessPoolExecutor(processes, start_fork_server(), _prepare_worker)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._pool.shutdown(cancel_futures=True)

    def results(
        self, spec: ClusterSpec, scenarios: Iterable[Scenario], seeds: Sequence[int] = ()
    ) -> Iterator[ScenarioResult]:
        """Submit all runs at once.

        Args:
            spec: The cluster and its leader.
            scenarios: The scenarios to simulate.
            seeds: The seeds of each scenario's runs; by default, the simulator's.

        Returns:
            An iterator over the results, in the order of the scenarios. It raises ``LabError`` if a scenario cannot be
            simulated on this cluster; an unexpected exception is reported in a result's ``failure``.
        """
        seeds, scenarios = seeds or self.seeds, list(scenarios)
        # A search for a limit is one long task. Short tasks must follow it, or the other workers would be idle.
        split = len(scenarios) * 2 // 3
        order = [*scenarios[:split], *sorted(scenarios[split:], key=lambda scenario: not scenario.finds_limit)]
        limit_seeds = range(seeds[0], seeds[0] + LIMIT_RUNS)
        futures = {
            scenario: [
                self._submit(spec, scenario, part) for part in ([limit_seeds] if scenario.finds_limit else zip(seeds))
            ]
            for scenario in order
        }
        return (_merge([future.result() for future in futures[scenario]]) for scenario in scenarios)

    def cancel(self) -> None:
        """Cancel the runs that have not started."""
        self._futures = {key: future for key, future in self._futures.items() if not future.cancel()}

    def _submit(self, spec: ClusterSpec, scenario: Scenario, seeds: Sequence[int]) -> Future[ScenarioResult]:
        arguments = spec.cluster, InitialState(spec.leader), scenario, seeds
        key = repr(arguments)
        if key not in self._futures:
            # Only this process has imported the real Patroni, which reads the times.
            timing = Timing.from_config(spec.cluster.settings) if scenario.finds_limit else None
            self._futures[key] = self._pool.submit(_simulate, *arguments, timing)
        return self._futures[key]


def _simulate(
    cluster: SimulatedCluster, state: InitialState, scenario: Scenario, seeds: Sequence[int], timing: Timing | None
) -> ScenarioResult:
    """Search a limit if ``timing`` is given, or else simulate the run of a single seed."""
    from labhelpers.simulation import simulate

    try:
        if timing:
            limit, trace = survival_limit(cluster, scenario.faults, state, seeds, timing, _worlds())
            return ScenarioResult(scenario, (), (), trace, limit=limit)
        trace = simulate(cluster, scenario.faults, state, seeds[0], worlds=_worlds())
        return ScenarioResult.of(scenario, [trace])
    except LabError:
        raise
    except Exception as error:  # from Patroni or a stub; the other scenarios are still reported
        message = str(error).strip().rpartition("\n")[2]
        return ScenarioResult(scenario, (), (), None, f"{type(error).__name__}: {message}")


def _merge(parts: Sequence[ScenarioResult]) -> ScenarioResult:
    if whole := next((part for part in parts if part.failure or part.limit), None):
        return whole
    return ScenarioResult.of(parts[0].scenario, [part.typical for part in parts if part.typical])


def require_all(results: Iterable[ScenarioResult]) -> None:
    """Check that no simulation has failed.

    Args:
        results: The results of all scenarios.

    Raises:
        LabError: At least one result has a ``failure``.
    """
    if failures := [result for result in results if result.failure]:
        raise LabError(
            tr(
                "The simulation itself failed, which says nothing about your cluster. Please report it, with your "
                "settings: {failures}",
                failures="; ".join(f"{result.scenario.name} ({result.failure})" for result in failures),
            )
        )


def _prepare_worker() -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent handles Ctrl-C
    gc.set_threshold(ALLOCATIONS_PER_COLLECTION)
    _worlds()
    gc.freeze()


@cache
def _worlds() -> WorldCache:
    """Import Patroni, and return this worker's cache."""
    from labhelpers.simulation.engine.world_cache import WorldCache

    return WorldCache(CACHED_WORLDS)
