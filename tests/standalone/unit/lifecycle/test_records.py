"""Snapshot records: names, retention, and unreadable files."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.state_files import try_read, write
from labhelpers.course.execution.start_states import _unknown_target
from labhelpers.lifecycle.snapshots.compatibility import require_room
from labhelpers.lifecycle.snapshots.errors import UnknownSnapshotError
from labhelpers.lifecycle.snapshots.records import (
    NOTHING_EXPECTED,
    Expected,
    Snapshot,
    automatic_name,
    checked_name,
    outdated,
)

SNAPSHOT = Snapshot(
    id="0a1b2c3d",
    name="mine",
    kind="named",
    created_at="2026-01-02T03:04:05+00:00",
    network="10.0.3",
    image="f32813df0490",
    packages="abc",
    nodes=("e1", "pg-1"),
    layers=("11111111", "22222222"),
    expected=Expected(True, 2),
    secrets={"app": "s"},
    id_base=1 << 20,
)


def test_snapshot_record_round_trips(tmp_path: Path) -> None:
    path = tmp_path / "x.json"
    write(path, SNAPSHOT)
    assert try_read(path, Snapshot) == SNAPSHOT


@pytest.mark.parametrize("text", ["", "{}", "[]", '{"name": "x"}', "\0"])
def test_invalid_snapshot_record_is_skipped(tmp_path: Path, text: str) -> None:
    path = tmp_path / "x.json"
    path.write_text(text)
    assert try_read(path, Snapshot) is None


@pytest.mark.parametrize("name", ["mine", "a", "before-my-idea", "v1.2_x", "x" * 40])
def test_valid_snapshot_name_is_accepted(name: str) -> None:
    assert checked_name(name, []) == name


@pytest.mark.parametrize(
    "name", ["", "07", "7up", "Mine", "a b", "../x", "x" * 41, "auto-1", "after-03", "fresh", "é", "a/b"]
)
def test_invalid_snapshot_name_is_refused(name: str) -> None:
    with pytest.raises(UsageError, match=r"not a valid snapshot name|are reserved"):
        checked_name(name, [])


@pytest.mark.parametrize(
    ("name", "proposed"),
    [
        ("after-lunch", "my-after-lunch"),
        ("fresh", "my-fresh"),
        ("Après midi", "apres-midi"),
        ("07", "my-07"),
        ("", "my-snapshot"),
        ("é" * 60, "e" * 40),
    ],
)
def test_invalid_snapshot_name_gets_a_suggestion(name: str, proposed: str) -> None:
    with pytest.raises(UsageError, match=f" {proposed}$") as error_info:
        checked_name(name, [])
    assert checked_name(proposed, []) == proposed
    assert f"workshop snapshot {proposed}" in str(error_info.value)


def test_a_reserved_prefix_is_reported() -> None:
    with pytest.raises(UsageError, match="begin with 'after-'"):
        checked_name("after-lunch", [])


def test_taken_name_is_refused_unless_it_is_to_be_replaced() -> None:
    with pytest.raises(UsageError, match="snapshot --force mine"):
        checked_name("mine", [SNAPSHOT])
    assert checked_name("mine", [SNAPSHOT], replace=True) == "mine"


def test_only_the_oldest_automatic_snapshots_are_pruned() -> None:
    automatic = [replace(SNAPSHOT, id=str(n), name=f"auto-{n}", kind="automatic") for n in range(7)]
    state = replace(SNAPSHOT, kind="state", name="after-03")
    assert [snapshot.name for snapshot in outdated([SNAPSHOT, *automatic, state])] == ["auto-0", "auto-1"]


def test_current_snapshot_is_not_pruned() -> None:
    automatic = [replace(SNAPSHOT, id=str(n), name=f"auto-{n}", kind="automatic") for n in range(7)]
    assert [snapshot.name for snapshot in outdated(automatic, stands_at="0")] == ["auto-1"]


def test_automatic_snapshots_below_the_limit_are_kept() -> None:
    assert outdated([replace(SNAPSHOT, kind="automatic")] * 5) == []


def test_automatic_snapshot_name_is_unique() -> None:
    first = automatic_name([])
    assert automatic_name([first]) != first


def test_unknown_target_lists_chapters_and_snapshots() -> None:
    message = str(_unknown_target("x", ["00", "03"], ["mine"]))
    assert "00, 03" in message
    assert "mine" in message
    assert _unknown_target("x", [], []).exit_code == 2


def test_unknown_snapshot_lists_snapshots_and_proposes_the_nearest() -> None:
    message = str(UnknownSnapshotError("min", ["mine", "other"]))
    assert "Snapshots: mine, other." in message
    assert message.count("mine") == 2
    assert UnknownSnapshotError("x", []).exit_code == 2


def test_full_disk_error_gives_the_sizes() -> None:
    lab: Any = SimpleNamespace(name="test-unit", paths=SimpleNamespace(root="/x"))
    with pytest.raises(LabError, match="100 M"):
        require_room(lab, lambda _: 100 << 20)


def test_fresh_nodes_expect_no_replicas() -> None:
    assert NOTHING_EXPECTED.replicas is None
