"""Incidents that overlap: every event counts once. The expected rows are counted from what the test has drawn."""

from __future__ import annotations

import re
import sys
from dataclasses import replace
from itertools import groupby, pairwise
from math import inf
from typing import Any

import pandas as pd
import pytest

from labhelpers import experiment
from labhelpers.recording.analysis.outage import find_fault, measure_outage
from labhelpers.recording.analysis.results import results_of
from labhelpers.recording.analysis.summary import summary_sentences
from labhelpers.recording.charts.data import chart_data_of
from labhelpers.recording.charts.headline import live_headline
from labhelpers.recording.charts.markers import markers_of
from labhelpers.recording.impact import pauses as costs
from labhelpers.recording.records import Attempt, KeyEvent, Mark
from tests.standalone.unit.recording.test_views import APP, FAULT, Scene, Z, views
from tests.support import scenes
from tests.support.dice import dice
from tests.support.overlaps import CLIENTS, Overlaps, draw_overlaps

pytestmark = pytest.mark.usefixtures("english")


def commit_times(truth: Overlaps, name: str) -> list[float]:
    return [one.at for one in truth.attempts if one.client == CLIENTS[name] and one.outcome == "acknowledged"]


def gaps(truth: Overlaps, name: str) -> list[tuple[float, float]]:
    return [(begin, end) for begin, end in pairwise([*commit_times(truth, name), truth.end]) if end - begin > 0.4]


def reaches(truth: Overlaps, group: list[Mark], at: float) -> bool:
    """Whether an incident of a row, or an earlier one that lasted into it, can have caused a pause at this time."""
    lasting = [mark for mark in truth.marks if mark.at <= group[-1].at and (mark.until or inf) > group[0].at]
    return any(at <= (mark.until or inf) + 10 for mark in lasting)


def expected_rows(truth: Overlaps) -> list[list[Mark]]:
    groups = [truth.marks[:1]]
    for previous, mark in pairwise(truth.marks):
        outages = [begin for begin, end in gaps(truth, "multi-host") if begin < mark.at < end and end - begin > 2]
        has_no_leader = [holder for at, holder in truth.keys if at < mark.at][-1] is None
        is_same = (previous.what, previous.strength) == (mark.what, mark.strength)
        is_repeated = is_same and mark.at - previous.at <= 5 and (previous.until or inf) > mark.at
        if has_no_leader or is_repeated or any(reaches(truth, groups[-1], begin) for begin in outages):
            groups[-1].append(mark)
        else:
            groups.append([mark])
    return groups


@pytest.mark.parametrize("number", range(60))
def test_every_event_of_overlapping_incidents_counts_once(number: int) -> None:
    truth = draw_overlaps(dice(number), number % 6 + 1)
    session, groups = truth.session(), expected_rows(truth)
    table, summary = experiment.results(session), " ".join(summary_sentences(session))  # type: ignore[arg-type]
    starts = [group[0].at for group in groups]
    periods = list(pairwise([*starts, inf]))
    for name, client in CLIENTS.items():
        rows, left = list(table[table.client == name].itertuples()), gaps(truth, name)
        failures = [one.at for one in truth.attempts if one.client == client and one.outcome != "acknowledged"]
        losses = [max(at, starts[0]) for (owner, _), at in truth.losses.items() if owner == client]
        for row, group, (begin, end) in zip(rows, groups, periods, strict=True):
            assert {mark.nodes[0] for mark in group} <= set(row.nodes.split(", "))
            assert {mark.what for mark in group} <= set(row.incident.split(" + "))
            own = [gap for gap in left if gap[0] < end and gap[1] > begin and reaches(truth, group, gap[0])]
            left = [gap for gap in left if gap not in own]
            assert (row.outages, row.downtime_seconds) == (len(own), sum(until - since for since, until in own))
            assert row.failed_attempts == sum(begin <= at < end for at in failures)
            assert row.demotions == sum(begin <= at < end for at, _ in truth.demotions)
            assert row.lost_commits == sum(begin <= at < end for at in losses)
            holder = [holder for at, holder in truth.keys if at < end][-1]
            assert (row.old_leader, row.new_leader) == (truth.leader(begin), holder or pd.NA)
            assert row.resumed is not True or commit_times(truth, name)[-1] > group[-1].at
            assert (row.rate_before, row.latency_ms) == (rows[0].rate_before, rows[0].latency_ms)
        named = re.search(rf"Client {name} had (\d+) pauses? outside", summary)
        assert (int(named[1]) if named else 0) == len(left)
    assert table.lost_commits.sum() == len(truth.losses)
    assert bool(re.search(r"first incident: \d+ demotion", summary)) == any(at < starts[0] for at, _ in truth.demotions)
    assert bool(re.search(r"\d+ failed attempt", summary)) == any(
        one.at < starts[0] and one.outcome != "acknowledged" for one in truth.attempts
    )
    leaders = [name for name, _ in groupby(holder for _, holder in truth.keys if holder)]
    told = re.findall(r"(pg-\d) (?:got the leader key after|took over from) (pg-\d)", summary)
    assert [(old, new) for new, old in told] == list(pairwise(leaders)) or " → ".join(leaders) + "." in summary
    assert "remained" not in summary or table.old_leader.iloc[-1] == table.new_leader.iloc[-1]
    for result, group in zip(results_of(session.recording), groups, strict=True):
        for outage in (row.outage for row in result.clients if row.outage and row.outage.is_over and row.outage.phases):
            waiting = [phase.seconds for phase in outage.phases if phase.name != "writes go on"]
            assert sum(waiting) == pytest.approx(outage.outage_seconds, abs=0.3)
        if (outage := result.outage) and outage.last_commit_at and outage.bounds[0] > 2:
            before = [mark for mark in group if mark.at < outage.last_commit_at] or group[:1]
            assert outage.fault and outage.fault.id == before[-1].id


def test_work_is_linear_in_a_recording_of_overlapping_incidents() -> None:
    def calls_for_each_record(incidents: int) -> float:
        session, events, before = draw_overlaps(dice(0), incidents).session(), list[None](), sys.getprofile()
        sys.setprofile(lambda *_: events.append(None))
        try:
            results_of(session.recording, session.accounts)
        finally:
            sys.setprofile(before)
        return len(events) / len(session.recording.records)

    assert calls_for_each_record(60) < 1.5 * calls_for_each_record(6)


def test_incident_does_not_count_the_demotions_of_a_later_one() -> None:
    scene = Scene().write(FAULT).mark("first").pause(6, is_demoted=True).write(20).mark("second")
    session = scene.pause(6, is_demoted=True).write(5).pause(6, is_demoted=True).write(5).session()
    assert experiment.results(session).demotions.tolist() == [1, 2]
    assert [session.outage(mark).demotions for mark in session.recording.faults] == [1, 2]


def test_incident_in_a_failover_joins_it_and_takes_away_its_prediction() -> None:
    predicted: Any = {"low_seconds": 20, "high_seconds": 43, "measure": "first commit"}
    scene = Scene().write(FAULT).mark("partition", until=Z + 35, **predicted).pause(22)
    scene.add(KeyEvent(scene.now - 1, "absent"), KeyEvent(scene.now, "held", "pg-2")).pause(2).mark("cut", **predicted)
    session = scene.pause(3).write(10, node="pg-2").session()
    seen, recording = views(session), session.recording
    assert (seen.row.incident, seen.row.seconds, seen.row.outages) == ("partition + cut", 0, 1)
    assert seen.summary.startswith("pg-2 took over from pg-1; clients waited 26.8 s (detect 20.9 s, elect 1.0 s, rec")
    assert find_fault(recording) == recording.faults[0]
    assert (outage := measure_outage(recording, prediction=scenes.predict("failover"))) and outage.prediction is None
    assert "Simulated" not in seen.headline + str(live_headline(chart_data_of(recording.records)))


def test_program_that_still_hangs_has_its_outage_in_the_first_row_only() -> None:
    scene = Scene().write(FAULT).mark("first").pause(5).write(20).mark("second").write(20)
    scene.add(*(Attempt(Z + at / 10, Z + at / 10, "program:shop", at, 1, "acknowledged") for at in range(121)))
    shop = experiment.results(scene.session()).query("client == 'shop'")
    assert shop.resumed.tolist() == [False, False] and shop.outages.tolist() == [1, 0]
    assert shop.waited_seconds.tolist() == [44.9, pd.NA] and shop.downtime_seconds.tolist() == [44.9, 0]


def slow(scene: Scene, *durations: float) -> Scene:
    for seconds in durations:
        scene.write(seconds, every=seconds, latency=seconds)
    return scene


@pytest.mark.parametrize(
    ("durations", "outages"),
    [
        ([1, 1.1, 2, 1, 3, 1] * 100, []),
        ([2.5, 5, 2.5, 2.5, 7.5, 2.5, 2.5], []),
        ([0.28, 0.32] * 30, []),
        ([1] * 9 + [4.5] + [1] * 9, [4.5]),
        ([4] * 5 + [10.5] + [4] * 5, [10.5]),
        ([12, 12, 12], [12, 12, 12]),
        ([3, 3], [3, 3]),
    ],
)
def test_slow_commit_is_an_outage_only_if_it_stands_out(durations: list[float], outages: list[float]) -> None:
    session = slow(Scene().write(FAULT).mark(), *durations).write(5).session()
    seen, chart_data = views(session), chart_data_of(session.recording.records)
    assert (seen.row.outages, seen.row.downtime_seconds) == (len(outages), sum(outages))
    assert [round(bar.seconds, 1) for bar in chart_data.pauses] == outages
    assert [
        round(seconds, 1) for seconds in costs(session.recording.attempts, session.recording.end).values()
    ] == outages
    assert chart_data.strip_of(chart_data.clients[APP])[0].begin == Z + 0.1
    for text in (seen.summary, seen.headline):
        assert ("slow for" in text) == (durations != outages) and ("did not stop" in text) == (not outages)


def test_failed_attempt_in_a_slow_stretch_is_an_outage() -> None:
    row = views(slow(slow(Scene().write(FAULT).mark(), 2, 2, 2).pause(3).write(0.1), 2, 2, 2).session()).row
    assert (row.outages, row.outage_seconds) == (1, 3)


def test_slow_stretch_and_hiccup_join_nothing_and_share_one_baseline() -> None:
    scene = slow(Scene().write(FAULT).mark("slow-disk"), *[2] * 5)
    scene.add(Mark(scene.now + 1.5, "loss", "packet-loss"))
    slow(scene, *[2] * 5).write(5).add(Mark(scene.now + 0.7, "cpu", "cpu-starved")).pause(1).write(9, latency=0.04)
    table = experiment.results(session := scene.session())
    assert table.outages.tolist() == [0, 1, 0] and table.latency_ms.tolist() == [4] * 3
    assert "took 40.0 ms instead of 4.0 ms" in views(session).summary


def test_slow_stretch_without_an_incident_is_told() -> None:
    seen = views(slow(Scene().write(FAULT), *[2.5] * 8).write(5).session())
    assert seen.summary.startswith("Client multi-host: slow for 20.0 s, 0.4 commits a second, 2")
    assert seen.row.incident is pd.NA and seen.row.outages == 0


def test_rate_before_is_that_of_the_sentence_also_after_a_late_and_short_start() -> None:
    seen = views(Scene(now=Z + 5).write(1).mark().write(20, every=0.25).session())
    assert seen.row.rate_before == 10 and "instead of 10.0" in seen.summary


def test_headline_accounts_for_every_red_bar_and_the_chart_marks_a_demotion() -> None:
    scene = Scene().write(FAULT).mark(until=Z + 30).write(9).pause(6, is_demoted=True).write(20).pause(1).write(3)
    assert "1 other pause lies outside this incident." in views(scene.session()).headline
    records = [replace(record, role="replica") if record.kind == "member" and Z + 40 < record.at < Z + 50 else record
               for record in scenes.two_leaders() if record.kind in ("header", "member", "key")]  # fmt: skip
    assert "pg-2 demoted" in [marker.text for marker in markers_of(chart_data_of(records))]
