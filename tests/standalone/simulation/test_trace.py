"""The trace of a simulated run, as a chapter displays it."""

from __future__ import annotations

from dataclasses import replace
from importlib.resources import files
from unittest.mock import Mock

import pytest

from labhelpers.incidents.prediction import Timing, healthy
from labhelpers.incidents.prediction.query_builder import DEBIANS
from labhelpers.recording import experiment
from labhelpers.simulation import Fault
from labhelpers.simulation.trace import source_of

MEMBERS, ETCD_MEMBERS = ("pg-1", "pg-2", "pg-3"), ("e1", "e2", "e3")
FAILSAFE = replace(DEBIANS, timing=Timing(20, 6, 6), failsafe=True)


def test_a_repeated_ha_loop_cycle_is_shown_once(capsys: pytest.CaptureFixture[str]) -> None:
    """A leader in failsafe mode logs four lines in each HA loop cycle, until the simulation ends."""
    question = healthy(MEMBERS, ETCD_MEMBERS, FAILSAFE).ask(Fault("partition", groups=(("pg-1",), ETCD_MEMBERS)))
    experiment.explain(Mock(question=lambda: question))
    output = capsys.readouterr().out
    assert output.count("Error communicating with DCS") == 1
    assert output.count("failsafe: Accepted") == 2
    assert output.count("continue to run as a leader") == 1


def test_log_message_built_by_an_f_string_is_located_in_patronis_source() -> None:
    source = source_of("switchover: demoting myself")
    lines = (files("patroni") / "ha.py").read_text(encoding="utf-8").splitlines()
    assert source and "{action}: demoting myself" in lines[int(source.removeprefix("ha.py:")) - 1]


def test_log_is_folded_in_a_notebook(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("labhelpers.recording.explanation.in_batch", lambda: False)
    monkeypatch.setattr("IPython.display.display", display := Mock())
    monkeypatch.setattr("IPython.core.getipython.get_ipython", Mock())
    experiment.explain(Mock(question=lambda: healthy(MEMBERS, ETCD_MEMBERS).ask(Fault("freeze", ("pg-1",)))))
    summary, log = display.call_args.args[0]["text/html"].split("</summary>")
    assert summary.startswith("<details>") and "promoted self to leader" in log
