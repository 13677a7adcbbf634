"""The wrapping of a chart's texts."""

from __future__ import annotations

from labhelpers.recording.charts.text_layout import wrap


def test_a_number_stays_with_its_unit() -> None:
    lines = wrap(["for 29.3 s, 250 ms or 16 MB in 2 seconds"], pixels=1)
    assert lines == ["for", "29.3 s,", "250 ms", "or", "16 MB", "in", "2", "seconds"]
