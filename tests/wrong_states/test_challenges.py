"""The hidden solutions, typed into a terminal; and what only looks like one is not accepted."""

from __future__ import annotations

import pexpect
import pytest

from labhelpers.course.challenges import engine
from labhelpers.course.challenges.catalogue import CHALLENGES
from labhelpers.course.toolkit.challenge import carry_out
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.snapshots import operations
from tests.wrong_states.challenge_cases import CASES
from tests.wrong_states.incident_cases import REWIND
from tests.wrong_states.terminal import terminal, type_scripts

pytestmark = pytest.mark.live

BEGUN_SECONDS = 180
PROVED_SECONDS = 300
NOT_ACCEPTED_SECONDS = 12
"""Some looks at the lab."""
FAST = ("after-the-storm",)
"""It has three faults at once."""


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in FAST else pytest.mark.long) for name in CHALLENGES]
)
def test_the_symptom_is_true_and_the_hidden_solution_alone_ends_the_challenge(lab: Lab, name: str) -> None:
    challenge, case = engine.find(name), CASES[name]
    given = [REWIND] if "07.rewind" in challenge.checks else []
    for step in given:
        step.do(lab)
    waiting = terminal("workshop", lab.name, "challenge", name, "--seed", "1")
    shell = terminal("bash", lab.name, "--norc", "--noprofile")
    this = None
    try:
        waiting.expect_exact("Find the cause", timeout=BEGUN_SECONDS)
        this = engine.current(lab)
        assert this is not None
        carry_out(lab, case.symptom, this.values)
        in_vain, solution = case.moves(challenge)
        type_scripts(shell, in_vain, this.values, lab.patroni.known_leader() or "")
        with pytest.raises(pexpect.TIMEOUT):
            waiting.expect_exact("looks right", timeout=NOT_ACCEPTED_SECONDS)
        type_scripts(shell, solution, this.values, lab.patroni.known_leader() or "")
        waiting.expect_exact("Solved in", timeout=PROVED_SECONDS)
        waiting.expect(pexpect.EOF)
    finally:
        waiting.close(force=True)
        shell.close(force=True)
        if this is not None:  # the next one begins from there at once, and what was tried in vain is gone
            operations.goto(lab, this.back, keep=False)
        for step in given:
            step.undo(lab)
