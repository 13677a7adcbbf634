"""The table of results, and that every view of an incident gives its figures."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from dataclasses import replace
from html import unescape
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pandas as pd
import pytest

from labhelpers import charts, experiment
from labhelpers.common.errors import UsageError
from labhelpers.common.patroni.settings import Settings, Timing
from labhelpers.recording.analysis.lanes import Stretches
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.results import results_of
from labhelpers.recording.analysis.summary import summary_sentences
from labhelpers.recording.archive import PastSession, load_session, save_audit
from labhelpers.recording.charts.data import chart_data_of
from labhelpers.recording.charts.headline import final_headline
from labhelpers.recording.charts.svg import picture
from labhelpers.recording.findings import outage_finding
from labhelpers.recording.records import Attempt, KeyEvent, Mark, ProgramEnd, Record, to_json
from labhelpers.recording.storage import Recording
from tests.support import scenes
from tests.support.dice import dice
from tests.support.incident_series import CLIENTS, Series
from tests.support.scripted_panel import accounts_of

Z = scenes.ZERO
SHOP = CLIENTS["shop"]
OUTAGES = {"multi-host": 8.0, "reports": 9.0, "shop": 11.0}


@pytest.fixture(autouse=True)
def english(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")


def unaudited(records: list[Record]) -> PastSession:
    return PastSession("scene", Recording(records), Settings(), [])


def headline_of(session: PastSession, **period: Any) -> str:
    figure = charts.incident_figure(session.recording, accounts=session.accounts, **period)
    return figure.layout.meta.replace("\N{NO-BREAK SPACE}", " ")


def shop_row(session: PastSession) -> Any:
    return experiment.results(session).set_index("client").loc["shop"]


@pytest.mark.parametrize("number", range(8))
def test_results_comparison_and_headline_give_the_known_outages_and_losses(number: int) -> None:
    draw, series = dice(number), Series()
    for _ in range(draw.randrange(2, 7)):
        series.draw(draw)
    session = series.session()
    results, comparison = experiment.results(session), experiment.compare(session)
    incidents, chart_data = results_of(session.recording, session.accounts), chart_data_of(session.recording.records)
    assert (len(results), len(comparison)) == (3 * len(series.truths), 2 * len(series.truths))
    assert results.lost_commits.sum() == sum(len(account.lost) for account in session.accounts)
    for position, truth in enumerate(series.truths):
        rows = results.iloc[3 * position : 3 * position + 3].set_index("client")
        assert rows.outage_seconds.to_dict() == pytest.approx(truth.outages, abs=0.002)
        assert rows.lost_commits.to_dict() == truth.lost
        assert set(zip(rows.incident, rows.old_leader, rows.new_leader, rows.resumed, strict=True)) == {
            (truth.kind, truth.old_leader, truth.new_leader, True)
        }
        assert rows.latency_ms["multi-host"] == 4 and rows.latency_ms["shop"] is pd.NA

        built_in, shop = (comparison.iloc[2 * position + offset] for offset in (0, 1))
        waits = {name: f"{seconds:.1f} s" if seconds else "—" for name, seconds in truth.outages.items()}
        assert [row.get("no commit for", "—") for row in (built_in, shop)] == [waits["multi-host"], waits["shop"]]
        assert built_in["commits lost"] == str(truth.lost["multi-host"] + truth.lost["reports"])
        assert shop["commits lost"] == str(truth.lost["shop"])

        headline = str(final_headline(chart_data, incidents[position].outage, incidents))
        has_failed_over = truth.old_leader != truth.new_leader
        assert f"{truth.new_leader} {'took over' if has_failed_over else 'still held the leader key'}" in (
            headline.replace("was still the leader", "still held the leader key")
        )
        for name in ("multi-host", "shop"):
            writes = f"stopped for {waits[name]}" if has_failed_over else "did not stop"
            assert f"Client {name}: writes {writes}." in headline
        losses = ", ".join(f"{name} {count}" for name, count in truth.lost.items())
        assert (f"Lost commits: {losses}." in headline) == any(truth.lost.values())


def test_chart_of_an_earlier_period_describes_the_incident_that_it_shows() -> None:
    session = Series().failover("primary-frozen", OUTAGES).failover("primary-shutdown", dict.fromkeys(CLIENTS, 3))
    headline = headline_of(session.session(), begin=5, end=30)
    assert "pg-2 took over. Client multi-host: writes stopped for 8.0 s." in headline and "pg-3" not in headline


def test_commits_of_a_thawed_leader_count_for_the_incident_that_replaced_it() -> None:
    recording = Recording(scenes.two_incidents())
    results = experiment.results(PastSession("two", recording, Settings(), accounts_of(recording)))
    assert results.query("client == 'pinned to pg-1'").lost_commits.tolist() == [4, 0]


def test_report_and_summary_name_the_losses_of_earlier_incidents() -> None:
    session: Any = Series().failover("primary-power-cut", OUTAGES, lost=5).harmless().session()
    finding: Any = outage_finding(session)
    assert finding["lost"] == 0 and finding["sentence"].endswith("Other incidents lost 15 commits.")
    assert summary_sentences(session)[-1] == "Earlier incidents account for 15 of these losses."


def test_recording_without_an_incident_has_a_row_whose_outage_is_unknown() -> None:
    calm, frozen = Series().session(), Series().failover("primary-frozen", OUTAGES).session()
    row = experiment.results(calm).iloc[0]
    assert row[["incident", "resumed", "outage_seconds", "new_leader"]].isna().all()
    assert (row.lost_commits, row.latency_ms) == (0, 4)
    assert experiment.compare(calm, frozen)["incident"].tolist() == ["—"] * 2 + ["Freeze the primary"] * 2


def test_results_have_each_timing_in_its_own_column() -> None:
    session = replace(Series().session(), settings=Settings(timing=Timing(40, 7, 15)))
    assert experiment.results(session).loc[0, ["ttl", "loop_wait", "retry_timeout"]].tolist() == [40, 7, 15]


def test_headline_gives_the_split_brain_of_the_results() -> None:
    second = [Attempt(Z + at / 4, Z + at / 4, "app-1", at, 1, "acknowledged", "pg-2") for at in range(160, 201)]
    session = unaudited([*scenes.two_leaders(), *second])
    assert "were primaries for 23.5 s. Two nodes acknowledged commits for 10.0 s." in headline_of(session)
    assert experiment.compare(session)["two nodes wrote for"].tolist() == ["10.0 s"]


def test_name_of_a_program_stays_text(monkeypatch: pytest.MonkeyPatch) -> None:
    name = "<a href=x>shop</a> &amp;"
    monkeypatch.setitem(CLIENTS, "shop", f"program:{name}")
    session = Series().failover("primary-frozen", OUTAGES, lost=2).session()
    figure = charts.incident_figure(session.recording, accounts=session.accounts).to_dict()
    del figure["layout"]["meta"]  # the summary as plain text, which Plotly does not draw
    for html in (json.dumps(figure), picture(figure, "chart"), experiment.compare(session)._repr_html_()):
        assert "<a " not in html and name in unescape(html)


def test_simultaneous_faults_are_one_incident() -> None:
    both = [*scenes.frozen_primary(), Mark(Z - 5, "earlier", "replica-frozen", ("pg-3",))]
    [row] = experiment.results(unaudited(both)).itertuples()
    assert (row.incident, row.lost_commits) == ("replica-frozen + primary-frozen", pd.NA)


def test_tables_are_the_same_in_french(monkeypatch: pytest.MonkeyPatch) -> None:
    session = unaudited(scenes.two_incidents())
    tables = experiment.results(session), session.commits(), session.members()
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "fr")
    assert all(map(pd.DataFrame.equals, tables, (experiment.results(session), session.commits(), session.members())))


def test_commits_and_members_count_their_seconds_from_the_incident() -> None:
    session = unaudited(scenes.frozen_primary())
    commits, members = session.commits(), session.members().query("member == 'pg-2'")
    assert len(commits) == len(session.recording.attempts) and commits.lost.isna().all()
    assert commits.query("member == 'pg-2'").seconds.min() == pytest.approx(32.1, abs=0.05)
    assert members.query("role == 'leader'").iloc[0][["seconds", "timeline"]].tolist() == [32.0, 4]
    assert members.lag_bytes.iloc[0] == 0 and members.lag_bytes.iloc[-1] is pd.NA


def test_commits_say_which_were_lost() -> None:
    commits = Series().failover("primary-power-cut", OUTAGES, lost=2).session().commits()
    assert commits.query("lost and client == 'shop'").key.tolist() == ["key-119", "key-120"]


@pytest.mark.parametrize("table", [experiment.results, experiment.compare])
@pytest.mark.parametrize("arguments", [(), (None,), ([],)])
def test_anything_but_recordings_is_refused_with_an_example(table: Callable[..., object], arguments: Any) -> None:
    with pytest.raises(UsageError, match=r"\(frozen, crashed\)"):
        table(*arguments)


def shop_without_commits(since: float, until: float = float("inf"), *others: Record) -> PastSession:
    """A failover at 12 s, undone at 25 s, after which the shop lacks the commits of a period."""
    records = Series().failover("primary-power-cut", OUTAGES).records()
    kept = [r for r in records if not (isinstance(r, Attempt) and r.client == SHOP and since < r.at - Z < until)]
    return unaudited([*kept, *others])


def test_hanging_program_does_not_get_the_outage_of_the_built_in_client() -> None:
    session = shop_without_commits(13, float("inf"), ProgramEnd(Z + 37, SHOP, None, "still trying\n"))
    row = shop_row(session)
    assert (row.resumed, row.outage_seconds, row.waited_seconds, row.exit_status) == (False, pd.NA, 25, pd.NA)
    assert experiment.compare(session)["no commit for"].tolist() == ["8.0 s", "> 25.0 s"]
    assert "Client shop: writes had not resumed after 25.0 s." in headline_of(session)
    assert (outage := session.outage(client="shop")) and outage.sentence().endswith("“still trying”.")


def test_program_that_exits_has_its_status_and_no_outage() -> None:
    session = shop_without_commits(13, float("inf"), ProgramEnd(Z + 14, SHOP, 3, "no route\n"))
    row = shop_row(session)
    assert (row.resumed, row.outage_seconds, row.exit_status, row.stderr) == (False, pd.NA, 3, "no route\n")
    assert row.waited_seconds is pd.NA
    assert "Client shop: writes did not resume; exited with status 3." in headline_of(session)


def test_program_that_resumes_after_the_undo_is_reported_as_such() -> None:
    session = shop_without_commits(13, 29.95)
    assert shop_row(session)[["resumed", "resumed_after_undo", "outage_seconds"]].tolist() == [True, True, 18]
    assert "resumed only when the incident was undone" in headline_of(session)


def stored(folder: Path, series: Series, lines: list[str]) -> Any:
    (path := folder / "series-20260101-100000.jsonl").write_text("".join(lines))
    save_audit(path, Settings(), series.session().accounts)
    return load_session(path, "series")


def test_copy_of_a_recording_gives_the_same_results_without_a_lab(tmp_path: Path) -> None:
    series = Series().failover("primary-frozen", OUTAGES, lost=2)
    original = stored(tmp_path, series, [to_json(record) + "\n" for record in series.records()])
    for suffix in (".jsonl", ".audit.json"):
        content = (tmp_path / f"series-20260101-100000{suffix}").read_bytes()
        (tmp_path / f"my copy{suffix}").write_bytes(content.replace(b"\n", b"\r\n"))
    copy = experiment.load(str(tmp_path / "my copy.jsonl"))
    assert experiment.results(replace(copy, name="series")).equals(experiment.results(original))
    assert copy.has_lost_commits and "Lost commits: multi-host 2" in headline_of(copy)


@pytest.mark.parametrize("content", [b"", b"{", b'{"settings": null}', "{}".encode("utf-16")])
def test_unusable_audit_of_a_copy_is_reported_and_left_as_it_is(
    tmp_path: Path, content: bytes, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "copy.jsonl").write_text("".join(to_json(record) + "\n" for record in Series().records()))
    (tmp_path / "copy.audit.json").write_bytes(content)
    before = {file: file.read_bytes() for file in tmp_path.iterdir()}
    assert experiment.results(experiment.load(tmp_path / "copy.jsonl")).lost_commits.isna().all()
    assert "copy.audit.json is damaged" in capsys.readouterr().err
    assert {file: file.read_bytes() for file in tmp_path.iterdir()} == before


def test_killed_recording_is_recalled_with_unknown_losses_and_no_false_outage(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    calm = scenes.until(scenes.frozen_primary(fault=200, gone=300, taken=300, promoted=300, thaw=300), 19)
    records = [*calm, Mark(Z + 5, "m0", "replica-frozen", ("pg-3",)), ProgramEnd(Z + 21, SHOP)]
    (tmp_path / "killed-20260101-100000.jsonl").write_text("".join(to_json(record) + "\n" for record in records))
    (tmp_path / "empty-20260101-100000.jsonl").touch()
    lab: Any = SimpleNamespace(paths=SimpleNamespace(recordings=tmp_path))
    killed = experiment.recall(lab, "empty", "killed")
    assert killed and not killed.has_lost_commits and "lost commits of" in capsys.readouterr().err
    row = experiment.results(killed).iloc[0]
    assert (row.outage_seconds, row.lost_commits, row.ttl, row.synchronous_mode) == (0, pd.NA, 30, pd.NA)
    counted = Series().failover("primary-frozen", OUTAGES).session()
    assert experiment.compare(killed, counted)["commits lost"].tolist() == ["?", "0", "0"]


def test_damage_is_reported_and_only_its_incident_is_unknown(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    series = Series().failover("primary-frozen", OUTAGES).failover("primary-shutdown", OUTAGES)
    lines = {to_json(record) + "\n": record.at - Z for record in series.records()}
    session = stored(tmp_path, series, ["\0" * len(line) if 18 < at < 22 else line for line, at in lines.items()])
    assert "is damaged" in capsys.readouterr().err
    damaged, intact = (experiment.results(session).iloc[row] for row in (0, 3))
    assert damaged.damaged and damaged[["resumed", "outage_seconds", "lost_commits", "new_leader"]].isna().all()
    assert intact.outage_seconds == 8
    assert experiment.compare(session)["no commit for"][0] == "damaged recording"
    assert "damaged" in headline_of(session, begin=5, end=30)


def test_file_that_lacks_its_end_does_not_show_a_hanging_client(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    series = Series().failover("primary-frozen", OUTAGES)
    session = stored(tmp_path, series, [to_json(record) + "\n" for record in series.records() if record.at < Z + 19.8])
    assert "is damaged" in capsys.readouterr().err
    assert experiment.results(session).resumed.isna().all()


def test_incident_that_was_undone_early_is_not_blamed_on_the_prediction() -> None:
    scene = scenes.frozen_primary(thaw=27, first=27.1, promoted=200)
    records = [record for record in scene if not (isinstance(record, KeyEvent) and record.at > Z)]
    outage = measure_outage(Recording(records), prediction=scenes.predict("failover"))
    assert outage and outage.outcome_predicted is None and "undone too early" in outage.sentence()


def test_lane_with_too_many_stretches_extends_no_leader() -> None:
    lane = Stretches(limit=4)
    for at, state in enumerate(["replica"] * 10 + ["leader"] * 10 + ["stopped"] + ["replica"] * 19 + ["leader"]):
        lane.note(at / 10, state)
    assert [(stretch.begin, stretch.end) for stretch in lane if stretch.what == "leader"] == [(1, 2), (4, 4)]


def test_comparison_shows_the_limit_of_slots_if_only_that_differs() -> None:
    _, *records = scenes.frozen_primary()
    headers = (replace(scenes.header(), max_slot_wal_keep_size=limit) for limit in ("-1", "128MB"))
    table = experiment.compare(*(unaudited([header, *records]) for header in headers))
    assert table["max_slot_wal_keep_size"].tolist() == ["-1", "128MB"]


def test_comparison_has_the_phases_of_the_report_also_if_writes_went_on() -> None:
    session: Any = Series().failover("partition", OUTAGES, isolated_seconds=3).session()
    finding: Any = outage_finding(session)
    phases, row = dict(finding["phases"]), experiment.compare(session).iloc[0]
    assert row["waiting for the leader key"] == f"{phases['detect']:.1f} s"
    assert row["election and promotion"] == f"{phases['elect']:.1f} s"


@pytest.mark.parametrize("table", [experiment.results, experiment.compare])
def test_work_grows_linearly_with_the_incidents(table: Callable[..., object]) -> None:
    def calls(count: int) -> int:
        series = Series(calm_seconds=3)
        for _ in range(count):
            series.failover("primary-power-cut", dict.fromkeys(CLIENTS, 2), lost=1)
        session, events, before = series.session(), list[None](), sys.getprofile()
        sys.setprofile(lambda *_: events.append(None))
        try:
            table(session)
        finally:
            sys.setprofile(before)
        return len(events)

    calls(1)  # the imports
    small, medium, large = calls(5), calls(15), calls(45)
    assert large - medium < 3.3 * (medium - small)
