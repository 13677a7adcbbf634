"""Any chapter, in any order, on a new lab; and a tour from chapter to chapter that ends well each time.

On two cores, beside another lab, this takes about 100 minutes. Each chapter is bounded by ``RUN_SECONDS``.
"""

from __future__ import annotations

import json
import os
import random
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import nbformat
import psycopg
import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.catalogue import chapter_files, chapter_numbers
from labhelpers.course.chapters.loader import load_chapter
from labhelpers.course.chapters.start_states import ALREADY_DONE
from labhelpers.course.checks import start_results
from labhelpers.course.execution import start_states
from labhelpers.incidents import eventlog
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lab.nodes.topology import scratch_lab_name
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.records import Snapshot, read_position, read_snapshots
from labhelpers.lifecycle.snapshots.results import is_interrupted
from labhelpers.lifecycle.up import ensure_up
from tests.support.dice import dice
from tests.support.labs import claim
from tests.support.this_machine import WORKSHOP, take_down_like_a_reboot, workshop

LAB = "test-tour"
RUN_SECONDS = 2400
VISITS = 2

pytestmark = [pytest.mark.timeout(3 * 3600)]


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    """A new lab: what a chapter needs is prepared on the way, and kept for the next test."""
    claim(scratch_lab_name(LAB))  # chapter 02 creates and destroys it
    ensure_up(claim(LAB))
    lab = open_lab(LAB)
    yield lab
    lab.close()


def shuffled(times: int) -> list[str]:
    """All chapters, each so many times."""
    chapters = chapter_numbers() * times
    dice().shuffle(chapters)
    return chapters


@pytest.mark.parametrize("position", range(len(chapter_numbers())))
def test_chapters_pass_alone_in_any_order(lab: Lab, position: int, tmp_path: Path) -> None:
    chapter = shuffled(1)[position]
    print(f"chapter {chapter}")
    result = workshop("run", chapter, "--lab", LAB, "--output", str(tmp_path), timeout=RUN_SECONDS)
    assert result.returncode == 0, result.stdout + result.stderr
    report = json.loads((tmp_path / "report.json").read_text(encoding="utf-8"))
    assert [(entry["number"], entry["outcome"]) for entry in report["chapters"]] == [(chapter, "passed")]


def test_acknowledged_commits_survive_snapshot_and_restore(lab: Lab) -> None:
    """A client writes until the moment at which ``goto`` takes the disks away."""
    start_states.goto(lab, "05")
    leader = lab.patroni.wait_for_leader()
    lab.postgres.query(leader, "create table if not exists kept (n int primary key)")
    acknowledged: list[int] = []

    def write() -> None:
        own = open_lab(LAB)
        try:
            # A node that is stopped while a client waits for it says nothing.
            conninfo = own.postgres.conninfo([leader]) + " keepalives_idle=5 keepalives_interval=2 keepalives_count=3"
            with psycopg.connect(conninfo, autocommit=True) as connection:
                for number in range(1_000_000):
                    connection.execute("insert into kept values (%s)", (number,))
                    acknowledged.append(number)
        except psycopg.OperationalError:
            pass  # the node was stopped: that is the test
        finally:
            own.close()

    client = threading.Thread(target=write)
    client.start()
    wait_until(lambda: len(acknowledged) > 100, goal="a hundred rows", timeout=60)
    arrival = start_states.goto(lab, "03")
    client.join(timeout=120)
    assert not client.is_alive()
    assert arrival.automatic is not None
    assert start_results(lab, "03")[-1].passed
    operations.goto(lab, arrival.automatic.name)
    assert lab.patroni.wait_for_leader() == leader
    wait_until(
        lambda: all(set(acknowledged) <= rows_on(lab, node) for node in lab.topology.postgres),
        goal="all acknowledged rows on every node",
        timeout=30,
    )
    print(f"{len(acknowledged)} rows acknowledged, all there on every node")


def test_each_chapter_is_reachable_twice_in_random_order(lab: Lab) -> None:
    chance = dice()
    for number, chapter in enumerate(shuffled(VISITS), start=1):
        if start_states.starts_anywhere(chapter):
            assert start_states.goto(lab, chapter).snapshot is None
            continue
        disturbance = disturb(lab, chance)
        arrival = start_states.goto(lab, chapter)
        assert arrival.snapshot is not None
        print(f"{number:3} {chapter}  {arrival.ready_seconds:5.1f} s  after {disturbance}  {arrival.parts}", flush=True)
        assert incidents.active(lab) == []
        results = start_results(lab, chapter)
        assert all(result.passed for result in results), [result.findings for result in results]
        assert (arrival.snapshot.expected.replicas == 2) == (
            "start.healthy" in load_chapter(chapter).requires or chapter == "90"
        )
        if arrival.snapshot.expected.replicas is not None:
            assert streaming_by_postgresql(lab) == len(lab.topology.postgres) - 1


@pytest.mark.parametrize("switched", [False, True], ids=["before the disks are switched", "after it"])
def test_goto_interrupted_by_a_reboot_resumes_with_the_leader_first(lab: Lab, switched: bool) -> None:
    """A replica that started with it could lead, and lose what the leader alone has."""
    start_states.goto(lab, "05")
    lab.patroni.switchover("pg-2")  # not the one that starts first by itself
    lab.patroni.wait_for_leader("pg-2")
    lab.patroni.wait_for_healthy(timeout=120)
    lab.nodes["pg-2"].run('psql -Xc "create table if not exists there as select 1 as n"', user="postgres")
    with removed(lab, operations.take(lab, "led-by-pg-2").snapshot) as target:
        start_states.goto(lab, "05")
        lab.nodes["pg-1"].run("touch /root/before-the-goto")
        kill_goto(lab, target, switched=switched)
        take_down_like_a_reboot(LAB)
        result = workshop("up", "--lab", LAB)
        assert result.returncode == 0, result.stderr
        assert target.name in result.stderr
        assert not is_interrupted(lab.paths)
        if not switched:
            lab.nodes.close()
            lab.nodes["pg-1"].run("test -e /root/before-the-goto")
            operations.goto(lab, target.name)
        assert lab.patroni.wait_for_leader() == "pg-2"
        assert streaming_by_postgresql(lab) == len(lab.topology.postgres) - 1
        lab.nodes["pg-2"].run('psql -Xc "select n from there"', user="postgres")
        automatic_snapshots = [snapshot for snapshot in read_snapshots(lab.paths) if snapshot.before == target.name]
        assert automatic_snapshots
        operations.goto(lab, automatic_snapshots[-1].name)
        lab.nodes["pg-1"].run("test -e /root/before-the-goto")


def test_plain_papermill_takes_the_parameters_of_a_notebook(lab: Lab, tmp_path: Path) -> None:
    """As docs/batches.md has it, and as the settings of a trainee are afterwards."""
    start_states.goto(lab, "06")
    earlier_events = len(eventlog.tail(lab.paths.log, 1000))
    notebook = next(file for file in chapter_files() if file.number == "06").notebook("en")
    papermill = [str(Path(sys.executable).with_name("papermill")), "--no-progress-bar"]
    result = subprocess.run(
        [*papermill, str(notebook), str(tmp_path / "executed.ipynb"), "-p", "ttl", "20", "-p", "target", "e2"],
        env={**os.environ, "WORKSHOP_LAB": LAB},
        capture_output=True,
        text=True,
        timeout=RUN_SECONDS,
        check=False,
    )
    assert result.returncode == 0, result.stderr[-3000:]
    output_text = "".join(
        output.get("text", "")
        for cell in nbformat.read(tmp_path / "executed.ipynb", as_version=4).cells
        if cell.cell_type == "code"
        for output in cell.outputs
    )
    assert "ttl 30 → 20 s" in output_text
    first, *_ = eventlog.tail(lab.paths.log, 1000)[earlier_events:]
    assert first.endswith(f"{CATALOGUE['etcd-node-lost'].title.english}: e2")
    assert lab.patroni.config()["ttl"] == 30


@contextmanager
def removed(lab: Lab, snapshot: Snapshot | None) -> Iterator[Snapshot]:
    """Delete the snapshot at the end of the block."""
    assert snapshot is not None
    try:
        yield snapshot
    finally:
        operations.delete(LAB, snapshot.name)


def kill_goto(lab: Lab, target: Snapshot, *, switched: bool) -> None:
    """A goto in a process of its own, killed with all that it started before the switch or after it."""
    quiet = subprocess.DEVNULL
    command = [*WORKSHOP, "goto", "--lab", LAB, target.name]
    process = subprocess.Popen(command, start_new_session=True, stdout=quiet, stderr=quiet)

    def has_come_there() -> bool:
        position = read_position(lab.paths)
        return position is not None and not position.settled and position.leaving != switched

    wait_until(has_come_there, goal="the moment to kill it", timeout=120, every=0.005)
    os.killpg(process.pid, signal.SIGKILL)
    process.wait(timeout=10)
    assert is_interrupted(lab.paths)


def test_completed_chapter_prints_a_notice(lab: Lab) -> None:
    start_states.goto(lab, "10")
    for chapter in ("03", "04", "09"):
        assert [finding.key for finding in start_results(lab, chapter)[-1].findings] == [ALREADY_DONE]


def rows_on(lab: Lab, node: str) -> set[int]:
    _, rows = lab.postgres.query(node, "select n from kept")
    return {row[0] for row in rows}


def disturb(lab: Lab, chance: random.Random) -> str:
    """What a trainee may leave behind."""
    node = chance.choice(lab.topology.names)
    disturbances: dict[str, Callable[[], object]] = {
        "nothing": lambda: None,
        "a file": lambda: lab.nodes[node].run("date >/root/left-behind"),
        "a frozen node": lambda: lab.containers.freeze(node),
        "a stopped node": lambda: lab.containers.stop(node),
    }
    name = chance.choice(list(disturbances))
    disturbances[name]()
    return name if name == "nothing" else f"{name} on {node}"


def streaming_by_postgresql(lab: Lab) -> int:
    """The replicas that the one node which writes sees streaming."""
    count_query = "select count(*) from pg_stat_replication where state = 'streaming'"
    command = f'psql -XAtc "select pg_is_in_recovery(), ({count_query})"'
    answers = {result.node: result.stdout.strip() for result in lab.nodes.run(["postgres"], command, user="postgres")}
    writers = [answer for answer in answers.values() if answer.startswith("f|")]
    assert len(writers) == 1, answers
    return int(writers[0].partition("|")[2])


@pytest.mark.parametrize("path", ["two-hours", "tutorial"])
def test_a_short_path_passes_as_a_batch(lab: Lab, path: str, tmp_path: Path) -> None:
    argv = [*WORKSHOP, "run", "--path", path, "--lab", lab.name, "--output", str(tmp_path / "run")]
    subprocess.run(argv, check=True, timeout=RUN_SECONDS)
