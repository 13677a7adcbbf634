"""A chart's markers, legend and headline agree with its lanes and with its axis."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

import pytest

from labhelpers.recording.analysis.audit import account_for
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.results import results_of
from labhelpers.recording.charts.axes import final_axis
from labhelpers.recording.charts.data import chart_data_of
from labhelpers.recording.charts.headline import final_headline, live_headline
from labhelpers.recording.charts.incident import incident_figure
from labhelpers.recording.charts.markers import markers_of
from labhelpers.recording.records import Attempt, ClientInfo, KeyEvent, Mark, MemberSample, NodeChange, Record, Role
from labhelpers.recording.storage import Recording
from tests.support import scenes

Z = scenes.ZERO
EARLIER_FAULT = Mark(Z + 11, "m0", "replica-power-cut", ("pg-3",))


def markers(records: Iterable[Record]) -> list[tuple[float, str]]:
    return [(round(marker.at - Z, 1), marker.text) for marker in markers_of(chart_data_of(records))]


def etcd_freeze(periods: dict[str, tuple[float, float]]) -> list[Record]:
    """One mark from the first freeze to the last thaw, as for freezes by hand."""
    times = [Z + at for period in periods.values() for at in period]
    mark = Mark(min(times), "m", "dcs-lost", tuple(periods), until=max(times), origin="by-hand")
    records: list[Record] = [scenes.header(), mark]
    for node, (begin, end) in periods.items():
        records += [NodeChange(Z, node, "running"), NodeChange(Z + begin, node, "frozen")]
        records.append(NodeChange(Z + end, node, "running"))
    return records


def test_nodes_that_thaw_at_different_times_have_a_marker_each() -> None:
    records = etcd_freeze({"e1": (10, 41), "e2": (10.1, 41.2), "e3": (10.2, 51)})
    assert markers(records) == [(10, "e1 e2 e3 frozen"), (41, "e1 e2 thawed"), (51, "e3 thawed")]
    assert markers(scenes.until(records, 45)) == [(10, "e1 e2 e3 frozen"), (41, "e1 e2 thawed")]


@pytest.mark.parametrize("later", [15, 30])
def test_node_that_freezes_later_is_named_only_at_its_own_time(later: float) -> None:
    records = etcd_freeze({"e1": (later, 50), "e2": (10, 50.1), "e3": (10.2, 50.2)})
    assert markers(records) == [(10, "e2 e3 frozen"), (later, "e1 frozen"), (50, "e1 e2 e3 thawed")]


def test_node_healed_of_two_incidents_has_one_marker() -> None:
    frozen = Mark(Z + 5, "m1", "patroni-frozen", ("pg-1",), until=Z + 30)
    power_cut = Mark(Z + 18, "m2", "primary-power-cut", ("pg-1",), until=Z + 30.01)
    assert markers([scenes.header(), frozen, power_cut])[2:] == [(30, "pg-1: healed")]


def test_wal_writer_that_ended_is_not_called_healed() -> None:
    mark = Mark(Z + 5, "m", "wal-writer", ("pg-2",), until=Z + 30)
    assert markers([scenes.header(), mark])[-1] == (30, "pg-2: WAL writer ended")


def test_legend_counts_from_the_zero_of_the_axis() -> None:
    records = [*scenes.frozen_primary(), EARLIER_FAULT]
    layout = incident_figure(Recording(records)).layout
    positions = {note.hovertext: note.x for note in layout.annotations if note.showarrow}
    assert positions["leader key gone at 37.5 s"] == 37.5
    assert layout.xaxis.title.text.startswith("seconds since the first incident")
    assert "writes resume 20–43\u00a0s after the last incident." in layout.meta


@pytest.mark.parametrize(
    ("role", "key_was_gone", "sentence"),
    [
        ("leader", False, "pg-1 was still the leader."),
        ("replica", False, "pg-1 became the primary again."),
        ("replica", True, "pg-1 lost the leader key and acquired it again."),
    ],
)
def test_headline_says_still_the_leader_only_without_interruption(
    role: Role, key_was_gone: bool, sentence: str
) -> None:
    records = [*etcd_freeze({"e1": (10, 30), "e2": (10, 30)}), KeyEvent(Z, "held", "pg-1")]
    records += [
        MemberSample(Z + at, "pg-1", "running", True, role=role if 20 < at < 40 else "leader") for at in range(50)
    ]
    if key_was_gone:
        records += [KeyEvent(Z + 31, "absent"), KeyEvent(Z + 39, "held", "pg-1")]
    assert final_headline(chart_data_of(records)).findings == (sentence,)


def test_headline_names_its_incident_if_the_lanes_show_an_earlier_takeover() -> None:
    records = [*scenes.frozen_primary(), Mark(Z + 60, "m2", "patroni-frozen", ("pg-3",))]
    findings = final_headline(chart_data_of(records)).findings
    assert findings == ("pg-3: Patroni frozen:", "pg-2 was still the leader.", "Writes did not stop.")


@pytest.mark.parametrize(("resumes_at", "start"), [(52.1, "Writes"), (58, "Client multi-host: writes")])
def test_headline_names_its_client_where_clients_differ(resumes_at: float, start: str) -> None:
    records = scenes.frozen_primary()
    records = [
        replace(record, client="app") if isinstance(record, Attempt | ClientInfo) else record for record in records
    ]
    others = [record for record in scenes.frozen_primary(first=resumes_at) if isinstance(record, Attempt)]
    recording = Recording([*records, *(replace(attempt, client="HAProxy") for attempt in others)])
    chart_data = chart_data_of(recording.records)
    for headline in (live_headline(chart_data), final_headline(chart_data, measure_outage(recording))):
        assert f"{start} stopped for 32.2 s." in headline.findings


def test_legend_counts_lost_commits_even_without_a_headline() -> None:
    recording = Recording(scenes.frozen_primary())
    before = [attempt for attempt in recording.attempts if Z + 19 < attempt.finished < Z + 20]
    account = account_for("app-1", before[:7], {"pg-2": {}}, "pg-2")
    notes = incident_figure(recording, None, [account], title="").layout.annotations
    assert any("purple: lost commits on pg-1 (7)" in note.text for note in notes)


def test_headline_of_a_split_brain_says_in_large_type_that_nothing_was_lost() -> None:
    recording = Recording(scenes.two_leaders())
    account = account_for("at-pg-1", recording.attempts, {"pg-2": {"at-pg-1": range(999)}}, "pg-2")
    headline = final_headline(chart_data_of(recording.records), None, results_of(recording, [account]))
    assert headline.findings[-1] == "No acknowledged commit was lost."


def test_split_brain_in_which_one_node_acknowledged_nothing_is_not_stretched() -> None:
    records = [record for record in scenes.until(scenes.two_leaders(), 38) if not isinstance(record, Attempt)]
    chart_data = chart_data_of(records)
    assert [round(split.seconds) for split in chart_data.split_brains] == [2]
    assert final_axis(chart_data).stretched == ()


def test_lag_is_drawn_behind_a_frozen_leader_but_not_behind_an_unreachable_one() -> None:
    leader = MemberSample(Z + 1, "pg-1", "running", True, "patroni", "leader", timeline=3, location=14_000_000)
    replica = MemberSample(Z + 20, "pg-2", "running", True, "patroni", "replica", timeline=3, replayed=1_000_000)

    def lags(*records: Record) -> list[float]:
        points = chart_data_of([scenes.header(), leader, replica, *records]).lag["pg-2"].points()
        return [lag for _, lag in points if lag is not None]

    assert lags(NodeChange(Z + 2, "pg-1", "frozen")) == [13_000_000]
    assert lags() == []


@pytest.mark.parametrize(("follows_at", "is_noted"), [(60, False), (110, True)])
def test_lag_line_that_ends_at_a_promotion_has_a_marker(follows_at: float, is_noted: bool) -> None:
    records = [
        replace(record, timeline=3, lag_bytes=None)
        if isinstance(record, MemberSample) and record.member == "pg-3" and 51 < record.at - Z < follows_at
        else record
        for record in scenes.frozen_primary()
    ]
    expected = [(52.0, "pg-3: lag unknown on the old timeline")] if is_noted else []
    assert [marker for marker in markers(records) if "lag" in marker[1]] == expected
