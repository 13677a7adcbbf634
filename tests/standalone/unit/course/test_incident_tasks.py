"""The cards for freezing nodes and for finding the promotion say what is wrong with an attempt."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from labhelpers.course.chapters.shared_tasks import PROMOTION_LINE, dcs_frozen, pg_1_frozen
from labhelpers.course.toolkit.check import Check
from labhelpers.recording import session
from labhelpers.recording.records import NodeChange
from labhelpers.recording.storage import Recording
from tests.support import scripted_lab

PREFIX = "2026-03-02 09:15:42,318 INFO: "
PROMOTED = "promoted self to leader by acquiring session lock"


def observed(check: Check, states: dict[str, str], leader: str | None = "pg-1") -> str:
    """Return what the card says on a lab on which only pg-2 has logged a promotion."""
    lab = scripted_lab.lab(
        lambda node, _: (0, PREFIX + PROMOTED if node == "pg-2" else "", ""),
        containers=scripted_lab.ScriptedContainers(states),
        patroni=SimpleNamespace(leader=lambda: leader),
    )
    return "".join(finding.observed for finding in check.body(lab)) or "done"


@pytest.mark.parametrize(
    ("check", "states", "expected"),
    [
        (pg_1_frozen, {"pg-1": "frozen"}, "done"),
        (pg_1_frozen, {}, "pg-1 is still running"),
        (pg_1_frozen, {"pg-1": "stopped"}, "pg-1 is stopped instead of frozen"),
        (pg_1_frozen, {"pg-1": "frozen", "pg-2": "frozen"}, "pg-2 is frozen but should keep running"),
        (dcs_frozen, {"e1": "frozen", "e3": "frozen"}, "e2 is still running"),
        (dcs_frozen, {"e1": "frozen", "e2": "frozen", "e3": "frozen"}, "done"),
    ],
)
def test_freeze_task_requires_exactly_the_named_nodes_to_be_frozen(
    check: Check, states: dict[str, str], expected: str
) -> None:
    assert observed(check, states).startswith(expected)


def test_a_thawed_leader_counts_only_if_its_freeze_caused_a_failover(monkeypatch: pytest.MonkeyPatch) -> None:
    recording = Recording()
    monkeypatch.setattr(session, "latest_session", lambda lab: SimpleNamespace(recording=recording, stopped=False))
    assert observed(pg_1_frozen, {}, "pg-2") == "pg-1 is still running"
    recording.add(NodeChange(1.0, "pg-1", "frozen"))
    assert observed(pg_1_frozen, {}, "pg-1") == "pg-1 is still running"
    assert observed(pg_1_frozen, {}, "pg-2") == "done"


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        (PREFIX + PROMOTED, "done"),
        (f"Mar 02 09:15:43 pg-2 patroni[212]: {PREFIX}{PROMOTED}", "done"),
        (PROMOTED, "with its time"),
        (f"2026-03-02 08:50:07,001 INFO: {PROMOTED}", "an earlier promotion"),
    ],
)
def test_promotion_log_task_accepts_only_the_latest_promotion(answer: str, expected: str) -> None:
    assert expected in observed(PROMOTION_LINE.with_answer(answer), {"pg-1": "frozen"}, "pg-2")


@pytest.mark.parametrize("leader", ["pg-1", None])
def test_promotion_log_task_refuses_any_answer_before_the_failover(leader: str | None) -> None:
    assert "promoted yet" in observed(PROMOTION_LINE.with_answer(PREFIX + PROMOTED), {"pg-1": "frozen"}, leader)
