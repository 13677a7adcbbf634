"""A trainer and a class, each on a machine of their own: the ``class`` commands of the documentation."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass

import pytest

from labhelpers.common.waiting import wait_until
from tests.machine.installation.conftest import COURSE, typed
from tests.support.fresh_machine import NETWORK, USER, FreshMachine

TRAINEE_CLONE = f"/home/{USER}/patroni-workshop"
FULL, ABSENT = "gus", "hal"
"""A machine whose disk is full, and one that nobody has switched on."""


@dataclass
class Class:
    """The trainer's machine, and the trainees' that will do, by name."""

    trainer: FreshMachine
    machines: dict[str, FreshMachine]

    def fails_for(self, command: str, *names: str) -> str:
        """Return the output of a class command that must fail on the named machines, and on no others."""
        process = self.trainer.run(f"./workshop class {command}", cwd=COURSE)
        complaints = [line for line in process.stdout.splitlines() if line.startswith("workshop: ")]
        assert [line.split(": ")[1] for line in complaints] == list(names), process.stdout
        assert process.returncode == 1
        return process.stdout

    def lab(self, name: str) -> dict[str, object]:
        """``workshop status --json`` on a trainee's machine."""
        document: dict[str, object] = json.loads(on_trainee(self.machines[name], "./workshop status --json"))
        return document


def on_trainee(machine: FreshMachine, command: str) -> str:
    return typed(machine, command, cwd=TRAINEE_CLONE)


@pytest.fixture(
    scope="module",
    params=[["ada"], pytest.param(["ada", "bob", "cyd", "dot"], marks=pytest.mark.long)],
    ids=["one", "four"],
)
def lesson(newcomer: FreshMachine, request: pytest.FixtureRequest) -> Iterator[Class]:
    typed(newcomer, "mkdir -p ~/.ssh && [ -e ~/.ssh/class ] || ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/class")
    key = typed(newcomer, "cat ~/.ssh/class.pub")
    with ExitStack() as stack:
        machines = {
            name: stack.enter_context(FreshMachine("trixie", host)) for host, name in enumerate(request.param, 3)
        }
        full = stack.enter_context(FreshMachine("trixie", 8))
        for machine in (*machines.values(), full):
            machine.let_in(key)
        assert full.run("sudo mount --mkdir -t tmpfs -o size=99m tmpfs /var/lib/patroni-workshop").returncode == 0
        hosts = {name: machine.address for name, machine in machines.items()} | {
            FULL: full.address,
            ABSENT: f"{NETWORK}.9",
        }
        inventory = {
            "all": {
                "vars": {"ansible_user": USER, "ansible_ssh_private_key_file": "~/.ssh/class"},
                "hosts": {name: {"ansible_host": address} for name, address in hosts.items()},
            }
        }
        (newcomer.root / COURSE.lstrip("/") / "class.yml").write_text(json.dumps(inventory))  # JSON is YAML too
        yield Class(newcomer, machines)


def test_unsuitable_machines_are_reported_and_the_others_get_a_lab(lesson: Class) -> None:
    output = lesson.fails_for("check", FULL, ABSENT)
    assert "MB are needed" in output and "SSH does not reach it" in output
    lesson.fails_for("setup", FULL, ABSENT)
    for name in lesson.machines:
        assert {node["state"] for node in lesson.lab(name)["nodes"]} == {"running"}  # type: ignore[attr-defined]


def test_class_page_and_cards_are_written(lesson: Class) -> None:
    lesson.fails_for("status", FULL, ABSENT)
    typed(lesson.trainer, "./workshop class cards")
    cards = typed(lesson.trainer, "cat class/cards.html")
    assert all(f"{USER}@{machine.address}" in cards for machine in lesson.machines.values())
    assert "ada" in typed(lesson.trainer, "cat class/class.html")


def test_class_command_runs_on_every_machine(lesson: Class) -> None:
    lesson.fails_for("snapshot all before-lunch", FULL, ABSENT)
    host_list = ",".join(lesson.machines)
    for machine in lesson.machines.values():
        on_trainee(machine, "./workshop ssh e1 touch /root/after-lunch")
    typed(lesson.trainer, f"./workshop class goto {host_list} before-lunch")
    typed(lesson.trainer, f"./workshop class heal {host_list}")
    for machine in lesson.machines.values():
        assert "after-lunch" not in on_trainee(machine, "./workshop ssh e1 ls /root")


def test_class_batch_survives_disconnection_and_resumes_after_a_kill(lesson: Class) -> None:
    host_list = ",".join(lesson.machines)
    interrupted_run = lesson.trainer.run(
        f"timeout --signal=INT 30 ./workshop class run 00 02 --repeat 2 --only {host_list}", cwd=COURSE
    )
    assert "--resume" in interrupted_run.stdout
    first = lesson.machines["ada"]
    wait_until(lambda: "report.json" in on_trainee(first, "find runs"), goal="a run's report", timeout=300, every=2)
    on_trainee(first, "sudo systemctl kill --signal=KILL workshop-class")
    output = typed(lesson.trainer, "./workshop class run --resume")
    run_count = 2 * len(lesson.machines)
    assert f"{run_count} of {run_count} runs passed" in output


@pytest.mark.long
def test_class_shift_results_appear_on_the_class_page(lesson: Class) -> None:
    host_list = ",".join(lesson.machines)
    typed(lesson.trainer, f"./workshop class goto {host_list} 11")
    typed(lesson.trainer, f"./workshop class shift {host_list} --minutes 3 --seed 5 --chapters 07")
    for machine in lesson.machines.values():
        assert "The report: " in on_trainee(machine, "./workshop shift")
    lesson.fails_for("status", FULL, ABSENT)
    assert typed(lesson.trainer, "cat class/class.html").count("<code>--seed 5</code>") == len(lesson.machines)


def test_labs_are_removed_and_reports_stay(lesson: Class) -> None:
    typed(lesson.trainer, f"./workshop class down {','.join(lesson.machines)}")
    for machine in lesson.machines.values():
        assert "report.json" in on_trainee(machine, "find runs")
        labs = json.loads(on_trainee(machine, "./workshop labs --json"))["labs"]
        assert [(lab["name"], lab["state"]) for lab in labs] == [("main", "only snapshots")]
    typed(lesson.trainer, "./workshop down; rm -rf class class.yml")
