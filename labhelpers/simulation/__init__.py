"""Runs Patroni's own code on virtual time, to predict what a cluster does after a fault.

The real daemons run, with their HA loop, etcd client, leader race and promotion. Only what is outside Patroni is
simulated: clock, threads, network, files, processes, etcd and a small PostgreSQL. A typical run takes less than 0.1 s
of processor time, needs neither Linux nor a lab, and gives the same result for the same seed.

>>> from labhelpers.simulation import Fault, InitialState, SimulatedCluster, predict
>>> cluster = SimulatedCluster({"pg-1": {}, "pg-2": {}, "pg-3": {"tags": {"nofailover": True}}}, settings={"ttl": 20})
>>> summary = predict(cluster, [Fault("freeze", ("pg-1",))], InitialState("pg-1"))
>>> summary.kind, summary.leaders
('another', {'pg-2': 1.0})
>>> summary.interval  # seconds from the fault to the new leader's first commit
(21, 24)
>>> summary.typical.reason.text
'promoted self to leader by acquiring session lock'

A fault that is already present has a negative time: ``Fault("freeze", ("pg-3",), at=-12)``. A fault that is undone has
an end: ``Fault("power-cut", ("pg-1",), until=60)``. :func:`simulate` returns the trace of a single run.

The names in ``__all__`` are the public API: the two functions, their arguments, their results and their errors.
Patroni is imported at the first use of either function, as a separate copy (see ``engine.patroni_loader``).
It is version 4.0.7, unless the variable ``WORKSHOP_PATRONI`` then names another, such as ``5.0`` or ``4.1.3``. A
version that is not installed is downloaded once; one that is not tested raises :class:`UnsupportedPatroniError`.
To read the code, start with ``model`` (the input), then ``run`` and ``trace`` (the result).
"""

from __future__ import annotations

__lazy_modules__ = ["labhelpers.simulation.outcomes", "labhelpers.simulation.trace"]  # --help needs only the model

from importlib import import_module
from typing import TYPE_CHECKING, Any

from labhelpers.simulation.engine.patroni_loader import make_importable
from labhelpers.simulation.model import (
    CLIENT,
    DcsSettings,
    Durations,
    Fault,
    HealthCheck,
    ImpossibleStateError,
    InitialState,
    NotSimulatedError,
    SimulatedCluster,
)
from labhelpers.simulation.outcomes import SimulationSummary
from labhelpers.simulation.patroni_versions import UnsupportedPatroniError
from labhelpers.simulation.trace import Outcome, Trace

if TYPE_CHECKING:
    from labhelpers.simulation.run import predict, simulate

__all__ = [
    "CLIENT",
    "DcsSettings",
    "Durations",
    "Fault",
    "HealthCheck",
    "ImpossibleStateError",
    "InitialState",
    "NotSimulatedError",
    "Outcome",
    "SimulatedCluster",
    "SimulationSummary",
    "Trace",
    "UnsupportedPatroniError",
    "predict",
    "simulate",
]

make_importable()


def __getattr__(name: str) -> Any:
    """Import the functions that run Patroni at their first use."""
    if name in ("predict", "simulate"):
        return getattr(import_module(f"{__name__}.run"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return __all__
