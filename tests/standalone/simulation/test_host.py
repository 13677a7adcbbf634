"""A simulation has no side effects on its process or its machine."""

from __future__ import annotations

import logging
import os
import random
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import msgspec
import pytest

from labhelpers.simulation import Fault, InitialState, SimulatedCluster, SimulationSummary, predict, simulate

CLUSTER = SimulatedCluster({"pg-1": {}, "pg-2": {}}, ("e1",), {"ttl": 20})
FROZEN = [Fault("freeze", ("pg-1",))]


def printed_by(script: str) -> str:
    """Return the output of a new Python process."""
    return subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout


def test_nothing_of_patroni_is_imported_before_the_first_run() -> None:
    script = (
        "import sys, labhelpers, labhelpers.simulation\n"
        "print([name for name in sys.modules if name.split('.')[0] in ('patroni', 'simulated_patroni', 'fabric')])"
    )
    assert printed_by(script) == "[]\n"


def test_simulator_needs_no_platform_specific_module() -> None:
    """It must also run on Windows, and without the libraries of a lab."""
    script = (
        "import sys\n"
        "sys.modules |= dict.fromkeys(['fcntl', 'termios', 'resource', 'pwd', 'grp', '_multiprocessing', 'psutil',\n"
        "                              'psycopg', 'psycopg2', 'lxc', 'fabric'])\n"
        "from labhelpers.simulation import *\n"
        "told = simulate(SimulatedCluster({'a': {}, 'b': {}}, ('e',)), [Fault('freeze', ('a',))], InitialState('a'))\n"
        "print(told.outcome.kind)"
    )
    assert printed_by(script) == "another\n"


def test_simulation_does_not_modify_patroni() -> None:
    """Its settings are read in the same process, and urllib3 is everybody's."""
    import patroni.config
    from patroni import global_config
    from patroni.config import Config
    from urllib3.util import connection

    def state() -> list[object]:
        names = [Config.__init__, patroni.config.ConfigHandler, type(global_config), connection.create_connection]
        os.umask(umask := os.umask(0))
        return [*names, umask, random.getstate(), dict(os.environ), logging.getLogger("patroni").handlers]

    before = state()
    simulate(CLUSTER, FROZEN, InitialState("pg-1"))
    assert state() == before


def test_simulation_runs_no_script_and_creates_no_file_named_in_the_configuration(tmp_path: Path) -> None:
    script = tmp_path / "script"
    script.write_text(f"#!/bin/sh\ntouch {tmp_path}/ran\n")
    script.chmod(0o755)
    own = {
        "watchdog": {"mode": "automatic", "device": str(tmp_path / "watchdog")},
        "postgresql": {
            "data_dir": str(tmp_path),
            "callbacks": dict.fromkeys(("on_start", "on_role_change"), str(script)),
            "pre_promote": str(script),
            "before_stop": str(script),
            "pgpass": str(tmp_path / "pgpass"),
        },
    }
    settings = {"postgresql": {"pre_promote": str(script), "callbacks": {"on_role_change": str(script)}}}
    simulate(SimulatedCluster({"pg-1": own, "pg-2": own}, ("e1",), settings), FROZEN, InitialState("pg-1"))
    assert list(tmp_path.iterdir()) == [script]


def test_simulation_ignores_environment_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    trace = simulate(CLUSTER, FROZEN, InitialState("pg-1"))
    monkeypatch.setenv("PATRONI_NAME", "somebody-else")
    monkeypatch.setenv("PATRONI_ETCD3_HOSTS", "'10.0.0.1:2379'")
    assert simulate(CLUSTER, FROZEN, InitialState("pg-1")) == trace


def test_two_threads_may_simulate_at_the_same_time() -> None:
    alone = [simulate(CLUSTER, FROZEN, InitialState("pg-1"), seed) for seed in range(4)]
    with ThreadPoolExecutor(4) as pool:
        together = pool.map(lambda seed: simulate(CLUSTER, FROZEN, InitialState("pg-1"), seed), range(4))
    assert list(together) == alone


def test_trace_contains_only_plain_data() -> None:
    """It goes through JSON to another process or page, and comes back the same."""
    prediction = predict(CLUSTER, FROZEN, InitialState("pg-1"), runs=2)
    assert msgspec.json.decode(msgspec.json.encode(prediction), type=SimulationSummary) == prediction


def test_the_same_seed_gives_the_same_trace_whatever_the_hash_seed() -> None:
    script = (
        "from labhelpers.simulation import *\n"
        "cluster = SimulatedCluster({'pg-1': {}, 'pg-2': {}, 'pg-3': {}}, settings={'synchronous_mode': 'quorum'})\n"
        "print(simulate(cluster, [Fault('freeze', ('pg-1',))], InitialState('pg-1'), 3))"
    )
    outputs = {
        subprocess.run(
            [sys.executable, "-c", script], capture_output=True, check=True, env={**os.environ, "PYTHONHASHSEED": seed}
        ).stdout
        for seed in ("1", "2")
    }
    assert len(outputs) == 1
