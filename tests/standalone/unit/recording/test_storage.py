"""Recordings: one file that several processes append to, and that is read while it grows."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pandas
import pytest

from labhelpers.common.errors import LabError
from labhelpers.common.patroni.settings import Settings
from labhelpers.recording import experiment
from labhelpers.recording.analysis.audit import Account
from labhelpers.recording.archive import save_audit
from labhelpers.recording.records import Mark, NodeChange, to_json
from labhelpers.recording.storage import Follower, Recording, RecordingWriter, latest_file
from tests.support import scenes


def write(path: Path, *records: object) -> None:
    writer = RecordingWriter(path)
    for record in records:
        writer.write(record)  # type: ignore[arg-type]
    writer.close()


def test_recording_loads_what_was_written(tmp_path: Path) -> None:
    path = tmp_path / "a.jsonl"
    write(path, *scenes.frozen_primary())
    loaded_recording = Recording.load(path)
    original = Recording(scenes.frozen_primary())
    assert loaded_recording.header == original.header
    assert len(loaded_recording.samples) == len(original.samples)
    assert len(loaded_recording.attempts) == len(original.attempts)
    assert loaded_recording.marks == original.marks


def test_a_recording_is_recalled_by_its_whole_name(tmp_path: Path) -> None:
    for stem in ("07-freeze-20260101-100000", "07-freeze-20260102-090000", "07-freeze-again-20260103-100000"):
        (tmp_path / f"{stem}.jsonl").touch()
    assert latest_file(tmp_path, "07 freeze") == tmp_path / "07-freeze-20260102-090000.jsonl"
    lab: Any = SimpleNamespace(paths=SimpleNamespace(recordings=tmp_path))
    assert experiment.recall(lab, "07") is None


@pytest.mark.parametrize(("name", "day"), [("délai < 8 ms", 2), ("délai > 8 ms", 3), ("délai = 8 ms", 1)])
def test_names_that_share_a_file_name_are_recalled_apart(tmp_path: Path, name: str, day: int) -> None:
    """The first recording is from a release that kept only the file name's form."""
    for number, stored_name in enumerate(("d-lai-8-ms", "délai < 8 ms", "délai > 8 ms"), 1):
        write(tmp_path / f"d-lai-8-ms-2026010{number}-100000.jsonl", replace(scenes.header(), name=stored_name))
    assert latest_file(tmp_path, name) == tmp_path / f"d-lai-8-ms-2026010{day}-100000.jsonl"


@pytest.mark.parametrize(("lost", "expected"), [((), "first"), ((7, 8), "second")])
def test_recall_of_several_recordings_prefers_the_one_that_lost_commits(
    tmp_path: Path, lost: tuple[int, ...], expected: str
) -> None:
    for name, sequences in (("first", ()), ("second", lost)):
        write(path := tmp_path / f"{name}-20260101-100000.jsonl", *scenes.frozen_primary())
        save_audit(path, Settings(), [Account("app-1", "pg-2", 90, sequences, 0, 0, 0, {})])
    lab: Any = SimpleNamespace(paths=SimpleNamespace(recordings=tmp_path))
    session = experiment.recall(lab, "absent", "first", "second")
    assert session is not None and session.name == expected


def test_damaged_lines_are_skipped(tmp_path: Path) -> None:
    path = tmp_path / "a.jsonl"
    write(path, scenes.header())
    with path.open("ab") as file:
        file.write(
            b'[]\nnull\n"x"\n\xff\xfe\n\n{"record":["node"]}\n{"record":"node","at":"soon","node":5,"state":"up"}\n'
        )
    write(path, NodeChange(1.0, "pg-1", "running"))
    assert Recording.load(path).records == [scenes.header(), NodeChange(1.0, "pg-1", "running")]


@pytest.mark.parametrize("content", [b"", b"null\n", b"[]\n", b"\xff\n", b"\0" * 99, b'{"record":"header","at":"x"}\n'])
def test_recording_without_a_header_gives_a_clear_error(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "a.jsonl").write_bytes(content)
    with pytest.raises(LabError, match="Recordings are files named"):
        Recording.load(tmp_path / "a.jsonl")


def test_two_writers_of_one_file_do_not_mix_lines(tmp_path: Path) -> None:
    path = tmp_path / "a.jsonl"
    first, second = RecordingWriter(path), RecordingWriter(path)
    first.write(scenes.header())
    for number in range(200):
        (first if number % 2 else second).write(NodeChange(number, f"n{number}", "running"))
    first.close()
    second.close()
    assert len(Recording.load(path).node_changes) == 200


def test_log_follower_waits_for_a_complete_line(tmp_path: Path) -> None:
    path = tmp_path / "a.jsonl"
    line = to_json(NodeChange(1.0, "pg-1", "frozen"))
    path.write_text(line[:20])
    follower = Follower(path)
    assert list(follower.records()) == []
    with path.open("a") as file:
        file.write(line[20:] + "\n")
    assert list(follower.records()) == [NodeChange(1.0, "pg-1", "frozen")]
    assert list(follower.records()) == []


def test_line_cut_off_by_a_crash_loses_only_itself(tmp_path: Path) -> None:
    path = tmp_path / "a.jsonl"
    write(path, scenes.header(), NodeChange(1.0, "pg-1", "running"))
    with path.open("a") as file:
        file.write('{"record":"node","at":2.0,"no\n')
    write(path, NodeChange(3.0, "pg-1", "frozen"))
    assert [change.at for change in Recording.load(path).node_changes] == [1.0, 3.0]


def test_file_without_header_is_refused_by_name(tmp_path: Path) -> None:
    path = tmp_path / "notes.txt"
    path.write_text("hello\n")
    with pytest.raises(LabError, match=r"notes\.txt"):
        Recording.load(path)
    with pytest.raises(LabError, match="cannot be read: No such file"):
        Recording.load(tmp_path / "absent.jsonl")


def test_later_mark_of_the_same_id_replaces_the_earlier() -> None:
    began = Mark(5.0, "m1", "primary-frozen", ("pg-1",))
    ended_mark = Mark(5.0, "m1", "primary-frozen", ("pg-1",), until=9.0)
    assert Recording([began, ended_mark]).marks == [ended_mark]


def test_pandas_reads_the_file_itself(tmp_path: Path) -> None:
    write(path := tmp_path / "a.jsonl", *scenes.frozen_primary(end=30, thaw=29))
    frame = pandas.read_json(path, lines=True)
    assert set(frame["record"]) >= {"header", "member", "attempt", "key"}


def test_writer_appends_to_an_existing_recording(tmp_path: Path) -> None:
    path = tmp_path / "a.jsonl"
    write(path, scenes.header())
    size = os.stat(path).st_size  # noqa: PTH116 - the plain size
    write(path, NodeChange(1.0, "pg-1", "running"))
    assert path.stat().st_size > size


@pytest.mark.parametrize("path", ["/dev/null", "/", "~no-such-user/a.jsonl"])
def test_path_that_is_no_file_is_refused(path: str) -> None:
    with pytest.raises(LabError, match="recording"):
        experiment.load(path)
