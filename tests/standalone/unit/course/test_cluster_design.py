"""Chapter 27 runs where no lab exists, and its tasks accept exactly the settings that pass their simulation."""

from __future__ import annotations

from typing import Any

import pytest

from labhelpers.common.errors import LabNotFoundError
from labhelpers.course.checks import chapters, find_check, run_check
from labhelpers.course.toolkit.questions import QuestionCheck
from labhelpers.jupyter.magics.base import NotebookSession
from labhelpers.jupyter.magics.chapter import CourseMagics
from labhelpers.jupyter.magics.task import ExerciseMagics
from tests.support import scripted_lab


def no_lab() -> Any:
    raise LabNotFoundError("test-absent")


def test_only_a_chapter_that_needs_no_lab_opens_without_one(capsys: pytest.CaptureFixture[str]) -> None:
    session = NotebookSession(lab=no_lab)
    with pytest.raises(LabNotFoundError):
        CourseMagics(None, session).chapter("05")
    with pytest.raises(LabNotFoundError):
        ExerciseMagics(None, session).task("task.timeouts")
    CourseMagics(None, session).chapter("27")
    ExerciseMagics(None, session).task("2")
    CourseMagics(None, session).hint("")
    assert "decides the tolerance" in capsys.readouterr().out


def test_a_chapter_that_has_only_tasks_is_not_among_those_with_checks() -> None:
    assert "24" in chapters()
    assert "27" not in chapters()


@pytest.mark.slow
@pytest.mark.parametrize("name", ["task.either-site", "task.timeouts"])
def test_design_solution_is_accepted(name: str) -> None:
    check, lab = find_check(name), scripted_lab.lab()
    assert isinstance(check, QuestionCheck)
    assert run_check(lab, name, answers={name: check.lookup.answers(lab)[0]}).passed


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "answer", "reason"),
    [
        ("task.either-site", "3", "names no setting"),
        ("task.either-site", "synchronous_node_count: 2", "site-paris-lost, no member accepts writes"),
        ("task.either-site", "synchronous_mode=off", "commits are lost"),
        ("task.timeouts", "ttl: 50, retry_timeout: 20", "lasts up to 52 s"),
        ("task.timeouts", "ttl: 30, retry_timeout: 25", "reduced retry_timeout to 14"),
        ("task.timeouts", "ttl 40 and retry_timeout 15.", "survives a partition of only"),
        ("task.timeouts", "tll: 45, loop_wait: 5, retry_timeout: 20", "tll is not a setting"),
        ("task.timeouts", "ttl: 45, loop_wait: 5s, retry_timeout: 20", "loop_wait must be a whole number"),
        ("task.timeouts", '{"ttl": 45, "loop_wait": 0, "retry_timeout": 20}', "loop_wait must be a whole number"),
        ("task.either-site", "synchronous_mode: ture, synchronous_node_count: 3", "ture is not a valid value"),
        ("task.timeouts", "TTL=44 loop_wait=4 retry_timeout=20", ""),
    ],
)
def test_alternative_design_is_judged_by_simulation(name: str, answer: str, reason: str) -> None:
    result = run_check(scripted_lab.lab(), name, answers={name: answer})
    assert result.passed == (not reason)
    assert all(reason in finding.observed for finding in result.findings)
