"""Batch runs in a classroom: the state of each machine, and the merged report."""

from __future__ import annotations

import io
import json
import os
import re
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from labhelpers.cli.classroom import run
from labhelpers.cli.classroom.commands import class_
from labhelpers.common.errors import UsageError
from labhelpers.common.state_files import StateFileDamagedError
from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.trainer.batch.resume import RunRequest, begin
from labhelpers.trainer.classroom import batch as classroom_batch
from labhelpers.trainer.classroom import suggestions
from labhelpers.trainer.classroom.batch import (
    BATCH,
    STATE,
    BatchState,
    class_summary,
    last_batch,
    new_batch,
    take_in,
)
from labhelpers.trainer.classroom.inventory import Classroom, TraineeHost, read_class
from labhelpers.trainer.classroom.playbook import play


@pytest.fixture
def classroom(tmp_path: Path) -> Classroom:
    hosts = (TraineeHost(name, name, "en", f"{name}.example.org", None, 22) for name in ("ada", "bob"))
    return Classroom(tmp_path / "class.yml", tuple(hosts))


def report(seconds: float, reason: str | None = None) -> dict[str, Any]:
    """A run of chapter 07 that measured an outage of so many seconds; with a reason, it failed."""
    chapter = {
        "number": "07",
        "name": "07_failover",
        "title": "Loss of the primary",
        "language": "en",
        "outcome": "failed" if reason else "passed",
        "seconds": 60.0,
        "started_at": "2026-03-03T14:00:00+01:00",
        "reason": reason,
        "findings": [{"kind": "outage", "name": "07-freeze", "title": "Frozen", "seconds": seconds}],
    }
    return {
        "lab": "main",
        "language": "en",
        "started_at": "2026-03-03T14:00:00+01:00",
        "seconds": 60.0,
        "planned": 1,
        "chapters": [chapter],
    }


def test_class_report_has_per_machine_and_total_results(classroom: Classroom) -> None:
    batch = new_batch(classroom, [], ["07"], 2, "en")
    directory = batch.local_directory(classroom)
    for place, its in {
        "ada/run-1": report(31.0),
        "ada/run-2": report(33.0, "Waited 45 s"),
        "bob/run-1": report(43.0, "Waited 46 s"),
    }.items():
        (directory / place).mkdir(parents=True)
        (directory / place / "report.json").write_text(json.dumps(its), encoding="utf-8")
    summary = class_summary(classroom, batch)
    assert (summary.planned, len(summary.runs), summary.passed) == (4, 3, False)
    assert [(cause.count, cause.reason) for cause in summary.causes] == [(2, "Waited # s")]
    assert summary.outages[0].median == 33.0
    summary_json = json.loads((directory / "summary.json").read_text(encoding="utf-8"))
    assert {name: its[0]["median"] for name, its in summary_json["machines"].items()} == {"ada": 31.0, "bob": 43.0}
    page = (directory / "summary.html").read_text(encoding="utf-8")
    assert "Outages by machine" in page and 'href="bob/run-1/report.html"' in page


def test_resume_selects_the_latest_batch(classroom: Classroom) -> None:
    with pytest.raises(UsageError, match="class run"):
        last_batch(classroom)
    batch = new_batch(classroom, ["bob"], ["06"], 3, "fr")
    assert last_batch(classroom) == batch and batch.hosts == ("bob",)
    (batch.local_directory(classroom) / BATCH).write_text("{", encoding="utf-8")
    with pytest.raises(StateFileDamagedError, match=BATCH):
        last_batch(classroom)


@pytest.mark.parametrize(
    ("state", "problem"),
    [
        (BatchState(active=True, finished=False, exited=-1, chapters=0), ""),
        (BatchState(active=False, finished=True, exited=1, chapters=1), ""),
        (BatchState(active=False, finished=False, exited=-1, chapters=1), "the batch was interrupted"),
        (BatchState(active=False, finished=False, exited=130, chapters=1), "the batch was interrupted"),
        (BatchState(active=False, finished=False, exited=1, chapters=1, last_line="workshop: No lab."), "No lab."),
    ],
)
def test_a_batch_that_has_no_result_says_why(state: BatchState, problem: str) -> None:
    assert state.problem == problem


RUNNING = BatchState(active=True, finished=False, exited=-1, chapters=0)
DONE = BatchState(active=False, finished=True, exited=0, chapters=1)


@pytest.mark.parametrize(
    ("patience", "seen", "problems"),
    [
        (60, [("?", RUNNING), ("?", DONE), (RUNNING, DONE), ("?", "?"), (DONE, DONE)], {}),
        (0, [("?", RUNNING), ("?", DONE)], {"ada": "?"}),
    ],
)
def test_one_missed_status_poll_does_not_end_the_batch(
    classroom: Classroom, monkeypatch: pytest.MonkeyPatch, patience: int, seen: list[Any], problems: dict[str, str]
) -> None:
    looks = iter(seen)
    monkeypatch.setattr(classroom_batch, "states", lambda *_: dict(zip(("ada", "bob"), next(looks), strict=True)))
    monkeypatch.setattr(run, "POLL_SECONDS", 0)
    monkeypatch.setattr(run, "UNREACHABLE_TIMEOUT_SECONDS", patience)
    assert run._follow(classroom, new_batch(classroom, [], ["07"], 1, "en"), ["ada", "bob"]) == problems
    assert next(looks, None) is None


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """This machine as a trainee's, with this clone, and without a systemd: a unit is only written down, in ``started``.

    Returns the directory of its batch, which is asked for two runs.
    """
    programs = {"systemctl": "exit 3", "sudo": 'exec "$@"', "systemd-run": f'echo "$@" >{tmp_path}/started'}
    (tmp_path / "bin").mkdir()
    for name, does in programs.items():
        (tmp_path / "bin" / name).write_text(f"#!/bin/sh\n{does}\n", encoding="utf-8")
        (tmp_path / "bin" / name).chmod(0o755)
    (tmp_path / "patroni-workshop").symlink_to(clone_root())
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:{os.environ['PATH']}")
    monkeypatch.setenv("HOME", str(tmp_path))
    directory = tmp_path / "batch"
    for number in (1, 2):
        (directory / f"run-{number}").mkdir(parents=True)
    begin(RunRequest("main", "en", ("07_failover",), repeat=2), directory)
    return directory


@pytest.mark.parametrize("runs", [1, 2])
@pytest.mark.slow
def test_a_batch_continues_until_every_run_has_its_result(machine: Path, runs: int) -> None:
    """Its last process ended with 1: a chapter had failed, or the disk was full in the middle."""
    for number in range(1, runs + 1):
        (machine / f"run-{number}" / "report.json").write_text(json.dumps(report(31.0, "Waited 45 s")), "utf-8")
    (machine / "exited").write_text("1\n", encoding="utf-8")
    output = subprocess.run(["bash", "-c", STATE.format(directory=machine)], capture_output=True, text=True, check=True)
    assert json.loads(output.stdout)["finished"] == (runs == 2)

    inventory = machine.parent / "class.yml"
    local_host = f"{{ansible_connection: local, ansible_python_interpreter: {sys.executable}}}"
    inventory.write_text(f"all: {{hosts: {{here: {local_host}}}}}", encoding="utf-8")
    answer = play(read_class(inventory), "start_batch.yml", {"directory": str(machine), "words": ["07"]})["here"]
    assert answer.ok, answer.problem
    start_marker = machine.parent / "started"
    assert start_marker.exists() == (runs == 1) and (machine / "exited").exists() == (runs == 2)
    assert runs == 2 or f"--resume {machine}" in start_marker.read_text(encoding="utf-8")


def packed(file: Path, **contents: str) -> Path:
    with tarfile.open(file, "w:gz") as archive:
        for name, content in contents.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content.encode()))
        link = tarfile.TarInfo("link")
        link.type, link.linkname = tarfile.SYMTYPE, "/etc"
        archive.addfile(link)
    return file


@pytest.mark.parametrize(("file", "option"), [("class.yml", ""), ("my monday.yml", " --inventory 'my monday.yml'")])
@pytest.mark.slow
def test_next_command_is_for_the_same_class(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, file: str, option: str
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(suggestions, "_selected", None)
    (tmp_path / file).write_text("all: {hosts: {ada: }}", encoding="utf-8")
    result = CliRunner().invoke(class_, ["run", "--resume", "--inventory", file])
    assert isinstance(result.exception, UsageError)
    assert str(result.exception).endswith(f" class run{option}")


def test_only_files_of_its_own_folder_are_taken_from_a_machine(classroom: Classroom, tmp_path: Path) -> None:
    batch = new_batch(classroom, [], ["07"], 1, "en")
    archive = packed(
        tmp_path / "ada.tar.gz",
        **{"./report.json": json.dumps(report(31.0)), "./07.log": "x", "../out.log": "x", "/out.log": "x"},
        **{f"./x.{kind}": "x" for kind in ("html", "HTML", "htm", "xhtml", "svg")},
    )
    assert take_in(batch, archive, tmp_path / "ada") == ""
    assert {path.name for path in (tmp_path / "ada").iterdir()} == {"report.json", "report.html", "07.log"}
    assert not (tmp_path / "out.log").exists()


@pytest.mark.parametrize(
    ("log", "link"),
    [("07.log", "./07.log"), ("../07.log", "./07.log"), ("javascript:x.log", "./javascript:x.log"), ("x.svg", None)],
)
def test_a_machines_report_links_only_to_logs_beside_it(
    classroom: Classroom, tmp_path: Path, log: str, link: str | None
) -> None:
    sent_report = report(31.0)
    sent_report["chapters"][0]["log"] = log
    archive = packed(tmp_path / "ada.tar.gz", **{"report.json": json.dumps(sent_report)})
    assert take_in(new_batch(classroom, [], ["07"], 1, "en"), archive, tmp_path / "ada") == ""
    links = re.findall('href="([^"]*)"', (tmp_path / "ada" / "report.html").read_text(encoding="utf-8"))
    assert links == ([link] if link else [])


@pytest.mark.parametrize(
    "written",
    [
        "{",
        json.dumps(report(31.0)).replace("kind", "sort"),
        json.dumps(report(31.0)).replace('"name": "07-freeze"', '"predicted": {"low": 20}'),
        json.dumps(report(31.0)).replace('"outage"', '"check", "findings": 3'),
        json.dumps(report(10**400)),
    ],
)
def test_unreadable_report_does_not_break_the_summary(classroom: Classroom, tmp_path: Path, written: str) -> None:
    batch = new_batch(classroom, [], ["07"], 1, "en")
    archive = packed(tmp_path / "ada.tar.gz", **{"report.json": written})
    assert "ada.tar.gz can't be read" in take_in(batch, archive, batch.local_directory(classroom) / "ada")
    assert class_summary(classroom, batch).runs == ()


def test_invalid_archive_is_reported(classroom: Classroom, tmp_path: Path) -> None:
    (tmp_path / "ada.tar.gz").write_text("no archive", encoding="utf-8")
    batch = new_batch(classroom, [], ["07"], 1, "en")
    assert "ada.tar.gz can't be read" in take_in(batch, tmp_path / "ada.tar.gz", tmp_path / "ada")


def test_invalid_archive_removes_nothing_that_was_there(classroom: Classroom, tmp_path: Path) -> None:
    (tmp_path / "ada.tar.gz").write_text("no archive", encoding="utf-8")
    (tmp_path / "ada").mkdir()
    (tmp_path / "ada/report.pdf").touch()
    assert take_in(new_batch(classroom, [], ["07"], 1, "en"), tmp_path / "ada.tar.gz", tmp_path / "ada")
    assert (tmp_path / "ada/report.pdf").exists()
