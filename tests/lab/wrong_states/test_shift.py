"""The same shift by three trainees: each report is compared with a count that shares no code with it."""

from __future__ import annotations

import itertools
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from labhelpers.course.execution import start_states
from labhelpers.course.oncall.schedule import draw
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.snapshots import operations
from tests.lab.wrong_states.terminal import terminal
from tests.support.instance import DATA, SCOPE, UNIT

SEED = next(seed for seed in itertools.count() if draw(seed, 1, ["07"])[0][0].name == "primary-frozen")
TIMEOUT_SECONDS = 400


def workshop(lab: Lab, name: str, *words: str, typed: str = "", fails: bool = False) -> str:
    argv = [sys.executable, "-m", "labhelpers.cli", name, "--lab", lab.name, *words]
    process = subprocess.run(argv, input=typed, capture_output=True, encoding="utf-8", timeout=TIMEOUT_SECONDS)
    assert bool(process.returncode) == fails, process.stderr
    return process.stdout + process.stderr


@pytest.fixture(scope="module", autouse=True)
def without_an_archive(lab: Lab) -> Iterator[None]:
    """With one, the colleague does not get the cluster back within minutes after the bad repair."""
    snapshot = "before-the-shifts"  # named, because the shifts take more automatic snapshots than are kept
    operations.take(lab, snapshot, replace=True)
    start_states.goto(lab, "11", keep=False)
    yield
    operations.goto(lab, snapshot, keep=False)
    operations.delete(lab.name, snapshot)


@pytest.fixture(autouse=True)
def paged(lab: Lab, request: pytest.FixtureRequest) -> Iterator[None]:
    """A shift, by default an exam, in which pg-1 is frozen, and whose first terminal was killed."""
    options = getattr(request, "param", "--exam")
    lab.patroni.switchover("pg-1")
    lab.patroni.wait_for_healthy(timeout=90)
    pager = terminal("workshop", lab.name, *f"shift {options} --minutes 10 --chapters 07 --seed {SEED}".split())
    try:
        pager.expect_exact("ALERT 1: A test order got no answer.", timeout=TIMEOUT_SECONDS)
        pager.close(force=True)
        lab.patroni.wait_for_leader("pg-2", "pg-3")
        yield
    finally:
        workshop(lab, "shift", "--give-up")
    assert lab.patroni.wait_for_leader() == "pg-1"


def result(lab: Lab, *last_words: str) -> tuple[dict[str, Any], str]:
    """The call in the report, and its page."""
    pager = terminal("workshop", lab.name, "shift")
    pager.expect_exact("ALERT 1")
    workshop(lab, "shift", *last_words)
    pager.expect(r"The report: file://(\S+\.html)", timeout=TIMEOUT_SECONDS)
    page = Path(pager.match[1])
    pager.close()
    book = json.loads(page.with_suffix(".json").read_bytes())
    [call] = book["calls"]
    lines = map(json.loads, Path(book["recording"]).read_bytes().splitlines())
    commits = [line for line in lines if line.get("outcome") == "acknowledged"]
    gaps = [after["finished"] - before["finished"] for before, after in itertools.pairwise(commits)]
    with lab.postgres.connect(attributes="read-write") as leader:
        rows = set(leader.execute("select client, sequence from commits").fetchall())
    fault, repair = call["by_fault"], call["by_repair"]
    assert fault["lost"] + repair["lost"] == sum(
        (commit["client"], commit["sequence"]) not in rows for commit in commits
    )
    assert fault["seconds"] + repair["seconds"] == pytest.approx(sum(gap for gap in gaps if gap >= 1.5), abs=3)
    assert fault["seconds"] > 15 and fault["lost"] < 10
    return call, page.read_text(encoding="utf-8")


@pytest.mark.long
def test_correct_repair_earns_all_shift_points(lab: Lab) -> None:
    shell = terminal("workshop", lab.name, "ssh", "pg-2")
    shell.sendline("sudo -iu postgres patronictl list")
    shell.expect_exact("Leader")
    shell.close()
    lab.containers.unfreeze("pg-1")
    call, page = result(lab, "--cause", "machine")
    assert call["points"] == 10 and call["noticed_at"] < call["named_at"]
    assert "<code>sudo -iu postgres patronictl list</code>" in page and "--norc" not in page
    assert "<code>lxc-unfreeze pg-1</code>" in page and "The node pg-1 is frozen." in page


@pytest.mark.long
@pytest.mark.parametrize("paged", [""], ids=["no exam"], indirect=True)
def test_heal_is_listed_and_earns_no_points(lab: Lab) -> None:
    workshop(lab, "heal", "--no-wait")
    call, page = result(lab, "--cause", "machine")
    assert call["points"] == 0 and call["repaired_at"] is not None
    assert "<code>workshop heal</code>" in page and "<code>lxc-unfreeze" not in page and "Inferred" not in page


def test_destructive_repair_loses_points(lab: Lab) -> None:
    for arguments in (["heal"], ["goto", "fresh"], ["shift", "--hint"]):
        assert "--give-up" in workshop(lab, *arguments, fails=True)
    leader = lab.patroni.wait_for_leader()
    [replica] = {"pg-2", "pg-3"} - {leader}
    workshop(lab, "ssh", leader, f"sudo -iu postgres patronictl reinit {SCOPE} {replica} --force")
    for node in (replica, leader):
        workshop(lab, "ssh", node, f"systemctl stop {UNIT}; rm -rf {DATA}/*")
    workshop(lab, "ssh", leader, f"sudo -iu postgres patronictl remove {SCOPE}", typed=f"{SCOPE}\nYes I am aware\n")
    lab.containers.unfreeze("pg-1")
    lab.patroni.wait_for_leader("pg-1")
    call, page = result(lab, "--cause", "etcd", "--next")
    assert call["points"] == 0 and call["repaired_at"] is None
    assert call["by_repair"]["lost"] > 20 and call["by_repair"]["seconds"] > 1
    assert f"patronictl remove {SCOPE}" in page


@pytest.mark.long
def test_shift_magic_follows_a_running_shift_to_its_end(lab: Lab) -> None:
    workshop(lab, "shift", "--next")
    cell = [sys.executable, "-m", "IPython", "--ext", "labhelpers", "-c", "%shift"]
    output = subprocess.check_output(["env", f"WORKSHOP_LAB={lab.name}", *cell], text=True, timeout=TIMEOUT_SECONDS)
    assert "ALERT 1" in output and "The report: " in output


@pytest.mark.long
def test_ignoring_an_alert_earns_no_points(lab: Lab) -> None:
    call, _ = result(lab, "--next")
    assert (call["points"], call["noticed_at"], call["by_repair"]) == (0, None, {"seconds": 0, "lost": 0})
