"""A shift without a lab: the random draw of faults, the attribution of harm, and the score."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from labhelpers.common import state_files
from labhelpers.common.errors import UsageError
from labhelpers.common.paths import LabPaths
from labhelpers.course.challenges.case_study_catalogue import CASE_STUDIES
from labhelpers.course.challenges.catalogue import CHALLENGES
from labhelpers.course.checks import find_check
from labhelpers.course.oncall import commands, state
from labhelpers.course.oncall.commands import FIRST_YEAR, chapters_in
from labhelpers.course.oncall.outage_attribution import Count, divide
from labhelpers.course.oncall.scenarios import CASES, CAUSES, FALSE_ALERT, draw
from labhelpers.course.oncall.state import Call, Harm
from labhelpers.incidents import CATALOGUE
from labhelpers.recording.record_types import Attempt

WELL_DONE = Call("?", 10, 50, 400, noticed_at=60, repaired_at=100, closed_at=110, answer="etcd", causes=("etcd",))


def commit(number: int, timeline: int) -> Attempt:
    return Attempt(0.0, 0.0, "app", number, 1, "acknowledged", timeline=timeline)


def test_each_case_can_be_made_judged_and_named() -> None:
    assert set(CHALLENGES) < set(CASES) <= {*CHALLENGES, *CATALOGUE, FALSE_ALERT}
    assert {cause for case in CASES.values() for cause in case.causes} == set(CAUSES)
    assert all(find_check(name) for case in CASES.values() for name in case.checks)


def test_a_seed_draws_the_same_shift_of_the_chapters_taught() -> None:
    taught = chapters_in("3-05,11")
    assert taught == ("03", "04", "05", "11")
    assert draw(1, 6, taught) == draw(1, 6, taught) != draw(2, 6, taught)
    assert {case.chapter for call in draw(1, 6, taught) for case in call} == {"", *taught}
    assert [call[0].name for call in draw(1, 6, chapters_in(FIRST_YEAR))].count(FALSE_ALERT) == 1


@pytest.mark.parametrize("text", ["", "01", "09-03", "03-x", "03,"])
def test_chapters_without_a_fault_are_refused(text: str) -> None:
    with pytest.raises(UsageError, match="--chapters 03-09,11"):
        chapters_in(text)


def test_an_outage_belongs_to_whoever_began_it() -> None:
    by_fault, by_trainee, by_colleague = {12.0: 70.0}, {90.0: 4.0}, {120.0: 2.0}
    assert divide(WELL_DONE, by_fault | by_trainee | by_colleague, [], Count()) == (Harm(72, 0), Harm(4, 0))
    assert divide(replace(WELL_DONE, noticed_at=None), by_trainee, None, Count()) == (Harm(4, None), Harm(0, None))


def test_slow_commits_are_no_outage() -> None:
    assert divide(WELL_DONE, dict.fromkeys(map(float, range(200)), 0.9), [], Count()) == (Harm(), Harm())


def test_an_orphan_is_known_before_the_new_leader_has_its_timeline() -> None:
    assert divide(WELL_DONE, {}, [commit(11, 2)], Count(last=10, timeline=2, leader="new")) == (Harm(0, 1), Harm())


def test_an_orphans_commits_are_the_faults_and_those_that_the_leader_had_are_the_repairs() -> None:
    at_page = Count(frozenset({8}), last=10, timeline=3, leader="new")
    assert divide(WELL_DONE, {}, [commit(8, 2), commit(11, 2)], at_page) == (Harm(0, 2), Harm(0, 0))
    assert divide(WELL_DONE, {}, [commit(2, 2), replace(commit(12, 3), node="new")], at_page) == (
        Harm(0, 0),
        Harm(0, 2),
    )


@pytest.mark.parametrize(
    ("change", "points"),
    [
        ({}, 10),
        ({"noticed_at": 171}, 9),
        ({"answer": "proxy"}, 7),
        ({"repaired_at": None}, 4),
        ({"hints": 2}, 8),
        ({"by_repair": Harm(16, 0)}, 8),
        ({"by_repair": Harm(0, None)}, 8),
        ({"noticed_at": None}, 0),
        ({"hints": 11}, 0),
    ],
)
def test_part_of_the_work_earns_part_of_the_points(change: dict[str, Any], points: int) -> None:
    assert replace(WELL_DONE, **change).earned() == points


@pytest.mark.parametrize("chapter", CASE_STUDIES)
def test_no_seed_spares_a_case_study_its_deciding_trials(chapter: str) -> None:
    case_study = CASE_STUDIES[chapter]
    draws = {frozenset(case_study.draw(seed)) for seed in range(20)}
    assert len(draws) > 1 and all(len(trials) == 3 and trials >= set(case_study.always) for trials in draws)
    assert {trial.incident for trials in draws for trial in trials} <= set(CATALOGUE)


@pytest.mark.usefixtures("state")
def test_whoever_comes_back_after_the_end_gets_the_report_before_a_new_shift() -> None:
    paths, messages = LabPaths("test-x"), list[str]()
    state_files.write(state.path_of(paths), state.ShiftState(1, 45, ("07",), False, "", "mine", 6, is_over=True))
    assert commands.has_news(paths)
    commands.listen(paths, messages.append)
    assert "Points: 0 of 60" in messages[-1] and not commands.has_news(paths)
