"""Returns the prediction for a query: from the precomputed table, from memory, or by simulating it.

**Invariant.** Simulations run in a process of their own, so that no kernel, client or sampler waits for the global
interpreter lock behind them. That process ends when nobody reads its output.

``table.json`` has the queries that the course needs most. ``python -m labhelpers.incidents.precompute``
writes it.
"""

from __future__ import annotations

import json
import subprocess
import tempfile
import threading
from collections.abc import Generator, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path

from labhelpers.common.activity import activity
from labhelpers.common.environment import as_child, for_python, python_argv
from labhelpers.common.i18n import LazyText
from labhelpers.common.state_files import decode, read
from labhelpers.incidents.prediction.query import SimQuery
from labhelpers.incidents.prediction.unmodelled import describe
from labhelpers.simulation.model import RUNS
from labhelpers.simulation.patroni_versions import UnsupportedPatroniError, patroni_version, require_tested_patroni
from labhelpers.simulation.prediction import Prediction

TABLE = Path(__file__).with_name("table.json")

_simulating = threading.Lock()


@activity(LazyText("Simulating the incident"))
def predict(query: SimQuery | None) -> Prediction:
    """Return the prediction for a query. One that is not cached takes a second or two.

    Args:
        query: The cluster and the faults; None if they cannot be simulated.

    Returns:
        The prediction. Its mechanism is ``unknown`` without a query, if the simulation fails, or if the installed
        Patroni cannot be simulated.
    """
    if query is not None and cached_prediction(query) is None:
        with _simulating:
            if cached_prediction(query) is None:  # another thread may have asked the same
                [_answers()[query.key]] = simulated([(query, RUNS)])
    return cached_prediction(query) or Prediction("unknown")


def cached_prediction(query: SimQuery | None) -> Prediction | None:
    """Return the prediction for a query if it needs no simulation.

    Args:
        query: The cluster and the faults; None gives a prediction whose mechanism is ``unknown``.

    Returns:
        The prediction, or None if it is not cached.
    """
    if query is None:
        return Prediction("unknown")
    try:
        require_tested_patroni()
    except UnsupportedPatroniError as error:
        return Prediction("unknown", refusal=str(error))
    return _read(query, _answers().get(query.key))


def _read(query: SimQuery, answer: str | None) -> Prediction | None:
    if answer is None:
        return None
    prediction = decode(query.with_names(answer), Prediction)
    if query.nodes_patroni and not patroni_version().startswith(f"{query.nodes_patroni}."):
        prediction = replace(prediction, other_patroni=patroni_version())
    return replace(prediction, unmodelled=describe(query.unmodelled, prediction))


@cache
def _answers() -> dict[str, str]:
    """Return the cached predictions as JSON, by query key. The table counts only for the Patroni that made it."""
    table = read(TABLE, dict)
    return {key: json.dumps(answer) for key, answer in table.get(patroni_version(), {}).items()}


def simulated(jobs: Sequence[tuple[SimQuery, int]]) -> Generator[str]:
    """Simulate queries in a worker process.

    Args:
        jobs: Each query with its number of runs.

    Yields:
        Each prediction as JSON, in order and as soon as it is ready. If the worker fails, the mechanism is ``unknown``.
    """
    argv = python_argv("labhelpers.incidents.prediction.worker")
    pending = list(jobs)
    while pending:
        with tempfile.TemporaryFile("w+") as input_file, tempfile.TemporaryFile("w+") as errors:
            input_file.writelines(f"{runs} {query.text}\n" for query, runs in pending)
            input_file.seek(0)
            with subprocess.Popen(
                argv,
                stdin=input_file,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
                process_group=0,
                **as_child(for_python()),
            ) as process:
                try:
                    for answer in process.stdout or ():
                        del pending[0]
                        yield answer
                finally:
                    process.kill()
            if pending:  # the worker failed at this query, and another one gets the rest
                del pending[0]
                errors.seek(0)
                failure = errors.read().strip().rpartition("\n")[2] or f"exit {process.returncode}"
                yield json.dumps({"mechanism": "unknown", "failure": failure})
