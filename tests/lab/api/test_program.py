"""Programs of a user through real failovers, judged by their own logs and by the rows."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

from labhelpers import Lab, LabError, experiment, incidents
from labhelpers.recording.collectors.workload_launcher import TIME_LIMITS
from tests.support.cluster_lab import cluster_lab, ensure_app, inside

TIMEOUTS = " ".join(f"{name}={value}" for name, value in TIME_LIMITS.items())
STORED = "select key from baskets"
PYTHON = """
import sys, time, uuid, psycopg
log = open(sys.argv[1], "w", buffering=1)
while True:
    try:
        with psycopg.connect(sys.argv[2], autocommit=True) as connection:
            while True:
                connection.execute("insert into baskets values (%s)", [key := uuid.uuid4()])
                print(time.monotonic(), key, file=log)
                print(key)
                time.sleep(0.05)
    except psycopg.Error:
        time.sleep(0.2)
"""
UNSTORED = "import time, uuid; [print(uuid.uuid4()) for _ in range(20)]; time.sleep(600)"
PERL = r"""
open(my $log, ">", $ARGV[0]);
while (1) {
    my $key = `psql -XAtq "$ARGV[1]" -c "insert into baskets values (gen_random_uuid()) returning key"`;
    die "the basket was not stored\n" if $?;
    syswrite($log, time . " $key");
    print $key;
    select(undef, undef, undef, 0.2);
}
"""
THREADS = """
import os, sys, threading, time, uuid, psycopg
log = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_APPEND)
def work(options):
    connection = None
    while True:
        key = uuid.uuid4()
        try:
            if connection is None or connection.closed:
                connection = psycopg.connect(options, autocommit=True)
            connection.execute("insert into baskets values (%s)", [key])
            os.write(log, f"{time.monotonic()} {key}\\n".encode())
            print(key)
            time.sleep(0.1)
        except psycopg.Error as error:
            print(f"basket {key} failed: {error}")
            time.sleep(0.5)
for options in sys.argv[2].split("|"):
    threading.Thread(target=work, args=[options]).start()
"""
NODE = """
const { spawn } = require("node:child_process"), { appendFileSync } = require("node:fs");
const [log, options] = process.argv.slice(1);
(function connect() {
  const psql = spawn("psql", ["-XAtq", "-v", "ON_ERROR_STOP=1", options], { stdio: ["pipe", "pipe", "inherit"] });
  let key;
  const order = () => psql.stdin.write(`insert into baskets values ('${(key = crypto.randomUUID())}') returning 1;\\n`);
  psql.stdout.on("data", () => {
    appendFileSync(log, `${Number(process.hrtime.bigint()) / 1e9} ${key}\\n`);
    console.log("order %s saved in", key, 1, "attempt");
    setTimeout(order, 100);
  });
  psql.stdin.on("error", console.error);
  psql.on("close", () => {
    console.log(`order ${key} failed`);
    setTimeout(connect, 500);
  });
  order();
})();
"""


@pytest.fixture
def lab() -> Iterator[Lab]:
    with cluster_lab() as lab:
        ensure_app(lab)
        incidents.heal(lab)
        lab.postgres.query(lab.patroni.wait_for_leader(), "create table if not exists baskets (key uuid primary key)")
        yield lab
        incidents.heal(lab)
        incidents.auto_undo.stop(lab)


def program(folder: Path, name: Any, command: list[str], options: str = "", **more: Any) -> experiment.Program:
    return experiment.Program([*command, folder / name, options], name=name, stored=STORED, **more)


def threads(folder: Path, name: str, *options: str) -> experiment.Program:
    """A service with a thread for each of the connection options, which logs its errors to standard output."""
    return program(folder, name, [sys.executable, "-u", "-c", THREADS], "|".join(options))


def node(folder: Path) -> experiment.Program:
    return program(folder, "node", ["node", "-e", NODE], TIMEOUTS, pattern=r"order (?P<key>\S+) saved in 1 attempt")


def own_account(lab: Lab, log: Path, printed: Sequence[str]) -> tuple[float, int]:
    """Return the longest pause in a program's log, and the number of its keys that the leader lacks."""
    times, keys = zip(
        *sorted((float(at), key) for at, key in map(str.split, log.read_text().splitlines())), strict=True
    )
    assert set(printed) <= set(keys) and len(set(keys) - set(printed)) <= 3, "each thread may be ended between the two"
    rows = inside(lab, lab.patroni.wait_for_leader(), f"sudo -u postgres psql -XAt app -c '{STORED}'").stdout.split()
    return max(later - earlier for earlier, later in pairwise(times)), len(set(keys) - set(rows))


def checked_results(lab: Lab, run: experiment.Session, folder: Path) -> pd.DataFrame:
    """Return the results by client, after comparing each program's with its own log."""
    results, commits = experiment.results(run).set_index("client"), run.commits()
    for log in folder.iterdir():
        row = results.loc[log.name]
        pause, lost = own_account(lab, log, commits.key[commits.client == log.name].tolist())
        print(f"{log.name}: {pause:.3f} s and {lost} lost; results: {row.outage_seconds} s and {row.lost_commits}")
        if row.lost_commits is pd.NA:
            assert f"{log.name} cannot be counted: its threads mixed their lines" in run.summary()
        else:
            assert row.lost_commits == lost
        if row.resumed:
            assert row.outage_seconds == pytest.approx(pause, abs=0.3)
    return results


def test_power_cut_hangs_one_program_and_ends_another_while_a_third_resumes(
    lab: Lab, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    programs = [
        program(tmp_path, "defaults", [sys.executable, "-c", PYTHON]),
        program(tmp_path, "timeouts", [sys.executable, "-c", PYTHON], TIMEOUTS),
        program(tmp_path, "perl", ["perl", "-e", PERL], TIMEOUTS),
    ]
    run = experiment.start(lab, "programs", others=programs)
    with incidents.incident(lab, "primary-power-cut"), run:
        cured = experiment.wait_for_writes(run, client="timeouts")
        hanging = experiment.wait_for_writes(run, timeout=1, client="defaults")
        assert cured and cured.failed_over and hanging and not hanging.is_over
        assert "Client defaults: writes had not resumed" in capsys.readouterr().out
    results = checked_results(lab, run, tmp_path)
    assert results.resumed.to_dict() == {"multi-host": True, "defaults": False, "timeouts": True, "perl": False}
    assert results.outage_seconds["defaults"] is pd.NA
    assert results.waited_seconds["defaults"] > results.outage_seconds["timeouts"]
    assert results.exit_status["perl"] > 0 and results.stderr["perl"].endswith("the basket was not stored\n")
    recalled = experiment.recall(lab, "programs")
    assert recalled and experiment.results(recalled).set_index("client").equals(results)


def test_services_that_log_their_errors_get_true_figures_and_hung_threads_show(lab: Lab, tmp_path: Path) -> None:
    programs = [
        threads(tmp_path, "threads", *[TIMEOUTS] * 3),
        threads(tmp_path, "hung", TIMEOUTS, "", ""),
        node(tmp_path),
    ]
    run = experiment.start(lab, "services", others=programs)
    with incidents.incident(lab, "primary-power-cut"), run:
        experiment.wait_for_writes(run, client=["threads", "hung", "node"])
    results = checked_results(lab, run, tmp_path).drop("multi-host")
    assert results.resumed.all() and (results.log_lines > 0).all() and results.stdout.str.contains("failed").all()
    assert results.recovered.to_dict() == {"threads": True, "hung": False, "node": True}
    for name, row in results.iterrows():
        times = [float(line.split()[0]) for line in (tmp_path / str(name)).read_text().splitlines()]
        assert row.rate_after == pytest.approx(sum(at > max(times) - 8 for at in times) / 8, rel=0.25)
    assert "Client hung did not recover" in run.summary()


def test_commits_that_an_isolated_leader_confirmed_to_a_program_are_lost(lab: Lab, tmp_path: Path) -> None:
    leader = lab.patroni.wait_for_leader()
    rest = ",".join(node for node in lab.topology.postgres + lab.topology.etcd if node != leader)
    shop = program(tmp_path, "shop", [sys.executable, "-c", PYTHON], TIMEOUTS)
    programs = [shop, threads(tmp_path, "threads", *[TIMEOUTS] * 3), node(tmp_path)]
    with experiment.start(lab, "isolated", others=programs) as run, incidents.incident(lab, "partition", leader, rest):
        experiment.wait_for_writes(run, client=["shop", "threads", "node"])
    results = checked_results(lab, run, tmp_path)
    assert results.resumed.all() and results.lost_commits["shop"] > 0 and results.lost_commits["node"] > 0


@pytest.mark.parametrize(
    ("argv", "stored", "message"),
    [
        (["./absent"], None, r"status 127.*No such file or directory: '\./absent'"),
        (["sh", "-c", "seq 20; exec sleep 600"], None, "ends with .*20.*nothing but UUIDs.*give a pattern"),
        ([sys.executable, "-c", UNSTORED], "select key frm baskets", "its query failed.*syntax error"),
        ([sys.executable, "-c", UNSTORED], STORED, "printed '.*', which its query does not return"),
    ],
)
def test_program_that_cannot_be_measured_is_refused_at_the_start(
    lab: Lab, argv: Any, stored: str | None, message: str
) -> None:
    with pytest.raises(LabError, match=message):
        experiment.start(lab, "refused", others=[experiment.Program(argv, stored=stored)])
