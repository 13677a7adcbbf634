"""A stored time that was edited by hand never ends a command in a traceback."""

from __future__ import annotations

import re

import pytest

from labhelpers.cli.main import main
from labhelpers.trainer.batch import resume
from labhelpers.trainer.batch.report import report_html
from tests.standalone.unit.stored.test_formats import LAB, stored  # noqa: F401 - a fixture

TIME = re.compile(r"(\d{4}-\d\d-\d\dT[\d:]{8})(Z|\+00:00)")
EDITS = [r"\1", "2027-01-05", "yesterday", "0001-01-01T00:00:00+05:00", "9999-12-31T23:59:59-05:00"]


def edit(path, time, count=0):
    text, edits = TIME.subn(time, path.read_text(), count)
    assert edits
    path.write_text(text)


def output_of(command, capsys):
    with pytest.raises(SystemExit, match=r"^0$"):
        main([*command.split(), "--lab", LAB])
    return capsys.readouterr()


@pytest.mark.parametrize("command", ["progress", "progress --json"])
def test_progress_log_takes_a_time_without_a_zone_as_utc(stored, command, capsys):  # noqa: F811
    clean = output_of(command, capsys)
    edit(stored / "lab/progress.jsonl", r"\1", count=2)
    assert output_of(command, capsys) == clean


@pytest.mark.parametrize("time", EDITS[1:])
def test_progress_log_reports_the_line_with_an_impossible_time(stored, time, capsys):  # noqa: F811
    edit(stored / "lab/progress.jsonl", time, count=1)
    assert "1 unreadable line is skipped" in output_of("progress", capsys).err


@pytest.mark.parametrize("time", EDITS)
def test_snapshot_is_listed_or_reported(stored, time, capsys, monkeypatch):  # noqa: F811
    monkeypatch.setattr("labhelpers.lifecycle.snapshots.operations.call", lambda *_: {})  # the sizes need root
    edit(stored / "lab/snapshots/5935807c.json", time)
    out, err = output_of("snapshots", capsys)
    assert "mine" in out or "5935807c.json" in err


@pytest.mark.parametrize("time", EDITS)
def test_batch_gives_its_report(stored, time):  # noqa: F811
    edit(stored / "batch/report.json", time)
    assert "Switchover" in report_html(resume.read_record(stored / "batch"), stored / "batch")
