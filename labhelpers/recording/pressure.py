"""Tells from the lab's processor pressure whether the machine was too busy to measure rates and latencies."""

from __future__ import annotations

from itertools import pairwise

from labhelpers.common.i18n import tr
from labhelpers.recording.storage import Recording, between

HIGH_PERCENT = 50.0
"""From this pressure on, the nodes' work takes about twice as long as on an idle machine."""


def pressure_percent(recording: Recording, begin: float, end: float) -> float | None:
    """Return the share of a period in which a process of the lab waited for a processor.

    The kernel also counts the wait of a node that is starved on purpose, so the time of that incident is left out.

    Args:
        begin: The start of the period, in monotonic seconds.
        end: Its end.

    Returns:
        The percentage; None if nothing was recorded, as on a kernel that does not count pressure.
    """
    starved = [(mark.begun_at, mark.until or recording.end) for mark in recording.faults if mark.what == "cpu-starved"]
    waited = elapsed = 0.0
    for earlier, later in pairwise(between(recording.pressure, begin, end)):
        seconds = (later.pressure_seconds or 0.0) - (earlier.pressure_seconds or 0.0)  # negative for a new cgroup
        if seconds >= 0 and not any(since < later.at and earlier.at < until for since, until in starved):
            waited, elapsed = waited + seconds, elapsed + later.at - earlier.at
    return round(min(100 * waited / elapsed, 100.0), 1) if elapsed else None


def busy_sentences(*percents: float | None) -> list[str]:
    """Say that rates and latencies are distorted, if the highest of these pressures is high."""
    highest = max(filter(None, percents), default=0.0)
    sentence = tr(
        "The machine was too busy: the nodes waited for a processor {percent:.0f} % of the time, so rates and "
        "latencies are distorted.",
        percent=highest,
    )
    return [sentence] if highest >= HIGH_PERCENT else []
