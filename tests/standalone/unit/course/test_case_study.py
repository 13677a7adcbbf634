"""A case study without a lab: what a reset changes, and the cause that a failed test is given."""

from __future__ import annotations

import time
from dataclasses import replace
from typing import Any

import pytest

from labhelpers.common import state_files
from labhelpers.common.errors import LabError
from labhelpers.common.paths import LabPaths
from labhelpers.common.patroni.settings import Settings
from labhelpers.course.case_studies.adjustments import describe_adjustments
from labhelpers.course.case_studies.explanation import explain
from labhelpers.course.case_studies.reset import Baseline, config_changes, read_baseline
from labhelpers.course.case_studies.verdict import Verdict
from labhelpers.course.toolkit.case_study import AcceptanceTest
from labhelpers.lab import progress
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.records import Attempt

pytestmark = pytest.mark.usefixtures("english")

TIMEOUTS = {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}
FAILOVER = Outage(0, "mark", "app", 0, 30, 31, 32, 33, "pg-1", "pg-2", 1, 2, "history file", None, 40)
NO_FAILOVER = replace(FAILOVER, key_gone_at=None, key_taken_at=None, promoted_at=None, new_leader="pg-1")


def test_reset_reverts_the_trainees_settings_and_keeps_earlier_ones_such_as_archiving() -> None:
    before = {**TIMEOUTS, "synchronous_mode": True, "postgresql": {"parameters": {"archive_mode": "on", "a.b": 1}}}
    present = {**before, "ttl": 20, "postgresql": {"parameters": {"archive_mode": "on", "commit_delay": 5}}}
    assert config_changes(present, before) == {
        ("ttl",): (20, 30),
        ("synchronous_mode",): (True, None),
        ("postgresql", "parameters", "commit_delay"): (5, None),
        ("postgresql", "parameters", "a.b"): (None, 1),
    }


def test_reset_removes_synchronous_commit_even_if_the_earlier_settings_were_not_saved() -> None:
    present = {**TIMEOUTS, "postgresql": {"parameters": {"synchronous_commit": "remote_apply", "work_mem": "8MB"}}}
    assert config_changes(present, present) == {
        ("postgresql", "parameters", "synchronous_commit"): ("remote_apply", None)
    }


@pytest.mark.usefixtures("state")
@pytest.mark.parametrize(("chapter", "is_used"), [("07", True), ("09", False)])
def test_a_reset_never_undoes_the_work_of_a_later_chapter(
    monkeypatch: pytest.MonkeyPatch, chapter: str, is_used: bool
) -> None:
    paths = LabPaths("test-x")
    state_files.write(paths.root / "current" / "case-study.json", Baseline("07", time.time() - 60, {}, [], {}))
    log = [progress.CheckEntry("task.archiving", True, chapter=chapter)]
    monkeypatch.setattr(progress, "read", lambda paths: log)
    assert (read_baseline(paths) is not None) == is_used


@pytest.mark.parametrize(
    ("incident", "outage", "config", "cause"),
    [
        ("primary-frozen", FAILOVER, {}, "ttl is 30 s"),
        ("primary-frozen", replace(FAILOVER, first_commit_at=None), {}, "old connection"),
        ("replica-frozen", NO_FAILOVER, {"synchronous_mode": True}, "waited for the lost replica"),
        ("dcs-lost", NO_FAILOVER, {}, "failsafe_mode is off"),
        ("postgres-crash", NO_FAILOVER, {}, "loop_wait is 10 s"),
        ("partition", replace(NO_FAILOVER, key_gone_at=30), {"synchronous_mode": True}, "have every commit"),
        ("dcs-lost", NO_FAILOVER, {"failsafe_mode": True}, ""),
    ],
)
def test_a_long_outage_gets_a_cause_only_if_the_measurements_point_to_one(
    incident: str, outage: Outage, config: dict[str, Any], cause: str
) -> None:
    text = explain(Verdict(AcceptanceTest(incident, 5), 6, (), 0.004, False), outage, Settings.from_config(config))
    assert cause in text and ("Likely cause" in text) == bool(cause)


@pytest.mark.parametrize(
    ("change", "beginnings"),
    [
        ({"ttl": "20", "loop_wait": 2, "retry_timeout": 5, "synchronous_mode": "quorum", "failsafe_mode": "off"}, []),
        (
            {"ttl": 15},
            [
                "ttl is 20 instead of 15. A failover waits",
                "loop_wait is 1 instead of 10. Every member",
                "retry_timeout is 9 instead of 10. The leader may demote",
                "Patroni has a minimum",
            ],
        ),
        ({"retry_timeout": 1}, ["retry_timeout is 3 instead of 1.", "Patroni has a minimum"]),
        ({"failsafe_mode": "enabled"}, ["failsafe_mode is false instead of enabled."]),
        ({"synchronous_mode": True, "synchronous_node_count": 3}, ["synchronous_node_count is 2 instead of 3."]),
        ({"postgresql": {"parameters": {"ttl": 20}}}, ["ttl is under postgresql.parameters, but belongs"]),
    ],
)
def test_settings_that_patroni_does_not_use_are_listed(change: dict[str, Any], beginnings: list[str]) -> None:
    lines = describe_adjustments(TIMEOUTS | change, replicas=2)
    assert len(lines) == len(beginnings) and all(map(str.startswith, lines, beginnings)), lines


def test_configuration_that_patroni_rejects_is_not_tested() -> None:
    with pytest.raises(LabError, match="can't read ttl: 20s"):
        describe_adjustments(TIMEOUTS | {"ttl": "20s"}, replicas=2)


def test_a_lost_commit_is_explained_by_asynchronous_replication() -> None:
    verdict = Verdict(AcceptanceTest("partition", 50), 33, (Attempt(0, 0, "app", 41, 1, "acknowledged"),), 0.004, False)
    text = explain(verdict, FAILOVER, Settings())
    assert "synchronous_mode is off" in text and "ttl is" not in text
