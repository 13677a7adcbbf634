"""Predictions for what was tried on the real lab: the same outcomes, and most of the measured times."""

from __future__ import annotations

from labhelpers.simulation.model import RUNS
from tests.simulation.records import predicted, read

INSIDE_SHARE = 0.95
WIDEST_SECONDS = 7.0
"""The intervals of all records, on average: a wide one is always right, and says little."""
FEW_RUNS = 2
"""Where no time was measured."""


def test_all_come_out_as_on_the_lab() -> None:
    records = [*read("trials"), *read("cuts")]
    compared = [(record, predicted(record, RUNS if record.seconds else FEW_RUNS)) for record in records]
    assert [f"{record}: {record.kind}, not {told}" for record, told in compared if not record.agrees_with(told)] == []
    timed = [(record, record.seconds, told) for record, told in compared if record.seconds and told.has_interval]
    outside = [f"{record}: {at} s, not {told.interval}" for record, at, told in timed if not told.contains(at)]
    width = sum(told.high_seconds - told.low_seconds for *_, told in timed) / len(timed)
    print(f"{len(timed) - len(outside)} of {len(timed)} times inside, mean width {width:.1f} s", *outside, sep="\n")
    assert len(outside) <= (1 - INSIDE_SHARE) * len(timed)
    assert width <= WIDEST_SECONDS
