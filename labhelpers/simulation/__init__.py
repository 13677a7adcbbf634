"""Patroni's own code on virtual time: what will this cluster do when … happens?

The real daemons run, with their main loop, their etcd client, elections and promotions. Only what is outside Patroni is
simulated: clock, threads, network, files, processes, and a small PostgreSQL. A run takes less than 0.1 s of processor
time, and the same seed gives the same result.

>>> from labhelpers.simulation import Fault, InitialState, SimulatedCluster, predict, simulate
>>> cluster = SimulatedCluster({"pg-1": {}, "pg-2": {}, "pg-3": {"tags": {"nofailover": True}}}, settings={"ttl": 20})
>>> told = predict(cluster, [Fault("freeze", ("pg-1",))], InitialState("pg-1"))
>>> told.kind, told.interval, told.leaders, told.loses
('another', (22, 24), {'pg-2': 1.0}, 1.0)
>>> told.typical.reason
Line(at=21.9, member='pg-2', text='promoted self to leader by acquiring session lock', source='ha.py:1718')

Faults that are already there have a time before now: ``Fault("freeze", ("pg-3",), at=-12)``. One that is undone has an
end: ``Fault("power-cut", ("pg-1",), until=60)``. :func:`simulate` tells a single run.

It may run in any process, which stays as it is (:mod:`.engine.patroni_loader`), and needs neither Linux nor a lab.
Nothing of Patroni is imported before the first run.

model            a cluster, its state, and what happens to it, as data
selection        what is taken from a person's configuration
run              one run
story            what happened in it: outcome, states, Patroni's log
forecasts        many runs: how often, when, who

world            the cluster and its clients
faults           what faults do to it, and how they are undone
member           a node with the real Patroni
postgres         PostgreSQL as Patroni sees it
etcd             etcd as Patroni's client sees it
network          who reaches whom, and how a request fails otherwise
kernel           virtual time, threads, processes that can be frozen or killed

copy_of_patroni  imports Patroni a second time, for simulations only
outside          what that copy gets instead of Python's modules for time, threads, files, …
stand_ins        every part of Patroni that is replaced
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labhelpers.simulation.engine.patroni_loader import make_importable
from labhelpers.simulation.model import (
    CLIENT,
    Fault,
    ImpossibleStateError,
    InitialState,
    NotSimulatedError,
    SimulatedCluster,
)

if TYPE_CHECKING:
    from labhelpers.simulation.run import simulate
    from labhelpers.simulation.summary import SimulationSummary, predict
    from labhelpers.simulation.trace import Outcome, Trace

__all__ = [
    "CLIENT",
    "Fault",
    "ImpossibleStateError",
    "InitialState",
    "NotSimulatedError",
    "Outcome",
    "SimulatedCluster",
    "SimulationSummary",
    "Trace",
    "predict",
    "simulate",
]  # fmt: skip

make_importable()


def __getattr__(name: str) -> Any:
    """Import what runs Patroni at its first use."""
    from importlib import import_module

    for module, names in (
        ("run", {"simulate"}),
        ("summary", {"SimulationSummary", "predict"}),
        ("trace", {"Outcome", "Trace"}),
    ):
        if name in names:
            return getattr(import_module(f"{__name__}.{module}"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
