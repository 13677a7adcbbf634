"""``workshop trial`` finds a real loss, and takes no command or address from the files."""

from __future__ import annotations

from pathlib import Path

import pytest

from labhelpers.common.paths import LabPaths
from tests.support import trials
from tests.support.cluster_lab import command

RUN_IT = "touch /var/tmp/has-run"
POSTGRESQL = {
    "callbacks": {"on_start": RUN_IT, "on_role_change": RUN_IT},
    "parameters": {"archive_mode": "on", "archive_command": RUN_IT, "shared_preload_libraries": "has-run"},
}
FOREIGN = {
    "etcd3": {"hosts": "192.0.2.1:2379,192.0.2.2:2379,192.0.2.3:2379", "password": "has-run"},
    "restapi": {"connect_address": "192.0.2.11:8008"},
    "postgresql": POSTGRESQL | {"connect_address": "192.0.2.11:5432"},
}


def test_trial_fails_on_a_real_loss_and_takes_no_command_or_address(tmp_path: Path) -> None:
    file = trials.member_file(tmp_path, "db1", FOREIGN, postgresql=POSTGRESQL, pause=True, primary_start_timeout=271)
    options = ["--members", "2", "--dcs-nodes", "db1,db2,witness", "--scenario", "primary-isolated", "--max-lost", "0"]
    status, document = trials.trial(tmp_path, file, *trials.with_program(tmp_path), *options, "--html", "trial.html")
    [run], [logged] = document["runs"], trials.logged_outages(tmp_path)
    assert (status, run["writers"]) == (3, "replica")
    assert all(client["lost_commits"] > 0 for client in run["clients"].values())
    assert run["clients"]["program"]["outage_seconds"] == pytest.approx(logged, abs=0.2)

    # What no file of the nodes holds, none can have run or contacted. The setting that must be found is the control.
    paths, page = LabPaths(trials.lab_name()), tmp_path / "trial.html"
    disks = str(paths.snapshots / "disks" / (paths.root / "current").resolve().name)
    patterns = ["-e", "has-run", "-e", "192.0.2.1", "-e", "primary_start_timeout: 271"]
    found = command("grep", "-rhaoF", *patterns, disks, str(page), timeout=120)
    assert set(found.stdout.splitlines()) == {"primary_start_timeout: 271"}
    assert not command("find", disks, "-name", "has-run").stdout
    assert Path(run["recording"]).exists() and "<svg" in page.read_text()
