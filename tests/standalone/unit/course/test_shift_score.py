"""The score of a shift: the points of each call, and whether the fault or the repair did the harm."""

from __future__ import annotations

import time
from dataclasses import replace
from typing import Any

import pytest

from labhelpers.common.errors import LabError
from labhelpers.common.paths import LabPaths
from labhelpers.common.state_files import write
from labhelpers.course.oncall.attribution import Count, divide
from labhelpers.course.oncall.report import verdict
from labhelpers.course.oncall.state import Call, Harm, ShiftState, changing, last, path_of, read
from labhelpers.lab.exam import Heal
from labhelpers.recording.records import Attempt

pytestmark = pytest.mark.usefixtures("english")

PERFECT_CALL = Call("?", 10, 50, 400, noticed_at=60, repaired_at=100, closed_at=110, answer="etcd", causes=("etcd",))
COUNT_AT_PAGE = Count(lost=frozenset({8}), last=10, timeline=3, leader="pg-2")


def shift_with(*calls: Call) -> ShiftState:
    return ShiftState(1, 45, ("07",), False, "", "before", planned=3, calls=list(calls))


@pytest.mark.parametrize(
    ("changes", "points"),
    [
        pytest.param({"answer": "", "repaired_at": None}, 0, id="only noticed"),
        pytest.param({"by_repair": Harm(15, 0)}, 10, id="the repair needed a switchover"),
        pytest.param({"by_repair": Harm(0, 1)}, 8, id="the repair lost a commit"),
        pytest.param({"remarks": ["Line 9 has the method trust."]}, 8, id="the repair is bad practice"),
        pytest.param({"by_fault": Harm(200, 50)}, 10, id="the fault did the harm"),
    ],
)
def test_points_depend_only_on_what_the_trainee_did(changes: dict[str, Any], points: int) -> None:
    assert replace(PERFECT_CALL, **changes).earned() == points


@pytest.mark.parametrize(
    ("heal", "is_false_alert", "points"),
    [
        pytest.param(Heal(70, 95), False, 0, id="heal found and repaired it"),
        pytest.param(Heal(20, 45), False, 0, id="even before the alert"),
        pytest.param(Heal(70), False, 0, id="heal still runs"),
        pytest.param(Heal(85, 95), False, 3, id="the cause was named first"),
        pytest.param(Heal(70, 75, is_repair=False), False, 0, id="heal printed the repair"),
        pytest.param(Heal(105, 108), False, 10, id="all was done before"),
        pytest.param(Heal(70, 75, is_repair=False), True, 0, id="heal showed that the alert is false"),
    ],
)
def test_work_of_heal_earns_no_points(heal: Heal, is_false_alert: bool, points: int) -> None:
    call = replace(PERFECT_CALL, named_at=80)
    call.note_heals([heal], began=0, is_false_alert=is_false_alert)
    assert call.earned() == points


@pytest.mark.parametrize(
    ("begin", "seconds", "fault_seconds", "repair_seconds"),
    [(59, 5, 5, 0), (60, 5, 0, 5), (109, 5, 0, 5), (110, 5, 5, 0), (70, 1.5, 0, 1.5), (70, 1.4, 0, 0)],
)
def test_outage_between_noticing_and_closing_is_charged_to_the_repair(
    begin: float, seconds: float, fault_seconds: float, repair_seconds: float
) -> None:
    assert divide(PERFECT_CALL, {begin: seconds}, [], Count()) == (Harm(fault_seconds), Harm(repair_seconds))


def test_outage_during_an_open_alert_is_charged_to_the_repair() -> None:
    assert divide(replace(PERFECT_CALL, closed_at=None), {500: 5}, None, Count()) == (Harm(0, None), Harm(5, None))


@pytest.mark.parametrize(
    ("sequence", "node", "timeline", "is_by_fault"),
    [
        pytest.param(8, "pg-1", 2, True, id="already missing at the page"),
        pytest.param(10, "pg-1", 2, False, id="the leader had it at the page"),
        pytest.param(11, "pg-1", 2, True, id="acknowledged later by the former leader"),
        pytest.param(11, "pg-1", None, True, id="the same, timeline unknown"),
        pytest.param(11, "pg-2", 3, False, id="acknowledged later by the leader"),
        pytest.param(11, "pg-3", 4, False, id="acknowledged by a later leader"),
    ],
)
def test_unavoidable_lost_commit_is_charged_to_the_fault(
    sequence: int, node: str, timeline: int | None, is_by_fault: bool
) -> None:
    commit = Attempt(0, 0, "app", sequence, 1, "acknowledged", node, timeline)
    by_fault, by_repair = divide(PERFECT_CALL, {}, [commit], COUNT_AT_PAGE)
    assert (by_fault.lost, by_repair.lost) == ((1, 0) if is_by_fault else (0, 1))
    assert divide(replace(PERFECT_CALL, noticed_at=None), {}, [commit], COUNT_AT_PAGE) == (Harm(0, 1), Harm(0, 0))


@pytest.mark.parametrize(("repair_seconds", "budget"), [(100, "within"), (101, "over")])
def test_shift_totals_the_points_and_compares_the_outage_with_the_five_minute_budget(
    repair_seconds: float, budget: str
) -> None:
    logbook = shift_with(
        replace(PERFECT_CALL, points=10, by_fault=Harm(200)),
        replace(PERFECT_CALL, points=7, by_repair=Harm(repair_seconds)),
    )
    assert (logbook.points, logbook.outage_seconds) == (17, 200 + repair_seconds)
    assert "17 of 30" in verdict(logbook) and budget in verdict(logbook)


def test_current_alert_is_the_one_not_yet_closed() -> None:
    open_call = replace(PERFECT_CALL, closed_at=None)
    assert shift_with(PERFECT_CALL, open_call).open_call is open_call
    assert shift_with(PERFECT_CALL).open_call is None


def test_times_count_from_the_beginning_of_the_shift() -> None:
    assert replace(shift_with(), began=time.time() - 600).now == pytest.approx(600, abs=60)


@pytest.mark.usefixtures("state")
def test_shift_points_are_written_to_the_progress_log() -> None:
    paths = LabPaths("test-score")
    write(path_of(paths), shift_with(PERFECT_CALL))
    with changing(paths) as logbook:
        logbook.calls[0].points = 10
        assert (paths.root / "shift.json.lock").exists()
    assert read(paths).points == 10
    assert (paths.root / "shift.json").exists()


@pytest.mark.usefixtures("state")
def test_lab_without_a_shift_has_no_score() -> None:
    assert last(LabPaths("test-score")) is None
    with pytest.raises(LabError, match=r"^No shift is in progress\. .*workshop shift"):
        read(LabPaths("test-score"))
