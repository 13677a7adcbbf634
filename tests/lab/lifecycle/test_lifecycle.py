"""Building, stopping, interrupting, sharing and destroying a lab on the real machine."""

from __future__ import annotations

import errno
import json
import os
import platform
import re
import shutil
import signal
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from labhelpers.common import schemas
from labhelpers.common.errors import HostError
from labhelpers.common.paths import STATE, LabPaths
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lab.lock import is_held
from labhelpers.lab.nodes.topology import PLAYBOOK, load_topology
from labhelpers.lifecycle.down import destroy
from labhelpers.lifecycle.playbook import is_up, no_progress, play
from labhelpers.lifecycle.up import ensure_up
from tests.support.dice import dice
from tests.support.documents import read_document
from tests.support.labs import claimed
from tests.support.this_machine import (
    WORKSHOP,
    images,
    leaving_nothing,
    output_of,
    residues,
    take_down_like_a_reboot,
    workshop,
)

LAB = "test-life"


@pytest.fixture(scope="module", autouse=True)
def nothing_is_left() -> Iterator[None]:
    with leaving_nothing(LAB):
        yield


@pytest.fixture
def lab() -> Iterator[Lab]:
    ensure_up(LAB)
    lab = open_lab(LAB)
    yield lab
    lab.close()


def test_up_gives_seven_running_nodes_with_systemd_and_ssh(lab: Lab) -> None:
    assert set(lab.containers.states().values()) == {"running"}

    states: list[str] = []

    def all_settled() -> bool:
        script = "systemctl is-system-running; systemctl --failed --no-legend --plain"
        states[:] = [" ".join(result.stdout.split()) for result in lab.nodes.try_run(["all"], script)]
        return set(states) == {"running"}

    wait_until(all_settled, goal="systemd to be running on every node", timeout=60, last_state=lambda: str(states))
    assert [result.stdout.strip() for result in lab.nodes.run(["all"], "hostname")] == list(lab.topology.names)


def test_nodes_are_unprivileged_and_in_the_labs_lxc_group(lab: Lab) -> None:
    listing = output_of("lxc-ls", "-P", str(lab.topology.lxc_path), "-f", "-F", "NAME,GROUPS,UNPRIVILEGED,IPV4")
    for node in lab.topology.nodes:
        assert f"{node.name}" in listing
        line = next(line for line in listing.splitlines() if line.startswith(node.name))
        assert line.split() == [node.name, lab.topology.group, "true", node.address]


def test_nodes_cannot_use_kernel_keyrings(lab: Lab) -> None:
    """To the kernel, all nodes of all labs are one user, who may have 200 keys: beyond them units fail at their start.

    So a node is told that there are no keyrings (ENOSYS), at its shell as in its services."""
    number = {"x86_64": 250, "aarch64": 219}[platform.machine()]  # keyctl(2)
    join = f"perl -e '$! = 0; syscall({number}, 1, 0, 0, 0, 0); print $! + 0'"
    for script in (join, f"systemd-run --quiet --pipe --wait --expand-environment=no {join}"):
        assert lab.nodes["e1"].run(script).stdout == str(errno.ENOSYS)


def test_nodes_resolve_each_others_names(lab: Lab) -> None:
    for node in lab.topology.nodes:
        for other in lab.topology.nodes:
            hosts = lab.nodes[node.name].read("/etc/hosts")
            assert f"{other.address} {other.name}" in hosts.splitlines()


def test_second_up_changes_nothing_and_starts_no_ansible(lab: Lab) -> None:
    pids = {name: lab.containers.pid(name) for name in lab.topology.names}
    result = workshop("up", "--lab", LAB, "--json")
    assert result.returncode == 0
    assert not read_document(result.stdout, schemas.UpJson)["changed"]
    assert result.stderr == "", "a step was at work"
    assert {name: lab.containers.pid(name) for name in lab.topology.names} == pids


def test_status_json_lists_every_node(lab: Lab) -> None:
    document = json.loads(workshop("status", "--lab", LAB, "--json").stdout)
    assert document["lab"] == LAB
    assert document["subnet"] == str(lab.topology.subnet)
    assert [(node["name"], node["state"]) for node in document["nodes"]] == [
        (name, "running") for name in lab.topology.names
    ]
    assert document["cluster"] is None
    assert document["incidents"] == []


def test_lab_comes_back_with_its_data_after_a_reboot(lab: Lab) -> None:
    lab.nodes.run(["all"], "hostname > /root/kept && sync")
    take_down_like_a_reboot(LAB)
    assert set(lab.containers.states().values()) == {"stopped"}

    assert workshop("up", "--lab", LAB).returncode == 0

    results = lab.nodes.run(["all"], "cat /root/kept")
    assert [result.stdout.strip() for result in results] == list(lab.topology.names)


def test_stopped_node_can_be_started_with_lxc_start(lab: Lab) -> None:
    path = str(lab.topology.lxc_path)
    subprocess.run(["lxc-stop", "-P", path, "-n", "e1"], check=True)
    assert lab.containers.state("e1") == "stopped"
    assert [line for line in open("/proc/mounts") if f"{LAB}/nodes/e1/" in line] == []  # noqa: SIM115, PTH123
    subprocess.run(["lxc-start", "-P", path, "-n", "e1"], check=True)
    wait_until(lambda: lab.nodes["e1"].try_run("true").ok, goal="SSH on e1", timeout=20)


def test_a_node_that_stops_at_once_is_reported_with_its_first_error(lab: Lab) -> None:
    systemd = "/usr/lib/systemd/systemd"
    console = "Failed harmlessly", "Welcome", "Failed to mount the test", "Failed to go on", "Exiting PID 1..."
    failing = r"#!/bin/sh\nsleep 0.5\n" + "".join(rf"echo {line} >/dev/console\n" for line in console)
    lab.nodes["e2"].run(f"rm {systemd} && printf '{failing}' >{systemd} && chmod +x {systemd} && sync")
    lab.containers.kill("e2")

    up = workshop("up", "--lab", LAB, timeout=60)

    assert up.returncode == 1
    assert "Can't start e2: Failed to mount the test." in up.stderr
    with pytest.raises(HostError, match=r"e2 does not start: Failed to mount the test$"):
        play("setup.yml", lab.topology, no_progress)
    destroy(LAB)


def test_doctor_starts_a_node_and_leaves_nothing(lab: Lab) -> None:
    assert workshop("stop", "--lab", LAB).returncode == 0
    assert re.search(r"^✓ node +starts$", workshop("doctor", "--lab", LAB).stdout, re.MULTILINE)
    trials = [*STATE.glob(".workshop-trial-*"), *Path("/sys/fs/cgroup").rglob("workshop-trial-*")]
    # Each `start` and first `up` of another lab makes a trial too. Its names end with its process id.
    assert not [path for path in trials if not Path("/proc", path.name.rpartition("-")[2]).exists() and path.exists()]


def test_concurrent_up_waits_for_the_first_and_says_so() -> None:
    destroy(LAB)
    first = subprocess.Popen([*WORKSHOP, "up", "--lab", LAB], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    assert first.stderr is not None
    wait_until(first.stderr.readline, goal="the first up to begin", timeout=20)
    first.send_signal(signal.SIGSTOP)  # else it may be done before the second looks
    second = subprocess.Popen(
        [*WORKSHOP, "up", "--lab", LAB], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )
    try:
        assert second.stderr is not None
        first_line = wait_until(second.stderr.readline, goal="the second up's word", timeout=20)
    finally:
        first.send_signal(signal.SIGCONT)
    assert "waiting for it" in first_line
    first.communicate(timeout=120)
    output, _ = second.communicate(timeout=120)
    assert first.returncode == second.returncode == 0
    assert "already" in output


@pytest.mark.parametrize("kill", [signal.SIGKILL, signal.SIGINT])
def test_an_up_that_was_interrupted_is_completed_by_the_next(kill: signal.Signals) -> None:
    moments = dice(kill)
    for _ in range(3):
        destroy(LAB)
        process = subprocess.Popen(
            [*WORKSHOP, "up", "--lab", LAB],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        moment = moments.uniform(0.3, 5)
        threading.Event().wait(moment)
        if kill == signal.SIGINT:
            os.killpg(process.pid, kill)  # as a terminal does: all that the command started gets it too
        else:
            process.send_signal(kill)
        process.wait(timeout=60)
        result = workshop("up", "--lab", LAB)
        assert result.returncode == 0, f"cut off after {moment:.2f} s: {result.stderr}"
        assert is_up(load_topology(LAB)), f"cut off after {moment:.2f} s"


def cut_off_before_the_bridges_mark(tmp_path: Path) -> None:
    destroy(LAB)
    topology = load_topology(LAB)
    (tmp_path / "ip").write_text(f'#!/bin/sh\n{shutil.which("ip")} "$@"\nkill -KILL $PPID\n')
    (tmp_path / "ip").chmod(0o755)
    settings = {
        "LAB": LAB,
        "NETWORK": topology.network,
        "BRIDGE": topology.bridge,
        "PREFIX": topology.prefix,
        "NODES": "",
        "STATE": str(STATE),
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
    }
    process = subprocess.run([PLAYBOOK / "files" / "network.sh", "up"], env=settings, check=False)
    assert process.returncode == -signal.SIGKILL
    assert any(line.startswith("interface") for line in residues(LAB))


def test_up_completes_a_bridge_whose_creation_was_interrupted(tmp_path: Path) -> None:
    cut_off_before_the_bridges_mark(tmp_path)
    ensure_up(LAB)
    assert is_up(load_topology(LAB))
    destroy(LAB)
    assert residues(LAB) == []


def test_a_down_that_was_interrupted_is_completed_by_the_next() -> None:
    """Here between the removal of the nodes and that of the lab's other files."""
    assert workshop("up", "--lab", LAB).returncode == 0
    topology = load_topology(LAB)
    for node in topology.names:
        subprocess.run(["lxc-stop", "-k", "-P", str(topology.lxc_path), "-n", node], check=True)
    subprocess.run(["rm", "-rf", "--one-file-system", LabPaths(LAB).nodes, *topology.lxc_path.iterdir()], check=True)
    result = workshop("down", "--lab", LAB)
    assert result.returncode == 0, result.stderr
    assert not LabPaths(LAB).exists


def test_interrupted_key_generation_is_repeated() -> None:
    destroy(LAB)
    play("setup.yml", load_topology(LAB), no_progress, without="start")
    paths = LabPaths(LAB)  # back to where the set-up had begun with the keys, and made no node yet
    keys = paths.keys
    paths.description.unlink()
    for directory in paths.snapshots.glob("disks/*/*"):
        shutil.rmtree(directory)
    for key in (*keys.glob("id_*"), *keys.glob("host/*")):
        key.unlink()
    for partial_key in (
        keys / "id_ed25519.new",
        keys / "host" / "e1.new",
        keys / "host" / "pg-1",
        keys / "host" / "pg-1.new.pub",
    ):
        partial_key.write_text("begun")
    result = workshop("up", "--lab", LAB)
    assert result.returncode == 0, result.stderr
    assert is_up(load_topology(LAB))
    assert {path.suffix for path in keys.rglob("*ed25519*")} == {"", ".pub"}


@pytest.fixture
def another_lab() -> Iterator[None]:
    """Without another lab on the machine, a purge would also remove the nodes' image."""
    with claimed("test-stays"):
        LabPaths("test-stays").root.mkdir(parents=True)
        yield


@pytest.mark.usefixtures("another_lab")
def test_up_that_waited_for_a_purge_builds_a_complete_lab() -> None:
    """The purge removes the lab's directory and its lock's file, and who waited for the lock begins after it."""
    ensure_up(LAB)
    purge = subprocess.Popen([*WORKSHOP, "down", "--lab", LAB, "--purge"], stdout=subprocess.PIPE)
    wait_until(lambda: is_held(LAB), goal="the purge to hold the lab", timeout=60, every=0.01)
    result = workshop("up", "--lab", LAB)
    purge.communicate(timeout=120)
    assert purge.returncode == 0
    assert result.returncode == 0, result.stderr
    assert is_up(load_topology(LAB))
    assert (LabPaths(LAB).root / "ssh_config").exists()


def test_stopped_lab_restarts_with_its_data(lab: Lab) -> None:
    lab.nodes["e1"].run("echo kept >/root/mine; sync")
    assert workshop("stop", "--lab", LAB).returncode == 0
    assert set(lab.containers.states().values()) == {"stopped"}
    labs = json.loads(workshop("labs", "--json").stdout)["labs"]
    [own_entry] = [entry for entry in labs if entry["name"] == LAB]
    assert own_entry["state"] == "stopped"
    assert own_entry["size_bytes"] > 0
    assert "already stopped" in workshop("stop", "--lab", LAB).stdout
    assert workshop("up", "--lab", LAB).returncode == 0
    assert lab.nodes["e1"].read("/root/mine") == "kept\n"


def test_down_leaves_nothing_but_the_image() -> None:
    ensure_up(LAB)
    in_place = residues(LAB)
    assert {line.split()[0] for line in in_place} >= {
        "container",
        "mount",
        "interface",
        "rule",
        "route",
        "process",
        "cgroup",
        "lock",
        "file",
    }, "what the search for residues does not find in a running lab, it can't miss after it"
    images_before = images()

    assert workshop("down", "--lab", LAB).returncode == 0

    assert residues(LAB) == []
    assert images() == images_before


def test_missing_lab_is_reported_absent_and_down_succeeds() -> None:
    destroy(LAB)
    document = json.loads(workshop("status", "--lab", LAB, "--json").stdout)
    assert {node["state"] for node in document["nodes"]} == {"absent"}
    assert workshop("down", "--lab", LAB).returncode == 0
    for command in (["ssh", "--lab", LAB, "pg-1"], ["ssh-config", "--lab", LAB], ["heal", "--lab", LAB]):
        result = workshop(*command)
        assert result.returncode == 1
        assert f"workshop up --lab {LAB}" in result.stderr
        assert "Traceback" not in result.stderr


def test_down_removes_a_bridge_whose_creation_was_interrupted(tmp_path: Path) -> None:
    cut_off_before_the_bridges_mark(tmp_path)
    assert "is removed" in workshop("down", "--lab", LAB).stdout
    assert residues(LAB) == []
