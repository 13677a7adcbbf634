"""Predictions for what was tried on the real lab: the same outcomes, and most of the measured times."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from labhelpers.incidents.prediction import Prediction
from tests.simulation.records import Record, predicted, read

INSIDE_SHARE = 0.95
WIDEST_SECONDS = 7.0
"""The intervals of all records, on average: a wide one is always right, and says little."""
INSIDE_SHARE_WHEN_BUSY = 0.75
"""The trials and cuts were made on an overloaded machine, where the members could not log in at their leader."""
FEW_RUNS = 2
RECORDS = [*read("trials"), *read("cuts")]

Compared = Sequence[tuple[Record, Prediction]]


def wrong(compared: Compared) -> list[str]:
    return [f"{record}: {record.kind}, not {told}" for record, told in compared if not record.agrees_with(told)]


def share_and_width(compared: Compared) -> tuple[float, float]:
    """The share of the measured times that are inside their intervals, and the mean width of these in seconds."""
    timed = [(record, record.seconds, told) for record, told in compared if record.seconds]
    outside = [f"{record}: {at} s, not {told.interval}" for record, at, told in timed if not told.contains(at)]
    width = sum(told.high_seconds - told.low_seconds for *_, told in timed) / len(timed)
    print(f"{len(timed) - len(outside)} of {len(timed)} times inside, mean width {width:.2f} s", *outside, sep="\n")
    return 1 - len(outside) / len(timed), width


def test_all_come_out_as_on_the_lab() -> None:
    assert wrong([(record, predicted(record, FEW_RUNS)) for record in RECORDS]) == []


@pytest.mark.long
def test_the_measured_times_are_inside_their_intervals() -> None:
    compared = [(record, predicted(record)) for record in read("times")]
    share, width = share_and_width(compared)
    assert wrong(compared) == []
    assert share >= INSIDE_SHARE
    assert width <= WIDEST_SECONDS


@pytest.mark.long
def test_most_times_of_a_busy_machine_are_inside_too() -> None:
    share, _ = share_and_width([(record, predicted(record)) for record in RECORDS if record.seconds])
    assert share >= INSIDE_SHARE_WHEN_BUSY
