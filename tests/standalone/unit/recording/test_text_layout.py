"""The wrapping of a chart's texts."""

from __future__ import annotations

from labhelpers.recording.charts.text_layout import with_joined_units, wrap


def test_a_number_stays_with_its_unit() -> None:
    lines = wrap(["for 29.3 s, 250 ms or 16 MB in 2 seconds"], pixels=1)
    assert lines == ["for", "29.3 s,", "250 ms", "or", "16 MB", "in", "2", "seconds"]
    assert with_joined_units("for 29.3 s in 2 steps") == "for 29.3\u00a0s in 2 steps"
