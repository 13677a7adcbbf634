"""Near misses of chapters 05 and 06 that cannot be declared as attempts: they depend on the time or the subnet."""

from __future__ import annotations

import json
from datetime import datetime
from types import SimpleNamespace

import pytest

from labhelpers.course.chapters.ch05_switchover import is_tomorrow
from labhelpers.course.checks import run_check
from tests.support import scripted_lab


@pytest.mark.parametrize(
    ("now", "is_accepted"), [("01T12:00", False), ("02T12:00", True), ("03T00:10", True), ("03T08:00", False)]
)
def test_scheduled_switchover_must_be_tomorrow_except_just_after_midnight(now: str, is_accepted: bool) -> None:
    scheduled_at = datetime.fromisoformat("2026-03-03T09:45Z")
    assert is_tomorrow(scheduled_at, datetime.fromisoformat(f"2026-03-{now}Z")) == is_accepted


def test_address_question_names_the_node_of_a_wrong_address() -> None:
    leader, replica = (scripted_lab.topology().node(name).address for name in ("pg-1", "pg-3"))
    cluster = json.dumps({"members": [{"role": "leader", "host": leader}, {"role": "replica", "host": replica}]})
    lab = scripted_lab.lab(patroni=SimpleNamespace(get=lambda node, path: cluster))
    [finding] = run_check(lab, "task.leader-address", answers={"task.leader-address": replica}).findings
    assert "the address of pg-3" in finding.observed


def test_demotion_question_recognises_the_earlier_outage() -> None:
    times = {"pg-1": "2026-03-01T21:48:27+00:00", "pg-2": "2026-03-01T21:47:22+00:00"}
    lab = scripted_lab.lab(lambda node, _: (0, times.get(node, ""), ""))
    lab.nodes.run = lab.nodes.try_run
    [finding] = run_check(lab, "task.demotion-time", answers={"task.demotion-time": "21:47:22"}).findings
    assert "an earlier outage" in finding.observed
