"""What a chapter shows of a simulated run."""

from __future__ import annotations

from dataclasses import replace
from unittest.mock import Mock

import pytest

from labhelpers.incidents.prediction import Timing, healthy
from labhelpers.incidents.prediction.from_lab import DEBIANS
from labhelpers.recording import experiment
from labhelpers.simulation import Fault

MEMBERS, ARBITERS = ("pg-1", "pg-2", "pg-3"), ("e1", "e2", "e3")
FAILSAFE = replace(DEBIANS, timing=Timing(20, 6, 6), failsafe=True)


def test_a_round_that_repeats_itself_is_told_once(capsys: pytest.CaptureFixture[str]) -> None:
    """A leader in failsafe mode logs four lines in each round, for as long as the simulation goes on."""
    question = healthy(MEMBERS, ARBITERS, FAILSAFE).ask(Fault("partition", groups=(("pg-1",), ARBITERS)))
    experiment.explain(Mock(question=lambda: question))
    printed = capsys.readouterr().out
    assert printed.count("Error communicating with DCS") == 1
    assert printed.count("failsafe: Accepted") == 2
    assert printed.count("continue to run as a leader") == 1
