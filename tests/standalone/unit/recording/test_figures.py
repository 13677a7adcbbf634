"""Figures: one message each, readable without a kernel, bounded while they are live."""

from __future__ import annotations

import json
import sys
import threading
import time
import xml.etree.ElementTree as ET
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from dataclasses import replace
from html.parser import HTMLParser
from pathlib import Path
from statistics import median
from types import FrameType
from typing import Any
from unittest.mock import Mock

import pytest

from labhelpers.common.waiting import wait_until
from labhelpers.recording.analysis.audit import account_for
from labhelpers.recording.analysis.episodes import episode_starts
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.charts.axes import final_axis, live_axis
from labhelpers.recording.charts.data import chart_data_of
from labhelpers.recording.charts.embedding import LARGEST_BYTES, PLOTLY_MIME, bundle
from labhelpers.recording.charts.headline import final_headline, live_headline
from labhelpers.recording.charts.incident import incident_figure
from labhelpers.recording.charts.live import LiveDisplay, LiveFigure
from labhelpers.recording.charts.markers import markers_of
from labhelpers.recording.charts.palette import behind_white
from labhelpers.recording.charts.phases import phases_figure
from labhelpers.recording.charts.svg import picture
from labhelpers.recording.charts.traces import lane_bars, lease_traces
from labhelpers.recording.charts.widget import ChartWidget, Drawing
from labhelpers.recording.records import Attempt, KeyEvent, Mark, MemberSample, Record
from labhelpers.recording.storage import Recording, RecordingWriter
from tests.support import scenes
from tests.support.scenes import predict
from tests.support.scripted_panel import accounts_of

Z = scenes.ZERO


@pytest.fixture
def recording() -> Recording:
    return Recording(scenes.frozen_primary())


@pytest.fixture
def outage(recording: Recording) -> Outage:
    measured_outage = measure_outage(recording, prediction=predict("failover"))
    assert measured_outage is not None
    return measured_outage


def lanes(figure: Any) -> dict[str, Any]:
    bars: dict[str, Any] = figure.to_dict()["data"][0]
    return bars


def texts_of(figure: Any) -> str:
    return " ".join(note.text for note in figure.layout.annotations).replace("\u00a0", " ")


def test_headline_summarizes_the_outage(recording: Recording, outage: Outage) -> None:
    rows = {"pg-2": {"app-1": {a.sequence for a in recording.attempts if a.outcome == "acknowledged"}}}
    account = account_for("app-1", recording.attempts, rows, "pg-2")
    figure = incident_figure(recording, outage, [account])
    assert figure.layout.annotations[0].text == (  # the large type, which a slide keeps
        "pg-2 took over. Writes stopped for 32.2 s.<br>No acknowledged commit was lost."
    )
    assert figure.layout.meta.endswith("writes resume after 20–43\u00a0s.")


def test_headline_names_the_longest_of_several_pauses_as_such() -> None:
    def is_in_short_pause(record: Record) -> bool:
        return isinstance(record, Attempt) and 60 < record.at - Z < 63

    recording = Recording([record for record in scenes.frozen_primary() if not is_in_short_pause(record)])
    chart_data = chart_data_of(recording.records)
    for headline in (live_headline(chart_data), final_headline(chart_data, measure_outage(recording))):
        assert "Writes stopped for 32.2 s (longest of 2)." in headline.findings


def test_each_band_has_a_trace_even_without_data() -> None:
    figure = incident_figure(Recording(scenes.forgotten_lease()))
    assert "Time left on the leader's lease" in texts_of(figure)
    assert {trace.yaxis for trace in figure.data} == {"y", "y2", "y3", "y4"}


@pytest.mark.parametrize(("scope", "lanes"), [("17-main", ("pg-1", "pg-2", "pg-3")), ("17-shop", ("pg-1", "pg-2"))])
def test_second_instance_has_no_lane_for_a_node_that_never_answered(scope: str, lanes: tuple[str, ...]) -> None:
    samples = [MemberSample(Z + 1, member, "running", member != "pg-3", "patroni") for member in scenes.MEMBERS]
    figure = incident_figure(Recording([replace(scenes.header(), scope=scope), *samples]))
    assert figure.layout.yaxis.ticktext == (*lanes, "leader key")


def test_headline_counts_what_was_lost(recording: Recording, outage: Outage) -> None:
    account = account_for("app-1", recording.attempts[:10], {"pg-2": {}}, "pg-2")
    assert "10 of 10 acknowledged commits were lost." in incident_figure(recording, outage, [account]).layout.meta


def test_unmeasured_outage_is_not_shown_as_no_outage(recording: Recording, outage: Outage) -> None:
    unmeasured = replace(outage, wrote_before=False, last_commit_at=None, first_commit_at=None)
    assert "The outage was not measured" in incident_figure(recording, unmeasured).layout.meta
    assert phases_figure(unmeasured).layout.meta == "The outage was not measured"


@pytest.mark.parametrize(
    ("seconds", "present", "past"),
    [
        (15, "pg-1 holds the leader key. Writes succeed.", "pg-1 was still the leader. Writes did not stop."),
        (
            45,
            "pg-1 holds the leader key. No commit for 25 s.",
            "pg-1 still held the leader key. Writes had not resumed.",
        ),
        (50, "Nobody holds the leader key. No commit for 30 s.", "Nobody held the leader key. Writes had not resumed."),
        (60, "pg-2 took over. Writes stopped for 32.2 s.", "pg-2 took over. Writes stopped for 32.2 s."),
    ],
)
def test_only_a_running_recording_is_described_in_the_present_tense(seconds: float, present: str, past: str) -> None:
    chart_data = chart_data_of(scenes.until(scenes.frozen_primary(end=61), seconds))
    assert " ".join(live_headline(chart_data).findings) == present
    assert " ".join(final_headline(chart_data).findings) == past


@pytest.mark.parametrize(
    ("measure", "sentence"),
    [
        ("first commit", "Simulated beforehand: writes resume after 10–30\u00a0s."),
        ("pause", "Simulated beforehand: 10–30\u00a0s."),
        ("last commit", "Simulated beforehand: writes stop 10–30\u00a0s after the last incident."),
        ("promotion", "Simulated beforehand: a promotion after 10–30\u00a0s."),
    ],
)
def test_live_chart_shows_the_predicted_time_only_once_it_is_measured(measure: str, sentence: str) -> None:
    records = [record for record in scenes.until(scenes.frozen_primary(end=61), 60) if not isinstance(record, Mark)]
    first = Mark(Z + 20, "m1", "primary-frozen", ("pg-1",), low_seconds=10, high_seconds=30, measure=measure)
    second = Mark(Z + 21, "m2", "replica-power-cut", ("pg-3",))
    before = scenes.until(records, 20.5 if measure == "last commit" else 45)
    assert sentence in live_headline(chart_data_of([*records, first])).details
    others: list[Iterable[Record]] = [records, [*before, first], [*records, first, second]]
    for other_records in others:
        assert "Simulated" not in str(live_headline(chart_data_of(other_records)))


def test_role_is_shown_by_fill_and_label(recording: Recording, outage: Outage) -> None:
    bars = lanes(incident_figure(recording, outage))
    by_word: dict[str, set[tuple[str, str]]] = {}
    for text, fill, pattern in zip(
        bars["text"], bars["marker"]["color"], bars["marker"]["pattern"]["shape"], strict=True
    ):
        by_word.setdefault(text.split(" · ")[0], set()).add((fill, pattern))
    assert by_word["leader"] == {("#0072B2", ""), (behind_white("#CC79A7"), "")}
    assert all(fill.startswith("rgba") and not pattern for fill, pattern in by_word["replica"])
    assert {pattern for _, pattern in by_word["frozen"]} == {"/"}


def test_chart_lane_shows_the_timeline(recording: Recording, outage: Outage) -> None:
    texts = lanes(incident_figure(recording, outage))["text"]
    assert "replica · TL 3" in texts
    assert "leader · TL 4" in texts


def test_chart_shows_and_reports_two_leaders() -> None:
    recording = Recording(scenes.two_leaders())
    figure = incident_figure(recording)
    texts = lanes(figure)["text"]
    assert "writable, no Patroni · TL 3" in texts
    assert "leader · TL 4" in texts
    assert "Two nodes were primaries for 2" in figure.layout.meta


@pytest.mark.parametrize(("seconds", "duration"), [(0.15, "150 ms"), (1.35, "1.4 s")])
def test_old_leader_accepts_writes_in_its_lane_where_only_commits_show_it(seconds: float, duration: str) -> None:
    times = [Z + 75.05 + seconds * step / 10 for step in range(11)]
    commits = [Attempt(at, at, "at-pg-1", 1, 1, "acknowledged", "pg-1") for at in times]
    records = [
        replace(record, answered=False)
        if isinstance(record, MemberSample) and record.member == "pg-1" and record.at > Z + 70
        else record
        for record in scenes.frozen_primary()
    ]
    figure = incident_figure(Recording([*records, *commits]))
    bars = zip(figure.data[0].y, figure.data[0].x, figure.data[0].hovertext, strict=True)
    assert [(row, width) for row, width, text in bars if text.startswith("accepts writes")] == [(0, 10)]
    assert f"Two nodes acknowledged commits for {duration}." in figure.layout.meta
    assert "split brain" in texts_of(figure) and "time stretched" in texts_of(figure)


def test_lease_is_not_drawn_in_compressed_time() -> None:
    chart_data = chart_data_of([*scenes.frozen_primary(thaw=200, end=210, rate=5), *scenes.leases(210)])
    axis = final_axis(chart_data)
    [(begin, end)] = [map(axis.position, period) for period in axis.compressed]
    line = next(trace for trace in lease_traces(chart_data, axis, "y") if trace["name"] == "pg-2")
    hole = line["y"].index(None)
    assert (line["x"][hole - 1], line["x"][hole + 1]) == pytest.approx((begin, end), abs=1)


def test_clients_that_change_nodes_one_after_the_other_are_no_split_brain() -> None:
    commits = [(0.0, "a", "pg-1"), (0.0, "b", "pg-1"), (0.1, "a", "pg-2"), (0.2, "b", "pg-2"), (0.3, "a", "pg-2")]
    attempts = [Attempt(at, at, client, 1, 1, "acknowledged", node) for at, client, node in commits]
    assert chart_data_of(attempts).split_brains == []


def test_lag_takes_little_room_while_it_is_flat(recording: Recording) -> None:
    flat, rising = (incident_figure(recording, end=end).layout.yaxis2.domain for end in (70, 110))
    assert flat[1] - flat[0] < 0.1 < 0.2 < rising[1] - rising[0]


def test_chart_shows_who_holds_the_virtual_ip_and_that_callbacks_were_not_simulated() -> None:
    figure = incident_figure(Recording(scenes.virtual_ips()))
    assert figure.layout.yaxis5.ticktext == ("callback", "vip-manager")
    assert set(figure.data[-2].text) == {"pg-1", "pg-1 + pg-2"}
    assert "Not simulated: callbacks (pg-1, pg-2, pg-3)." in figure.layout.meta


@pytest.mark.parametrize(("thawed_at", "gone_at"), [(Z + 20, Z + 140), (Z + 10, Z + 50), (None, Z + 500)])
def test_leader_key_expiry_is_not_timed_from_an_old_or_ended_incident(thawed_at: float | None, gone_at: float) -> None:
    mark = Mark(Z + 5, "m", "replica-frozen", ("pg-3",), until=thawed_at)
    keys = [KeyEvent(Z, "held", "pg-1"), KeyEvent(gone_at, "absent")]
    assert markers_of(chart_data_of([scenes.header(), mark, *keys]), mark.at)[-1].text == "leader key gone"


def test_events_are_numbered_markers_with_a_legend(recording: Recording, outage: Outage) -> None:
    figure = incident_figure(recording, outage)
    numbers = [(note.text, note.x) for note in figure.layout.annotations if note.showarrow]
    assert numbers == [("1", 0), ("2", 28.5), ("3", 32.0), ("4", 55)]
    events = ("pg-1 frozen", "leader key gone after 28.5 s", "pg-2 promoted after 32.0 s", "pg-1 thawed")
    for number, event in enumerate(events, start=1):
        assert f"<b>{number}</b> {event}" in texts_of(figure)


def test_events_beyond_the_room_for_markers_are_counted() -> None:
    marks = [Mark(Z + second, f"m{second}", "note", label_en=f"note {second}") for second in range(1, 21)]
    texts = texts_of(incident_figure(Recording([scenes.header(), *marks]), end=60))
    assert "<b>1</b> note 1 " in texts and "<b>12</b> note 20" in texts and "8 events have no marker" in texts


def test_patroni_frozen_alone_is_neither_a_frozen_node_nor_a_thaw() -> None:
    mark = Mark(Z + 20, "m1", "patroni-frozen", ("pg-1",), until=Z + 75)
    markers = markers_of(chart_data_of([scenes.header(), mark]))
    assert [marker.text for marker in markers] == ["pg-1: Patroni frozen", "pg-1: healed"]


@pytest.mark.usefixtures("host_in_paris")
def test_time_axis_starts_just_before_the_incident_and_reports_its_time_of_day(recording: Recording) -> None:
    axis = incident_figure(recording).layout.xaxis
    assert axis.range[0] == pytest.approx(-10, abs=0.1)
    logged_at = time.strftime("%H:%M:%S", time.gmtime(scenes.header().wall + 20))
    assert axis.title.text == f"seconds since the incident, {logged_at} UTC"


@pytest.mark.slow
def test_failover_stays_readable_for_ten_minutes_or_until_the_next_incident() -> None:
    records = scenes.two_incidents()
    axis = live_axis(chart_data_of(scenes.until(records, 615)))
    assert (axis.begin, axis.zero) == (Z + 10, Z + 20)
    assert axis.position(Z + 52) == 32 and axis.span < 90
    ticks = axis.ticks(400)
    assert "…" in ticks.values() and int(list(ticks.values())[-1]) > 580
    chart_data = chart_data_of(records)
    assert live_axis(chart_data).zero == Z + 660
    assert final_axis(chart_data).zero == Z + 20
    assert final_headline(chart_data).findings[:2] == ("pg-2 frozen:", "pg-1 took over.")


def test_time_is_not_compressed_where_only_the_lag_changes() -> None:
    chart_data = chart_data_of([scenes.header(), Mark(Z + 5, "m", "replica-lag", ("pg-2",)), KeyEvent(Z + 600, "held")])
    assert live_axis(chart_data).compressed == ()


def test_chart_counts_a_switchover_as_a_new_episode_but_a_failover_as_part_of_its_incident() -> None:
    holders = {0: "pg-1", 30: None, 31: "pg-2", 200: None, 201: "pg-1"}
    keys = [KeyEvent(Z + at, "held" if holder else "absent", holder) for at, holder in holders.items()]
    mark = Mark(Z + 5, "m", "patroni-crash", ("pg-1",), until=Z + 20)
    assert episode_starts(chart_data_of([scenes.header(), mark, *keys])) == [Z + 5, Z + 200]


@pytest.mark.slow
def test_each_client_has_a_strip_with_its_outages_and_its_lost_commits() -> None:
    recording = Recording(scenes.two_incidents())
    figure = incident_figure(recording, accounts=accounts_of(recording))
    assert figure.layout.yaxis3.ticktext == ("multi-host", "pinned to pg-1")
    strips = figure.data[-1]
    bars = sorted(zip(strips.y, strips.base, strips.hovertext, strict=True))
    assert [hover.partition("<br>")[0] for row, _, hover in bars if row == 1] == [
        "commits on pg-1",
        "no commit for 600.2 s",
        "lost commits on pg-1",
        "no commit for 130 s",
    ]
    assert "lost commits on pg-1" in texts_of(figure)


def test_empty_recording_gives_a_figure() -> None:
    assert incident_figure(Recording([scenes.header()])).layout.meta == "Nothing was recorded."


def test_figure_adapts_to_its_pane(recording: Recording, outage: Outage) -> None:
    layout = incident_figure(recording, outage).layout
    assert layout.autosize
    assert layout.width is None


def test_french_figure_is_translated(recording: Recording, outage: Outage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "fr")
    figure = incident_figure(recording, outage)
    assert "Écritures interrompues pendant 32,2 s" in figure.layout.meta
    assert "secondaire · TL 3" in lanes(figure)["text"]
    assert "pg-2 promu après 32,0 s" in texts_of(figure)


def test_phases_chart_shows_the_phases_above_the_prediction(outage: Outage) -> None:
    layout = phases_figure(outage).to_dict()["layout"]
    rows = [row.partition(":")[0] for row in layout["yaxis"]["ticktext"]]
    assert rows == ["detect", "elect", "promote", "reconnect", "simulated"]
    lines = [shape["x0"] for shape in layout["shapes"] if shape["type"] == "line"]
    assert lines == [22, 41, pytest.approx(32.14, abs=0.01)]
    assert layout["meta"].startswith("Phases of the outage (32.2 s)"), "the same number as in the other chart"
    assert "the leader key expires after its ttl" in layout["meta"]


class Tags(HTMLParser):
    """The tags that were opened and not closed."""

    def __init__(self) -> None:
        super().__init__()
        self.open: list[str] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.open.append(tag)

    def handle_startendtag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        pass

    def handle_endtag(self, tag: str) -> None:
        assert self.open.pop() == tag


def test_saved_figure_has_three_mime_types_and_is_small(recording: Recording, outage: Outage) -> None:
    forms = bundle(incident_figure(recording, outage), outage.sentence())
    assert set(forms) == {PLOTLY_MIME, "text/html", "text/plain"}
    assert forms["text/plain"] == outage.sentence()
    assert len(json.dumps(forms)) < LARGEST_BYTES
    parser = Tags()
    parser.feed(forms["text/html"])
    assert parser.open == []


@pytest.mark.slow
def test_saved_figure_of_one_hour_is_small() -> None:
    recording = Recording(hour())
    forms = bundle(incident_figure(recording), "an hour")
    assert len(json.dumps(forms)) < LARGEST_BYTES


def test_summary_cannot_break_out_of_the_html(recording: Recording, outage: Outage) -> None:
    figure = incident_figure(recording, outage, title="</script><script>alert(1)</script>")
    html = bundle(figure, "<b>bold</b> & more")["text/html"]
    assert "&lt;b&gt;bold&lt;/b&gt; &amp; more" in html
    assert "<script>alert" not in html


def test_static_svg_says_that_it_lacks_a_users_trace(recording: Recording, outage: Outage) -> None:
    for figure in (incident_figure(recording, outage), phases_figure(outage)):
        assert "lacks the traces" not in picture(json.loads(figure.to_json()), "p")
        figure.add_scatter(x=[1, 2], y=[3, 4])
        assert "lacks the traces" in picture(json.loads(figure.to_json()), "p")


def test_static_svg_is_well_formed_and_shows_the_lanes(recording: Recording, outage: Outage) -> None:
    for figure in (incident_figure(recording, outage), phases_figure(outage)):
        ET.fromstring(picture(json.loads(figure.to_json()), "p"))
    texts = picture(json.loads(incident_figure(recording, outage).to_json()), "p")
    for word in ("leader · TL 4", "frozen", "leader key", "no commit for 32.2 s", "pg-3"):
        assert word in texts


def hour() -> Iterator[Record]:
    """An hour of four looks a second at three members, twenty commits a second, a change of leader each ten minutes."""
    yield scenes.header()
    for tick in range(3600 * 4):
        now = Z + tick / 4
        at = int(tick / 4 // 600) % 3
        if tick % 2400 == 0:
            yield KeyEvent(now, "held", scenes.MEMBERS[at], tick)
        for index, member in enumerate(scenes.MEMBERS):
            if index == at:
                yield MemberSample(now, member, "running", True, "patroni", "leader", "running", 3 + tick // 2400)
            else:
                yield MemberSample(
                    now,
                    member,
                    "running",
                    True,
                    "patroni",
                    "replica",
                    "streaming",
                    3 + tick // 2400,
                    lag_bytes=(tick * 7919) % 5000,
                )
        for part in range(5):
            moment = now + part / 20
            yield Attempt(moment, moment + 0.004 + (tick % 7) / 1000, "app", tick, 1, "acknowledged", "pg-1", 3)


def bytecodes(call: Callable[[], object]) -> int:
    """Count the Python instructions that a call executes: a cost that is independent of the machine's load."""
    count = 0

    def trace(frame: FrameType, event: str, _: object) -> Callable[..., Any]:
        nonlocal count
        frame.f_trace_lines, frame.f_trace_opcodes = False, True
        count += event == "opcode"
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        call()
    finally:
        sys.settrace(before)
    return count


@pytest.mark.slow
def test_live_figure_does_not_grow_slower_in_an_hour(recording: Recording) -> None:
    live = LiveFigure(None)
    costs: list[int] = []
    sizes: list[int] = []
    batch: list[Record] = []
    for record in hour():
        batch.append(record)
        if len(batch) == 8 * 4 * 45:  # three quarters of a minute's records, then one update
            live.chart_data.feed(batch)
            batch.clear()
            costs.append(bytecodes(lambda: live.update() or pytest.fail("nothing to draw")))
            sizes.append(sum(len(trace.get("x", ())) for trace in live.drawing.figure["data"]))
    fifth = len(costs) // 5
    early, late = median(costs[fifth : 2 * fifth]), median(costs[-fifth:])
    assert late < 1.3 * early, "the median update of the last fifth costs what an early one did"
    assert max(sizes[-fifth:]) < 1.3 * max(sizes[fifth : 2 * fifth])
    axis = live_axis(live.chart_data)
    assert axis.zero == Z + 3000, "the last change of leader is still shown"
    assert len(live.chart_data.lag["pg-2"].points(axis.begin)) >= 200


def test_live_figure_sends_nothing_where_nothing_changed() -> None:
    live = LiveFigure(None)
    live.chart_data.feed(scenes.frozen_primary(end=30, thaw=29))
    assert live.update()
    assert not live.update()


def test_live_chart_update_waits_until_the_browser_has_drawn_the_previous_one(tmp_path: Path) -> None:
    path = tmp_path / "scene.jsonl"
    with closing(RecordingWriter(path)) as writer:
        for record in scenes.frozen_primary(end=30, thaw=29):
            writer.write(record)
    live = LiveFigure(path, every=0.02, draw_timeout=60)
    live.start()
    try:
        assert not live.drawing.is_drawn
        assert live.chart_data.begin is None
        live.drawing.drawn = 0  # as a browser reports it
        wait_until(lambda: live.drawing.figure["number"] == 1, goal="the first change", timeout=10)
        assert not live.drawing.is_drawn
        assert live.drawing.figure["layout"]["meta"]
    finally:
        live.stop()
    assert "has stopped" not in live.drawing.figure["layout"]["meta"]


def test_figure_that_no_browser_draws_is_suspended_until_one_does() -> None:
    live = LiveFigure(None, every=0.02, draw_timeout=0.02, suspend_after=0.1)
    live.start()
    try:
        wait_until(lambda: live.is_suspended, goal="the suspension", timeout=10)
        number = live.drawing.figure["number"]
        live.chart_data.feed(scenes.frozen_primary(end=30, thaw=29))
        live.drawing.drawn = number
        wait_until(lambda: live.drawing.figure["number"] > number, goal="the next update", timeout=10)
    finally:
        live.stop()


def test_chart_that_cannot_be_drawn_says_so_until_it_can(tmp_path: Path) -> None:
    path = tmp_path / "scene.jsonl"
    with closing(RecordingWriter(path)) as writer:
        writer.write(scenes.header())
    with path.open("a", encoding="utf-8") as file:
        file.write(f'{{"record": "member", "at": {Z + 1}, "member": "pg-2", "lag_bytes": {10**400}}}\n')
    live = LiveFigure(path, every=60)
    live.drawing.drawn = 0  # as a browser reports it
    live.start()
    try:
        wait_until(lambda: live.drawing.figure["number"] == 1, goal="the title", timeout=10)
    finally:
        live.stop()
    title = live.drawing.figure["layout"]["meta"]
    assert title.startswith("This chart has stopped: OverflowError(") and "too large" in title
    assert live.update()
    assert live.drawing.figure["layout"]["meta"].startswith("Waiting for etcd")
    live._show_error(ValueError("<many>"))
    assert "&lt;many&gt;" in live.drawing.figure["layout"]["annotations"][0]["text"]


def test_live_figure_stops_immediately_without_a_browser(monkeypatch: pytest.MonkeyPatch) -> None:
    """Also where the stop falls between the thread's last look and its wait."""
    live = LiveFigure(None, draw_timeout=60)
    clear, is_looking = live._awake.clear, threading.Event()

    def clear_late() -> None:
        is_looking.set()
        assert live._awake.wait(10)
        clear()

    monkeypatch.setattr(live._awake, "clear", clear_late)
    live.start()
    assert is_looking.wait(10)
    begin = time.monotonic()
    live.stop()
    assert time.monotonic() - begin < 4.0  # a thread that misses the signal is abandoned after five seconds


def test_plotly_is_sent_separately_from_the_widget_code() -> None:
    """It is 4 MB, and a page loads it once for all charts."""
    state = ChartWidget(Drawing({"data": [], "layout": {}})).get_state()
    assert len(state["_esm"]) < 10_000
    assert len(state["library"]) > 1_000_000


def test_live_figure_state_is_plain_json() -> None:
    live = LiveFigure(None)
    live.chart_data.feed(scenes.frozen_primary())
    assert live.update()
    figure_state = Drawing(live.drawing.figure).get_state("figure")["figure"]
    assert json.loads(json.dumps(figure_state, allow_nan=False)) == figure_state
    assert len(figure_state["data"][0]["y"]) == len(figure_state["data"][0]["marker"]["color"]) > 0


def test_live_figure_fills_the_size_that_the_browser_reports() -> None:
    live = LiveFigure(None, fills=True)
    live.chart_data.feed(scenes.frozen_primary(end=30, thaw=29))
    live.drawing.size = [500, 700]
    assert live.update()
    assert live.drawing.figure["layout"]["height"] == 700


def test_live_headline_says_that_two_nodes_accept_writes() -> None:
    assert live_headline(chart_data_of(scenes.two_leaders())).findings[0] == "pg-1 and pg-2 both accept writes."


def test_late_detected_thaw_is_marked_at_the_first_commit() -> None:
    mark = Mark(Z + 20, "m1", "primary-frozen", ("pg-1",), until=Z + 75.3)
    commits = [("pg-1", 19), ("pg-2", 74.9), ("pg-1", 75), ("pg-1", 75.2), ("pg-2", 75.4)]
    attempts = [Attempt(Z + at, Z + at, node, 1, 1, "acknowledged", node) for node, at in commits]
    markers = markers_of(chart_data_of([scenes.header(), mark, *attempts]))
    assert [(marker.at - Z, marker.text) for marker in markers[1:]] == [(75, "pg-1 thawed")]


def test_postgres_crash_gets_no_healed_marker_on_the_chart() -> None:
    mark = Mark(Z + 20, "m1", "postgres-crash", ("pg-1",), until=Z + 25)
    assert [marker.text for marker in markers_of(chart_data_of([scenes.header(), mark]))] == ["pg-1: PostgreSQL crash"]


@pytest.mark.parametrize(("answered", "label"), [(True, "down"), (False, "?")])
def test_member_without_postgres_has_a_short_label_and_no_pattern(answered: bool, label: str) -> None:
    samples = [MemberSample(Z + at, "pg-1", "running", answered) for at in (1, 1.5, 2)]
    chart_data = chart_data_of([scenes.header(), *samples])
    [bar] = lane_bars(chart_data, final_axis(chart_data))
    assert (bar.style.pattern, bar.labels[-1]) == ("", label)


def test_cell_shows_no_chart_while_the_panel_has_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("labhelpers.recording.charts.live.in_batch", lambda: False)
    monkeypatch.setattr("IPython.display.display", display := Mock())
    monkeypatch.setattr("IPython.core.getipython.get_ipython", lambda: Mock(execution_count=1))
    monkeypatch.setattr("labhelpers.recording.panel_chart.has_panel", lambda _: True)
    LiveDisplay(Mock()).show()
    assert display.call_args.args[0]["text/plain"] == ""
