"""Detect a version of Patroni that no longer matches one of the simulator's stubs, and name the stub."""

from __future__ import annotations

import subprocess
import sys
from importlib import import_module

import pytest
from patroni.version import __version__

import labhelpers.simulation  # noqa: F401 (lets the next imports find Patroni's copy)
from labhelpers.simulation import Fault, InitialState, SimulatedCluster, simulate
from labhelpers.simulation.engine import patroni_stubs
from labhelpers.simulation.engine.world import SimulationError
from labhelpers.simulation.patroni_versions import MAIN_RELEASES

LATER_PARTS = {
    "pg_replication_slots_query", "replace_pg_hosts", "report_shutdown_timeout", "wait", "write_restore_command",
    "handle_manage_sync_slots_toggle", "update_synchronized_standby_slots",
}  # fmt: skip
"""The methods that the newest tested Patroni has, and the oldest lacks."""
MAY_BE_MISSING = set() if __version__ == MAIN_RELEASES[-1] else LATER_PARTS


def of_patroni(module: str, name: str) -> type:
    """The class in Patroni itself, not in the simulation's copy."""
    patroni_class: type = getattr(import_module(f"patroni.{module}"), name)
    return patroni_class


DERIVED = [
    patroni_stubs._Postmaster,
    patroni_stubs._Api,
    patroni_stubs.ApiRequest,
    patroni_stubs._Watchdog,
    patroni_stubs._NoWatchdog,
]


@pytest.mark.parametrize("stub", DERIVED, ids=lambda each: each.__name__)
def test_methods_overridden_by_stubs_exist_in_patroni(stub: type) -> None:
    base = stub.__mro__[1]
    real = of_patroni(base.__module__.partition(".")[2], base.__name__)
    methods = {name for name, value in vars(stub).items() if callable(value) and name != "__init__"}
    assert {name for name in methods if not hasattr(real, name)} <= MAY_BE_MISSING


@pytest.mark.parametrize(
    ("stub", "place"),
    [
        (patroni_stubs._Settings, "postgresql.config.ConfigHandler"),
        (patroni_stubs._Slots, "postgresql.slots.SlotsHandler"),
        (patroni_stubs._Logger, "log.PatroniLogger"),
    ],
)
def test_methods_ignored_by_stubs_exist_in_patroni(stub: type[patroni_stubs._Quiet], place: str) -> None:
    module, _, name = place.rpartition(".")
    real = of_patroni(module, name)
    assert {part for part in stub.parts if not hasattr(real, part)} <= MAY_BE_MISSING


def test_missing_patroni_attribute_is_reported() -> None:
    script = (
        "import labhelpers.simulation, simulated_patroni.request as module\n"
        "del module.PatroniRequest\n"
        "import labhelpers.simulation.engine.node"
    )
    process = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=False)
    assert process.stderr.strip().endswith("StubBrokenError: this Patroni has no request.PatroniRequest")


def test_exception_caught_by_patroni_fails_the_simulation(monkeypatch: pytest.MonkeyPatch) -> None:
    """Patroni logs the error and continues with the next HA loop cycle."""
    monkeypatch.delattr(patroni_stubs._Settings, "check_recovery_conf")
    with pytest.raises(SimulationError, match="_Settings has no check_recovery_conf"):
        simulate(
            SimulatedCluster({"pg-1": {}, "pg-2": {}}, ("e1",)), [Fault("freeze", ("pg-1",))], InitialState("pg-1")
        )


def test_unknown_query_to_simulated_postgresql_raises(monkeypatch: pytest.MonkeyPatch) -> None:
    from simulated_patroni.postgresql import Postgresql

    monkeypatch.setattr(Postgresql, "resume_wal_replay", lambda self: self._query("SELECT something_new()"))
    with pytest.raises(SimulationError, match="does not know: SELECT something_new"):
        simulate(
            SimulatedCluster({"pg-1": {}, "pg-2": {}}, ("e1",)),
            [Fault("pause-replay", ("pg-2",))],
            InitialState("pg-1"),
        )
