"""Runs simulations in a pool of processes, and yields their results in order as they become available."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterable, Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from multiprocessing import get_context

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.simulation import InitialState
from labhelpers.simulation.report.cluster_spec import ClusterSpec
from labhelpers.simulation.report.scenario_results import ScenarioResult
from labhelpers.simulation.report.scenarios import Scenario

MOST_PROCESSES = 8


@dataclass(frozen=True, slots=True)
class SimulationJob:
    """One scenario to simulate on one cluster.

    Attributes:
        spec: The cluster and its leader.
        scenario: The faults to inject.
        runs: The number of runs.
    """

    spec: ClusterSpec
    scenario: Scenario
    runs: int

    def run(self) -> ScenarioResult:
        """Simulate the scenario. This runs in a worker, since importing Patroni would cost the parent a second.

        Returns:
            The result. An unexpected exception is reported in its ``failure``.

        Raises:
            LabError: The scenario cannot be simulated on this cluster.
        """
        from labhelpers.simulation import predict

        initial_state = InitialState(self.spec.leader)
        try:
            summary = predict(self.spec.cluster, self.scenario.faults, initial_state, self.runs)
        except LabError:
            raise
        except Exception as error:  # from Patroni or a stub; the other scenarios are still reported
            [*_, message] = ["", *str(error).strip().splitlines()]
            return ScenarioResult(self.scenario, (), (), None, f"{type(error).__name__}: {message}")
        return ScenarioResult.of(self.scenario, summary)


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


@contextmanager
def results(jobs: Iterable[SimulationJob]) -> Iterator[Iterator[ScenarioResult]]:
    """Run jobs in parallel. Those that have not started when the context exits are cancelled.

    Args:
        jobs: The jobs, which are all submitted at once.

    Yields:
        An iterator over the results, in the order of the jobs.
    """
    # "spawn" works on every system, and the workers inherit no state from this process.
    pool = ProcessPoolExecutor(
        min(os.cpu_count() or 1, MOST_PROCESSES), get_context("spawn"), _leave_interrupts_to_the_parent
    )
    try:
        futures = [pool.submit(job.run) for job in jobs]
        yield (future.result() for future in futures)
    finally:
        pool.shutdown(cancel_futures=True)


def _leave_interrupts_to_the_parent() -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)
