"""Runs simulations on all processors, and gives their results in order, each as soon as it is there."""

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
from labhelpers.simulation.report.effects import ScenarioResult
from labhelpers.simulation.report.scenarios import Scenario

MOST_PROCESSES = 8


@dataclass(frozen=True, slots=True)
class SimulationJob:
    """What is to be tried, and how often."""

    described: ClusterSpec
    scenario: Scenario
    runs: int

    def run(self) -> ScenarioResult:
        """In a process of the pool: this one would need a second to import Patroni."""
        from labhelpers.simulation import predict

        situation = InitialState(self.described.leader)
        try:
            summary = predict(self.described.cluster, self.scenario.faults, situation, self.runs)
        except LabError:
            raise
        except Exception as error:  # Patroni's, or a stand-in's: the other faults are told all the same
            [*_, said] = ["", *str(error).strip().splitlines()]
            return ScenarioResult(self.scenario, (), (), None, f"{type(error).__name__}: {said}")
        return ScenarioResult.of(self.scenario, summary)


def require_all(results: Iterable[ScenarioResult]) -> None:
    """Raises :class:`LabError`."""
    if failed := [result for result in results if result.failure]:
        raise LabError(
            tr(
                "The simulation itself failed, which says nothing about your cluster. Please report it, with your "
                "settings: {failures}",
                failures="; ".join(f"{result.scenario.name} ({result.failure})" for result in failed),
            )
        )


@contextmanager
def results(rehearsals: Iterable[SimulationJob]) -> Iterator[Iterator[ScenarioResult]]:
    """One for each, in their order. They are under way at once, and those that nobody awaits any more do not begin."""
    # "spawn" works on every system, and nothing of this process gets into the others.
    pool = ProcessPoolExecutor(
        min(os.cpu_count() or 1, MOST_PROCESSES), get_context("spawn"), _leave_interrupts_to_the_parent
    )
    try:
        under_way = [pool.submit(each.run) for each in rehearsals]
        yield (future.result() for future in under_way)
    finally:
        pool.shutdown(cancel_futures=True)


def _leave_interrupts_to_the_parent() -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)
