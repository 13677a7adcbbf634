"""The lab's processor pressure, in the results, the summary and a batch's report."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pandas as pd
import pytest

from labhelpers import experiment
from labhelpers.recording.records import Awake
from labhelpers.recording.session import Session
from labhelpers.recording.stalls import SAMPLER
from labhelpers.trainer.batch.report import report_html
from tests.standalone.unit.recording.test_views import Scene, Z, views

pytestmark = pytest.mark.usefixtures("english")


def session_with(*shares: float, first: str = "slow-disk") -> Any:
    """Three periods of ten seconds, with the share of each that the lab waited. The last two are incidents."""
    scene = Scene().write(10).mark(first, until=Z + 20).write(10).mark("packet-loss").write(10)
    waits = [share for share in shares for _ in range(10)]
    beats = (Awake(Z + at, Z, SAMPLER, pressure_seconds=500 + sum(waits[:at])) for at in range(len(waits) + 1))
    return scene.add(*beats).session()


@pytest.mark.parametrize(
    ("shares", "first", "percents", "is_busy"),
    [
        ((0.05, 0.05, 0.35), "slow-disk", [5, 35], False),
        ((0.05, 0.05, 0.8), "slow-disk", [5, 80], True),
        ((0.9, 0.3, 0.1), "slow-disk", [60, 10], True),
        ((0.05, 0.95, 0.1), "cpu-starved", [5, 10], False),
        ((0.7, 0.95, 0.1), "cpu-starved", [70, 10], True),
    ],
)
def test_every_view_says_whether_the_machine_was_too_busy(
    shares: tuple[float, ...], first: str, percents: list[int], is_busy: bool, tmp_path: Path
) -> None:
    past = session_with(*shares, first=first)
    assert experiment.results(past).cpu_pressure_percent.tolist() == pytest.approx(percents, abs=3)
    live: Any = SimpleNamespace(
        recording=past.recording,
        header=past.recording.header,
        accounts=past.accounts,
        outage=past.outage,
        _uncounted={},
        _ended_by=None,
    )
    seen = views(past)
    assert float(seen.csv["cpu_pressure_percent"]) == seen.row.cpu_pressure_percent
    for text in (Session.summary(live), report_html(seen.run, tmp_path)):
        assert ("rates and latencies are distorted" in text) == is_busy


def test_pressure_is_unknown_if_it_was_not_recorded() -> None:
    assert experiment.results(session_with()).cpu_pressure_percent.tolist() == [pd.NA, pd.NA]
