"""The questions of chapter 02 accept an answer in its usual forms, and explain a near one."""

from __future__ import annotations

import subprocess

import pytest

from labhelpers.course.checks import run_check
from tests.support import scripted_lab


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
