"""Challenges: their declarations, random values, measured cost, and record on the disk."""

from __future__ import annotations

import importlib
import re
import subprocess
from collections import Counter
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import cast
from unittest.mock import Mock

import pytest

from labhelpers.cli.main import main
from labhelpers.common.errors import BusyError, CommandFailedError, LabError, PatroniUnreachableError, UsageError
from labhelpers.common.i18n import LANGUAGES, speaking
from labhelpers.common.locks import held
from labhelpers.course.challenges import engine, texts
from labhelpers.course.challenges.catalogue import CHALLENGES
from labhelpers.course.challenges.commands import listing, symptoms
from labhelpers.course.challenges.meter import Meter
from labhelpers.course.challenges.state import (
    ChallengeRecord,
    read_challenge,
    reminder,
    require_no_challenge,
    write_challenge,
)
from labhelpers.course.chapters import loader, shared_faults
from labhelpers.course.chapters.ch05_switchover import LEADER_ELSEWHERE
from labhelpers.course.checks import chapters, find_check
from labhelpers.course.toolkit.challenge import Challenge, RepairableFault
from labhelpers.course.toolkit.repair_tests import switch_over_to_each_node
from labhelpers.jupyter.magics.base import NotebookSession
from labhelpers.jupyter.magics.chapter import CourseMagics
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.playbook import no_progress
from labhelpers.lifecycle.snapshots import operations
from labhelpers.recording.impact import Cost, pauses
from labhelpers.recording.records import Attempt, AttemptOutcome
from labhelpers.recording.session import Session
from labhelpers.recording.storage import Recording
from tests.standalone.unit.lifecycle.test_records import SNAPSHOT
from tests.support.course_files import read_course
from tests.support.scripted_driver import HEALTHY
from tests.support.scripted_lab import ScriptedNodes

LAB = "test-x"
MODULES = [shared_faults, *map(importlib.import_module, loader.MODULES.values())]
FAULTS = {
    name: fault for module in MODULES for name, fault in vars(module).items() if isinstance(fault, RepairableFault)
}
RECORD = ChallengeRecord("1a2b3c4d", "noon-reboot", 7, {"etcd_member": "e2"}, "0a1b2c3d", "mine", True, began_at=1e9)

each_challenge = pytest.mark.parametrize("challenge", CHALLENGES.values(), ids=CHALLENGES)


@pytest.fixture
def lab(state: Path, monkeypatch: pytest.MonkeyPatch) -> Lab:
    """One whose nodes are not there."""
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")
    new_lab = Lab(load_topology(LAB))
    new_lab.paths.root.mkdir(parents=True)
    return new_lab


# --- declarations -----------------------------------------------------------------------------------------------------


def test_each_chapter_that_teaches_on_the_cluster_has_two_challenges() -> None:
    counts = Counter(challenge.chapter for challenge in CHALLENGES.values())
    assert [chapter for chapter in chapters() if "03" <= chapter < "90" and counts[chapter] < 2] == []
    assert set(counts) <= set(chapters())


@each_challenge
def test_a_symptom_is_two_sentences_without_a_command_and_reports_only_what_can_be_seen(challenge: Challenge) -> None:
    values = challenge.draw(1, load_topology(LAB), "pg-1")
    english, french = (challenge.symptom_text.translate(of) for of in LANGUAGES)
    for text in (english, french):
        message = text.format_map(values)
        assert len(re.findall(r"[.!?](?: |$)", message)) == 2, message
        assert not re.search(r"patronictl|systemctl|psql -|%%", message), message
    assert english != french


@each_challenge
def test_challenge_uses_a_check_of_its_own_chapter(challenge: Challenge) -> None:
    assert challenge.chapter in {find_check(name).chapter for name in challenge.checks}


@each_challenge
def test_random_values_of_a_challenge_are_determined_by_its_seed(challenge: Challenge) -> None:
    topology = load_topology(LAB)
    draws = [challenge.draw(seed, topology, "pg-2") for seed in range(40)]
    assert draws == [challenge.draw(seed, topology, "pg-2") for seed in range(40)]
    assert len({tuple(draw.items()) for draw in draws}) > 1
    assert all(draw.get("node") != "pg-2" for draw in draws)  # the chosen replica is a replica at that moment


@each_challenge
def test_faults_of_one_challenge_agree_on_shared_random_values(challenge: Challenge) -> None:
    for fault in challenge.faults:
        assert all(challenge.draws[name] == choices for name, choices in fault.draws.items())


@pytest.mark.parametrize("name", FAULTS)
def test_fault_scripts_are_valid_bash_for_existing_nodes(name: str) -> None:
    fault, topology = FAULTS[name], load_topology(LAB)
    for script in (*fault.injection, *fault.repair, *(practice.probe for practice in fault.bad_practices)):
        assert script.where in ("leader", *topology.names, *fault.draws)
        result = subprocess.run(["bash", "-n"], input=script.text, text=True, capture_output=True, check=False)
        assert result.returncode == 0, result.stderr


@pytest.mark.parametrize("name", FAULTS)
def test_repair_script_does_not_use_the_faults_random_values(name: str) -> None:
    draw_pattern = "|".join(FAULTS[name].draws)
    repair_script = " ".join(script.text for script in FAULTS[name].repair)
    assert not draw_pattern or not re.search(rf"\$\{{?({draw_pattern})\b", repair_script)


def test_a_chapter_names_its_challenges_at_its_end() -> None:
    for chapter in read_course():
        chapter_challenges = {name for name, challenge in CHALLENGES.items() if challenge.chapter == chapter.number}
        for language in LANGUAGES:
            *_, last = chapter.cells_in(language)
            assert set(re.findall(r"workshop challenge ([\w-]+)", last.text)) == chapter_challenges, (
                chapter.name,
                language,
            )


def test_recommendation_names_the_other_chapters_that_a_challenge_needs(english: None) -> None:
    assert "after-the-maintenance (also needs chapter 06)" in symptoms("05")
    for chapter in read_course():
        needs = {name: spec.needs for name, spec in CHALLENGES.items() if spec.chapter == chapter.number and spec.needs}
        for language in LANGUAGES:
            *_, last = chapter.cells_in(language)
            sentences = re.findall(r"`([\w-]+)` (?:also needs|suppose aussi) ([^.]+)", last.text)
            assert {name: tuple(re.findall(r"\d\d", text)) for name, text in sentences} == needs


def test_every_fault_is_in_a_challenge() -> None:
    fault_ids = {id(fault) for challenge in CHALLENGES.values() for fault in challenge.faults}
    assert {id(fault) for fault in FAULTS.values()} == fault_ids


# --- measured cost ----------------------------------------------------------------------------------------------------


def attempt(at: float, outcome: AttemptOutcome = "acknowledged") -> Attempt:
    return Attempt(at - 0.01, at, "app", round(at * 100), 1, outcome)


def test_interval_between_commits_is_not_an_outage() -> None:
    assert sum(pauses([attempt(n * 0.05) for n in range(1, 100)], 5.0).values()) == 0.0


def test_outage_sums_all_pauses_until_the_repair() -> None:
    commits = [attempt(at) for at in (1.0, 1.05, 4.05, 4.1, 9.1, 9.15, 20.0)]
    refusals = [attempt(at, "refused") for at in (2.0, 3.0, 6.0, 11.0)]
    assert sum(pauses([*refusals, *commits], 9.2).values()) == pytest.approx(8.0)
    assert sum(pauses([*refusals, *commits], 9.2 + 5).values()) == pytest.approx(8.0 + 5.05)


def test_outage_counts_from_the_first_attempt_if_no_write_succeeded() -> None:
    assert sum(pauses([attempt(3.01, "refused"), attempt(5.0, "refused")], 13.0).values()) == pytest.approx(10.0)
    assert sum(pauses([], 13.0).values()) == 0.0


def test_unmeasured_outage_and_lost_commits_are_unknown_instead_of_zero() -> None:
    assert Meter(None).cost() == Cost(None, None)
    uncounted = SimpleNamespace(
        stop=Recording, recording=Recording(), clients=[SimpleNamespace(name="app")], accounts=[]
    )
    meter = Meter(cast(Session, uncounted))
    assert meter.cost() == Cost(None, None)  # the repair came first
    meter.has_seen_fault = True
    assert meter.cost() == Cost(0.0, None)


def test_outage_and_lost_commits_of_a_challenge_are_summarized_in_one_sentence(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")
    assert str(Cost()) == "The application could always write, and lost no acknowledged commit."
    assert str(Cost(8.2) + Cost(0.0, 1)).endswith("not write for 8.2 s in total, and lost 1 acknowledged commit.")
    assert "could not be counted" in str(Cost(8.2, None) + Cost(0.0, 1))
    assert (
        str(Cost(8.2, 1) + Cost(None, None))
        == "The outage and the lost commits caused by your actions were not measured."
    )
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "fr")
    assert str(Cost(0, 12)) == "L'application a toujours pu écrire, et a perdu 12 commits acquittés."


# --- the running challenge --------------------------------------------------------------------------------------------


@each_challenge
def test_solved_challenge_explains_each_fault_in_both_languages(challenge: Challenge) -> None:
    record = replace(RECORD, name=challenge.name, values=challenge.draw(1, load_topology(LAB), "pg-1"))
    explanations = set()
    for language in LANGUAGES:
        with speaking(language):
            explanations |= set(str(texts.Solved(record, 2e9, LAB)).split("\n- ")[1:])
    assert len(explanations) == 2 * len(challenge.faults)
    assert not re.search(r"[{$]\w", "".join(explanations))


def test_second_concurrent_challenge_is_refused(lab: Lab) -> None:
    write_challenge(lab.paths, RECORD)
    with pytest.raises(BusyError, match="noon-reboot"):
        engine.begin_or_continue(lab, "unreachable-etcd")
    assert engine.begin_or_continue(lab, "noon-reboot") == engine.begin_or_continue(lab, None) == RECORD


def test_waiting_for_a_solution_stops_when_another_challenge_has_begun(lab: Lab) -> None:
    other = replace(RECORD, id="ffffffff")
    write_challenge(lab.paths, other)
    assert engine.await_solution(lab, replace(RECORD, can_write=False), print) is None
    assert read_challenge(lab.paths) == other


def test_challenge_interrupted_during_setup_can_only_be_given_up(lab: Lab) -> None:
    write_challenge(lab.paths, replace(RECORD, began_at=None))
    for command in (engine.hint, engine.status, lambda lab: engine.begin_or_continue(lab, "noon-reboot")):
        with pytest.raises(LabError, match="--give-up"):
            command(lab)


def test_hints_go_from_where_to_look_to_what_to_type_and_are_counted(lab: Lab) -> None:
    write_challenge(lab.paths, RECORD)
    hints = [engine.hint(lab) for _ in range(4)]
    assert len(set(hints)) == 3 and hints[2] == hints[3]
    assert "workshop up" not in hints[0] + hints[1] and "workshop up" in hints[2]
    record = read_challenge(lab.paths)
    assert record and record.hints == {"node-absent": 3}
    assert "3 hints" in engine.status(lab) and "etcd member" in engine.status(lab)


def test_hint_during_the_test_of_the_repair_is_not_counted(lab: Lab) -> None:
    write_challenge(lab.paths, RECORD)
    with held(lab.paths.root / engine.TEST_LOCK):
        assert "being tested" in engine.hint(lab) and "being tested" in engine.status(lab)
    assert read_challenge(lab.paths) == RECORD


def test_each_of_several_faults_can_tell_that_it_is_repaired() -> None:
    for challenge in CHALLENGES.values():
        if len(challenge.faults) > 1:
            conditions = {fault.repaired_if for fault in challenge.faults}
            assert len(conditions - {None}) == len(challenge.faults), challenge.name
            assert all(find_check(name) for name in conditions if isinstance(name, str))


@pytest.mark.parametrize(
    ("repaired", "last_line"), [((), "took over."), (("05.leader",), "1 fault is repaired. 1 is left.")]
)
def test_status_reports_a_partial_repair(
    lab: Lab, monkeypatch: pytest.MonkeyPatch, repaired: tuple[str, ...], last_line: str
) -> None:
    write_challenge(lab.paths, replace(RECORD, name="after-the-maintenance", values={"node": "pg-2"}))
    monkeypatch.setattr(engine, "run_check", lambda _, name: SimpleNamespace(passed=name in repaired))
    monkeypatch.setattr(lab.patroni, "cluster", lambda: SimpleNamespace(paused=True))
    assert engine.status(lab).endswith(last_line)


def test_status_says_why_a_challenge_without_faults_continues(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    write_challenge(lab.paths, replace(RECORD, name="after-the-storm"))
    monkeypatch.setattr(engine, "_is_repaired", lambda *_: True)
    assert "when the whole lab is healthy" in engine.status(lab)


def test_failed_test_of_a_repair_names_the_node_and_returns_to_the_first_leader(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    refusal = PatroniUnreachableError("pg-2", "412 no good candidates have been found", status=412)
    switchover = Mock(side_effect=[None, refusal, None])
    monkeypatch.setattr(lab.patroni, "switchover", switchover)
    monkeypatch.setattr(lab.patroni, "wait_for_healthy", lambda timeout: HEALTHY)
    with pytest.raises(LabError, match=r"refuses a switchover to pg-3 \(412"):
        switch_over_to_each_node(lab)
    assert "answers with an error" in str(refusal)
    assert [call.args[0] for call in switchover.call_args_list] == ["pg-2", "pg-3", "pg-1"]


@each_challenge
def test_challenge_needs_a_certain_leader_only_if_its_fault_moves_the_leader(challenge: Challenge) -> None:
    needs_first_node = not {"05.leader", "07.home"}.isdisjoint(challenge.checks)
    assert needs_first_node == (LEADER_ELSEWHERE in challenge.faults)


def test_status_reminds_of_the_running_challenge(lab: Lab) -> None:
    assert reminder(lab) is None
    write_challenge(lab.paths, RECORD)
    assert "'noon-reboot' is in progress" in (reminder(lab) or "")


def test_check_and_hint_magics_are_refused_during_a_challenge(lab: Lab) -> None:
    require_no_challenge(lab)
    write_challenge(lab.paths, RECORD)
    course = CourseMagics(None, NotebookSession(chapter="06", lab=lambda: lab))
    for command in (course.check, course.hint):
        with pytest.raises(LabError, match="--give-up"):
            command("")


def test_challenge_reminder_is_dropped_after_the_lab_was_restored(lab: Lab) -> None:
    """The node answers, and the mark is not on it."""
    write_challenge(lab.paths, RECORD)
    lab.nodes = ScriptedNodes(lab.topology, {"backup": (1, "", "")})  # type: ignore[assignment]
    assert reminder(lab) is None and read_challenge(lab.paths) is None


def test_hint_status_and_give_up_need_a_running_challenge(lab: Lab) -> None:
    for command in (engine.hint, engine.status, engine.give_up):
        with pytest.raises(LabError, match="No challenge is in progress"):
            command(lab)


def test_challenges_are_listed_without_a_lab(lab: Lab, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as exit_info:
        main(["challenge", "--lab", "test-none"])
    output = capsys.readouterr().out
    assert exit_info.value.code == 0 and "06 noon-reboot," in output
    with pytest.raises(UsageError, match=r"Did you mean 'noon-reboot'\?"):
        engine.find("noon-rebot")


def test_challenge_list_fits_the_terminal_below_a_notebook(english: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "140")
    lines = listing().splitlines()
    assert len(lines) <= 10 and max(map(len, lines)) <= 140
    assert re.findall(r"[a-z-]+", " ".join(lines[:-1])) == list(CHALLENGES)


def test_a_chapters_symptoms_are_wrapped_between_words(english: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "40")
    text = symptoms("06")
    assert max(map(len, text.splitlines())) <= 40
    assert f"noon-reboot {CHALLENGES['noon-reboot'].symptom({})}" in " ".join(text.split())


def test_lab_that_a_challenge_replaces_is_not_restarted_first(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    obstacles = iter([SimpleNamespace(findings=[SimpleNamespace(key="node-frozen")]), None])
    monkeypatch.setattr(engine, "_obstacle", lambda *_: next(obstacles))
    monkeypatch.setattr(engine, "_goto_start", lambda *_: SimpleNamespace(automatic=SNAPSHOT))
    monkeypatch.setattr(operations, "keep_to_return", lambda *_, **__: pytest.fail("it restarts the nodes"))
    assert engine._keep_and_prepare(lab, CHALLENGES["silent-replica"], no_progress) == SNAPSHOT


def test_fault_that_cannot_be_injected_restores_the_lab_and_says_what_to_do(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    restored = []
    monkeypatch.setattr(type(lab.paths), "exists", True)
    monkeypatch.setattr(engine, "_keep_and_prepare", lambda *_: SNAPSHOT)
    monkeypatch.setattr(engine, "mark", lambda *_: None)
    monkeypatch.setattr(engine, "give_up", lambda lab, **_: restored.append(lab))
    monkeypatch.setattr(engine, "run_scripts", Mock(side_effect=CommandFailedError([])))
    monkeypatch.setattr(lab.patroni, "known_leader", lambda: None)
    monkeypatch.setattr(lab.containers, "states", dict)
    with pytest.raises(LabError, match=r"did not take effect.*goto 04"):
        engine.begin(lab, "locked-out")
    assert restored == [lab]
