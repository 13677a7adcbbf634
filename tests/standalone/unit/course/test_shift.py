"""A shift without a lab: the random draw of faults, the attribution of harm, and the score."""

from __future__ import annotations

import re
from contextlib import ExitStack
from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest

from labhelpers.common import state_files
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.paths import LabPaths
from labhelpers.course.case_studies.catalogue import CASE_STUDIES
from labhelpers.course.challenges.catalogue import CHALLENGES
from labhelpers.course.chapters.loader import load_chapter
from labhelpers.course.checks import find_check
from labhelpers.course.oncall import commands, host_commands, state
from labhelpers.course.oncall.attribution import Count, divide
from labhelpers.course.oncall.hints import Feedback
from labhelpers.course.oncall.scenarios import CASES, CAUSES, FALSE_ALERT
from labhelpers.course.oncall.schedule import FIRST_YEAR, chapters_done, chapters_in, choose_minutes, draw, pages_in
from labhelpers.course.oncall.score import explain
from labhelpers.course.oncall.state import Call, Harm, ShellCommand
from labhelpers.course.toolkit.finding import Finding
from labhelpers.incidents import CATALOGUE
from labhelpers.lab import exam
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lab.progress import CheckEntry, Line, SolutionEntry
from labhelpers.lifecycle.snapshots import operations
from labhelpers.recording.records import Attempt, NodeChange
from tests.support.instance import TOPOLOGY

WELL_DONE = Call("?", 10, 50, 400, noticed_at=60, repaired_at=100, closed_at=110, answer="etcd", causes=("etcd",))


def commit(number: int, timeline: int) -> Attempt:
    return Attempt(0.0, 0.0, "app", number, 1, "acknowledged", timeline=timeline)


def test_each_shift_case_has_a_fault_checks_and_a_cause() -> None:
    assert {name for name, challenge in CHALLENGES.items() if len(challenge.faults) == 1} < set(CASES)
    assert {name for name, case in CASES.items() if not case.challenge} <= {*CATALOGUE, FALSE_ALERT}
    assert all(len(case.challenge.faults) == 1 for case in CASES.values() if case.challenge)
    assert {cause for case in CASES.values() for cause in case.causes} == set(CAUSES)
    assert all(find_check(name) for case in CASES.values() for name in case.checks)


def test_alert_is_filed_under_the_chapter_that_teaches_its_repair() -> None:
    assert [CASES[name].chapter for name in ("forgotten-pause", "carved-in-stone", "all-green")] == ["06", "22", "23"]


def test_same_seed_draws_the_same_faults_from_the_chapters_taught() -> None:
    taught = chapters_in("3-05,11")
    assert taught == ("03", "04", "11")
    assert draw(1, 6, taught) == draw(1, 6, taught) != draw(2, 6, taught)
    assert {case.chapter for call in draw(1, 6, taught) for case in call} == {"", *taught}
    assert [call[0].name for call in draw(1, 6, chapters_in(FIRST_YEAR))].count(FALSE_ALERT) == 1


@pytest.mark.usefixtures("english")
def test_each_alert_has_three_self_contained_hints() -> None:
    for case in CASES.values():
        values = case.challenge.draw(0, load_topology("main"), "pg-1") if case.challenge else {"nodes": "e1", "lxc": ""}
        hints = case.guidance.texts(values, TOPOLOGY)
        assert len(set(hints)) == 3
        assert not [hint for hint in hints if re.search(r"chapter|%|[{}]|^(It|They|This is)\b", hint)]


@pytest.mark.parametrize("chapters", ["07", "05,07", "05,07,11", "03-06", "06", FIRST_YEAR])
def test_half_of_the_alerts_stop_writes_and_no_fault_repeats(chapters: str) -> None:
    numbers = chapters_in(chapters)
    count = pages_in(choose_minutes(numbers, None))
    for seed in range(20):
        names: list[str] = []
        for candidates in draw(seed, count, numbers):
            names.append(next(case.name for case in candidates if case.name not in names))
        assert CASES[names[0]].stops_writes and 2 * sum(CASES[name].stops_writes for name in names) >= count
        assert {CASES[name].chapter for name in names} <= {*numbers, ""}


@pytest.mark.usefixtures("english")
def test_too_few_chapters_shorten_the_shift_or_say_what_to_do() -> None:
    assert (choose_minutes(("07",), None), choose_minutes(("06", "07"), None)) == (15, 45)
    with pytest.raises(LabError, match="Use --minutes 15"):
        choose_minutes(("07",), 45)
    for chapters in ((), ("03",)):
        with pytest.raises(LabError, match=r"Do chapter 06 .*shift --chapters 03-11"):
            choose_minutes(chapters, None)


def test_a_chapter_is_done_only_with_its_checks_and_its_tasks() -> None:
    def checks(number: str) -> list[Line]:
        return [CheckEntry(check.name, True, chapter=number) for check in load_chapter(number).checks]

    def tasks(number: str) -> list[Line]:
        first, *others = load_chapter(number).tasks
        return [
            SolutionEntry(first.name, chapter=number),
            *(CheckEntry(task.name, True, chapter=number) for task in others),
        ]

    assert chapters_done([*checks("11"), *tasks("11"), *checks("06"), *tasks("07"), *checks("07")[1:]]) == ("11",)


SYNCHRONOUS = Finding(
    "synchronous-left",
    "pg-1",
    observed="synchronous_mode: true",
    expected="synchronous_mode off",
    hint="?",
    remedy="Remove it.",
)


@pytest.mark.usefixtures("english")
@pytest.mark.parametrize("exam", [False, True])
def test_partial_repair_gets_one_notice_with_details_only_outside_an_exam(exam: bool) -> None:
    call, feedback = Call("?", 0, 5, 400, noticed_at=9), Feedback("abc", [SYNCHRONOUS], {"count": 2}, exam=exam)
    for count in (2, 2, 1, 1, 1):
        feedback.update(call, [SYNCHRONOUS], {"count": count})
    [notice] = call.notices
    assert "not complete" in notice and ("synchronous_mode: true" in notice) != exam


@pytest.mark.parametrize(("answer", "count"), [("", 1), ("etcd", 0)])
def test_cause_is_asked_for_only_if_none_was_named(answer: str, count: int) -> None:
    call, feedback = Call("?", 0, 5, 400, noticed_at=9, answer=answer), Feedback("abc", [SYNCHRONOUS], None, exam=False)
    for _ in range(2):
        feedback.update(call, [], None)
    assert len(call.notices) == count


@pytest.mark.usefixtures("english")
def test_hints_follow_the_fault_and_a_repeated_one_is_free() -> None:
    call, feedback = Call("?", 0, 5, 400), Feedback(("look", "problem", "repair"), [SYNCHRONOUS], None, exam=False)
    stopped = Finding(
        "patroni-stopped", "pg-2", observed="Patroni is inactive", expected="active", hint="?", remedy="Start Patroni."
    )
    for finding in (*[SYNCHRONOUS] * 4, stopped):
        call.hints += 1
        feedback.update(call, [finding], None)
    assert call.hint_texts == [
        "look",
        "problem",
        "repair",
        "pg-2: Patroni is inactive (expected: active). Start Patroni.",
    ]
    assert call.hints == call.hints_given == 4


def test_shift_report_infers_lxc_unfreeze_from_a_node_that_runs_again() -> None:
    changes = [NodeChange(100, "e3", "running"), NodeChange(110, "e3", "frozen"), NodeChange(150, "e3", "running")]
    assert host_commands.infer(changes, began=100, since=20) == {ShellCommand(50, "host", "lxc-unfreeze e3", True)}


def test_effect_of_heal_is_listed_as_heal_and_other_commands_stay_inferred() -> None:
    by_heal, by_hand = (ShellCommand(at, "host", "lxc-unfreeze e3", True) for at in (50, 90))
    listed = host_commands.with_heals([by_heal, by_hand], [exam.Heal(1048, 1060)], began=1000)
    assert listed == {ShellCommand(48, "host", "workshop heal"), by_hand}


def test_pause_accepts_patroni_as_its_cause() -> None:
    assert CASES["forgotten-pause"].causes == ("configuration", "patroni")


@pytest.mark.usefixtures("state", "english")
def test_pager_says_that_the_shift_was_given_up_in_another_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    lab, messages = Lab(load_topology("test-shift")), list[str]()
    state_files.write(state.path_of(lab.paths), state.ShiftState(1, 45, ("07",), False, "0a1b2c3d", "mine", 6))
    monkeypatch.setattr(operations, "goto", Mock(side_effect=KeyboardInterrupt))
    with ExitStack() as shift_process:
        shift_process.enter_context(exam.serving(lab.paths, exam=False))

        def give_up_after_the_first_message(message: str) -> None:
            if not messages:
                shift_process.close()
                with pytest.raises(KeyboardInterrupt):
                    commands.give_up(lab)
            messages.append(message)

        assert not commands.listen(lab.paths, give_up_after_the_first_message)
    assert "from chapter 07" in messages[0] and messages[-1] == "The shift was given up."


@pytest.mark.usefixtures("english")
def test_the_report_shows_wrong_answers_and_hints() -> None:
    lines = explain(replace(WELL_DONE, answers=["proxy", "etcd"], hints=1, hint_texts=["Look at e3."]))
    assert [line.figure for line in lines] == ["3/3", "5/5", "2/2", "-1"]
    assert "proxy ✗, etcd ✓" in lines[0].reason and lines[3].reason == "Look at e3."


@pytest.mark.parametrize("text", ["", "01", "09-03", "03-x", "03,"])
def test_chapters_without_a_fault_are_refused(text: str) -> None:
    with pytest.raises(UsageError, match="--chapters 03-09,11"):
        chapters_in(text)


def test_outage_is_attributed_to_the_fault_or_repair_that_began_it() -> None:
    by_fault, by_trainee, by_colleague = {12.0: 70.0}, {90.0: 4.0}, {120.0: 2.0}
    assert divide(WELL_DONE, by_fault | by_trainee | by_colleague, [], Count()) == (Harm(72, 0), Harm(4, 0))
    assert divide(replace(WELL_DONE, noticed_at=None), by_trainee, None, Count()) == (Harm(4, None), Harm(0, None))


def test_slow_commits_do_not_count_as_an_outage() -> None:
    assert divide(WELL_DONE, dict.fromkeys(map(float, range(200)), 0.9), [], Count()) == (Harm(), Harm())


def test_commit_lost_on_the_old_leader_is_charged_to_the_fault_not_to_the_trainee() -> None:
    assert divide(WELL_DONE, {}, [commit(11, 2)], Count(last=10, timeline=2, leader="new")) == (Harm(0, 1), Harm())


def test_lost_commits_are_charged_to_the_repair_only_if_the_leader_had_them() -> None:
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
        ({"noticed_at": 171}, 10),
        ({"answer": "proxy"}, 7),
        ({"repaired_at": None}, 3),
        ({"hints": 2}, 8),
        ({"by_repair": Harm(16, 0)}, 8),
        ({"by_repair": Harm(0, None)}, 8),
        ({"noticed_at": None}, 0),
        ({"hints": 11}, 0),
    ],
)
def test_partial_repair_earns_partial_points(change: dict[str, Any], points: int) -> None:
    assert replace(WELL_DONE, **change).earned() == points
    assert sum(line.points for line in explain(replace(WELL_DONE, **change))) == points


@pytest.mark.parametrize("chapter", CASE_STUDIES)
def test_case_study_draws_its_mandatory_trials_with_any_seed(chapter: str) -> None:
    case_study = CASE_STUDIES[chapter]
    draws = {frozenset(case_study.draw(seed)) for seed in range(20)}
    assert len(draws) > 1 and all(len(trials) == 3 and trials >= set(case_study.always) for trials in draws)
    assert {trial.incident for trials in draws for trial in trials} <= set(CATALOGUE)


@pytest.mark.usefixtures("state")
def test_finished_shift_is_reported_before_a_new_one_starts() -> None:
    paths, messages = LabPaths("test-x"), list[str]()
    state_files.write(state.path_of(paths), state.ShiftState(1, 45, ("07",), False, "", "mine", 6, is_over=True))
    assert commands.has_news(paths)
    commands.listen(paths, messages.append)
    assert "Points: 0 of 60" in messages[-1] and "The report: file:///" in messages[-1] and not commands.has_news(paths)


@pytest.mark.usefixtures("state")
def test_giving_up_can_be_repeated_after_an_interruption(monkeypatch: pytest.MonkeyPatch) -> None:
    lab = Lab(load_topology("test-shift"))
    state_files.write(state.path_of(lab.paths), state.ShiftState(1, 45, ("07",), False, "0a1b2c3d", "mine", 6))
    goto = Mock(side_effect=[KeyboardInterrupt, "restored"])
    monkeypatch.setattr(operations, "goto", goto)
    with pytest.raises(KeyboardInterrupt):
        commands.give_up(lab)
    commands.give_up(lab)
    assert [call.args[1] for call in goto.call_args_list] == ["0a1b2c3d", "0a1b2c3d"]
    assert state.last(lab.paths) is None
