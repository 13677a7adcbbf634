"""Clients in sites on a real cluster, judged by their own logs, the rows, and the kernel's list of processes.

``tests/standalone/processes/test_site_program.py`` checks an ordinary user's account, environment and DNS.
"""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

import pytest

from labhelpers import Lab, LabError, experiment, incidents, sites
from labhelpers.common.errors import UsageError
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.client_namespace import ClientNetwork
from tests.support.cluster_lab import cluster_lab, command, ensure_app, inside

ROUND_TRIP_MS = 20
STORED = "select key from baskets"
SHOP = """
import sys, time, uuid, psycopg
log = open(sys.argv[1], "w", buffering=1)
while True:
    try:
        with psycopg.connect("connect_timeout=2 tcp_user_timeout=3000", prepare_threshold=None) as connection:
            while True:
                key, began = uuid.uuid4(), time.monotonic()
                for statement in ["select %s"] * 7 + ["insert into baskets values (%s)"]:  # with begin and commit
                    connection.execute(statement, [key])
                connection.commit()
                print(time.monotonic(), 1000 * (time.monotonic() - began), key, file=log)
                print(key)
                time.sleep(0.05)
    except psycopg.Error:
        time.sleep(0.2)
"""
KERNEL = """
import sys, time
from labhelpers import experiment, open_lab
argv = ["sh", "-c", 'setsid sleep 600 & exec "$@"', "sh", sys.executable, "-c", *sys.argv[2:]]
experiment.start(open_lab(sys.argv[1]), "killed", others=[experiment.Program(argv, site="A")], site="A")
print("started", flush=True)
time.sleep(600)
"""


@pytest.fixture
def lab() -> Iterator[Lab]:
    """The leader and a replica in A, the other replica in B, and a witness."""
    with cluster_lab() as lab:
        ensure_app(lab)
        leader = lab.patroni.wait_for_leader()
        near, far = lab.topology.replicas(leader)
        lab.postgres.query(leader, "create table if not exists baskets (key uuid primary key)")
        sites.define(lab, {"A": [leader, near, "e1"], "B": [far, "e2"], "C": "e3"}, round_trip_ms=ROUND_TRIP_MS)
        yield lab
        incidents.heal(lab)
        sites.clear(lab)
        incidents.auto_undo.stop(lab)


def shops(folder: Path) -> list[experiment.Program]:
    argv = [sys.executable, "-c", SHOP]
    return [experiment.Program([*argv, folder / site], name=f"shop-{site}", site=site, stored=STORED) for site in "AB"]


def column(log: Path, number: int) -> list[float]:
    return [float(line.split()[number]) for line in log.read_text().splitlines()]


def processes_in(lab: Lab, site: str) -> list[str]:
    return command("ip", "netns", "pids", ClientNetwork(lab.topology, site).namespace).stdout.split()


def test_transaction_of_ten_statements_costs_ten_round_trips(lab: Lab, tmp_path: Path) -> None:
    with experiment.start(lab, "costs", others=shops(tmp_path)) as run:
        near, far = (min(column(tmp_path / site, 1)) for site in "AB")  # a busy machine slows most of them
    print(f"a transaction takes {near:.1f} ms from A, and {far:.1f} ms from B")
    assert far - near == pytest.approx(10 * ROUND_TRIP_MS, rel=0.25)
    results = experiment.results(experiment.load(run.path))
    assert results.site.fillna("").tolist() == ["", "A", "B"] and set(results.round_trip_ms) == {ROUND_TRIP_MS}
    assert processes_in(lab, "A") == processes_in(lab, "B") == []


def test_clients_die_with_their_site_and_the_others_fail_over(lab: Lab, tmp_path: Path) -> None:
    with experiment.start(lab, "fire", others=shops(tmp_path), site="B") as run:
        assert processes_in(lab, "A")
        with incidents.incident(lab, "site-power-cut", "A"):
            cut_at = time.monotonic()
            outage = experiment.wait_for_writes(run, timeout=1, client="shop-A")
            assert outage is not None and outage.died_with_site == "A"
            experiment.wait_for_writes(run)
            experiment.wait_for_writes(run, client="shop-B")
        assert processes_in(lab, "A") == [] and column(tmp_path / "A", 0)[-1] < cut_at
    print(run.summary())
    results = experiment.results(run).set_index("client")
    assert set(results.incident) == {"site-power-cut"} and results.site.tolist() == ["B", "A", "B"]
    assert results.resumed[["multi-host", "shop-B"]].all() and results.outage_seconds.isna()["shop-A"]
    times = column(tmp_path / "B", 0)
    pause = max(later - earlier for earlier, later in pairwise(times))
    assert results.outage_seconds["shop-B"] == pytest.approx(pause, abs=0.3)
    rows = inside(lab, lab.patroni.wait_for_leader(), f"sudo -u postgres psql -XAt app -c '{STORED}'").stdout.split()
    keys = run.commits().query("client == 'shop-A'").key
    assert results.lost_commits["shop-A"] == len(set(keys) - set(rows))
    assert "Site A lost its power." in run.summary() and "Client shop-A: died with site A." in run.summary()


def test_partition_and_flapping_cut_off_only_the_other_sites_clients(lab: Lab, tmp_path: Path) -> None:
    with experiment.start(lab, "cuts", others=shops(tmp_path), site="B") as run:
        with incidents.incident(lab, "link-flaps", "A", "B", down_seconds=3, up_seconds=8, times=2):
            experiment.wait_for_writes(run)
        with incidents.incident(lab, "partition", "A", "B"):
            since = time.monotonic() + 1
            wait_until(lambda: column(tmp_path / "A", 0)[-1] > since + 3, goal="commits from A", timeout=30)
            assert column(tmp_path / "B", 0)[-1] < since
        experiment.wait_for_writes(run)
    print(run.summary())
    results = experiment.results(run).query("client == 'multi-host'")
    assert results.incident.tolist() == ["link-flaps", "partition"]
    assert results.outages.iloc[0] >= 2 and results.downtime_seconds.iloc[0] >= 6 and results.outage_seconds.iloc[1] > 4


def test_site_that_is_unknown_or_has_no_power_is_refused(lab: Lab) -> None:
    with pytest.raises(UsageError, match=r"There is no site 'D'\. The sites are: A, B, C"):
        experiment.start(lab, "nowhere", site="D")
    with incidents.incident(lab, "site-power-cut", "C"), pytest.raises(LabError, match="Site C has no power"):
        experiment.start(lab, "dark", others=[experiment.Program(["true"], site="C")])


def test_nothing_is_left_in_a_site_after_the_kernel_is_killed(lab: Lab, tmp_path: Path) -> None:
    argv = [sys.executable, "-c", KERNEL, lab.name, SHOP, str(tmp_path / "log")]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as kernel:
        try:
            assert kernel.stdout is not None and "started\n" in kernel.stdout
            assert len(processes_in(lab, "A")) == 4, "the built-in client, the relay, the program and its daemon"
        finally:
            kernel.kill()
    wait_until(lambda: not processes_in(lab, "A"), goal="an empty site", timeout=15)
