"""A few trials with every run of the tests; many by ``python -m tests.trials``."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from labhelpers import incidents
from labhelpers.lab.lab import Lab
from tests.support.cluster_lab import cluster_lab, command, left_behind
from tests.support.dice import dice
from tests.trials.trial import run_trial

pytestmark = pytest.mark.live


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    lab = cluster_lab()
    assert incidents.heal(lab).ok
    yield lab
    incidents.heal(lab)
    lab.close()


def test_check_finds_a_residue_that_is_left_on_purpose(lab: Lab) -> None:
    """The positive control of every trial's verdict."""
    assert left_behind(lab) == []
    command("lxc-freeze", "-P", str(lab.topology.lxc_path), "-n", "e2")
    assert left_behind(lab) == ["e2: FROZEN"]
    incidents.heal(lab)
    assert left_behind(lab) == []


@pytest.mark.by_turns
@pytest.mark.parametrize("number", range(1, 6))
def test_lab_comes_back(lab: Lab, number: int) -> None:
    outcome = run_trial(lab, number, dice(number))
    assert outcome.passed, outcome
