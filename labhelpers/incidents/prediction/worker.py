"""The worker process that runs the simulator to answer prediction requests.

``python -m labhelpers.incidents.prediction.worker prediction RUNS`` reads a query's text, and writes its prediction as
JSON; ``decisions SEED`` writes the log lines of one run. Importing this module imports Patroni, which takes half a
second.
"""

from __future__ import annotations

import json
import sys
from dataclasses import asdict

from labhelpers.incidents.prediction.query import parts_of
from labhelpers.simulation import ImpossibleStateError, NotSimulatedError, simulate
from labhelpers.simulation.outcomes import prediction_from
from labhelpers.simulation.prediction import Prediction


def answer(text: str, runs: int) -> Prediction:
    """Simulate a query.

    Returns:
        The prediction. Its mechanism is ``unknown`` if the query cannot be simulated.

    Raises:
        SimulationError: The simulation has a bug.
    """
    try:
        return prediction_from([simulate(*parts_of(text), seed) for seed in range(runs)])
    except (ImpossibleStateError, NotSimulatedError):
        return Prediction("unknown")


if __name__ == "__main__":
    request, number, query = sys.argv[1], int(sys.argv[2]), sys.stdin.read()
    result = answer(query, number) if request == "prediction" else simulate(*parts_of(query), number).decisions
    print(json.dumps(result, default=asdict))
