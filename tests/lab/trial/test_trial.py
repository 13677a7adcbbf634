"""``workshop trial`` as a gate: what it passes and what it fails."""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

import pytest

from labhelpers.common.paths import LabPaths
from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.catalogue import clone_root
from tests.support import trials
from tests.support.trials import member_file, trial, with_program

SITES = ("--dcs-nodes", "e1,e2,e3", "--site", "A=db1,db2,e1", "--site", "B=db3,e2", "--site", "C=e3")


def test_production_file_passes_the_default_scenarios(tmp_path: Path) -> None:
    file = clone_root() / "notebooks/production/patroni.yml"
    status, document = trial(tmp_path, str(file), "--restart", "always", "--max-outage", "60", "--max-lost", "0")
    assert status == 0
    assert {run["scenario"]: run["writers"] for run in document["runs"]} == {
        **dict.fromkeys(("primary-frozen", "primary-power-cut", "primary-isolated", "switchover"), "replica"),
        "etcd-node-lost": "same-leader",
    }


def test_design_that_does_not_fail_over_misses_the_limit(tmp_path: Path) -> None:
    files = [member_file(tmp_path, name, synchronous_mode=True) for name in ("db1", "db2", "db3")]
    options = ["--round-trip-ms", "8", "--program-site", "B", "--scenario", "site-A-lost", "--runs", "2"]
    status, document = trial(tmp_path, *files, *SITES, *with_program(tmp_path), *options, "--max-outage", "45")
    assert status == 3
    assert [(run["standbys"], run["writers"], run["verdict"]) for run in document["runs"]] == [
        (["db2"], "nobody", "missed"),
        (["db3"], "replica", "passed"),
    ]


def test_built_in_client_is_judged_where_the_program_dies(tmp_path: Path) -> None:
    files = [
        member_file(tmp_path, name, {"site": site}, synchronous_mode=True, synchronous_cross_site="remote_only")
        for name, site in (("db1", "A"), ("db2", "A"), ("db3", "B"))
    ]
    options = ["--program-site", "A", "--scenario", "site-A-lost", "--max-outage", "60", "--max-lost", "0"]
    status, document = trial(tmp_path, *files, *SITES, *with_program(tmp_path), *options)
    [run] = document["runs"]
    assert (status, document["patroni"], run["standbys"], run["writers"]) == (0, "5.0.0", ["db3"], "replica")
    assert run["clients"]["program"] == {"state": "died", "outage_seconds": "unknown", "lost_commits": 0}


def test_program_that_hangs_misses_the_limit(tmp_path: Path) -> None:
    options = ["--scenario", "primary-power-cut", "--max-outage", "30"]
    status, document = trial(tmp_path, member_file(tmp_path), *with_program(tmp_path, conninfo=""), *options)
    [run] = document["runs"]
    assert (status, run["writers"], run["clients"]["built-in"]["state"]) == (3, "replica", "writes")
    assert run["clients"]["program"]["outage_seconds"] == 1e9


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_interruption_stops_the_lab(tmp_path: Path, number: signal.Signals) -> None:
    arguments = [member_file(tmp_path), "--scenario", "primary-frozen"]
    process = trials.start(tmp_path, *arguments, stderr=subprocess.DEVNULL, start_new_session=True)
    journal = LabPaths(trials.lab_name()).journal
    wait_until(lambda: any(journal.glob("primary-frozen-*.json")), goal="the fault", timeout=600)
    os.killpg(process.pid, number)  # as a terminal does
    assert trials.finish(process)[0] == 130
