"""Predicts the effect of a fault: the next leader, who can write, whether commits can be lost, and when.

Nothing here knows a rule of Patroni. Its own code decides, in :mod:`labhelpers.simulation`.

state        a lab's cluster as the simulation takes it
question     what the simulation is asked; clusters that differ only in their names ask the same
answers      the answer: from the table, from memory, or from a process of its own
runs         what that process does: it simulates
sketch       what the reading edition's simulator shows

>>> predict(healthy(("pg-1", "pg-2", "pg-3"), ("e1", "e2", "e3")).ask(Fault("freeze", ("pg-1",)))).leaders
('pg-2', 'pg-3')
"""

from __future__ import annotations

from labhelpers.incidents.prediction.cache import BackgroundPredictor, cached_prediction, predict
from labhelpers.incidents.prediction.from_lab import PredictionInput, healthy
from labhelpers.incidents.prediction.query import SimQuery
from labhelpers.simulation.patroni_settings import Settings, Timing
from labhelpers.simulation.prediction import Prediction
from labhelpers.simulation.trace import Mechanism

__all__ = [
    "BackgroundPredictor",
    "Mechanism",
    "Prediction",
    "PredictionInput",
    "Settings",
    "SimQuery",
    "Timing",
    "cached_prediction",
    "healthy",
    "predict",
]  # fmt: skip
