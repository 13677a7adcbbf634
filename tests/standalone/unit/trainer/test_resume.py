"""The state that a run stores for ``--resume``: the remaining work, and directories that hold no run."""

from __future__ import annotations

import dataclasses
import json
import os
from pathlib import Path

import pytest
from click.testing import CliRunner

from labhelpers.cli.run import run as run_command
from labhelpers.common.errors import BusyError, UsageError
from labhelpers.course.authoring.errors import NothingToResumeError
from labhelpers.course.execution.results import ChapterRecord, Outcome, RunRecord
from labhelpers.trainer.batch.report import write_report
from labhelpers.trainer.batch.resume import (
    RunRequest,
    begin,
    held,
    is_interrupted,
    last_unfinished,
    read_record,
    read_request,
    require_something_to_do,
)

REQUEST = RunRequest("test-none", "fr", ("00_a", "01_b"), {"ttl": 20})


def record(*outcomes: Outcome) -> RunRecord:
    chapters = [
        ChapterRecord(name[:2], name, name, "fr", outcome, 1.5, None, findings=({"kind": "check"},))
        for name, outcome in zip(REQUEST.chapters, outcomes, strict=False)
    ]
    return RunRecord("test-none", "fr", "2026-01-01T00:00:00+00:00", 3.0, tuple(chapters))


def begun(directory: Path, *outcomes: Outcome, request: RunRequest = REQUEST) -> Path:
    begin(request, directory)
    if outcomes:
        write_report(record(*outcomes), directory)
    return directory


def test_run_request_and_record_round_trip(tmp_path: Path) -> None:
    begun(tmp_path, "passed", "failed")
    assert read_request(tmp_path) == REQUEST
    assert read_record(tmp_path) == record("passed", "failed")


@pytest.mark.parametrize(
    ("outcomes", "cut_off"),
    [
        ((), True),
        (("passed",), True),
        (("passed", "interrupted"), True),
        (("interrupted", "not run"), True),
        (("passed", "passed"), False),
        (("failed", "skipped"), False),
    ],
)
def test_run_with_a_chapter_without_a_result_counts_as_interrupted(
    tmp_path: Path, outcomes: tuple[Outcome, ...], cut_off: bool
) -> None:
    assert is_interrupted(REQUEST, read_record(begun(tmp_path, *outcomes))) is cut_off


def test_the_last_run_that_was_interrupted_is_found(tmp_path: Path) -> None:
    older = begun(tmp_path / "1", "passed")
    newer = begun(tmp_path / "2", "passed")
    finished_run = begun(tmp_path / "3", "passed", "failed")
    for age, directory in enumerate((finished_run, newer, older)):
        os.utime(directory / "order.json", (1000 - age, 1000 - age))
    assert last_unfinished(tmp_path) == newer
    begun(tmp_path / "2", "passed", "passed")
    begun(tmp_path / "1", "passed", "passed")
    with pytest.raises(NothingToResumeError, match="has finished"):
        last_unfinished(tmp_path)


def test_only_a_failed_run_can_be_resumed_by_name(tmp_path: Path) -> None:
    require_something_to_do(REQUEST, begun(tmp_path / "failed", "passed", "failed"))
    with pytest.raises(NothingToResumeError, match="every chapter passed"):
        require_something_to_do(REQUEST, begun(tmp_path / "passed", "passed", "passed"))


def test_repeated_run_is_resumable_until_its_last_repetition_ends(tmp_path: Path) -> None:
    request = dataclasses.replace(REQUEST, repeat=12)
    begin(request, tmp_path)
    first, *_, last = request.directories(tmp_path)
    assert (first.name, last.name) == ("run-01", "run-12")
    for directory in request.directories(tmp_path)[:-1]:
        write_report(record("passed", "passed"), directory)
    require_something_to_do(request, tmp_path)
    write_report(record("passed", "passed"), last)
    with pytest.raises(NothingToResumeError):
        require_something_to_do(request, tmp_path)


def test_request_of_a_version_without_sweeps_is_read(tmp_path: Path) -> None:
    fields = {"lab": "main", "language": "en", "chapters": ["07_x"], "parameters": {"nodes": [1, 2]}, "repeat": 2}
    (tmp_path / "order.json").write_text(json.dumps(fields), encoding="utf-8")
    request = read_request(tmp_path)
    assert request.runs == [{"nodes": [1, 2]}] * 2
    assert request.directories(tmp_path) == [tmp_path / "run-1", tmp_path / "run-2"]


def test_new_run_in_the_same_directory_discards_earlier_results(tmp_path: Path) -> None:
    begun(tmp_path, "passed", "passed")
    (tmp_path / "summary.csv").touch()
    begin(REQUEST, tmp_path)
    assert read_record(tmp_path) is None and not (tmp_path / "summary.csv").exists()


def test_two_processes_never_share_a_run(tmp_path: Path) -> None:
    with held(tmp_path), pytest.raises(BusyError, match="still in progress"), held(tmp_path):
        pass
    with held(tmp_path):
        pass


@pytest.mark.parametrize("text", ["", "[]", '{"lab": 1}', '{"chapters": []'])
def test_damaged_run_request_gives_a_clear_error(tmp_path: Path, text: str) -> None:
    (tmp_path / "order.json").write_text(text, encoding="utf-8")
    with pytest.raises(UsageError, match=r"order\.json can't be read"):
        read_request(tmp_path)


@pytest.mark.parametrize("text", ["", "[]", '{"lab": 1}', '{"chapters": [{}]}'])
def test_damaged_report_gives_a_clear_error(tmp_path: Path, text: str) -> None:
    begun(tmp_path)
    (tmp_path / "report.json").write_text(text, encoding="utf-8")
    with pytest.raises(UsageError, match=r"report\.json can't be read"):
        read_record(tmp_path)


def test_damaged_report_is_not_called_finished_and_its_remedy_works(tmp_path: Path) -> None:
    report = begun(tmp_path / "batch", "passed") / "report.json"
    report.write_bytes(b"")
    with pytest.raises(UsageError, match=r"report\.json can't be read.*Move that file away") as error:
        last_unfinished(tmp_path)
    assert "finished" not in str(error.value)
    report.unlink()
    assert last_unfinished(tmp_path) == report.parent


@pytest.mark.parametrize("change", [{"repeat": 0}, {"sweep": {"ttl": []}}])
def test_request_without_a_run_is_damaged(tmp_path: Path, change) -> None:
    (tmp_path / "order.json").write_text(json.dumps(dataclasses.asdict(REQUEST) | change))
    with pytest.raises(UsageError, match="asks for no run"):
        read_request(tmp_path)


def test_resuming_a_directory_without_a_run_is_a_usage_error(tmp_path: Path) -> None:
    result = CliRunner().invoke(run_command, ["--resume", str(tmp_path)])
    assert isinstance(result.exception, NothingToResumeError) and result.exception.exit_code == 2


@pytest.mark.parametrize("given", [["--repeat", "2"], ["--language", "fr"], ["-p", "ttl", "20"], ["--lab", "test-x"]])
def test_resume_refuses_other_run_options(tmp_path: Path, given: list[str]) -> None:
    result = CliRunner().invoke(run_command, ["--resume", str(begun(tmp_path)), *given])
    assert result.exit_code == 2
    assert "leave out" in result.output and given[0] in result.output


def test_an_unknown_parameter_is_reported_before_anything_runs(tmp_path: Path) -> None:
    result = CliRunner().invoke(run_command, ["06", "-p", "tll", "20", "--output", str(tmp_path / "out")])
    assert isinstance(result.exception, UsageError)
    assert not (tmp_path / "out").exists()


@pytest.mark.parametrize("name", ["00_a.ipynb", "01_b.log", "summary.csv", "report.html", "order.json"])
def test_batch_replaces_no_file_of_the_users(tmp_path: Path, name: str) -> None:
    (tmp_path / name).write_text('{"mine": 1}')
    with pytest.raises(UsageError, match=f"{name} was not written by this command"):
        begin(REQUEST, tmp_path)
    assert [path.read_text() for path in tmp_path.iterdir()] == ['{"mine": 1}']


@pytest.mark.parametrize("repeat", [1, 2])
def test_executed_notebook_is_not_replaced_where_no_batch_has_run(tmp_path: Path, repeat: int) -> None:
    request = dataclasses.replace(REQUEST, repeat=repeat)
    notebook = request.directories(tmp_path)[-1] / "00_a.ipynb"
    notebook.parent.mkdir(exist_ok=True)
    notebook.write_text(json.dumps({"metadata": {"papermill": {}}, "cells": []}))
    with pytest.raises(UsageError, match=r"00_a\.ipynb was not written by this command"):
        begin(request, tmp_path)
    assert not (tmp_path / "order.json").exists()  # or else a second attempt would replace it


def test_batch_replaces_an_earlier_one_beside_other_files(tmp_path: Path) -> None:
    (tmp_path / "notes.txt").touch()
    begin(REQUEST, tmp_path)
    write_report(record("passed"), tmp_path)
    (tmp_path / "00_a.ipynb").write_text(json.dumps({"metadata": {"papermill": {}}, "cells": []}))
    begin(REQUEST, tmp_path)
    assert read_record(tmp_path) is None
