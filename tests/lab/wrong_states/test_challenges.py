"""The hidden solutions, typed into a terminal; and what only looks like one is not accepted."""

from __future__ import annotations

import pexpect
import pytest

from labhelpers.common.errors import LabError
from labhelpers.common.waiting import wait_until
from labhelpers.course.challenges import engine
from labhelpers.course.challenges.catalogue import CHALLENGES
from labhelpers.course.toolkit.challenge import run_scripts
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.snapshots import operations
from tests.lab.wrong_states.cases.shared import REWIND
from tests.lab.wrong_states.challenge_cases import BAD_REPAIRS, CASES, TRUST_REPLICATION
from tests.lab.wrong_states.terminal import terminal, type_scripts

START_TIMEOUT_SECONDS = 180
PROOF_TIMEOUT_SECONDS = 300
NOT_ACCEPTED_SECONDS = 12
"""Long enough for the challenge to check the lab several times."""
FAST = ("after-the-storm",)
"""It has three faults at once."""


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in FAST else pytest.mark.long) for name in CHALLENGES]
)
def test_challenge_shows_its_symptom_and_only_the_solution_ends_it(lab: Lab, name: str) -> None:
    challenge, case = engine.find(name), CASES[name]
    prerequisites = [REWIND] if "07.rewind" in challenge.checks else []
    for step in prerequisites:
        step.do(lab)
    challenge_terminal = terminal("workshop", lab.name, "challenge", name, "--seed", "1")
    shell = terminal("bash", lab.name, "--norc", "--noprofile")
    attempt = None
    try:
        challenge_terminal.expect_exact("Find the cause", timeout=START_TIMEOUT_SECONDS)
        attempt = engine.current(lab)
        assert attempt is not None
        run_scripts(lab, case.symptom, attempt.values)
        failed_repair, solution = case.moves(challenge)
        type_scripts(shell, failed_repair, attempt.values, lab.patroni.known_leader() or "")
        if len(challenge.faults) > 1:
            challenge_terminal.expect_exact("repaired. 1 is left.", timeout=START_TIMEOUT_SECONDS)
        with pytest.raises(pexpect.TIMEOUT):
            challenge_terminal.expect_exact("All checks pass", timeout=NOT_ACCEPTED_SECONDS)
        type_scripts(shell, solution, attempt.values, lab.patroni.known_leader() or "")
        challenge_terminal.expect_exact("Solved in", timeout=PROOF_TIMEOUT_SECONDS)
        challenge_terminal.expect(pexpect.EOF)
        assert "bad practice" not in challenge_terminal.before
    finally:
        challenge_terminal.close(force=True)
        shell.close(force=True)
        if attempt is not None:  # the next one begins from there at once, and what was tried in vain is gone
            operations.goto(lab, attempt.snapshot_id, keep=False)
        for step in prerequisites:
            step.undo(lab)


@pytest.mark.long
@pytest.mark.parametrize("name", BAD_REPAIRS)
def test_bad_repair_passes_the_checks_with_a_remark(lab: Lab, name: str) -> None:
    challenge, (repair, remarks) = engine.find(name), BAD_REPAIRS[name]
    prerequisites = [REWIND] if "07.rewind" in challenge.checks else []
    for step in prerequisites:
        step.do(lab)
    record = engine.begin(lab, name, seed=1)
    try:
        assert challenge.remarks(lab, record.values) == [] or name == "endless-checkout"  # its fault is the override
        run_scripts(lab, repair, record.values)
        wait_until(lambda: not engine.first_failure(lab, challenge), goal="the checks", timeout=60, every=1.0)
        found = challenge.remarks(lab, record.values)
        assert len(found) == len(remarks) and all(map(str.startswith, found, remarks)), found
    finally:
        engine.give_up(lab)
        for step in prerequisites:
            step.undo(lab)


@pytest.mark.long
def test_password_that_is_corrected_behind_a_trust_rule_counts_after_a_reload(lab: Lab) -> None:
    challenge = engine.find("silent-replica")
    record = engine.begin(lab, challenge.name, seed=1)
    try:
        node, correct_file = record.values["node"], challenge.solution[0]
        wait_until(
            lambda: (lab.patroni.node_status(node) or {}).get("state") == "running", goal="PostgreSQL", timeout=60
        )  # Patroni ignores a change of pg_hba until then
        run_scripts(lab, (TRUST_REPLICATION, correct_file), record.values)
        wait_until(lambda: not engine.first_failure(lab, challenge), goal="the checks", timeout=60, every=1.0)
        with pytest.raises(LabError, match=f"Patroni on {node} still uses an earlier password"):
            challenge.repair_test.run(lab)
        lab.nodes[node].run(f"systemctl reload {lab.topology.patroni_unit}")
        challenge.repair_test.run(lab)
    finally:
        engine.give_up(lab)
