"""The outage figures that a batch report takes from a recording: only those that were measured."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from labhelpers.common.paths import LabPaths
from labhelpers.common.patroni.settings import Timing
from labhelpers.incidents.prediction import Prediction
from labhelpers.lab import progress
from labhelpers.recording.analysis.audit import Account
from labhelpers.recording.analysis.outage import find_fault, measure_outage
from labhelpers.recording.analysis.summary import title_of_fault
from labhelpers.recording.findings import note_outage, outage_finding
from labhelpers.recording.records import ClientInfo, Mark, Record
from labhelpers.recording.storage import Recording
from tests.support import scenes
from tests.support.scenes import predict


def session(records: list[Record], *, prediction: Prediction | None = None, accounts: Sequence[Any] = ()) -> Any:
    """A stub of a recording session over artificial records, with the parts that a finding needs."""
    recording = Recording(records)
    outage = measure_outage(recording, prediction=prediction)
    return SimpleNamespace(name="07-freeze", recording=recording, accounts=accounts, outage=lambda: outage)


def test_outage_summary_survives_notebook_serialization() -> None:
    finding = outage_finding(session(scenes.frozen_primary(), prediction=predict("failover")))
    assert finding is not None
    outage = measure_outage(Recording(scenes.frozen_primary()))
    assert outage is not None
    assert finding["seconds"] == pytest.approx(outage.client_seconds)
    assert finding["as_predicted"] is True and finding["predicted"] == [20.0, 43.0]
    assert finding["phases"][0][0] == "detect"
    assert sum(seconds for _, seconds in finding["phases"]) == pytest.approx(outage.seconds, abs=0.01)
    assert json.loads(json.dumps(finding, sort_keys=True))["phases"] == finding["phases"]


def test_outage_has_the_timings_only_if_they_were_read() -> None:
    ended_session = session(scenes.frozen_primary(), prediction=predict("failover"))
    finding, unread = outage_finding(ended_session, Timing(20, 6, 5)), outage_finding(ended_session, None)
    assert finding is not None and unread is not None
    assert (finding["ttl_seconds"], finding["loop_wait_seconds"], finding["retry_timeout_seconds"]) == (20, 6, 5)
    assert finding["measure"] == "first commit" and "ttl_seconds" not in unread


def test_losses_are_unknown_until_commits_were_counted() -> None:
    uncounted_finding = outage_finding(session(scenes.frozen_primary()))
    assert uncounted_finding is not None and uncounted_finding["lost"] is None
    accounts = [Account("app-1", "pg-2", 150, (3, 4), 0, 0, 0)]
    finding = outage_finding(session(scenes.frozen_primary(), accounts=accounts))
    assert finding is not None and (finding["lost"], finding["acknowledged"]) == (2, 150)


def test_the_outage_of_a_recording_goes_into_the_progress_log(state: Path) -> None:
    paths = LabPaths("test-none")
    paths.root.mkdir(parents=True)
    paths.description.touch()
    ended_session = session(scenes.frozen_primary())
    ended_session.lab = SimpleNamespace(paths=paths)
    note_outage(ended_session)  # in a batch
    progress.begin("07")
    try:
        note_outage(ended_session)
        unmeasured = session([record for record in scenes.frozen_primary() if not hasattr(record, "client")])
        unmeasured.lab = ended_session.lab
        note_outage(unmeasured)
    finally:
        progress.end()
    [line] = progress.read(paths)
    fault = find_fault(ended_session.recording)
    assert isinstance(line, progress.OutageEntry) and fault is not None
    assert (line.name, line.fault, line.lost) == ("07-freeze", fault.what, None)
    assert line.seconds == pytest.approx(ended_session.outage().client_seconds)


def test_unmeasured_outage_is_not_logged(state: Path) -> None:
    paths = LabPaths("test-none")
    paths.root.mkdir(parents=True)
    paths.description.touch()
    late = [record for record in scenes.frozen_primary() if record.at > scenes.ZERO + 60 or isinstance(record, Mark)]
    ended_session = session(late)
    ended_session.lab = SimpleNamespace(paths=paths)
    finding = outage_finding(ended_session)
    assert finding is not None and finding["seconds"] is None
    progress.begin("07")
    try:
        note_outage(ended_session)
    finally:
        progress.end()
    assert progress.read(paths) == []


def test_recording_without_a_fault_has_no_outage_summary() -> None:
    assert outage_finding(session([scenes.header()])) is None


def test_a_fault_has_the_catalogues_name_or_the_one_it_was_given() -> None:
    assert title_of_fault(Mark(1.0, "a", "primary-frozen")) == "Freeze the primary"
    assert title_of_fault(Mark(1.0, "a", "switchover")) == "Switchover"
    assert title_of_fault(Mark(1.0, "a", "my-own", (), "Unplugged", "Débranché")) == "Unplugged"
    assert title_of_fault(Mark(1.0, "a", "my-own")) == "my-own"


def test_outage_names_its_client_only_if_there_are_several() -> None:
    records = scenes.frozen_primary()
    findings = [outage_finding(session([*others, *records])) for others in ([], [ClientInfo(0, "at-pg-1", "pg-1")])]
    assert [finding and finding["client"] for finding in findings] == [None, "app-1"]
