"""``workshop run`` with several values, on small chapters that need no lab: interruptions and ``--resume``."""

from __future__ import annotations

import json
from functools import partial
from pathlib import Path
from typing import Any

import nbformat
import pytest
from click.testing import CliRunner, Result

from labhelpers.cli.run import run as run_command
from labhelpers.course.authoring.generator import generate
from labhelpers.course.toolkit import ChapterSpec
from labhelpers.trainer.batch import report
from tests.standalone.processes.test_course_batch import add_chapter
from tests.support.course_files import read_course

pytestmark = pytest.mark.filterwarnings("ignore")

MEASURE = """
import pathlib
with open("../executed", "a") as executed:
    print(ttl, file=executed)
assert not pathlib.Path(f"../fail-{ttl}").exists()
display("", metadata={"workshop": {"kind": "outage", "name": "freeze", "seconds": ttl + 1}})
"""


@pytest.fixture(autouse=True)
def course(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    add_chapter(tmp_path, "90_with", ":tags: [parameters]\n\nttl = 30", MEASURE, header="builds_on: []")
    add_chapter(tmp_path, "99_without", "1", header="builds_on: []")
    generate(read_course(tmp_path), tmp_path)
    monkeypatch.setattr("labhelpers.course.authoring.catalogue.notebooks_directory", lambda: tmp_path)
    monkeypatch.setattr("labhelpers.course.chapters.loader.load_chapter", partial(ChapterSpec, needs_lab=False))
    monkeypatch.setattr("labhelpers.cli.run.ensure_up", lambda *_: pytest.fail("these chapters need no lab"))
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")  # the command sets it, and the fixture restores it


def sweep(directory: Path, *arguments: str) -> Result:
    options = ["-p", "ttl", "20", "-p", "ttl", "60", "--lab", "test-none", "--output", str(directory / "out")]
    return CliRunner().invoke(run_command, [*arguments, *options], catch_exceptions=False)


def resume(directory: Path) -> Result:
    return CliRunner().invoke(run_command, ["--resume", str(directory / "out")], catch_exceptions=False)


def executed(directory: Path) -> list[str]:
    return (directory / "executed").read_text(encoding="utf-8").split()


def measurements(directory: Path) -> list[tuple[Any, ...]]:
    summary = json.loads((directory / "out" / "summary.json").read_text(encoding="utf-8"))
    return [(row["run"], row["parameters"], row["seconds"]) for row in summary["measurements"]]


def interrupt_once(monkeypatch: pytest.MonkeyPatch, function: str) -> None:
    """Make Ctrl-C arrive during the next call of a function of the module ``report``."""
    original = getattr(report, function)
    interruptions = [KeyboardInterrupt()]

    def interrupted(*arguments: Any) -> Any:
        if interruptions:
            raise interruptions.pop()
        return original(*arguments)

    monkeypatch.setattr(report, function, interrupted)


def test_each_value_reaches_the_chapters_that_have_the_parameter(tmp_path: Path) -> None:
    result = sweep(tmp_path)
    assert result.exit_code == 0 and result.output.startswith("The batch has 2 runs (ttl = 20, 60).")
    assert measurements(tmp_path) == [(1, {"ttl": 20}, 21), (1, {}, None), (2, {"ttl": 60}, 61), (2, {}, None)]
    notebook = nbformat.read(tmp_path / "out" / "run-2" / "90_with.ipynb", as_version=4)
    assert notebook.metadata.papermill.parameters == {"ttl": 60}


@pytest.mark.parametrize("function", ["write_summary", "write_report", "counts"])
def test_ctrl_c_between_two_runs_loses_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, function: str) -> None:
    interrupt_once(monkeypatch, function)
    result = sweep(tmp_path, "90")
    assert result.exit_code == 130 and f"run --resume {tmp_path / 'out'}" in result.output
    assert measurements(tmp_path) == [(1, {"ttl": 20}, 21)]
    assert resume(tmp_path).exit_code == 0
    assert executed(tmp_path) == ["20", "60"]
    assert measurements(tmp_path) == [(1, {"ttl": 20}, 21), (2, {"ttl": 60}, 61)]


def test_resuming_a_failed_run_keeps_the_later_runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "fail-20").touch()
    assert sweep(tmp_path, "90").exit_code == 1
    assert measurements(tmp_path) == [(1, {"ttl": 20}, None), (2, {"ttl": 60}, 61)]
    (tmp_path / "fail-20").unlink()
    interrupt_once(monkeypatch, "counts")
    assert resume(tmp_path).exit_code == 0
    assert executed(tmp_path) == ["20", "60", "20"]
    assert measurements(tmp_path) == [(1, {"ttl": 20}, 21), (2, {"ttl": 60}, 61)]
