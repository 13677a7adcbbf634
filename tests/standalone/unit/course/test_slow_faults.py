"""Chapter 91: its steps on a kernel that lacks a feature, its tables, and its tasks' verdicts."""

from __future__ import annotations

from types import SimpleNamespace

import nbformat
import pandas as pd
import pytest
from IPython.core.inputtransformer2 import TransformerManager

from labhelpers.common.i18n import speaking
from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.course.chapters.ch91_slow_faults import CHAPTER, commit_times, trials
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle import requirements


def test_steps_that_the_kernel_cannot_run_touch_nothing(monkeypatch, capsys) -> None:
    monkeypatch.setattr(requirements, "try_kernel", lambda: "ptrace\trefused\nrandom\tunknown\ndivert\tunknown\n")
    cells = nbformat.read(notebooks_directory() / "en/91_slow_faults.ipynb", 4).cells
    words = ("incidents.", "commit_times.", "experiment.start", "experiment.results", "experiment.compare", "%outcome")
    steps = [cell.source for cell in cells if cell.cell_type == "code" and any(word in cell.source for word in words)]
    assert steps
    for step in steps:
        exec(TransformerManager().transform_cell(step), {"slow_faults": trials})  # any use of the lab is a NameError
        assert "This step is skipped" in capsys.readouterr().out


def test_only_the_incident_that_needs_the_feature_is_skipped(monkeypatch, capsys) -> None:
    monkeypatch.setattr(requirements, "try_kernel", lambda: "divert\tNo such file or directory\n")
    assert [trials.can_inject(kind) for kind in ("slow-disk", "packet-loss", "distance")] == [True, True, False]
    assert "distance needs nftables fwd" in capsys.readouterr().out


def test_table_has_the_readers_words_units_and_decimal_comma(monkeypatch, capsys) -> None:
    figures = pd.DataFrame({"loss_percent": [2, 10], "latency_ms": [11.634, None]}, dtype="Float64")
    monkeypatch.setattr(trials, "results", lambda _: figures)
    monkeypatch.setattr(trials, "display", print)
    with speaking("fr"):
        trials.show(None, "loss_percent", "latency_ms")
    assert " ".join(capsys.readouterr().out.split()) == "paquets perdus un commit avant l'incident 2 % 11,6 ms 10 % ?"


@pytest.mark.parametrize(("times", "is_busy"), [((1.1, 3.6, 9.7, 41.9), False), ((6.7, 25.7, 20.5, 49.6), True)])
def test_distance_chart_says_when_its_bars_are_noise(monkeypatch, times: tuple[float, ...], is_busy: bool) -> None:
    shown = []
    monkeypatch.setattr(commit_times, "show_frozen", lambda chart, text: shown.extend([chart.to_json(), text]))
    distances = commit_times.ROUND_TRIPS_MS
    commit_times.show(dict.fromkeys(distances, 0.8), dict(zip(distances, times, strict=True)))
    assert ["too busy" in text for text in shown] == [is_busy, is_busy]


def test_default_lease_is_refused_because_it_is_longer_than_the_chapters() -> None:
    config = {"ttl": 30, "loop_wait": 6, "retry_timeout": 6, "failsafe_mode": True}
    lab = SimpleNamespace(topology=load_topology(), name="main", patroni=SimpleNamespace(config=lambda: config))
    [finding] = CHAPTER.tasks[1].body(lab)
    assert "30 s instead of 20 s" in finding.observed


@pytest.mark.parametrize(("answer", "reason"), [("slow fsync", "a variant"), ("Took too long", "an effect")])
def test_wrong_message_is_refused_for_a_true_reason(answer: str, reason: str) -> None:
    [finding] = CHAPTER.tasks[0].judge(SimpleNamespace(topology=load_topology(), name="main"), answer)
    assert reason in finding.observed
