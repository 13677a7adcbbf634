"""The leader key's changes in the log."""

from __future__ import annotations

from pathlib import Path

import pytest

from labhelpers.incidents.eventlog import tail
from labhelpers.recording.collectors.leader_key import KeyLog
from labhelpers.recording.records import KeyEvent

pytestmark = pytest.mark.usefixtures("english")


def told(directory: Path) -> list[str]:
    return [line.partition(" UTC ")[2] for line in tail(directory, 20)]


def test_leader_key_expiry_and_acquisition_are_logged(tmp_path: Path) -> None:
    log = KeyLog(tmp_path)
    for event in (
        KeyEvent(1.0, "held", "pg-1", exact=False),
        KeyEvent(2.0, "absent"),
        KeyEvent(3.0, "held", "pg-2"),
    ):
        log.add(event)
    assert told(tmp_path) == ["leader key gone", "pg-2 takes the leader key"]


def test_temporarily_unreadable_leader_key_logs_no_event(tmp_path: Path) -> None:
    log = KeyLog(tmp_path)
    for event in (
        KeyEvent(1.0, "held", "pg-1", exact=False),
        KeyEvent(2.0, "unknown"),
        KeyEvent(3.0, "held", "pg-1"),
    ):
        log.add(event)
    assert told(tmp_path) == []
