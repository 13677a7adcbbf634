"""The lab's processor pressure in a recording."""

from __future__ import annotations

import pytest

from labhelpers.recording.pressure import pressure_percent
from labhelpers.recording.records import Awake, Mark
from labhelpers.recording.stalls import SAMPLER
from labhelpers.recording.storage import Recording


def heartbeats(*waits: float, start: float = 0.0) -> list[Awake]:
    """One a second, in which the lab has waited for so many seconds."""
    return [Awake(start + at, start, SAMPLER, pressure_seconds=500 + sum(waits[:at])) for at in range(len(waits) + 1)]


def test_pressure_is_the_share_of_the_period_that_the_lab_waited() -> None:
    recording = Recording(heartbeats(0.1, 0.3, 0.9, 0.7))
    assert [pressure_percent(recording, *period) for period in ((0, 2), (2, 4), (0, 9))] == [20, 80, 50]


def test_pressure_is_unknown_if_it_was_not_recorded() -> None:
    assert pressure_percent(Recording(Awake(at, 0, SAMPLER) for at in range(5)), 0, 5) is None


@pytest.mark.parametrize(("kind", "percent"), [("cpu-starved", 10), ("slow-disk", 50)])
def test_node_that_is_starved_on_purpose_does_not_count(kind: str, percent: float) -> None:
    recording = Recording([*heartbeats(0.1, 0.9, 0.9, 0.1), Mark(1.5, "m0", kind, ("pg-2",), until=2.5)])
    assert pressure_percent(recording, 0, 4) == percent
