"""What a batch's report keeps of a recording: the figures of the outage, and none that nobody measured."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from labhelpers.common.paths import LabPaths
from labhelpers.incidents.prediction import Prediction
from labhelpers.lab import progress_log
from labhelpers.recording.events import Mark, Record
from labhelpers.recording.findings import note_outage, outage_finding, title_of_fault
from labhelpers.recording.history import Recording
from labhelpers.recording.outage import find_fault, measure_outage
from tests.support import scenes
from tests.support.scenes import predict


def session(records: list[Record], *, prediction: Prediction | None = None, accounts: Sequence[Any] = ()) -> Any:
    """What the finding asks of a recording's session, over records that were made up."""
    recording = Recording(records)
    outage = measure_outage(recording, prediction=prediction)
    return SimpleNamespace(name="07-freeze", recording=recording, accounts=accounts, outage=lambda: outage)


def test_an_outage_is_told_in_figures_that_survive_a_notebooks_file() -> None:
    found = outage_finding(session(scenes.frozen_primary(), prediction=predict("failover")))
    assert found is not None
    outage = measure_outage(Recording(scenes.frozen_primary()))
    assert outage is not None
    assert found["seconds"] == pytest.approx(outage.client_seconds)
    assert found["as_predicted"] is True and found["predicted"] == [20.0, 43.0]
    assert found["layers"][0][0] == "detect"
    assert sum(seconds for _, seconds in found["layers"]) == pytest.approx(outage.seconds, abs=0.01)
    assert json.loads(json.dumps(found, sort_keys=True))["layers"] == found["layers"]


def test_losses_are_unknown_until_commits_were_counted() -> None:
    uncounted = outage_finding(session(scenes.frozen_primary()))
    assert uncounted is not None and uncounted["lost"] is None
    accounts = [SimpleNamespace(lost=(3, 4), acknowledged=100), SimpleNamespace(lost=(), acknowledged=50)]
    found = outage_finding(session(scenes.frozen_primary(), accounts=accounts))
    assert found is not None and (found["lost"], found["acknowledged"]) == (2, 150)


def test_the_outage_of_a_recording_goes_into_the_ledger(state: Path) -> None:
    paths = LabPaths("test-none")
    paths.root.mkdir(parents=True)
    paths.description.touch()
    ended = session(scenes.frozen_primary())
    ended.clients, ended.lab = ["any"], SimpleNamespace(paths=paths)
    note_outage(ended)  # in a batch
    progress_log.begin("07")
    try:
        note_outage(ended)
        ended.clients = []
        note_outage(ended)  # nobody measured one
    finally:
        progress_log.end()
    [line] = progress_log.read(paths)
    fault = find_fault(ended.recording)
    assert isinstance(line, progress_log.OutageEntry) and fault is not None
    assert (line.name, line.fault, line.lost) == ("07-freeze", fault.what, None)
    assert line.seconds == pytest.approx(ended.outage().client_seconds)


def test_an_outage_that_was_not_measured_is_not_written_down(state: Path) -> None:
    paths = LabPaths("test-none")
    paths.root.mkdir(parents=True)
    paths.description.touch()
    late = [record for record in scenes.frozen_primary() if record.at > scenes.ZERO + 60 or isinstance(record, Mark)]
    ended = session(late)
    ended.clients, ended.lab = ["any"], SimpleNamespace(paths=paths)
    found = outage_finding(ended)
    assert found is not None and found["seconds"] is None
    progress_log.begin("07")
    try:
        note_outage(ended)
    finally:
        progress_log.end()
    assert progress_log.read(paths) == []


def test_no_fault_is_no_finding() -> None:
    assert outage_finding(session([scenes.header()])) is None


def test_a_fault_has_the_catalogues_name_or_the_one_it_was_given() -> None:
    assert title_of_fault(Mark(1.0, "a", "primary-frozen")) == "Freeze the primary"
    assert title_of_fault(Mark(1.0, "a", "switchover")) == "Switchover"
    assert title_of_fault(Mark(1.0, "a", "my-own", (), "Unplugged", "Débranché")) == "Unplugged"
    assert title_of_fault(Mark(1.0, "a", "my-own")) == "my-own"
