"""After a wrong attempt, a task's card says what is wrong with it."""

from __future__ import annotations

import json
import re
import subprocess
from types import SimpleNamespace
from typing import Any

import pytest

from labhelpers.course.checks import run_check
from tests.support import scripted_lab


def lab_where(*, fails: str = "^$", output: str = "", **parts: Any) -> Any:
    """Return a scripted lab. A condition fails if ``fails`` matches "NODE SCRIPT"; other scripts print ``output``."""

    def reply(node: str, command: str) -> scripted_lab.Reply:
        if "=====workshop" not in command:
            return 0, output, ""
        script = command.partition("-o cat; }")[2]  # without the shell functions that every script begins with
        return scripted_lab.probed(command, {"test": (1 if re.search(fails, f"{node} {script}", re.S) else 0, "")})

    status = json.dumps({"replication_state": "streaming"})
    patroni = SimpleNamespace(leader=lambda: "pg-1", get=lambda node, path: status)
    return scripted_lab.lab(reply, patroni=patroni, **parts)


@pytest.mark.parametrize(
    ("task", "answer", "expected"),
    [
        ("kernel", "6.12", None),
        ("kernel", "6.12.43", None),
        ("kernel", "Linux e1 6.12.43+deb13-amd64 #1 SMP Debian 6.12.43-1 (2025-08-27) x86_64 GNU/Linux", None),
        ("kernel", "6.1", "“6.1” is not what the question asks for"),
        ("kernel", "6.12.4", "“6.12.4” is not what the question asks for"),
        ("kernel", "the same", "the answer is the kernel's version number"),
        ("backup-address", "10.94.147.204", "that address is outside the subnet of your own lab"),
    ],
)
def test_infrastructure_questions_judge_a_near_answer(task: str, answer: str, expected: str | None) -> None:
    programs = "uname() { echo 6.12.43+deb13-amd64; }; getent() { echo 10.0.3.204 backup; }\n"
    lab = scripted_lab.lab(
        lambda _, script: (0, subprocess.check_output(["bash", "-c", programs + script], text=True), "")
    )
    findings = run_check(lab, f"task.{task}", answers={f"task.{task}": answer}).findings
    assert [finding.observed for finding in findings] == ([expected] if expected else [])
