"""What users have stored opens in every later release, and a later release's files are refused and left alone.

Commit a1ef8488 wrote the files of ``format_1``; only a password and a path were replaced. The recordings
``r-COMMIT`` are from later commits. Never write them again: a new format gets a folder of its own.
"""

from __future__ import annotations

import asyncio
import gzip
import json
import shutil
from pathlib import Path

import pytest
from tornado.web import HTTPError

from labhelpers import experiment
from labhelpers.cli.main import main
from labhelpers.common.paths import LabPaths
from labhelpers.common.state_files import StateFileTooNewError
from labhelpers.course.authoring.installer import install
from labhelpers.course.oncall import state as shift_state
from labhelpers.jupyter.contents import CourseContentsManager
from labhelpers.lab import progress
from labhelpers.lab.edition import DEFAULT_EDITION
from labhelpers.lab.lab import open_lab
from labhelpers.lab.nodes.topology import read_lab_config
from labhelpers.lifecycle.snapshots.records import read_snapshots
from labhelpers.trainer.batch import resume
from labhelpers.trainer.batch.report import report_html, write_report
from labhelpers.trainer.classroom.inventory import Classroom
from labhelpers.trainer.classroom.links import choose_links, read_links, write_links
from labhelpers.trainer.selection import Selection, collect

LAB = "heal"
CHAPTER = "01_principles.ipynb"
RECORDING = "lab/recordings/frozen-20270105-125041"


@pytest.fixture
def stored(state: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A copy of the samples, whose folder ``lab`` is that of the lab ``LAB``."""
    folder = shutil.copytree(Path(__file__).with_name("format_1"), state / "stored")
    for packed in folder.rglob("*.gz"):
        packed.with_suffix("").write_bytes(gzip.decompress(packed.read_bytes()))
    (state / "labs").mkdir()
    (folder / "lab").rename(state / "labs" / LAB)
    (folder / "lab").symlink_to(state / "labs" / LAB)
    monkeypatch.setenv("JUPYTER_DATA_DIR", str(state / "jupyter"))
    return folder


def classroom(stored):
    return Classroom(stored / "class.yml", ())


def opened_chapter(folder):
    return asyncio.run(CourseContentsManager(root_dir=str(folder)).get(CHAPTER))["content"]


def test_lab_keeps_its_network(stored):
    topology = open_lab(LAB).topology
    assert (topology.bridge, topology.node("pg-1").address) == ("w599f-br", "10.89.159.201")
    assert read_lab_config(LAB).id_base == 1048576


def test_recording_has_its_outage_and_its_lost_commits(stored):
    session = experiment.recall(open_lab(LAB), "frozen")
    assert [(account.acknowledged, len(account.lost)) for account in session.accounts] == [(178, 0), (334, 11)]
    assert session.outage().sentence().startswith("pg-2 (timeline 4) took over from pg-1; clients waited 26.6 s")
    assert {"26.6 s", "pg-1 → pg-2", "11"} <= set(experiment.compare(session).iloc[0])
    lines = (stored / f"{RECORDING}.jsonl").read_text().splitlines()
    assert len(session.recording.attempts) == sum(json.loads(line)["record"] == "attempt" for line in lines)


@pytest.mark.parametrize(("commit", "expected"), [("fd0af3dd", [4.794, 6, "pg-2"]), ("f59d6545", [2.295, 4, "pg-1"])])
def test_later_recording_has_the_figures_that_its_release_gave(stored, commit, expected):
    [row] = experiment.results(experiment.recall(open_lab(LAB), f"r-{commit}")).itertuples()
    assert [row.outage_seconds, row.failed_attempts, row.new_leader] == expected
    assert (row.demotions, row.lost_commits, row.rate_before) == (1, 0, pytest.approx(20, rel=0.1))


def test_progress_log_has_every_entry(stored, capsys):
    outage, *checks, shift = progress.read(LabPaths(LAB))
    assert (outage.chapter, outage.fault, outage.lost, shift.points) == ("07", "primary-frozen", 11, 2)
    assert [check.passed for check in checks] == [True] * 9
    assert capsys.readouterr().err == ""


def test_snapshot_has_its_layers(stored):
    [snapshot] = read_snapshots(LabPaths(LAB))
    assert (snapshot.name, snapshot.layers, snapshot.expected.first) == ("mine", ("926b0582", "c8ff7c87"), "pg-2")
    assert snapshot.secrets == {"app": "a-sample-password"}


def test_shift_has_its_report(stored, capsys):
    with pytest.raises(SystemExit, match=r"^0$"):
        main(["shift", "--report", "--lab", LAB])
    report = capsys.readouterr().out
    assert "Points: 2 of 10. Outage: 34 s" in report and "default_transaction_read_only" in report


def test_begun_chapter_keeps_its_answer_and_the_trainees_cell(stored, monkeypatch):
    (stored / "en").mkdir()
    shutil.copy(stored / CHAPTER, stored / "en")
    monkeypatch.setenv("WORKSHOP_NOTEBOOKS", str(stored))
    install(DEFAULT_EDITION)
    notebook = opened_chapter(stored / "en")
    [question] = [cell for cell in notebook.cells if cell.source.startswith("%%predict who_votes")]
    assert notebook.metadata.workshop_steps[question.id] == {"action": "continue", "answer": 1}
    assert notebook.cells[notebook.cells.index(question) + 1].source == "# My note: ask about the quorum"


def test_batch_is_finished_and_gives_its_report_and_slides(stored):
    batch = stored / "batch"
    request, record = resume.read_request(batch), resume.read_record(batch)
    assert record.passed and not resume.is_unfinished(request, batch)
    assert (request.chapters, len(record.chapters[0].cells)) == (("05_switchover",), 34)
    assert "9.1 s" in report_html(record, batch).replace("\N{NO-BREAK SPACE}", " ")
    [chapter] = collect(Selection(["05"], ["en"]), [batch]).translations
    assert chapter.state == "executed"


def test_links_keep_their_tokens(stored):
    links = read_links(classroom(stored))
    assert links.url("vm-2") == "https://vm-2.class.example.org/#bbbb-bbbb-bbbb-bbbb-bbbb"
    assert (links.own_ca, links.by_machine["vm-2"].until) == (True, 1799210000)


def test_files_are_written_with_their_format(stored):
    write_links(classroom(stored), read_links(classroom(stored)))
    write_report(resume.read_record(stored / "batch"), stored / "batch")
    for name in ("class/links.json", "batch/report.json"):
        assert json.loads((stored / name).read_text())["format"] == 1


def make_later(path):
    """Give a file the next format number, and return its content."""
    if path.suffix == ".jsonl":
        path.write_text(path.read_text() + '{"kind":"hint","name":"04.dcs","level":1,"format":2}\n')
    else:
        document = json.loads(path.read_text())
        (document["metadata"]["workshop"] if path.suffix == ".ipynb" else document)["format"] = 2
        path.write_text(json.dumps(document))
    return path.read_bytes()


@pytest.mark.parametrize(
    ("name", "use"),
    [
        ("lab/lab.json", lambda _: open_lab(LAB)),
        ("lab/progress.jsonl", lambda _: progress.read(LabPaths(LAB))),
        ("lab/shift.json", lambda _: shift_state.last(LabPaths(LAB))),
        (f"{RECORDING}.audit.json", lambda _: experiment.recall(open_lab(LAB), "frozen")),
        ("batch/order.json", lambda stored: resume.read_request(stored / "batch")),
        ("batch/report.json", lambda stored: resume.begin(resume.read_request(stored / "batch"), stored / "batch")),
        ("batch/05_switchover.ipynb", lambda stored: collect(Selection(["05"], ["en"]), [stored / "batch"])),
        ("class/links.json", lambda stored: choose_links(classroom(stored), "example.org", 2**31, True, 0)),
        (CHAPTER, opened_chapter),
    ],
)
def test_later_format_is_refused_and_left_alone(stored, name, use):
    content = make_later(stored / name)
    with pytest.raises((StateFileTooNewError, HTTPError), match="later version of the workshop"):
        use(stored)
    assert (stored / name).read_bytes() == content


def test_later_recording_is_refused_and_left_alone(stored: Path) -> None:
    path = stored / f"{RECORDING}.jsonl"
    path.write_bytes(content := path.read_bytes().replace(b'"version":1', b'"version":2', 1))
    with pytest.raises(StateFileTooNewError, match=rf"{path.name} was written by a later version.*format 2"):
        experiment.recall(open_lab(LAB), "frozen")
    assert path.read_bytes() == content


def test_later_snapshot_is_named_and_skipped(stored, capsys):
    content = make_later(record := stored / "lab/snapshots/5935807c.json")
    assert read_snapshots(LabPaths(LAB)) == []
    assert "later version" in capsys.readouterr().err and record.read_bytes() == content


def test_nothing_is_appended_to_a_later_progress_log(stored, capsys, monkeypatch):
    content = make_later(log := stored / "lab/progress.jsonl")
    monkeypatch.setattr(progress, "_person_is_here", True)
    progress.write(LabPaths(LAB), progress.SolutionEntry("task.one"))
    assert "later version" in capsys.readouterr().err and log.read_bytes() == content
