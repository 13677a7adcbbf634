"""A batch that was killed or failed continues where it stopped, on a real lab."""

from __future__ import annotations

import dataclasses
import json
import signal
import subprocess
import threading
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from labhelpers.course.authoring.catalogue import ChapterFile, chapter_files, choose, foundations
from labhelpers.course.authoring.source import Cell, Chapter, read_chapter
from labhelpers.course.execution import start_states
from labhelpers.lab.lab import open_lab
from labhelpers.lifecycle.up import ensure_up
from labhelpers.trainer.batch import runner
from labhelpers.trainer.batch.checkpoints import LabCheckpoints
from labhelpers.trainer.batch.progress import Lines
from tests.support.course_files import read_course
from tests.support.this_machine import WORKSHOP, leaving_nothing, workshop

LAB = "test-resume"


@pytest.fixture(scope="module", autouse=True)
def nothing_is_left() -> Iterator[None]:
    with leaving_nothing(LAB):
        yield


def run_until(text: str, *arguments: str) -> subprocess.Popen[str]:
    """A batch in a process of its own, which has come to the line with that text."""
    process = subprocess.Popen(
        [*WORKSHOP, "run", *arguments],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        stdin=subprocess.DEVNULL,
    )
    assert process.stdout is not None
    timer = threading.Timer(300, process.kill)
    timer.start()
    lines = []
    for line in process.stdout:
        lines.append(line)
        if text in line:
            timer.cancel()
            return process
    timer.cancel()
    raise AssertionError(f"{text!r} never came:\n{''.join(lines)}")


def report(directory: Path) -> dict:
    return json.loads((directory / "report.json").read_text(encoding="utf-8"))


def test_a_killed_run_continues_with_the_chapter_that_was_interrupted(tmp_path: Path) -> None:
    output = tmp_path / "run"
    process = run_until("01 3/", "00", "01", "--lab", LAB, "--language", "en", "--output", str(output))
    process.send_signal(signal.SIGKILL)
    assert process.wait() == -signal.SIGKILL
    before = report(output)
    assert [(chapter["number"], chapter["outcome"]) for chapter in before["chapters"]] == [("00", "passed")]
    first = (output / before["chapters"][0]["notebook"]).stat().st_mtime_ns

    result = workshop("run", "--resume", str(output), timeout=600)
    assert result.returncode == 0, result.stdout + result.stderr
    after = report(output)
    assert [chapter["outcome"] for chapter in after["chapters"]] == ["passed", "passed"]
    assert after["chapters"][0] == before["chapters"][0]
    assert (output / before["chapters"][0]["notebook"]).stat().st_mtime_ns == first
    assert after["resumed"] == 1 and after["seconds"] > before["seconds"]

    second_resume = workshop("run", "--resume", str(output))
    assert second_resume.returncode == 2
    assert second_resume.stderr.count("\n") == 1 and "every chapter passed" in second_resume.stderr


def test_run_in_progress_cannot_be_resumed_by_another_process(tmp_path: Path) -> None:
    process = run_until("00 1/", "00", "--lab", LAB, "--output", str(tmp_path))
    process.send_signal(signal.SIGSTOP)  # it must not come to its end meanwhile
    try:
        other = workshop("run", "--resume", str(tmp_path))
        assert other.returncode == 1 and "still in progress" in other.stderr
    finally:
        process.send_signal(signal.SIGTERM)
        process.send_signal(signal.SIGCONT)
        output, _ = process.communicate(timeout=120)
    assert process.returncode == 130
    assert f"--resume {tmp_path}" in output
    assert [chapter["outcome"] for chapter in report(tmp_path)["chapters"]] == ["interrupted"]


def test_repeated_runs_get_a_summary(tmp_path: Path) -> None:
    result = workshop("run", "00", "--repeat", "2", "--lab", LAB, "--output", str(tmp_path), timeout=600)
    assert result.returncode == 0, result.stdout + result.stderr
    summary = json.loads((tmp_path / "summary.json").read_text(encoding="utf-8"))
    assert (summary["passed"], summary["planned"], len(summary["runs"])) == (True, 2, 2)
    assert summary["causes"] == []
    for number in ("1", "2"):
        assert report(tmp_path / f"run-{number}")["passed"]
    assert (tmp_path / "summary.html").exists()


def instead(number: str, code: str) -> tuple[ChapterFile, Chapter]:
    """A chapter of the course that only loads the magics and runs this code."""
    [file] = choose([number], chapter_files())
    cells = (Cell("load", "code", None, "%load_ext labhelpers", {}, 1), Cell("code", "code", None, code, {}, 2))
    return file, dataclasses.replace(read_chapter(file.source), cells=cells)


def test_after_a_failure_the_next_chapter_starts_from_its_checkpoint(tmp_path: Path) -> None:
    """Chapter 04 builds upon 03. An earlier run kept what 03 leaves (here a file on each node); now 03 fails."""
    ensure_up(LAB)
    with closing(open_lab(LAB)) as lab:
        start_states.prepare(lab, "03")
        lab.nodes.run(["all"], "echo left by 03 >/root/mark")
        assert start_states.remember(lab, "03") is not None
    chapters = [
        instead("03", "%%on e1\nsystemctl start nothing-of-that-name"),
        instead("05", "%%on all\ntrue"),
        instead("04", "%%on all\ngrep 'left by 03' /root/mark"),
    ]
    batch = runner.run_batch(
        chapters,
        foundations=foundations(read_course()),
        lab=LAB,
        language="en",
        output=tmp_path / "run",
        watcher=Lines(),
        checkpoints=LabCheckpoints(LAB),
    )
    assert [chapter.outcome for chapter in batch.chapters] == ["failed", "skipped", "passed"], batch.chapters
    third, fifth, fourth = batch.chapters
    assert "nothing-of-that-name" in (third.reason or "")
    assert fourth.checkpoint and "after-03" in fourth.checkpoint
    assert "builds on 03" in (fifth.reason or "")
