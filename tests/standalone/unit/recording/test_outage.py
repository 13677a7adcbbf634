"""The breakdown of an outage into phases, from timestamps that don't come from the sampler."""

from __future__ import annotations

import pytest

from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.records import Attempt, ClientInfo, KeyEvent, Mark, NodeChange, NodeEvent, Record
from labhelpers.recording.storage import Recording
from tests.support import scenes
from tests.support.scenes import predict

Z = scenes.ZERO


def steady(begin: float, end: float, node: str, timeline: int, first: int = 1, client: str = "app") -> list[Record]:
    return [
        Attempt(Z + at / 20, Z + at / 20 + 0.004, client, first + i, 1, "acknowledged", node, timeline)
        for i, at in enumerate(range(int(begin * 20), int(end * 20)))
    ]


def scene(*records: Record) -> Recording:
    return Recording([scenes.header(), ClientInfo(Z, "app", None, 20.0), KeyEvent(Z, "held", "pg-1", 1), *records])


def test_frozen_primary_is_split_into_four_phases_that_add_up() -> None:
    outage = measure_outage(Recording(scenes.frozen_primary()), prediction=predict("failover"))
    assert outage is not None
    assert [phase.name for phase in outage.phases] == ["detect", "elect", "promote", "reconnect"]
    assert [round(phase.seconds, 1) for phase in outage.phases[:3]] == [28.5, 2.2, 1.1]
    assert outage.seconds is not None
    assert sum(phase.seconds for phase in outage.phases) == pytest.approx(outage.seconds)
    assert (outage.old_leader, outage.new_leader) == ("pg-1", "pg-2")
    assert (outage.old_timeline, outage.new_timeline) == (3, 4)
    assert outage.within_prediction


def test_outage_summary_says_who_took_over_and_how_long_clients_waited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "fr")
    outage = measure_outage(Recording(scenes.frozen_primary()), prediction=predict("failover"))
    assert outage is not None
    assert "pg-2 (timeline 4) a remplacé pg-1 ; les clients ont attendu 32,2 s" in outage.sentence()


def test_etcd_follower_frozen_interrupts_nobody() -> None:
    recording = scene(Mark(Z + 5, "m", "etcd-frozen", ("e3",)), *steady(0, 20, "pg-1", 3))
    outage = measure_outage(recording, prediction=predict("none"))
    assert outage is not None
    assert not outage.interrupted
    assert outage.phases == ()
    assert outage.within_prediction
    assert "noticed nothing" in outage.sentence()


def test_short_pause_long_after_a_fault_is_within_the_prediction_that_writes_go_on() -> None:
    recording = scene(
        Mark(Z + 5, "m", "primary-cut-from-etcd", ("pg-1",)),
        KeyEvent(Z + 20, "absent"),
        *steady(0, 22, "pg-1", 3),
        *steady(22.6, 40, "pg-1", 3, first=500),
        KeyEvent(Z + 30, "held", "pg-1", 2),
    )
    outage = measure_outage(recording, prediction=predict("none"))
    assert outage is not None
    assert outage.interrupted and outage.measured_seconds == pytest.approx(0.65, abs=0.06)
    assert outage.within_prediction


def test_crash_restarted_in_place_is_one_phase_and_no_failover() -> None:
    recording = scene(
        Mark(Z + 5, "m", "postgres-crash", ("pg-1",)),
        *steady(0, 5, "pg-1", 3),
        *steady(9, 20, "pg-1", 3, first=500),
    )
    outage = measure_outage(recording, prediction=predict("restart"))
    assert outage is not None
    assert not outage.failed_over
    assert [phase.name for phase in outage.phases] == ["wait"]
    assert outage.seconds == pytest.approx(4.0, abs=0.06)
    assert "remained the leader" in outage.sentence()


def test_unfinished_outage_has_no_duration() -> None:
    recording = scene(
        Mark(Z + 5, "m", "dcs-lost", ("e1", "e2", "e3")),
        *steady(0, 19, "pg-1", 3),
        NodeChange(Z + 60, "e1", "frozen"),
    )
    outage = measure_outage(recording, prediction=predict("read-only"))
    assert outage is not None
    assert outage.interrupted
    assert not outage.is_over
    assert outage.client_seconds is None
    assert outage.measured_seconds == pytest.approx(14.0, abs=0.06)
    assert "Writes had not resumed" in outage.sentence()


def test_continued_writes_after_the_fault_are_a_separate_phase() -> None:
    recording = scene(
        Mark(Z + 5, "m", "primary-cut-from-etcd", ("pg-1",)),
        *steady(0, 19, "pg-1", 3),
        KeyEvent(Z + 27, "absent", None, 5),
        KeyEvent(Z + 27.5, "held", "pg-2", 6),
        NodeEvent(Z + 28, "pg-2", "promoted", 4, "history file"),
        *steady(28.5, 40, "pg-2", 4, first=900),
    )
    outage = measure_outage(recording)
    assert outage is not None
    assert [phase.name for phase in outage.phases] == [
        "writes go on",
        "detect",
        "elect",
        "promote",
        "reconnect",
    ]
    assert outage.client_seconds == pytest.approx(9.5, abs=0.06)
    assert outage.seconds == pytest.approx(23.5, abs=0.06)


@pytest.mark.parametrize(("repaired", "as_predicted"), [(26, True), (None, False)])
def test_failover_after_the_repair_does_not_contradict_a_read_only_prediction(
    repaired: float | None, as_predicted: bool
) -> None:
    recording = scene(
        Mark(Z + 5, "m", "partition", ("pg-1",), until=Z + repaired if repaired else None),
        *steady(0, 16, "pg-1", 3),
        KeyEvent(Z + 25, "absent", None, 5),
        KeyEvent(Z + 27, "held", "pg-2", 6),
        *steady(28, 40, "pg-2", 4, first=900),
    )
    outage = measure_outage(recording, prediction=predict("read-only", leaders=("pg-1",)))
    assert outage is not None and outage.outcome_predicted is as_predicted


def test_missing_promotion_time_merges_two_phases() -> None:
    records = [r for r in scenes.frozen_primary() if not isinstance(r, NodeEvent)]
    outage = measure_outage(Recording(records))
    assert outage is not None
    assert outage.promoted_at is None
    assert [phase.name for phase in outage.phases] == ["detect", "elect", "reconnect"]


def test_promotion_time_comes_from_patronis_api_without_a_history_file() -> None:
    records = [r for r in scenes.frozen_primary() if not isinstance(r, NodeEvent)]
    outage = measure_outage(Recording([*records, NodeEvent(Z + 51.9, "pg-2", "leads", 4, "patroni api")]))
    assert outage is not None
    assert outage.promoted_source == "patroni api"


def test_freeze_seen_before_its_journal_entry_does_not_end_the_outage() -> None:
    recording = scene(
        NodeChange(Z + 5.0, "pg-1", "frozen"),
        Mark(Z + 5.02, "m", "primary-frozen", ("pg-1",), ordered_at=Z + 4.9),
        *steady(0, 5, "pg-1", 3),
        *steady(9, 20, "pg-2", 4, first=500),
    )
    outage = measure_outage(recording)
    assert outage is not None
    assert (outage.fault_at, outage.fault_source) == (Z + 5.0, "lxc")
    assert outage.observed_until > Z + 19
    assert outage.interrupted and outage.is_over


def test_manual_fault_is_detected_through_lxc() -> None:
    records = [r for r in scenes.frozen_primary() if not isinstance(r, Mark)]
    outage = measure_outage(Recording(records))
    assert outage is not None
    assert outage.fault_source == "lxc"
    assert outage.fault_at == Z + 20


def test_outage_counts_from_the_injection_not_the_journal_entry() -> None:
    records = [r for r in scenes.frozen_primary() if not isinstance(r, Mark)]
    outage = measure_outage(Recording([*records, Mark(Z + 18.5, "m", "primary-frozen", ("pg-1",))]))
    assert outage is not None
    assert (outage.fault_at, outage.fault_source) == (Z + 20, "lxc")


def test_clean_shutdown_counts_from_the_injection_not_from_the_containers_end() -> None:
    """The key is released at once; the container stops seconds later, when clients write again."""
    recording = scene(
        Mark(Z + 5.4, "m", "primary-shutdown", ("pg-1",), ordered_at=Z + 5),
        NodeChange(Z, "pg-1", "running"),
        *steady(0, 5.5, "pg-1", 3),
        KeyEvent(Z + 6.5, "absent", None, 5),
        KeyEvent(Z + 6.6, "held", "pg-2", 6),
        *steady(8, 20, "pg-2", 4, first=900),
        NodeChange(Z + 9.5, "pg-1", "stopped"),
    )
    outage = measure_outage(recording)
    assert outage is not None
    assert (outage.fault_at, outage.fault_source) == (Z + 5.4, "mark")
    assert outage.client_seconds == pytest.approx(2.5, abs=0.1)
    assert (outage.old_leader, outage.new_leader) == ("pg-1", "pg-2")
    assert "noticed nothing" not in outage.sentence()


def test_key_release_during_an_injection_is_attributed_to_it() -> None:
    recording = scene(
        Mark(Z + 9, "m", "primary-shutdown", ("pg-1",), ordered_at=Z + 5),
        *steady(0, 5.5, "pg-1", 3),
        KeyEvent(Z + 6.5, "absent", None, 5),
        KeyEvent(Z + 6.6, "held", "pg-2", 6),
        *steady(8, 20, "pg-2", 4, first=900),
    )
    outage = measure_outage(recording)
    assert outage is not None
    assert (outage.old_leader, outage.new_leader, outage.key_gone_at) == ("pg-1", "pg-2", Z + 6.5)
    assert outage.client_seconds == pytest.approx(2.5, abs=0.1)


def test_power_cut_is_timed_from_the_network_loss_not_from_the_containers_stop() -> None:
    """The link goes down before the node. The client's last commit is more exact than the end of the injection."""
    recording = scene(
        Mark(Z + 6, "m", "primary-power-cut", ("pg-1",), ordered_at=Z + 4.9),
        NodeChange(Z, "pg-1", "running"),
        *steady(0, 5, "pg-1", 3),
        NodeChange(Z + 5.9, "pg-1", "stopped"),
        KeyEvent(Z + 30, "absent", None, 5),
        KeyEvent(Z + 30.6, "held", "pg-2", 6),
        *steady(32, 40, "pg-2", 4, first=900),
    )
    outage = measure_outage(recording, prediction=predict("failover"))
    assert outage is not None
    assert outage.fault_source == "client"
    assert outage.fault_at == pytest.approx(Z + 4.95, abs=0.06)
    assert outage.seconds == outage.client_seconds == pytest.approx(27.05, abs=0.1)


def test_pause_long_after_an_incident_is_not_attributed_to_it() -> None:
    recording = scene(
        Mark(Z + 5, "m", "postgres-crash", ("pg-1",), until=Z + 8),
        *steady(0, 5, "pg-1", 3),
        *steady(7, 60, "pg-1", 3, first=500),
        *steady(90, 100, "pg-1", 3, first=3000),
    )
    outage = measure_outage(recording)
    assert outage is not None
    assert outage.client_seconds == pytest.approx(2.0, abs=0.1)


def test_switchover_outage_counts_from_the_last_commit_not_the_request() -> None:
    recording = scene(
        Mark(Z + 5, "m", "switchover", ("pg-1",)),
        *steady(0, 7, "pg-1", 3),
        KeyEvent(Z + 7.5, "absent", None, 5),
        KeyEvent(Z + 7.6, "held", "pg-2", 6),
        *steady(9, 12, "pg-2", 4, first=900),
    )
    outage = measure_outage(recording)
    assert outage is not None
    assert outage.client_seconds == pytest.approx(2.05, abs=0.02)


def test_uneventful_recording_has_no_outage() -> None:
    assert measure_outage(scene(*steady(0, 10, "pg-1", 3))) is None


@pytest.mark.usefixtures("english")
@pytest.mark.parametrize("pause", [0, 1])
def test_outage_that_began_before_the_recording_is_not_measured(pause: int) -> None:
    recording = scene(
        Mark(Z - 20, "m", "primary-frozen", ("pg-1",)),
        *steady(12, 20, "pg-2", 4),
        *steady(20 + pause, 30, "pg-2", 4, first=900),
    )
    for prediction in (predict("none"), predict("failover"), predict("two-leaders")):
        outage = measure_outage(recording, prediction=prediction)
        assert outage is not None and not outage.undisturbed
        assert (outage.outage_seconds, outage.measured_seconds, outage.phases) == (None, None, ())
        assert outage.sentence() == "No client had written before the fault, so the outage was not measured."


@pytest.mark.usefixtures("english")
def test_recording_without_a_client_measures_no_outage() -> None:
    outage = measure_outage(Recording([scenes.header(), Mark(Z + 5, "m", "primary-frozen", ("pg-1",))]))
    assert outage is not None and outage.outage_seconds is None
    assert "noticed nothing" not in outage.sentence()


def test_outages_of_two_consecutive_incidents_are_measured_separately() -> None:
    recording = scene(
        Mark(Z + 5, "m1", "postgres-crash", ("pg-1",)),
        Mark(Z + 20, "m2", "postgres-crash", ("pg-1",)),
        *steady(0, 5, "pg-1", 3),
        *steady(7, 20, "pg-1", 3, first=500),
        *steady(26, 40, "pg-1", 3, first=2000),
    )
    first = measure_outage(recording, recording.marks[0])
    second = measure_outage(recording)
    assert first is not None
    assert second is not None
    assert first.client_seconds == pytest.approx(2.0, abs=0.1)
    assert second.client_seconds == pytest.approx(6.0, abs=0.1)


def test_outage_is_measured_on_the_ordinary_client_rather_than_one_pinned_to_a_node() -> None:
    records: list[Record] = [
        scenes.header(),
        ClientInfo(Z, "pinned", "pg-1", 50.0),
        ClientInfo(Z, "app", None, 20.0),
        Mark(Z + 5, "m", "primary-frozen", ("pg-1",)),
        *steady(0, 5, "pg-1", 3, client="pinned"),
        *steady(0, 5, "pg-1", 3),
        *steady(8, 12, "pg-2", 4, first=300),
    ]
    outage = measure_outage(Recording(records))
    assert outage is not None
    assert outage.client == "app"
    assert outage.client_seconds == pytest.approx(3.0, abs=0.06)


def test_normal_interval_between_commits_is_not_an_outage() -> None:
    records: list[Record] = [
        scenes.header(),
        ClientInfo(Z, "slow", None, 1.0),
        Mark(Z + 5, "m", "x", ("pg-3",)),
    ]
    records += [Attempt(Z + n, Z + n + 0.01, "slow", n + 1, 1, "acknowledged", "pg-1", 3) for n in range(20)]
    outage = measure_outage(Recording(records))
    assert outage is not None
    assert not outage.interrupted


@pytest.mark.parametrize(("gone", "fault"), [(4.9, 4.9), (25, 5)])
def test_fault_time_is_never_after_the_loss_of_the_leader_key(gone: float, fault: float) -> None:
    recording = scene(Mark(Z + 5, "m", "switchover"), *steady(0, 4, "pg-1", 3), KeyEvent(Z + gone, "absent", None, 5))
    outage = measure_outage(recording)
    assert outage is not None and outage.fault_at == Z + fault
