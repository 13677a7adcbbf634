"""Predictions for what was tried on the real lab: the same outcomes, and most of the measured times."""

from __future__ import annotations

import pytest

from tests.simulation.records import predicted, read

INSIDE_SHARE = 0.95
WIDEST_SECONDS = 9.1
"""The intervals of all records, on average: a wide one is always right, and says little. The goal of 7 s is
not reached: BENCHMARKS.md."""
FEW_RUNS = 2
RECORDS = [*read("trials"), *read("cuts")]


def test_all_come_out_as_on_the_lab() -> None:
    compared = [(record, predicted(record, FEW_RUNS)) for record in RECORDS]
    assert [f"{record}: {record.kind}, not {told}" for record, told in compared if not record.agrees_with(told)] == []


@pytest.mark.long
def test_the_measured_times_are_inside_their_intervals() -> None:
    timed = [(record, record.seconds, predicted(record)) for record in RECORDS if record.seconds]
    outside = [f"{record}: {at} s, not {told.interval}" for record, at, told in timed if not told.contains(at)]
    width = sum(told.high_seconds - told.low_seconds for *_, told in timed) / len(timed)
    print(f"{len(timed) - len(outside)} of {len(timed)} times inside, mean width {width:.1f} s", *outside, sep="\n")
    assert len(outside) <= (1 - INSIDE_SHARE) * len(timed)
    assert width <= WIDEST_SECONDS
