"""The same command finishes an interrupted snapshot, and the newest snapshot of a name is used."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from labhelpers.common import state_files
from labhelpers.common.errors import UsageError
from labhelpers.lifecycle.snapshots import operations, steps
from labhelpers.lifecycle.snapshots.records import (
    NOTHING_EXPECTED,
    Expected,
    Position,
    read_position,
    read_snapshots,
    record_path,
    write_position,
)
from labhelpers.lifecycle.snapshots.steps import Transition
from tests.standalone.unit.lifecycle.test_records import SNAPSHOT
from tests.support import scripted_lab

OLDER = replace(SNAPSHOT, id="ffffffff", created_at="2026-01-01T03:04:05+00:00")
TAKING = Position(SNAPSHOT.id, SNAPSHOT.name, None, False, None, NOTHING_EXPECTED, "snapshot mine")


@pytest.fixture
def lab(state: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """A lab in which replacing the snapshot ``mine`` was interrupted after the new snapshot was created."""
    monkeypatch.setattr(operations, "locked", lambda *_: nullcontext())
    monkeypatch.setattr(operations, "call", lambda *_: None)
    monkeypatch.setattr(operations, "resume", lambda *_: "finished")
    monkeypatch.setattr(operations, "is_up", lambda *_: True)
    lab = scripted_lab.lab()
    lab.paths.snapshots.mkdir(parents=True)
    for snapshot in (SNAPSHOT, OLDER):
        state_files.write(record_path(lab.paths, snapshot), snapshot)
    write_position(lab.paths, TAKING)
    return lab


def test_the_same_command_finishes_an_interrupted_snapshot(lab: Any) -> None:
    assert operations.take(lab, "mine").snapshot == SNAPSHOT
    assert read_snapshots(lab.paths) == [SNAPSHOT]


@pytest.mark.parametrize("other", [{"command": "snapshot other"}, {"command": "goto mine"}, {"leaving": True}])
def test_other_interrupted_command_does_not_allow_reusing_a_snapshot_name(lab: Any, other: dict[str, Any]) -> None:
    write_position(lab.paths, replace(TAKING, **other))
    with pytest.raises(UsageError, match="There is a snapshot"):
        operations.take(lab, "mine")


def test_a_snapshot_after_which_the_lab_did_not_come_up_is_not_reported_as_finished(
    lab: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(operations, "is_up", lambda *_: False)
    with pytest.raises(UsageError, match="There is a snapshot"):
        operations.take(lab, "mine")


def test_changes_after_an_interrupted_snapshot_count_as_unsaved(lab: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the next goto would not keep it. Nor does its leader count any more."""
    write_position(lab.paths, Position(SNAPSHOT.id, SNAPSHOT.name, None, False, None, Expected(True, 2, "pg-2")))
    for name in ("ensure_network", "call"):
        monkeypatch.setattr(steps, name, lambda *_: None)
    monkeypatch.setattr(steps, "fingerprint", lambda lab: "with what was done")
    former_leaders = []
    monkeypatch.setattr(Transition, "_start", lambda self, former_leader: former_leaders.append(former_leader))
    lab.nodes = SimpleNamespace(close=lambda: None)
    assert Transition(lab).resume() is not None
    position = read_position(lab.paths)
    assert position is not None
    assert (position.settled, position.fingerprint, former_leaders) == (True, None, [None])


def test_the_newest_snapshot_of_a_name_is_found(lab: Any) -> None:
    assert operations.find_in(lab.paths, "mine") == SNAPSHOT


def test_all_snapshots_of_a_name_are_deleted(lab: Any) -> None:
    assert operations.delete(lab.name, "mine") == SNAPSHOT
    assert read_snapshots(lab.paths) == []
