"""Returns the prediction for a query: from the precomputed table, from memory, or by simulating it.

**Invariant.** Simulations run in a process of their own, so that no kernel, client or sampler waits for the global
interpreter lock behind them, and so that each uses the Patroni that the nodes run.

``table.json`` has the queries that the course needs most. ``python -m labhelpers.incidents.precompute``
writes it.
"""

from __future__ import annotations

import json
import subprocess
import threading
from dataclasses import replace
from functools import cache
from pathlib import Path

from labhelpers.common.activity import activity
from labhelpers.common.environment import as_child, for_python, python_argv
from labhelpers.common.errors import HostError, LabError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.state_files import decode, read
from labhelpers.incidents.prediction.query import SimQuery
from labhelpers.incidents.prediction.unmodelled import describe
from labhelpers.simulation.model import RUNS
from labhelpers.simulation.patroni_versions import PATRONI_VARIABLE, code_directory
from labhelpers.simulation.prediction import Prediction
from labhelpers.simulation.trace import LogLine

TABLE = Path(__file__).with_name("table.json")
_WORKER = "labhelpers.incidents.prediction.worker"

_simulating = threading.Lock()


@activity(LazyText("Simulating the incident"))
def predict(query: SimQuery | None) -> Prediction:
    """Return the prediction for a query. One that is not cached takes a second or two.

    Args:
        query: The cluster and the faults; None if they cannot be simulated.

    Returns:
        The prediction. Its mechanism is ``unknown`` without a query, if the simulation fails, or if the nodes'
        Patroni cannot be downloaded.
    """
    if query is not None and cached_prediction(query) is None:
        with _simulating:
            if cached_prediction(query) is None:  # another thread may have asked the same
                try:
                    _answers(query.release)[query.key] = simulated(query, RUNS)
                except HostError as error:
                    return Prediction("unknown", refusal=str(error))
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
    answer = _answers(query.release).get(query.key)
    if answer is None:
        return None
    prediction = decode(query.with_names(answer), Prediction)
    if query.nodes_patroni not in ("", query.release, query.release.rpartition(".")[0]):
        prediction = replace(prediction, other_patroni=query.release)
    leaders = {
        name for outcome in (prediction, *prediction.otherwise) for name in (outcome.old_leader, *outcome.leaders)
    }
    cut_off_sites = tuple(sorted({site for site, member in query.out_of_reach if member in leaders}))
    return replace(prediction, unmodelled=describe(query.unmodelled, prediction), cut_off_sites=cut_off_sites)


@cache
def _answers(release: str) -> dict[str, str]:
    """Return the cached predictions of a release of Patroni as JSON, by query key."""
    return {key: json.dumps(answer) for key, answer in read(TABLE, dict).get(release, {}).items()}


def simulated(query: SimQuery, runs: int) -> str:
    """Simulate a query, and return its prediction as JSON. If the worker fails, the mechanism is ``unknown``.

    Raises:
        HostError: The query's Patroni cannot be downloaded.
    """
    answer, failure = _ask_worker(query, "prediction", runs)
    return json.dumps({"mechanism": "unknown", "failure": failure}) if failure else answer


def simulated_decisions(query: SimQuery, seed: int) -> list[LogLine]:
    """Return the log lines with Patroni's decisions in one run of a query, with the real node names.

    Raises:
        LabError: The query's Patroni cannot be downloaded, or the simulation has failed.
    """
    answer, failure = _ask_worker(query, "decisions", seed)
    if failure:
        raise LabError(tr("The simulation itself failed. Please report it: {failure}", failure=failure))
    return decode(query.with_names(answer), list[LogLine])


def _ask_worker(query: SimQuery, request: str, number: int) -> tuple[str, str]:
    """Return the worker's output, and the last line of its errors if it has failed."""
    code_directory(query.release)  # here, because the worker does not inherit pip's settings
    result = subprocess.run(
        python_argv(_WORKER, request, str(number)),
        input=query.text,
        capture_output=True,
        text=True,
        check=False,
        process_group=0,
        **as_child(for_python() | {PATRONI_VARIABLE: query.release}),
    )
    failure = result.stderr.strip().rpartition("\n")[2] or f"exit {result.returncode}"
    return result.stdout, failure if result.returncode else ""
