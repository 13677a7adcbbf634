"""A failed step shows its command, and then the earlier checks that fail now."""

from __future__ import annotations

from typing import Any

import pytest

from labhelpers.common.activity import activity
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import LazyText
from labhelpers.course.authoring.catalogue import chapter_files, choose
from labhelpers.course.authoring.source import read_chapter
from labhelpers.course.checks import find_check
from labhelpers.course.toolkit.check import Check
from labhelpers.course.toolkit.finding import Finding
from labhelpers.incidents.prediction.predictor import predict
from labhelpers.jupyter.flow import Step
from labhelpers.jupyter.magics import failed_step
from labhelpers.jupyter.magics.base import NotebookSession
from labhelpers.jupyter.magics.failed_step import announce_step, checks_above, explain_failure
from labhelpers.jupyter.magics.shell.output import Block
from tests.support import scripted_lab

PACKAGES = f"postgresql-{scripted_lab.topology().postgres_version} patroni python3-etcd pgbackrest less"
DCS = "etcd3:\n  protocol: https\n  hosts: e1:2379,e2:2379,e3:2379"


def cell_id(chapter: str, text: str) -> str:
    [file] = choose([chapter], chapter_files())
    return next(cell.id for cell in read_chapter(file.source).cells if cell.kind == "code" and text in cell.text)


def names_above(chapter: str, text: str, *skipped: str) -> list[str]:
    session = NotebookSession(chapter=chapter, skipped_tasks=set(skipped))
    return [check.name for check in checks_above(session, cell_id(chapter, text))]


def test_checks_above_a_step_leave_out_those_of_later_steps() -> None:
    names = names_above("04", "--until leader")
    assert {"04.dcs", "task.first-patroni", "start.etcd"} <= set(names)
    assert not {"04.enabled", "04.cluster", "task.app-rule"} & set(names)


def test_earlier_task_counts_only_if_it_was_skipped() -> None:
    assert "task.pg-1-frozen" not in names_above("07", "%task task.rewind-rule")
    assert "task.pg-1-frozen" in names_above("07", "%task task.rewind-rule", "task.pg-1-frozen")


def test_what_the_lesson_changes_on_purpose_is_no_cause() -> None:
    assert names_above("07", "--until leader!=pg-1") == ["task.pg-1-frozen"]
    after_the_failover = names_above("07", "--until leader=pg-1")
    assert "start.healthy" in after_the_failover and "07.home" not in after_the_failover


def test_task_whose_result_must_last_is_checked_again() -> None:
    assert "task.archiving-stored" in names_above("09", "%task 09.backup")


def explanation(monkeypatch: pytest.MonkeyPatch, *problems: str) -> str:
    """Return the last text below a failed step, which has an earlier check for each problem; "" is one that passes."""

    def check_with(problem: str) -> Check:
        findings = [Finding("key", "pg-1", observed=problem, expected="", hint="")] if problem else []
        return Check("04.example", LazyText("title"), lambda lab: findings)

    texts: list[str] = []
    monkeypatch.setattr("IPython.display.display", lambda bundle, **_: texts.append(bundle["text/plain"]))
    monkeypatch.setattr(failed_step, "checks_above", lambda *_: list(map(check_with, problems)))
    explain_failure(NotebookSession(chapter="04", lab=scripted_lab.lab), cell_id("04", "psql -h"), LabError(""))
    return texts[-1]


def test_each_problem_of_the_earlier_checks_is_shown_once(monkeypatch: pytest.MonkeyPatch) -> None:
    text = explanation(monkeypatch, "archiving fails", "", "archiving fails", "the script is wrong")
    assert (text.count("archiving fails"), text.count("the script is wrong")) == (1, 1)


def test_nothing_is_claimed_if_no_earlier_check_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    assert explanation(monkeypatch, "") == ""


def test_trainees_own_cell_has_no_earlier_checks() -> None:
    assert checks_above(NotebookSession(chapter="04"), "own") == []


def test_hidden_step_shows_its_command_and_patronictls_error(monkeypatch: pytest.MonkeyPatch) -> None:
    def reply(node: str, command: str) -> scripted_lab.Reply:
        failure = (124, "12:00:00 - ERROR - Failed to get list of machines") if node == "pg-2" else "[]"
        facts: dict[str, Any] = {"installed": PACKAGES, "unmanaged": (1, ""), "dcs": DCS, "patronictl": failure}
        return scripted_lab.probed(command, facts)

    texts: list[str] = []
    monkeypatch.setattr("IPython.display.display", lambda bundle, **_: texts.append(bundle["text/plain"]))
    monkeypatch.setattr(failed_step, "checks_above", lambda *_: [find_check("04.packages"), find_check("04.dcs")])
    session = NotebookSession(chapter="04", lab=lambda: scripted_lab.lab(reply))
    explain_failure(session, cell_id("04", "psql -h"), LabError("timeout"))
    assert "psql -h" in texts[1]
    assert "pg-2: patronictl cannot reach etcd with this file: ERROR - Failed to get list" in texts[-1]
    assert session.failed_check == "04.dcs"


def announced(monkeypatch: pytest.MonkeyPatch, chapter: str, code: str) -> tuple[list[str], list[str]]:
    """Begin a step, and return the lists of its outputs and of what it says that it is doing."""
    outputs: list[str] = []
    activities: list[str] = []
    monkeypatch.setattr("IPython.display.display", lambda bundle, **_: outputs.append(bundle["text/plain"]))
    monkeypatch.setattr(Step, "show_activity", lambda _, text: activities.append(text))
    monkeypatch.setattr("labhelpers.common.activity._listener", None)
    announce_step(NotebookSession(chapter=chapter), Step(cell_id(chapter, code)))
    return outputs, activities


@pytest.mark.parametrize(
    ("chapter", "command", "is_shown"),
    [("26", "ip route show", True), ("04", "pg_createconfig_patroni", False)],
)
def test_only_a_hidden_step_repeats_its_command(
    monkeypatch: pytest.MonkeyPatch, chapter: str, command: str, is_shown: bool
) -> None:
    outputs, _ = announced(monkeypatch, chapter, command)
    assert (command in "".join(outputs)) is is_shown


def test_hidden_wait_names_its_goal_and_leaves_a_line_only_if_it_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    code = "wait_for_writes(synchronous)"
    outputs, activities = announced(monkeypatch, "11", code)
    assert (outputs, activities) == ([], ["Waiting for the client to commit again"])
    monkeypatch.setattr(failed_step, "checks_above", lambda *_: [])
    explain_failure(NotebookSession(chapter="11"), cell_id("11", code), LabError("timeout"))
    assert outputs == ["Stopped waiting for the client to commit again"]


def test_slow_step_names_its_outermost_activity(monkeypatch: pytest.MonkeyPatch) -> None:
    _, activities = announced(monkeypatch, "07", "experiment.explain(freeze)")
    predict(None)
    with activity(LazyText("Measuring the result")):
        predict(None)
    assert activities == ["Simulating the incident", "", "Measuring the result", ""]


def test_failed_commands_traceback_is_folded_to_its_message() -> None:
    block = Block("pg-1", "red")
    for line in ["Traceback (most recent call last):", *['  File "ctl.py", line 1', "    f()"] * 3, "ValueError: e1"]:
        block.add(line, stderr=True)
    block.finish(1, None, 0.0)
    assert block.as_text(4).split("\n")[:2] == ["pg-1 … 7 earlier lines", "     ValueError: e1"]
