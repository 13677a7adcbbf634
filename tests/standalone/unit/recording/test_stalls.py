"""Stalls: how a recording treats periods in which its own processes did not run."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.charts.axes import TimeAxis
from labhelpers.recording.charts.data import ChartData, chart_data_of
from labhelpers.recording.charts.headline import final_headline, live_headline
from labhelpers.recording.charts.markers import markers_of
from labhelpers.recording.charts.traces import client_bars, lane_bars
from labhelpers.recording.impact import pauses
from labhelpers.recording.records import (
    Attempt,
    Awake,
    ClientEnd,
    ClientInfo,
    KeyEvent,
    Mark,
    MemberSample,
    NodeChange,
    NodeEvent,
    Origin,
    Record,
)
from labhelpers.recording.stalls import BEAT_SECONDS, SAMPLER, Heartbeat, Stall, Stalls, parts_outside
from labhelpers.recording.storage import Recording
from tests.support import scenes
from tests.support.scenes import predict

Z = scenes.ZERO
CLIENT = "app"
pytestmark = pytest.mark.usefixtures("english")


def ran(process: str, *times: tuple[float, float]) -> list[Record]:
    """The process ran in these times only."""
    return [Awake(Z + end, Z + begin, process) for begin, end in times]


def commits(node: str, begin: float, end: float) -> list[Record]:
    return [
        Attempt(Z + tick / 20, Z + tick / 20 + 0.004, CLIENT, tick, 1, "acknowledged", node, 3 if node == "pg-1" else 4)
        for tick in range(int(begin * 20), int(end * 20))
    ]


def refusals(begin: float, end: float) -> list[Record]:
    return [
        Attempt(Z + at, Z + at + 0.01, CLIENT, 1, 1, "refused", error="read-only") for at in range(int(begin), int(end))
    ]


def recorded(*records: Record, fault: float = 10.0, origin: Origin = "declared") -> Recording:
    """pg-1 is frozen, and pg-2 takes over in the end."""
    mark = Mark(Z + fault, "m", "primary-frozen", ("pg-1",), origin=origin)
    before: list[Record] = [
        scenes.header(),
        ClientInfo(Z, CLIENT, None, 20.0),
        KeyEvent(Z, "held", "pg-1", 1, exact=False),
    ]
    return Recording([*before, mark, *records])


def failover(gone: float, taken: float) -> list[Record]:
    return [KeyEvent(Z + gone, "absent", None, 5), KeyEvent(Z + taken, "held", "pg-2", 6)]


def measured(recording: Recording) -> Outage:
    outage = measure_outage(recording, prediction=predict("failover"))
    assert outage is not None
    return outage


def test_suspended_recording_gives_only_bounds_for_the_outage() -> None:
    """Kernel and client were suspended while another node took over; the client then needed 3.5 s to reach it."""
    recording = recorded(
        *commits("pg-1", 0, 9),
        *commits("pg-2", 102.5, 110),
        *failover(99.02, 99.03),
        *ran(CLIENT, (0, 9), (99, 110)),
        *ran(SAMPLER, (0, 9), (99, 110)),
        NodeEvent(Z + 41, "pg-2", "promoted", 4, "history file"),
    )
    outage = measured(recording)
    assert outage.bounds == pytest.approx((3.5, 93.5), abs=0.1)
    assert (outage.client_seconds, outage.outage_seconds, outage.measured_seconds) == (None, None, None)
    assert (outage.key_gone_at, outage.key_taken_at, outage.promoted_at) == (None, None, Z + 41)
    assert outage.phases == ()
    assert outage.sentence() == (
        "pg-2 (timeline 4) took over from pg-1; clients waited at least 3.6 s, at most 93.6 s. "
        "The test client itself was stalled for 90.0 s, and measured nothing in that time. The outcome was as "
        "predicted."
    )
    headline = final_headline(chart_data_of(recording.records), outage)
    assert "Writes stopped for at least 3.6 s, at most 93.6 s." in headline.findings


def test_commit_read_after_a_stall_gives_outage_bounds() -> None:
    """The frozen leader had acknowledged the last commit; the client read that 90 s later."""
    unread = Attempt(Z + 8.95, Z + 99.01, CLIENT, 999, 1, "acknowledged", "pg-1", 3)
    recording = recorded(
        *commits("pg-1", 0, 8.95),
        unread,
        *commits("pg-2", 102.5, 110),
        *failover(99.02, 99.03),
        *ran(CLIENT, (0, 9), (99, 110)),
        *ran(SAMPLER, (0, 9), (99, 110)),
    )
    outage = measured(recording)
    assert outage.bounds == pytest.approx((3.5, 93.5), abs=0.1)
    assert outage.client_seconds is None
    assert [pause.seconds for pause in chart_data_of(recording.records).pauses] == pytest.approx([3.5], abs=0.1)


def test_unfinished_outage_after_a_stall_names_the_new_leader() -> None:
    recording = recorded(
        *commits("pg-1", 0, 9),
        *failover(99.02, 99.03),
        *refusals(100, 103),
        *ran(CLIENT, (0, 9), (99, 102)),
        *ran(SAMPLER, (0, 9), (99, 102)),
    )
    sentence = measured(recording).sentence()
    assert sentence.startswith(
        "pg-2 took the leader key, but was not promoted. The client was still waiting after at least 3.1 s, at most "
        "93.1 s."
    )
    assert "Nobody" not in sentence


def test_write_gap_that_a_stalled_test_client_explains_is_only_an_upper_bound() -> None:
    recording = recorded(*commits("pg-1", 0, 20), *commits("pg-1", 50, 60), *ran(CLIENT, (0, 20), (50, 60)))
    outage = measured(recording)
    assert not outage.interrupted and not outage.undisturbed
    assert outage.outage_seconds is None
    assert "clients waited at most 30.0 s, if at all" in outage.sentence()


def test_client_that_a_busy_machine_delays_for_a_second_makes_no_outage() -> None:
    recording = recorded(*commits("pg-1", 0, 20), *commits("pg-1", 21, 30), *ran(CLIENT, (0, 20), (20.95, 30)))
    outage = measured(recording)
    assert not outage.interrupted
    assert outage.undisturbed


@pytest.mark.parametrize(("stood", "waited"), [(10.0, None), (1.0, 30.0)])
def test_long_stall_during_an_outage_gives_bounds(stood: float, waited: float | None) -> None:
    recording = recorded(
        *commits("pg-1", 0, 10),
        *refusals(11, 40),
        *commits("pg-2", 40, 50),
        *failover(38, 39),
        *ran(CLIENT, (0, 20), (20 + stood, 50)),
        *ran(SAMPLER, (0, 50)),
    )
    outage = measured(recording)
    assert outage.bounds == pytest.approx((30 - stood, 30), abs=0.1)
    assert outage.client_seconds == (waited and pytest.approx(waited, abs=0.1))
    assert outage.key_gone_at == Z + 38


def test_sampler_stall_does_not_change_the_clients_measurement() -> None:
    """The client's outage is exact. The time of the key change is unknown: the sampler saw it after its stall."""
    recording = recorded(
        *commits("pg-1", 0, 10),
        *refusals(11, 40),
        *commits("pg-2", 40, 70),
        *failover(60.1, 60.1),
        NodeChange(Z + 60.01, "pg-1", "frozen"),
        NodeEvent(Z + 39, "pg-2", "promoted", 4, "history file"),
        *ran(CLIENT, (0, 70)),
        *ran(SAMPLER, (0, 5), (60, 70)),
    )
    outage = measured(recording)
    assert outage.client_seconds == pytest.approx(30, abs=0.1)
    assert outage.fault_at == Z + 10
    assert [phase.name for phase in outage.phases] == ["promote", "reconnect"]


def test_freeze_by_hand_that_the_sampler_missed_begins_with_the_clients_last_commit() -> None:
    recording = recorded(
        *commits("pg-1", 0, 10),
        *refusals(11, 40),
        *commits("pg-2", 40, 70),
        *failover(60.1, 60.1),
        NodeChange(Z, "pg-1", "running"),
        NodeChange(Z + 60.01, "pg-1", "frozen"),
        *ran(CLIENT, (0, 70)),
        *ran(SAMPLER, (0, 5), (60, 70)),
        fault=60.01,
        origin="by-hand",
    )
    outage = measured(recording)
    assert outage.client_seconds == pytest.approx(30, abs=0.1)
    assert outage.fault_at == pytest.approx(Z + 10, abs=0.1)


def test_client_stalled_until_the_end_is_not_an_outage() -> None:
    recording = recorded(
        *commits("pg-1", 0, 20), *ran(CLIENT, (0, 20)), *ran(SAMPLER, (0, 60)), ClientEnd(Z + 60, CLIENT)
    )
    outage = measured(recording)
    assert not outage.interrupted and not outage.undisturbed


def test_challenge_outage_excludes_host_suspend_time() -> None:
    attempts = [record for record in [*commits("pg-1", 0, 10), *commits("pg-1", 70, 80)] if isinstance(record, Attempt)]
    assert sum(pauses(attempts, Z + 80).values()) == pytest.approx(60, abs=0.2)
    assert sum(pauses(attempts, Z + 80, [Stall(Z + 10, Z + 70)]).values()) == 0


# --- the chart --------------------------------------------------------------------------------------------------------


def seen(begin: float, end: float) -> list[Record]:
    return [
        MemberSample(
            Z + tick / 4, "pg-1", "running", True, "patroni", "leader", "running", 3, False, 10**9, lag_bytes=5
        )
        for tick in range(int(begin * 4), int(end * 4))
    ]


def drawn() -> ChartData:
    recording = recorded(
        *commits("pg-1", 0, 9),
        *commits("pg-2", 102.5, 110),
        *failover(99.02, 99.03),
        *seen(0, 9),
        *seen(99, 110),
        *ran(CLIENT, (0, 9), (99, 110)),
        *ran(SAMPLER, (0, 9), (99, 110)),
        NodeChange(Z, "pg-1", "running"),
        NodeChange(Z + 99.01, "pg-1", "frozen"),
    )
    return chart_data_of(recording.records)


def test_chart_is_empty_during_a_stall() -> None:
    digest = drawn()
    axis = TimeAxis(Z, Z + 110, Z)
    for bar in [*lane_bars(digest, axis), *client_bars(digest, axis)]:
        assert bar.stretch.end <= Z + 9.1 or bar.stretch.begin >= Z + 98.9
    assert None in [value for _, value in digest.lag["pg-1"].points()]


def test_chart_shows_no_outage_for_a_stall_and_no_time_for_late_events() -> None:
    digest = drawn()
    bars = client_bars(digest, TimeAxis(Z, Z + 110, Z))
    assert [bar.labels[0] for bar in bars if bar.stretch.what != "writing"] == ["no commit for 3.5 s"]
    markers = markers_of(digest, Z + 10)
    assert {"nothing recorded for 90.0 s", "leader key gone", "pg-2 took the leader key"} <= {m.text for m in markers}
    assert [(marker.at, marker.text) for marker in markers if "frozen" in marker.text] == [(Z + 10, "pg-1 frozen")]


def test_live_chart_reports_no_outage_while_the_test_client_is_stalled() -> None:
    records = [*commits("pg-1", 0, 9), *seen(0, 60), *ran(CLIENT, (0, 9)), *ran(SAMPLER, (0, 60))]
    assert live_headline(chart_data_of(recorded(*records).records)).findings[1:] == ()


# --- how it is noticed ------------------------------------------------------------------------------------------------


class Clocks:
    """The monotonic clock, and how long the machine has slept."""

    def __init__(self) -> None:
        self.now, self.slept = Z, 5000.0

    def heart(self, told: list[Awake]) -> Heartbeat:
        return Heartbeat(CLIENT, told.append, lambda: self.now, lambda: self.slept)

    def beat(self, heart: Heartbeat, seconds: float) -> None:
        for _ in range(round(seconds / BEAT_SECONDS)):
            self.now += BEAT_SECONDS
            heart.beat()


def stalls_of(told: Sequence[Awake], until: float) -> list[Stall]:
    stalls = Stalls()
    for record in told:
        stalls.add(record)
    return stalls.of(CLIENT, until)


@pytest.mark.parametrize(("passes", "slept"), [(20.0, 0.0), (0.05, 20.0)])
def test_stall_is_detected_whether_or_not_the_clock_was_suspended(passes: float, slept: float) -> None:
    clocks, awake_records = Clocks(), list[Awake]()
    heart = clocks.heart(awake_records)
    clocks.beat(heart, 5)
    clocks.now, clocks.slept = clocks.now + passes, clocks.slept + slept
    clocks.beat(heart, 5)
    (stood,) = stalls_of(awake_records, clocks.now)
    assert stood.seconds == pytest.approx(20, abs=0.2)
    assert stood.begin == pytest.approx(Z + 5)
    assert len(awake_records) < 15


def test_unfinished_stall_lasts_from_the_last_heartbeat() -> None:
    clocks, awake_records = Clocks(), list[Awake]()
    clocks.beat(clocks.heart(awake_records), 5)
    assert stalls_of(awake_records, clocks.now + 1) == []
    assert stalls_of(awake_records, clocks.now + 60)[0].end == clocks.now + 60


def test_event_times_are_corrected_for_host_suspend() -> None:
    stalls = Stalls()
    stalls.add(Awake(Z + 10, Z, SAMPLER))
    stalls.add(Awake(Z + 20, Z + 10.1, SAMPLER, slept_seconds=90))
    assert [stalls.without_sleep(Z + at) for at in (5, 103, 50)] == pytest.approx([Z + 5, Z + 13, Z + 10.1])


def test_parts_outside_subtracts_stalls_from_an_interval() -> None:
    assert list(parts_outside([Stall(3, 5), Stall(8, 12)], 2, 10)) == [(2, 3), (5, 8)]
    assert list(parts_outside([], 2, 10)) == [(2, 10)]
