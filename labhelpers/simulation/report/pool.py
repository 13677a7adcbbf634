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
from labhelpers.common.patroni.settings import Timing
from labhelpers.simulation.aliases import Setup
from labhelpers.simulation.choices import spread
from labhelpers.simulation.patroni_versions import patroni_version, use_patroni
from labhelpers.simulation.report.fork_server import start_fork_server
from labhelpers.simulation.report.results import ScenarioResult
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.spec.cluster import ClusterSpec
from labhelpers.simulation.tolerance import survival_limit
from labhelpers.simulation.trace import Trace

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
        self._pool = ProcessPoolExecutor(processes, start_fork_server(), _prepare_worker, (patroni_version(),))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._pool.shutdown(cancel_futures=True)

    def results(
        self, spec: ClusterSpec, scenarios: Iterable[Scenario], seeds: range | None = None
    ) -> Iterator[ScenarioResult]:
        """Submit all runs at once.

        Args:
            seeds: The seeds of each scenario's runs; by default, the simulator's. A scenario that has more choices
                gets one run for each.

        Returns:
            An iterator over the results, in the order of the scenarios. It raises ``LabError`` if a scenario cannot be
            simulated on this cluster; an unexpected exception is reported in a result's ``failure``.
        """
        scenarios = list(scenarios)
        # A search for a limit is one long task. Short tasks must follow it, or the other workers would be idle.
        split = len(scenarios) * 2 // 3
        order = [*scenarios[:split], *sorted(scenarios[split:], key=lambda scenario: not scenario.finds_limit)]
        futures = {scenario: self._submit_all(spec, scenario, seeds or self.seeds) for scenario in order}
        return (_merge(scenario, futures[scenario]) for scenario in scenarios)

    def runs(self, spec: ClusterSpec, scenario: Scenario) -> list[tuple[Setup, Trace]]:
        """Return the setup and the trace of each run behind a scenario's result, or raise as ``require_all`` does."""
        results = [future.result() for future in self._submit_all(spec, scenario, self.seeds)]
        require_all(results)
        runs = zip(spread(scenario.setups(spec), self.seeds), results, strict=True)
        return [(setup, result.typical) for (setup, _), result in runs if result.typical]

    def _submit_all(self, spec: ClusterSpec, scenario: Scenario, seeds: range) -> list[Future[ScenarioResult]]:
        if scenario.depends_on_pod:
            return []
        setups = scenario.setups(spec)
        if scenario.finds_limit:
            # Only this process has imported the real Patroni, which reads the times.
            timing = Timing.from_config(spec.cluster.settings)
            return [self._submit(scenario, setups, range(seeds.start, seeds.start + LIMIT_RUNS), timing)]
        return [self._submit(scenario, [setup], [seed]) for setup, seed in spread(setups, seeds)]

    def _submit(
        self, scenario: Scenario, setups: Sequence[Setup], seeds: Sequence[int], timing: Timing | None = None
    ) -> Future[ScenarioResult]:
        key = repr((scenario.name, setups, seeds))
        if key not in self._futures:
            self._futures[key] = self._pool.submit(_simulate, scenario, setups, seeds, timing)
        return self._futures[key]


def _simulate(
    scenario: Scenario, setups: Sequence[Setup], seeds: Sequence[int], timing: Timing | None
) -> ScenarioResult:
    """Search a limit if ``timing`` is given, or else simulate the run of a single setup and seed."""
    try:
        if timing:
            limit, trace = survival_limit(setups, seeds, timing, _worlds())
            return ScenarioResult(scenario, (), (), trace, limit=limit)
        return ScenarioResult.of(scenario, [setups[0].simulate(seeds[0], _worlds())])
    except LabError:
        raise
    except Exception as error:  # from Patroni or a stub; the other scenarios are still reported
        message = str(error).strip().rpartition("\n")[2]
        return ScenarioResult(scenario, (), (), None, f"{type(error).__name__}: {message}")


def _merge(scenario: Scenario, futures: Sequence[Future[ScenarioResult]]) -> ScenarioResult:
    parts = [future.result() for future in futures]
    if whole := next((part for part in parts if part.failure or part.limit), None):
        return whole
    traces = [part.typical for part in parts if part.typical]
    return ScenarioResult.of(scenario, traces) if traces else ScenarioResult(scenario, (), (), None)


def require_all(results: Iterable[ScenarioResult]) -> None:
    """Check that no simulation has failed.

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


def _prepare_worker(release: str) -> None:
    use_patroni(release)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent handles Ctrl-C
    gc.set_threshold(ALLOCATIONS_PER_COLLECTION)
    _worlds()
    gc.freeze()


@cache
def _worlds() -> WorldCache:
    """Import Patroni, and return this worker's cache."""
    from labhelpers.simulation.engine.world_cache import WorldCache

    return WorldCache(CACHED_WORLDS)
