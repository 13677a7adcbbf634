"""Predicts the effect of a fault: the next leader, who can write, whether commits can be lost, and when.

Patroni's own code decides the outcome, in ``labhelpers.simulation``. Describe the cluster as a ``PredictionInput``,
make a query for a fault, and pass the query to ``predict``.

>>> from labhelpers.simulation import Fault
>>> predict(healthy(("pg-1", "pg-2", "pg-3"), ("e1", "e2", "e3")).ask(Fault("freeze", ("pg-1",)))).leaders
('pg-2', 'pg-3')
"""

from __future__ import annotations

from labhelpers.common.patroni.settings import Settings, Timing
from labhelpers.incidents.prediction.predictor import cached_prediction, predict
from labhelpers.incidents.prediction.query import SimQuery
from labhelpers.incidents.prediction.query_builder import PredictionInput, healthy
from labhelpers.simulation.prediction import Prediction
from labhelpers.simulation.trace import Mechanism

__all__ = [
    "Mechanism",
    "Prediction",
    "PredictionInput",
    "Settings",
    "SimQuery",
    "Timing",
    "cached_prediction",
    "healthy",
    "predict",
]
