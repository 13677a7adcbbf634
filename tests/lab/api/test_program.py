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


@pytest.fixture
def lab() -> Iterator[Lab]:
    with cluster_lab() as lab:
        ensure_app(lab)
        incidents.heal(lab)
        lab.postgres.query(lab.patroni.wait_for_leader(), "create table if not exists baskets (key uuid primary key)")
        yield lab
        incidents.heal(lab)
        incidents.auto_undo.stop(lab)


def program(folder: Path, name: Any, command: list[str], options: str = "") -> experiment.Program:
    return experiment.Program([*command, folder / name, options], name=name, stored=STORED)


def own_account(lab: Lab, log: Path, printed: Sequence[str]) -> tuple[float, int]:
    """Return the longest pause in a program's log, and the number of its keys that the leader lacks."""
    times, keys = zip(*map(str.split, log.read_text().splitlines()), strict=True)
    assert list(keys[: len(printed)]) == printed and len(keys) <= len(printed) + 1, "it may be ended between the two"
    rows = inside(lab, lab.patroni.wait_for_leader(), f"sudo -u postgres psql -XAt app -c '{STORED}'").stdout.split()
    return max(float(later) - float(earlier) for earlier, later in pairwise(times)), len(set(keys) - set(rows))


def checked_results(lab: Lab, run: experiment.Session, folder: Path) -> pd.DataFrame:
    """Return the results by client, after comparing each program's with its own log."""
    results, commits = experiment.results(run).set_index("client"), run.commits()
    for log in folder.iterdir():
        row = results.loc[log.name]
        pause, lost = own_account(lab, log, commits.key[commits.client == log.name].tolist())
        print(f"{log.name}: {pause:.3f} s and {lost} lost; results: {row.outage_seconds} s and {row.lost_commits}")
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


def test_commits_that_an_isolated_leader_confirmed_to_a_program_are_lost(lab: Lab, tmp_path: Path) -> None:
    leader = lab.patroni.wait_for_leader()
    rest = ",".join(node for node in lab.topology.postgres + lab.topology.etcd if node != leader)
    shop = program(tmp_path, "shop", [sys.executable, "-c", PYTHON], TIMEOUTS)
    with experiment.start(lab, "isolated", others=[shop]) as run, incidents.incident(lab, "partition", leader, rest):
        experiment.wait_for_writes(run, client="shop")
    row = checked_results(lab, run, tmp_path).loc["shop"]
    assert row.resumed and row.lost_commits > 0


@pytest.mark.parametrize(
    ("argv", "stored", "message"),
    [
        (["./absent"], None, r"status 127.*No such file or directory: '\./absent'"),
        (["sh", "-c", "seq 20; exec sleep 600"], "select key frm baskets", "its query failed.*syntax error"),
        (["sh", "-c", "seq 20; exec sleep 600"], STORED, "printed '1', which its query does not return"),
    ],
)
def test_program_that_cannot_be_measured_is_refused_at_the_start(
    lab: Lab, argv: Any, stored: str | None, message: str
) -> None:
    with pytest.raises(LabError, match=message):
        experiment.start(lab, "refused", others=[experiment.Program(argv, stored=stored)])
