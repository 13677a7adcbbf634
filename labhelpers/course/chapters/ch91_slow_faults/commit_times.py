"""Measures what a commit costs at several distances between the sites, and draws the result."""

from __future__ import annotations

import time
from collections.abc import Mapping

from labhelpers import incidents
from labhelpers.common.i18n import decimal, tr
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from labhelpers.recording.charts import palette, show_frozen
from labhelpers.recording.charts.frame import NARROWEST_PIXELS, PADDING, Frame, horizontal_axis, row_axis
from labhelpers.recording.charts.headline import Headline
from labhelpers.recording.charts.shapes import rectangle
from labhelpers.recording.charts.text_layout import text_width

ROUND_TRIPS_MS = (0, 2, 8, 40)
COMMITS = 60
NOISE_MS = 5.0
"""Apart from the round trip, the commits at all distances take the same time, give or take this much."""
ROW_PIXELS = 26
HALF_BAR = 0.38
_COMMIT = "select pg_current_xact_id(), pg_logical_emit_message(true, 'workshop', '')"
"""With a transaction id and some WAL, it waits like any write, and it needs no table."""

type CommitTimes = Mapping[int, float]
"""The shortest time of a commit by the round trip between the sites, both in milliseconds.

On a busy machine, a median measures the wait for a processor instead.
"""


def measure(lab: Lab, *, synchronous: bool) -> CommitTimes:
    """Turn synchronous mode on or off, and time the commits of a client beside the leader at each distance.

    Raises:
        WaitTimeoutError: The leader does not apply the mode.
    """
    lab.patroni.patch_config({"synchronous_mode": synchronous or None})
    with lab.postgres.connect(attributes="read-write") as connection:

        def has_mode() -> bool:
            [(names,)] = connection.execute("show synchronous_standby_names").fetchall()
            return bool(names) == synchronous

        def commit_ms() -> float:
            start = time.perf_counter()
            connection.execute(_COMMIT)
            return 1000 * (time.perf_counter() - start)

        wait_until(has_mode, goal=tr("the leader to apply synchronous_mode"), timeout=60, every=0.5)
        times = {}
        for round_trip_ms in ROUND_TRIPS_MS:
            with incidents.incident(lab, "distance", round_trip_ms=round_trip_ms):
                times[round_trip_ms] = min(commit_ms() for _ in range(COMMITS))
    return times


def is_steady(synchronous: CommitTimes) -> bool:
    """Return whether the round trips explain the differences between these times. A busy machine adds its own."""
    own_ms = [commit_ms - round_trip_ms for round_trip_ms, commit_ms in synchronous.items()]
    return max(own_ms) - min(own_ms) <= NOISE_MS


def show(asynchronous: CommitTimes, synchronous: CommitTimes) -> None:
    """Display one bar for each distance and mode."""
    from labhelpers.recording.charts.figure import Chart  # it imports Plotly, which loads slowly

    modes = ((tr("asynchronous"), asynchronous, palette.GREY), (tr("synchronous"), synchronous, palette.BLUE))
    bars = [(mode, trip, times[trip], colour) for mode, times, colour in modes for trip in ROUND_TRIPS_MS]
    rows = [
        tr("{mode}, {round_trip} ms away: {commit} ms", mode=mode, round_trip=trip, commit=decimal(commit_ms))
        for mode, trip, commit_ms, _ in bars
    ]
    end = 1.04 * max(commit_ms for _, _, commit_ms, _ in bars)
    ticks = {float(at): str(at) for at in range(0, int(end) + 1, 10 * (1 + int(end) // 60))}
    title = tr("The fastest of {commits} commits, by the round trip between the sites", commits=COMMITS)
    busy = tr("The machine was too busy: these times differ by more than the round trips explain.")
    is_sound = is_steady(synchronous) and max(asynchronous.values()) - min(asynchronous.values()) <= NOISE_MS
    remarks = () if is_sound else (busy,)
    frame = Frame.wrapped(Headline((title,), remarks), [], NARROWEST_PIXELS)
    layout = frame.layout(round(max(map(text_width, rows))) + 2 * PADDING, PADDING, ROW_PIXELS * len(rows), []) | {
        "template": "none",
        "shapes": [
            rectangle((0, commit_ms), (row - HALF_BAR, row + HALF_BAR), "y", colour, layer="above")
            for row, (_, _, commit_ms, colour) in enumerate(bars)
        ],
        "xaxis": horizontal_axis(0, end, ticks, tr("milliseconds")) | {"fixedrange": True},
        "yaxis": row_axis(rows),
    }
    show_frozen(Chart(layout=layout), " ".join([f"{title}.", *remarks, f"{'; '.join(rows)}."]))
