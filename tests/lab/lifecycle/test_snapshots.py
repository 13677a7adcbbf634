"""Snapshots on a real lab: a return restores everything, and no interruption leaves a mixture of two states."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import threading
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from labhelpers import incidents
from labhelpers.common import schemas
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.waiting import wait_until
from labhelpers.course.execution import start_states
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.down import destroy
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.compatibility import present_layers
from labhelpers.lifecycle.snapshots.errors import UnknownSnapshotError
from labhelpers.lifecycle.snapshots.records import (
    AUTOMATIC_KEPT,
    FRESH,
    Snapshot,
    read_position,
    read_snapshots,
    record_path,
    write_position,
)
from labhelpers.lifecycle.snapshots.results import is_interrupted
from labhelpers.lifecycle.up import ensure_up
from tests.lab.lifecycle import kills
from tests.support.documents import read_document
from tests.support.labs import claimed
from tests.support.this_machine import WORKSHOP, take_down_like_a_reboot, workshop

LAB = "test-snap"
MARK = "/root/mark"


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    """Seven bare nodes: what is tested here is the disks."""
    with claimed(LAB):
        ensure_up(LAB)
        with closing(open_lab(LAB)) as lab:
            yield lab


def mark(lab: Lab, text: str) -> None:
    lab.nodes.run(["all"], f"echo {text} >{MARK}")


def marks(lab: Lab) -> set[str]:
    return {result.stdout.strip() for result in lab.nodes.run(["all"], f"cat {MARK} 2>/dev/null; true")}


def names(lab: Lab, kind: str) -> list[str]:
    return [snapshot.name for snapshot in read_snapshots(lab.paths) if snapshot.kind == kind]


def layers_megabytes(lab: Lab) -> int:
    command = ["du", "--summarize", "--dereference-args", "--total", "-BMB", *lab.paths.snapshots.glob("layers/*")]
    return int(subprocess.check_output(command, text=True).split()[-2].removesuffix("MB"))


def forget_all(lab: Lab) -> None:
    for snapshot in read_snapshots(lab.paths):
        operations.delete(LAB, snapshot.name)


@pytest.fixture
def two(lab: Lab) -> tuple[str, str]:
    """Two snapshots; the nodes of one say `a`, those of the other `b`. The lab is at the second; no others."""
    if not {"a", "b"} <= {snapshot.name for snapshot in read_snapshots(lab.paths)}:
        forget_all(lab)
        operations.goto(lab, FRESH, keep=False)
        for name in ("a", "b"):
            mark(lab, name)
            operations.take(lab, name)
        return "a", "b"
    for snapshot in read_snapshots(lab.paths):
        if snapshot.name not in ("a", "b"):
            operations.delete(LAB, snapshot.name)
    operations.goto(lab, "b", keep=False)
    return "a", "b"


def test_goto_restores_a_snapshot(lab: Lab, two: tuple[str, str]) -> None:
    lab.nodes.run(["all"], "mv /etc/issue /etc/issue.moved; rm -rf /usr/share/bash-completion; mkdir /new")
    lab.nodes.run(["all"], "rm -rf /etc/skel; mkdir /etc/skel; touch /etc/skel/only")
    operations.take(lab, "changed")
    operations.goto(lab, "a")
    assert marks(lab) == {"a"}
    lab.nodes.run(["all"], "test -e /etc/issue -a -d /usr/share/bash-completion -a ! -e /new -a -e /etc/skel/.bashrc")
    operations.goto(lab, "changed")
    assert marks(lab) == {"b"}
    lab.nodes.run(["all"], "test ! -e /etc/issue -a ! -e /usr/share/bash-completion -a -d /new")
    assert lab.nodes["e1"].run("ls -A /etc/skel").stdout == "only\n"


TURN = """
import os, pathlib, shutil, sys
place, turn = pathlib.Path(sys.argv[1]), sys.argv[2]
place.mkdir(exist_ok=True)
for old in sorted(place.iterdir()):
    new = old.rename(f"{old}-{turn}")
    (new / "a").rename(new / "c"), (new / "b").rename(new / "a"), (new / "c").rename(new / "b")
    (new / "next").write_text(turn), (new / "next").replace(new / "file")
    with (new / "one").open("a") as linked: linked.write(turn)
    os.link(new / "one", new / f"linked-{turn}")
    shutil.rmtree(new / "gone"), (new / "gone").mkdir(), (new / "gone" / turn).touch()
for name in ("a/in-a", "b/in-b", "gone/x"):
    (place / turn / name).mkdir(parents=True)
(place / turn / "one").write_text("one")
os.link(place / turn / "one", place / turn / "two")
for path in sorted(place.rglob("*")):
    print(path.relative_to(place), path.is_file() and (path.stat().st_nlink, path.read_text()))
"""
"""Renames, replaces, links and removes what lies in the directory of each earlier turn, and lists what is there now."""


def test_file_operations_work_across_overlay_layers(lab: Lab, two: tuple[str, str], tmp_path: Path) -> None:
    node = lab.nodes["pg-1"]
    node.run("useradd -m person")
    node.run('python3 -c \'import os; os.rename("/etc/skel", "/etc/s"); os.rename("/etc/s", "/etc/skel")\'')
    for turn in ("first", "second", "third", "fourth"):
        arguments = f"{turn} <<'EOF'\n{TURN}EOF"
        local_command = ["bash", "-c", f"python3 - {tmp_path}/here {arguments}"]
        expected_listing = subprocess.run(local_command, capture_output=True, text=True, check=True).stdout
        for user, place in ((None, "/srv/root"), ("person", "/home/person/own")):
            assert node.run(f"python3 - {place} {arguments}", user=user).stdout == expected_listing
        operations.take(lab, turn)


def test_goto_snapshots_the_current_state_and_prints_its_name(lab: Lab, two: tuple[str, str]) -> None:
    mark(lab, "precious")
    result = workshop("goto", "--lab", LAB, "a")
    assert result.returncode == 0, result.stderr
    automatic_name = names(lab, "automatic")[-1]
    assert f"workshop goto {automatic_name} --lab {LAB}" in result.stdout
    operations.goto(lab, automatic_name)
    assert marks(lab) == {"precious"}


def test_unchanged_state_gets_no_second_automatic_snapshot(lab: Lab, two: tuple[str, str]) -> None:
    before = names(lab, "automatic")
    assert operations.goto(lab, "a").automatic is None
    assert operations.goto(lab, "b").automatic is None
    assert names(lab, "automatic") == before


@pytest.mark.long
def test_last_five_automatic_snapshots_stay(lab: Lab, two: tuple[str, str]) -> None:
    for number in range(AUTOMATIC_KEPT + 2):
        mark(lab, f"turn-{number}")
        operations.goto(lab, "a")
    automatic_names = names(lab, "automatic")
    assert len(automatic_names) == AUTOMATIC_KEPT
    mark(lab, "one more")
    for elsewhere in ("a", "b"):  # gone to, it is not the one that goes; left, neither
        operations.goto(lab, automatic_names[0])
        assert marks(lab) == {"turn-2"}
        operations.goto(lab, elsewhere)
    assert automatic_names[0] in names(lab, "automatic")
    needed_layers = {layer for snapshot in read_snapshots(lab.paths) for layer in snapshot.layers}
    assert set(operations.sizes(lab.paths)) == needed_layers | set(present_layers(lab))


def test_state_is_snapshotted_again_after_its_snapshot_was_deleted(lab: Lab, two: tuple[str, str]) -> None:
    mark(lab, "deleted")
    operations.take(lab, "c")
    operations.delete(LAB, "c")
    arrival = operations.goto(lab, "a")
    assert arrival.automatic is not None
    operations.goto(lab, arrival.automatic.name)
    assert marks(lab) == {"deleted"}


def test_goto_to_a_chapter_without_prerequisites_changes_nothing(lab: Lab, two: tuple[str, str]) -> None:
    pids = {node: lab.containers.pid(node) for node in lab.topology.names}
    result = workshop("goto", "--lab", LAB, "99", "--json")
    assert result.returncode == 0, result.stderr
    arrival = read_document(result.stdout, schemas.GotoJson)
    assert (arrival["snapshot"], arrival["kept"]) == (None, None)
    assert {node: lab.containers.pid(node) for node in lab.topology.names} == pids


def test_interrupted_goto_prints_the_automatic_snapshot_name(lab: Lab, two: tuple[str, str]) -> None:
    mark(lab, "precious")
    process = subprocess.Popen(
        [*WORKSHOP, "goto", "--lab", LAB, "a"],
        start_new_session=True,
        text=True,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
    )
    wait_until(lambda: names(lab, "automatic"), goal="the automatic snapshot", timeout=60, every=0.01)
    os.killpg(process.pid, signal.SIGINT)
    _, stderr = process.communicate(timeout=120)
    assert process.returncode != 0
    [automatic_name] = names(lab, "automatic")
    assert f"workshop goto {automatic_name} --lab {LAB}" in stderr
    operations.goto(lab, automatic_name)
    assert marks(lab) == {"precious"}


def test_up_completes_a_goto_that_was_interrupted_before_the_lab_was_healthy(lab: Lab, two: tuple[str, str]) -> None:
    position = read_position(lab.paths)
    assert position is not None
    lab.containers.stop("pg-3")
    write_position(lab.paths, replace(position, settled=False))
    result = workshop("up", "--lab", LAB)
    assert result.returncode == 0, result.stderr
    assert "'b' and was not ready yet" in result.stderr
    assert not is_interrupted(lab.paths)
    lab.nodes.close()
    assert marks(lab) == {"b"}


def test_node_that_cannot_start_reports_the_cause(lab: Lab, two: tuple[str, str]) -> None:
    """Its disk can't be laid together. Neither a return nor `up` waits for it, and the way back is told."""
    lab.containers.stop("e1")
    links = lab.paths.nodes / "e1" / "below"
    links.rename(links.with_name("away"))
    links.touch()
    try:
        goto, up = workshop("goto", "--lab", LAB, "a"), workshop("up", "--lab", LAB)
    finally:
        links.unlink()
        links.with_name("away").rename(links)
    for result in (goto, up):
        assert result.returncode == 1
        assert re.search(f"Can't start e1: mkdir: .*{links}", result.stderr)
    [automatic_name] = names(lab, "automatic")
    assert f"workshop goto {automatic_name} --lab {LAB}" in goto.stderr
    assert workshop("up", "--lab", LAB).returncode == 0
    lab.nodes.close()
    assert marks(lab) == {"a"}


def test_killed_gotos_and_snapshots_leave_the_old_state_or_the_new_one(lab: Lab) -> None:
    assert len(list(kills.trials(lab, 3, seed=1))) == 3


def test_up_restores_the_old_state_after_a_reboot_during_goto(lab: Lab, two: tuple[str, str]) -> None:
    mark(lab, "precious")
    process = subprocess.Popen(
        [*WORKSHOP, "goto", "--lab", LAB, "a"],
        start_new_session=True,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    wait_until(lambda: is_interrupted(lab.paths), goal="the stop", timeout=60, every=0.01)
    os.killpg(process.pid, signal.SIGKILL)
    process.wait(timeout=10)
    assert "workshop goto a. No disk was replaced." in workshop("status", "--lab", LAB).stdout
    take_down_like_a_reboot(LAB)
    result = workshop("up", "--lab", LAB)
    assert result.returncode == 0, result.stderr
    lab.nodes.close()
    assert marks(lab) == {"precious"}
    assert not is_interrupted(lab.paths) and not names(lab, "automatic")


def test_full_disk_is_refused_before_anything_changes(lab: Lab, two: tuple[str, str]) -> None:
    pids = {node: lab.containers.pid(node) for node in lab.topology.names}
    before = record_names(lab)
    for operation in (
        lambda: operations.goto(lab, "a", free=lambda directory: 100 << 20),
        lambda: operations.take(lab, "more", free=lambda directory: 100 << 20),
    ):
        with pytest.raises(LabError, match="MB are free in"):
            operation()
    assert marks(lab) == {"b"}
    assert {node: lab.containers.pid(node) for node in lab.topology.names} == pids
    assert record_names(lab) == before


def record_names(lab: Lab) -> list[str]:
    return sorted(path.name for path in lab.paths.snapshots.glob("*.json"))


def test_long_layer_chain_is_merged_with_hard_links(lab: Lab, two: tuple[str, str]) -> None:
    lab.nodes.run(["all"], "rm -rf /etc/skel; mkdir /etc/skel; touch /etc/skel/only; rm /etc/issue; touch /gone")
    operations.take(lab, "c")
    lab.nodes.run(["all"], "rm /gone; mkdir -p /etc/skel/deep; echo x >/etc/skel/deep/x; echo longer >/etc/motd")
    listing = "find / -xdev -path /var -prune -o -path /run -prune -o -printf '%p %M %U %G %s\\n' | sort"
    before = lab.nodes["pg-1"].run(listing).stdout
    operations.take(lab, "merged", longest_chain=2)
    assert len(present_layers(lab)) == 1
    after = lab.nodes["pg-1"].run(listing).stdout
    difference = set(before.splitlines()) ^ set(after.splitlines())
    assert not {line for line in difference if not line.startswith(("/root", "/etc ", "/ ", "/tmp"))}


@pytest.mark.long
def test_goto_ends_an_incident_and_snapshots_its_frozen_node(lab: Lab, two: tuple[str, str]) -> None:
    mark(lab, "during")
    lab.containers.freeze("e1")
    arrival = operations.goto(lab, "a")
    assert incidents.active(lab) == []
    assert arrival.automatic is not None
    operations.goto(lab, arrival.automatic.name)
    assert marks(lab) == {"during"}


def test_unknown_goto_target_lists_the_valid_ones(lab: Lab, two: tuple[str, str]) -> None:
    with pytest.raises(UnknownSnapshotError, match=r"Snapshots: a, b"):
        operations.goto(lab, "nothing")
    result = workshop("goto", "--lab", LAB, "77")
    assert result.returncode == 2
    assert "03" in result.stderr


def test_snapshot_of_another_image_or_network_is_refused(lab: Lab, two: tuple[str, str]) -> None:
    path = record_path(lab.paths, operations.find(lab, "a"))
    record = json.loads(path.read_text())
    for key, value in (("packages", "?"), ("network", "10.9.9"), ("id_base", 1)):
        path.write_text(json.dumps({**record, key: value}))
        with pytest.raises(LabError, match="can't be used here"):
            operations.goto(lab, "a")
    path.write_text(json.dumps(record))
    assert marks(lab) == {"b"}


def test_duplicate_snapshot_name_is_refused(lab: Lab, two: tuple[str, str]) -> None:
    with pytest.raises(UsageError, match="There is a snapshot"):
        operations.take(lab, "a")


@pytest.mark.long
def test_deleting_a_snapshot_keeps_shared_layers(lab: Lab, two: tuple[str, str]) -> None:
    operations.delete(LAB, "a")
    operations.goto(lab, "b")
    assert marks(lab) == {"b"}


def test_deleting_a_snapshot_says_what_it_freed_and_what_keeps_the_rest(lab: Lab, two: tuple[str, str]) -> None:
    lab.nodes["e1"].run("head -c 50M /dev/urandom >/root/large")
    operations.take(lab, "large")
    assert "these snapshots are deleted: b, large" in workshop("snapshots", "--lab", LAB, "--delete", "a").stdout
    in_use = workshop("snapshots", "--lab", LAB, "--delete", "large").stdout
    [kept] = re.findall(r"(?s)freed 0 MB.* based on (\d+) MB .* goto", in_use)
    mark(lab, "changed")
    automatic = operations.goto(lab, "b").automatic
    assert automatic
    before = layers_megabytes(lab)
    [freed] = re.findall(r"freed (\d+) MB", workshop("snapshots", "--lab", LAB, "--delete", automatic.name).stdout)
    assert 50 < int(kept) <= int(freed) == pytest.approx(before - layers_megabytes(lab), rel=0.05)


@pytest.mark.long
def test_named_snapshot_survives_down(lab: Lab, two: tuple[str, str]) -> None:
    """The lab is built anew, with other keys; the snapshot brings its own hosts' keys and the lab's key opens it."""
    lab.close()
    destroy(LAB)
    ensure_up(LAB)
    arrival = operations.goto(lab, "b")
    assert arrival.automatic is None  # it was fresh
    assert marks(lab) == {"b"}
    assert workshop("ssh", "--lab", LAB, "e1", "cat", MARK).stdout == "b\n"


@pytest.mark.long
def test_two_gotos_at_once_wait_for_each_other(lab: Lab, two: tuple[str, str]) -> None:
    arrivals: list[str] = []

    def go(target: str) -> None:
        own = open_lab(LAB)
        operations.goto(own, target)
        arrivals.append(target)
        own.close()

    threads = [threading.Thread(target=go, args=(target,)) for target in two]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(timeout=300)
    assert sorted(arrivals) == ["a", "b"]
    assert marks(lab) == {arrivals[-1]}


@pytest.mark.long
def test_goto_to_the_first_chapters_gives_fresh_nodes(lab: Lab) -> None:
    start_states.goto(lab, "03")
    assert start_states.prepare(lab, "03") is None
    mark(lab, "touched")
    arrival = start_states.prepare(lab, "03")
    assert arrival is not None
    assert isinstance(arrival.automatic, Snapshot)
    assert marks(lab) == {""}


def test_lab_of_another_name_has_its_own_snapshots(lab: Lab, two: tuple[str, str]) -> None:
    result = workshop("snapshots", "--lab", "test-none", "--json")
    assert result.returncode == 0, result.stderr
    assert json.loads(result.stdout) == {"snapshots": []}
    assert load_topology("test-none").network != lab.topology.network
