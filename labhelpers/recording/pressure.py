"""Tells from the lab's processor pressure whether the machine was too busy to measure rates and latencies."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import pairwise
from math import inf

from labhelpers.common.i18n import tr
from labhelpers.recording.analysis.timeline import Row
from labhelpers.recording.storage import Recording, between

HIGH_PERCENT = 50.0
"""From here on, commits take at least twice as long. A failover alone causes some pressure, and hardly slows them."""
LEAST_SECONDS = 3.0
"""In a shorter period, the start of one process would pass for a busy machine."""


def pressure_percents(recording: Recording, rows: Sequence[Row]) -> list[float | None]:
    """Return the share of each row's period in which a process of the lab waited for a processor.

    The first row includes the time before it. The kernel also counts the wait of a node that is starved on purpose,
    so the time of that incident is left out. The share is None if too little remains, or nothing was recorded.
    """
    starvations = [(mark.begun_at, mark.until or inf) for mark in recording.faults if mark.what == "cpu-starved"]
    percents: list[float | None] = []
    for row, begin in zip(rows, [-inf, *(row.begin for row in rows[1:])], strict=True):
        starved = [(since, until) for since, until in starvations if since < row.end and begin < until]
        waited = elapsed = 0.0
        for earlier, later in pairwise(between(recording.pressure, begin, row.end)):
            seconds = (later.pressure_seconds or 0.0) - (earlier.pressure_seconds or 0.0)  # negative for a new cgroup
            if seconds >= 0 and not any(since < later.at and earlier.at < until for since, until in starved):
                waited, elapsed = waited + seconds, elapsed + later.at - earlier.at
        percents.append(round(min(100 * waited / elapsed, 100.0), 1) if elapsed >= LEAST_SECONDS else None)
    return percents


def busy_sentences(percents: Iterable[float | None]) -> list[str]:
    """Say that rates and latencies are distorted, if the highest of these pressures is high."""
    highest = max(filter(None, percents), default=0.0)
    sentence = tr(
        "The machine was too busy: the nodes waited for a processor {percent:.0f} % of the time, so rates and "
        "latencies are distorted.",
        percent=highest,
    )
    return [sentence] if highest >= HIGH_PERCENT else []
