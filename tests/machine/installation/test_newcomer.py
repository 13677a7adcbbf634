"""A newcomer: a machine with nothing of ours, an ordinary user, a path with a space, the README's commands."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from labhelpers.common.waiting import wait_until
from tests.machine.installation.conftest import COURSE, REPOSITORY, typed
from tests.support.fresh_machine import USER, FreshMachine

LONG_CHAIN = 8
PROTECTED = Path("/proc/sys/fs/protected_regular")
"""Debian's own value is 2. It is the kernel's, so a machine in a container has this machine's."""

TRACES = {
    "rules": ("sudo nft list tables", "workshop_main"),
    "mounts": ("mount", "workshop-pg-1"),
    "links": ("ip -br link", "lxcbr0|w0003-"),
    "routes": ("ip route", r"10\.0\.3\."),
    "cgroups": ("find /sys/fs/cgroup -maxdepth 2 -name 'workshop-*'", "workshop-main"),
    "containers": ("sudo find /var/lib/lxc -mindepth 1", "pg-1"),
    "files": ("find /var/lib/patroni-workshop/labs /var/lib/patroni-workshop/locks -mindepth 1 2>/dev/null", "main"),
    "processes": ("ps -eo args", "lxc monitor|labhelpers"),
}
"""Where a lab leaves traces: a command, and what it shows while the lab is there."""


@pytest.fixture(scope="module")
def machine(newcomer: FreshMachine) -> FreshMachine:
    return newcomer


def traces(machine: FreshMachine) -> set[str]:
    """Return the names of the ``TRACES`` that the machine shows now."""
    return {name for name, (command, pattern) in TRACES.items() if re.search(pattern, machine.run(command).stdout)}


@pytest.fixture
def as_on_debian() -> Iterator[None]:
    """In a directory where all may write, even root may not open another's file as one that it could make."""
    before = PROTECTED.read_text()
    PROTECTED.write_text("2\n")
    yield
    PROTECTED.write_text(before)


def test_help_works_on_a_fresh_machine_and_installs_nothing(machine: FreshMachine) -> None:
    assert machine.run("command -v lxc-start jupyter", cwd=COURSE).returncode != 0, "the machine is not fresh"
    assert "./workshop start" in typed(machine, "./workshop --help")
    assert "./workshop test" in typed(machine, "./workshop test --help")
    assert "missing: lxc" in machine.run("./workshop doctor", cwd=COURSE).stdout
    machine.let_sudo(f"{USER} ALL=(ALL) ALL")
    process = machine.run("./workshop up", cwd=COURSE)
    start = machine.run("./workshop start", cwd=COURSE)
    machine.let_sudo(f"{USER} ALL=(ALL) NOPASSWD: ALL")
    assert "sudo rm /etc/sudoers.d/workshop" in process.stdout, "how to take back what is asked for"
    assert start.stdout.endswith("apt-get install python3.13-venv\n"), "without a lab, it needs no other package"
    assert machine.run("command -v lxc-start || ls -d .venv", cwd=COURSE).returncode != 0


def test_up_builds_seven_nodes_during_automatic_updates(machine: FreshMachine) -> None:
    typed(machine, "mkdir -p ~/.config/pip && printf '[global]\\nuser = true\\n' >~/.config/pip/pip.conf")
    machine.begin_automatic_updates()
    typed(machine, "./workshop up")
    document = json.loads(typed(machine, "./workshop status --json"))
    assert [node["state"] for node in document["nodes"]] == ["running"] * 7
    assert typed(machine, "./workshop ssh pg-1 hostname").strip().endswith("pg-1")
    assert "true" in typed(machine, "sudo lxc-ls -f | grep pg-1")
    assert typed(machine, "find . -uid 0") == "", "the owner could not delete it"


@pytest.mark.parametrize("chapters", ["00 02 03", pytest.param("00 01 02 03 04", marks=pytest.mark.long)])
def test_first_chapters_pass_on_a_fresh_machine(machine: FreshMachine, chapters: str) -> None:
    typed(machine, "sudo install -d notebooks/mine/runs labhelpers/__pycache__")  # as `sudo ./workshop run` leaves them
    typed(machine, f"./workshop run {chapters}", timeout=1500)
    assert typed(machine, "./workshop ssh e1 etcdctl member list").count("started") == 3


@pytest.mark.long
def test_long_snapshot_chain_boots_and_can_be_restored(machine: FreshMachine) -> None:
    """Each snapshot is one more layer of the nodes' disks, and one mount names them all."""
    snapshots = []
    while (layers := layers_of_pg_1(machine)) < LONG_CHAIN:
        typed(machine, f"./workshop ssh pg-1 'echo {layers} >/root/mark'")
        snapshots.append(f"on-{layers}")
        typed(machine, f"./workshop snapshot {snapshots[-1]}")
    typed(machine, "./workshop goto 04")
    assert layers_of_pg_1(machine) < LONG_CHAIN
    typed(machine, f"./workshop goto {snapshots[-1]}")
    assert layers_of_pg_1(machine) == LONG_CHAIN
    assert typed(machine, "./workshop ssh pg-1 cat /root/mark").strip() == str(LONG_CHAIN - 1)
    document = json.loads(typed(machine, "./workshop status --json"))
    assert sorted(member["state"] for member in document["cluster"]["members"]) == ["running", "streaming", "streaming"]
    assert (document["problems"], document["unfinished"]) == ([], None)
    for name in snapshots:  # they would outlive the lab
        typed(machine, f"./workshop snapshots --delete {name}")


def layers_of_pg_1(machine: FreshMachine) -> int:
    """Count the snapshots' layers that the kernel has mounted for pg-1; the lowest layer, the image, is left out."""
    mount = re.search(r"^workshop-pg-1-.*lowerdir=([^, ]+)", typed(machine, "cat /proc/mounts"), re.MULTILINE)
    assert mount
    return mount[1].count(":")


def test_launcher_adds_little_startup_time_once_installed(machine: FreshMachine) -> None:
    """What ``./workshop`` adds to the command it hands over to, when all is there; the least of some runs in turns,
    since other tests keep the processors busy."""
    pair = "for each in ./workshop .venv/bin/workshop; do time $each --help >/dev/null; done"
    runs = f"TIMEFORMAT=%R; for i in 1 2 3 4 5 6 7; do {pair}; done"
    seconds = [float(line) for line in typed(machine, f"bash -c '{runs}' 2>&1").splitlines()]
    assert min(seconds[::2]) - min(seconds[1::2]) < 0.3


def test_installed_workshop_needs_no_network(machine: FreshMachine) -> None:
    assert "doctor" in typed(machine, "sudo unshare --net ./workshop --help")


@pytest.mark.parametrize("has_sudo", [True, False])
def test_start_opens_the_course_behind_a_token(
    machine: FreshMachine, has_sudo: bool, request: pytest.FixtureRequest
) -> None:
    if not has_sudo:
        machine.let_sudo(f"{USER} ALL=(ALL) ALL")
        request.addfinalizer(lambda: machine.let_sudo(f"{USER} ALL=(ALL) NOPASSWD: ALL"))
    typed(machine, ": >~/start.log")
    typed(machine, "{ nohup ./workshop start --no-browser >~/start.log 2>&1 & echo $! >~/start.pid; }")
    address = wait_until(
        lambda: re.search(r"(http://localhost:\d+)/workshop(\?token=\w+)", typed(machine, "cat ~/start.log")),
        goal="the course's address",
        timeout=180,
        every=1,
        last_state=lambda: typed(machine, "cat ~/start.log"),
    )
    assert ("can't run the lab" in typed(machine, "cat ~/start.log")) is not has_sudo
    fetch = "python3 -c 'import sys, urllib.request as u; print(u.urlopen(sys.argv[1], timeout=30).status)'"
    assert typed(machine, f"{fetch} '{address[1]}/api/contents{address[2]}'").strip() == "200"
    assert "403" in machine.run(f"{fetch} '{address[1]}/api/contents'").stdout
    typed(machine, "kill $(cat ~/start.pid)")
    wait_until(
        lambda: machine.run("kill -0 $(cat ~/start.pid)").returncode != 0, goal="JupyterLab's end", timeout=60, every=1
    )


@pytest.mark.usefixtures("as_on_debian")
def test_user_takes_over_a_lab_that_root_created_from_a_deleted_clone(machine: FreshMachine) -> None:
    machine.clone(REPOSITORY, "/opt/elsewhere")
    as_root = "sudo env PYTHONPATH=/opt/elsewhere .venv/bin/python"
    typed(machine, f"{as_root} -m labhelpers.cli up --lab taken")
    script = (
        "from labhelpers import incidents, open_lab; taken = open_lab('taken'); "
        "incidents.auto_undo.ensure(taken, kernel_pid=1); incidents.auto_undo.ensure_running(taken)"
    )
    typed(machine, f'{as_root} -c "{script}"')
    typed(machine, "sudo install -d /var/lib/patroni-workshop/labs/taken/jupyter/workspaces; sudo rm -r /opt/elsewhere")
    assert machine.run("./workshop ssh --lab taken pg-1 hostname", cwd=COURSE).returncode != 0
    wait_until(
        lambda: "auto_undo --lab taken" in machine.run("ps -eo args").stdout, goal="root's auto_undo", timeout=30
    )

    typed(machine, "./workshop up --lab taken")

    document = json.loads(typed(machine, "./workshop status --lab taken --json"))
    assert {node["state"] for node in document["nodes"]} == {"running"}
    assert typed(machine, "./workshop ssh --lab taken pg-1 hostname").strip() == "pg-1"
    assert typed(machine, "stat -c %U /var/lib/patroni-workshop/labs/taken/jupyter/workspaces").strip() == USER
    typed(machine, "./workshop heal --lab taken")
    typed(machine, "./workshop down --lab taken")
    assert "taken" not in typed(machine, "ps -eo args; ls -A /var/lib/patroni-workshop/*")


def test_sudo_password_prompt_is_reported_with_a_remedy(machine: FreshMachine) -> None:
    remedy = f"{USER} ALL=(ALL) NOPASSWD: ALL"
    sudoers_file = machine.root / "etc/sudoers.d/workshop"
    machine.let_sudo(f"{USER} ALL=(ALL) ALL")
    try:
        for command in ("up --lab other", "warmup", "doctor"):
            process = machine.run(f"LANG=C.UTF-8 ./workshop {command}", cwd=COURSE)
            assert process.returncode == 1, command
            assert re.search("docker compose up.*sudo ./workshop start", process.stdout, re.DOTALL), command
            assert command == "doctor" or f"echo '{remedy}' | sudo tee /etc/sudoers.d/workshop" in process.stdout
        assert process.stdout.count("→") == 1, process.stdout
        sudoers_file.write_text(f"{remedy}\n")
        typed(machine, "./workshop doctor")
    finally:
        sudoers_file.unlink(missing_ok=True)
        machine.let_sudo(remedy)


def test_down_leaves_the_machine_clean(machine: FreshMachine) -> None:
    assert traces(machine) == set(TRACES), "a trace that is not seen now can't be missed afterwards"
    typed(machine, "./workshop down")
    assert traces(machine) == set()


def test_fresh_machine_leaves_no_firewall_table_on_the_host(machine: FreshMachine) -> None:
    tables = subprocess.run(["nft", "list", "tables"], capture_output=True, text=True, check=True).stdout
    assert "workshop_main" not in tables or Path("/var/lib/patroni-workshop/labs/main").exists()
