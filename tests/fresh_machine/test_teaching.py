"""A trainer and a class, each on a machine of their own: every command of ``docs/trainers.md``."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass

import pytest

from labhelpers.common.waiting import wait_until
from tests.fresh_machine.conftest import COURSE, typed
from tests.support.fresh_machine import NETWORK, USER, FreshMachine

THERE = f"/home/{USER}/patroni-workshop"
FULL, ABSENT = "gus", "hal"
"""A machine whose disk is full, and one that nobody has switched on."""

pytestmark = [pytest.mark.live, pytest.mark.fresh_machine]


@dataclass
class Class:
    """The trainer's machine, and the trainees' that will do, by name."""

    trainer: FreshMachine
    seats: dict[str, FreshMachine]

    def fails_for(self, command: str, *names: str) -> str:
        """What a command prints that the machines of these names can't obey, and all others do."""
        done = self.trainer.run(f"./workshop class {command}", cwd=COURSE)
        complaints = [line for line in done.stdout.splitlines() if line.startswith("workshop: ")]
        assert [line.split(": ")[1] for line in complaints] == list(names), done.stdout
        assert done.returncode == 1
        return done.stdout

    def lab(self, name: str) -> dict[str, object]:
        """``workshop status --json`` on a trainee's machine."""
        document: dict[str, object] = json.loads(there(self.seats[name], "./workshop status --json"))
        return document


def there(seat: FreshMachine, command: str) -> str:
    return typed(seat, command, cwd=THERE)


@pytest.fixture(
    scope="module",
    params=[["bookworm"], pytest.param(["bookworm", "trixie", "bookworm", "trixie"], marks=pytest.mark.long)],
    ids=["one", "four"],
)
def lesson(newcomer: FreshMachine, request: pytest.FixtureRequest) -> Iterator[Class]:
    typed(newcomer, "mkdir -p ~/.ssh && [ -e ~/.ssh/class ] || ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/class")
    key = typed(newcomer, "cat ~/.ssh/class.pub")
    with ExitStack() as stack:
        names = ("ada", "bob", "cyd", "dot")
        seats = {
            name: stack.enter_context(FreshMachine(suite, host))
            for host, (name, suite) in enumerate(zip(names, request.param, strict=False), 3)
        }
        full = stack.enter_context(FreshMachine("trixie", 8))
        for machine in (*seats.values(), full):
            machine.let_in(key)
        assert full.run("sudo mount --mkdir -t tmpfs -o size=99m tmpfs /var/lib/patroni-workshop").returncode == 0
        hosts = {name: machine.address for name, machine in seats.items()} | {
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
        yield Class(newcomer, seats)


def test_machines_that_will_not_do_are_named_and_the_others_get_a_lab(lesson: Class) -> None:
    said = lesson.fails_for("check", FULL, ABSENT)
    assert "make it" in said and "SSH does not reach it" in said
    lesson.fails_for("setup", FULL, ABSENT)
    for name in lesson.seats:
        assert {node["state"] for node in lesson.lab(name)["nodes"]} == {"running"}  # type: ignore[attr-defined]


def test_page_and_cards_are_there(lesson: Class) -> None:
    lesson.fails_for("status", FULL, ABSENT)
    typed(lesson.trainer, "./workshop class cards")
    cards = typed(lesson.trainer, "cat class/cards.html")
    assert all(f"{USER}@{machine.address}" in cards for machine in lesson.seats.values())
    assert "ada" in typed(lesson.trainer, "cat class/class.html")


def test_a_command_reaches_all(lesson: Class) -> None:
    lesson.fails_for("snapshot all before-lunch", FULL, ABSENT)
    ours = ",".join(lesson.seats)
    for seat in lesson.seats.values():
        there(seat, "./workshop ssh e1 touch /root/after-lunch")
    typed(lesson.trainer, f"./workshop class goto {ours} before-lunch")
    typed(lesson.trainer, f"./workshop class heal {ours}")
    for seat in lesson.seats.values():
        assert "after-lunch" not in there(seat, "./workshop ssh e1 ls /root")


def test_batch_survives_the_trainer_and_is_continued_where_it_was_killed(lesson: Class) -> None:
    ours = ",".join(lesson.seats)
    left = lesson.trainer.run(
        f"timeout --signal=INT 30 ./workshop class run 00 02 --repeat 2 --only {ours}", cwd=COURSE
    )
    assert "--resume" in left.stdout
    first = lesson.seats["ada"]
    wait_until(lambda: "report.json" in there(first, "find runs"), what="a run's report", timeout=300, every=2)
    there(first, "sudo systemctl kill --signal=KILL workshop-class")
    said = typed(lesson.trainer, "./workshop class run --resume")
    planned = 2 * len(lesson.seats)
    assert f"{planned} of {planned} runs passed" in said


@pytest.mark.long
def test_a_broken_lab_is_fetched_mended_and_returned(lesson: Class) -> None:
    seat, trainer = lesson.seats["ada"], lesson.trainer
    there(seat, "./workshop ssh pg-1 'touch /root/broken'")
    typed(trainer, "./workshop up")
    typed(trainer, "./workshop ssh pg-1 'touch /root/the-trainers'")
    typed(trainer, "./workshop class fetch ada")
    assert "broken" in typed(trainer, "./workshop ssh pg-1 ls /root")
    typed(trainer, "./workshop ssh pg-1 mv /root/broken /root/mended")
    typed(trainer, "./workshop class return ada")
    assert "mended" in there(seat, "./workshop ssh pg-1 ls /root")
    assert typed(trainer, "./workshop ssh pg-1 ls /root").split() == ["the-trainers"]
    assert "trainer" not in typed(trainer, "./workshop snapshots"), "the trainee's lab takes no room here any more"


@pytest.mark.long
def test_a_shift_for_all_ends_on_the_class_page(lesson: Class) -> None:
    ours = ",".join(lesson.seats)
    typed(lesson.trainer, f"./workshop class goto {ours} 11")
    typed(lesson.trainer, f"./workshop class shift {ours} --minutes 3 --seed 5 --chapters 07")
    for seat in lesson.seats.values():
        assert "The report: " in there(seat, "./workshop shift")
    lesson.fails_for("status", FULL, ABSENT)
    assert typed(lesson.trainer, "cat class/class.html").count("<code>--seed 5</code>") == len(lesson.seats)


def test_labs_are_removed_and_reports_stay(lesson: Class) -> None:
    typed(lesson.trainer, f"./workshop class down {','.join(lesson.seats)}")
    for seat in lesson.seats.values():
        assert "report.json" in there(seat, "find runs")
        labs = json.loads(there(seat, "./workshop labs --json"))["labs"]
        assert [(lab["name"], lab["state"]) for lab in labs] == [("main", "only saves")]
    typed(lesson.trainer, "./workshop down; rm -rf class class.yml")
