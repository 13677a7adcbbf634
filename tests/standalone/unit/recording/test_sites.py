"""Recordings of a lab with sites: clients that die with theirs, a flapping link, and the chart's lanes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pandas as pd
import pytest

from labhelpers import charts, experiment
from labhelpers.common.errors import WaitTimeoutError
from labhelpers.common.patroni.settings import Settings
from labhelpers.lab.nodes.sites import Sites
from labhelpers.recording.analysis.audit import account_for
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.summary import summary_sentences
from labhelpers.recording.analysis.timeline import undone_at
from labhelpers.recording.archive import PastSession
from labhelpers.recording.charts.data import chart_data_of
from labhelpers.recording.collectors.resolver import loopback_resolvers
from labhelpers.recording.marks import Marks
from labhelpers.recording.records import (
    Attempt,
    ClientEnd,
    ClientInfo,
    KeyEvent,
    Mark,
    NodeChange,
    NodeEvent,
    ProgramEnd,
    Record,
    from_json,
    to_json,
)
from labhelpers.recording.storage import Recording
from labhelpers.simulation.prediction import Prediction
from tests.support import scenes

Z = scenes.ZERO
NODES = {"A": ("e1", "pg-1", "pg-3"), "B": ("e2", "pg-2"), "C": ("e3",)}
SITES = Sites(NODES, (("A", "B", 8.0), ("A", "C", 20.0), ("B", "C", 20.0)))
HEADER = replace(scenes.header(), sites=SITES)
APP, SHOP = "app-000000", "program:shop"
POWER_CUT = Mark(Z + 21, "cut", "site-power-cut", NODES["A"], ordered_at=Z + 19.9)
FLAPS = Mark(Z + 20, "flaps", "link-flaps", strength={"down_seconds": 5, "up_seconds": 10, "times": 3})


@pytest.fixture(autouse=True)
def english(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")


def commits(client: str, *periods: tuple[float, float]) -> list[Record]:
    times = [Z + tenth / 10 for begin, end in periods for tenth in range(int(begin * 10), int(end * 10) + 1)]
    return [Attempt(at, at, client, number, 1, "acknowledged") for number, at in enumerate(times, 1)]


def fire(*earlier: Record, app_site: str = "B") -> list[Record]:
    """Site A loses its power after 20 s, with the shop. The built-in client resumes on pg-2, unless it is there too."""
    sites = {APP: app_site, SHOP: "A"}
    records: list[Record] = [HEADER, KeyEvent(Z, "held", "pg-1"), *earlier, POWER_CUT]
    for client, site in sites.items():
        records += [ClientInfo(Z, client, rate=10, site=site)]
        records += [*commits(client, (0, 20)), ClientEnd(Z + 19.9, client, "A")] if site == "A" else []
        records += commits(client, (0, 20), (50, 60)) if site != "A" else []
    records += [KeyEvent(Z + 47, "absent"), KeyEvent(Z + 48, "held", "pg-2"), NodeEvent(Z + 49, "pg-2", "promoted", 2)]
    return [*records, *(ClientEnd(Z + 60, client) for client in sites)]


def past(records: Sequence[Record]) -> PastSession:
    """A finished recording in which the shop's last three commits were lost."""
    recording = Recording(records)
    rows = {"pg-2": {APP: range(1000), SHOP: range(199)}}
    accounts = [account_for(info.client, recording.attempts, rows, "pg-2") for info in recording.clients]
    return PastSession("fire", recording, Settings(), accounts)


def running(records: Sequence[Record]) -> Any:
    recording = Recording(records)

    def outage(client: str | None = None) -> Any:
        return measure_outage(recording, client=client)

    return SimpleNamespace(recording=recording, accounts=[], check=lambda: None, outage=outage)


def test_sites_survive_the_file_and_a_header_without_them_is_unchanged() -> None:
    assert from_json(to_json(HEADER)) == HEADER
    assert "sites" not in to_json(scenes.header()) and not Recording([scenes.header()]).sites


def test_mark_of_an_earlier_release_still_opens() -> None:
    line = '{"record":"mark","at":1.0,"id":"m","what":"partition","cuts_only_client":false}'
    assert from_json(line) == Mark(1.0, "m", "partition")


def test_client_that_died_with_its_site_has_no_outage_and_its_commits_are_audited() -> None:
    results = experiment.results(past(fire())).set_index("client")
    assert results.site.to_dict() == {"multi-host": "B", "shop": "A"}
    assert results.lost_commits.to_dict() == {"multi-host": 0, "shop": 3}
    assert results.outage_seconds["multi-host"] == 30 and set(results.new_leader) == {"pg-2"}
    unknown = ["resumed", "recovered", "outage_seconds", "waited_seconds", "outages", "downtime_seconds", "exit_status"]
    assert results.loc["shop", unknown].isna().all()


@pytest.mark.parametrize(("app_site", "dead"), [("B", ["shop"]), ("A", ["multi-host", "shop"])])
def test_every_view_says_which_clients_died(app_site: str, dead: list[str]) -> None:
    session = past(fire(app_site=app_site))
    summary = " ".join(summary_sentences(running(session.recording.records)))
    figure = charts.incident_figure(session.recording, accounts=session.accounts)
    for text in (summary, figure.layout.meta):
        assert [name for name in ("multi-host", "shop") if f"Client {name}: died with site A." in text] == dead
        assert "resume" not in text and "stalled" not in text
    assert "Site A lost its power." in summary
    assert list(experiment.compare(session)["no commit for"]).count("died with site A") == len(dead)
    assert [label for trace in figure.data if trace.type == "bar" for label in trace.text].count(
        "died with site A"
    ) == len(dead)


def test_wait_for_writes_returns_at_once_for_a_client_that_died(capsys: pytest.CaptureFixture[str]) -> None:
    records = [record for record in fire(app_site="A") if record.at < Z + 22]
    outage = experiment.wait_for_writes(running(records), timeout=0, client=["multi-host", "shop"])
    assert outage is not None and outage.died_with_site == "A"
    assert capsys.readouterr().out == "Client multi-host: died with site A.\nClient shop: died with site A.\n"


def test_wait_for_writes_gives_the_outage_of_the_survivor() -> None:
    outage = experiment.wait_for_writes(running(fire()), timeout=0, client=["shop", "multi-host"])
    assert outage is not None and outage.outage_seconds == pytest.approx(30)


@pytest.mark.parametrize(("seconds", "status"), [(15, 1), (20.2, None)])
def test_only_an_exit_before_the_power_cut_is_the_programs_own(seconds: float, status: int | None) -> None:
    recording = Recording(fire(ProgramEnd(Z + seconds, SHOP, 1)))
    outage = measure_outage(recording, client="shop")
    assert outage is not None and (outage.exit_status, outage.died_with_site) == (status, None if status else "A")


def test_incident_before_the_power_cut_keeps_its_own_figures() -> None:
    partition = Mark(Z + 10, "partition", "partition", (*NODES["A"], *NODES["B"]))
    shop = experiment.results(past(fire(partition))).query("client == 'shop'")
    assert shop.incident.tolist() == ["partition", "partition + site-power-cut"]
    assert shop.outage_seconds.tolist() == [0, pd.NA]


def test_power_that_returns_does_not_end_a_partition() -> None:
    partition = Mark(Z + 10, "partition", "partition", (*NODES["A"], *NODES["B"]), is_of_links=True)
    states: list[tuple[float, Any]] = [(0, "running"), (21, "stopped"), (55, "running")]
    recording = Recording(fire(partition, *(NodeChange(Z + at, "pg-1", state) for at, state in states)))
    assert [mark.until for mark in chart_data_of(recording.records).shown_marks()] == [None, Z + 55]
    assert undone_at(recording, replace(partition, until=Z + 58)) == Z + 58


@pytest.mark.parametrize(
    ("sites", "round_trip_ms"),
    [(None, 0), (SITES, pd.NA), (replace(SITES, links=tuple((*link[:2], 8.0) for link in SITES.links)), 8)],
)
def test_round_trip_is_that_of_the_sites_if_they_have_only_one(sites: Sites | None, round_trip_ms: object) -> None:
    records = [replace(HEADER, sites=sites), ClientInfo(Z, APP, rate=10), *commits(APP, (0, 5))]
    assert experiment.results(past(records)).round_trip_ms.tolist() == [round_trip_ms]


def flapping(until: float) -> list[Record]:
    records = [HEADER, KeyEvent(Z, "held", "pg-1"), ClientInfo(Z, APP, rate=10, site="B"), FLAPS]
    return [one for one in [*records, *commits(APP, (0, 20), (26, 35), (42, 50), (56, 70))] if one.at <= Z + until]


def test_flapping_link_is_one_row_with_several_outages() -> None:
    (row,) = experiment.results(past(flapping(70))).itertuples()
    assert (row.incident, row.outages, row.outage_seconds, row.downtime_seconds) == ("link-flaps", 3, 7, 19)


def test_comparison_shows_only_those_strengths_of_flapping_that_differ() -> None:
    longer = [replace(FLAPS, strength=FLAPS.strength | {"times": 4}) if one is FLAPS else one for one in flapping(70)]
    table = experiment.compare(past(flapping(70)), past(longer))
    assert list(table["Times"]) == ["3", "4"] and "Down (s)" not in table


def test_wait_for_writes_outlasts_the_flapping() -> None:
    with pytest.raises(WaitTimeoutError):
        experiment.wait_for_writes(running(flapping(64.9)), timeout=0)
    outage = experiment.wait_for_writes(running(flapping(65.1)), timeout=0)
    assert outage is not None and outage.outages == 3


def test_chart_groups_its_lanes_by_site() -> None:
    layout = charts.incident_figure(Recording(fire())).layout
    assert layout.yaxis.ticktext == ("A · pg-1", "A · pg-3", "B · pg-2", "leader key")
    assert layout.yaxis3.ticktext == ("B · multi-host", "A · shop")
    assert [shape.y0 for shape in layout.shapes if shape.yref == "y"] == [1.5, 2.5]


@pytest.mark.parametrize(
    ("text", "servers"),
    [
        ("nameserver 127.0.0.53\noptions edns0\n", ["127.0.0.53"]),
        ("# nameserver 127.0.0.11\nnameserver 192.0.2.1\n", []),
        ("nameserver 192.0.2.1\nnameserver\t::1 # mine\nnameserver ::1\n", ["::1"]),
        ("search example\n", ["127.0.0.1"]),
    ],
)
def test_only_loopback_resolvers_need_forwarding(tmp_path: Path, text: str, servers: list[str]) -> None:
    (tmp_path / "resolv.conf").write_text(text)
    assert loopback_resolvers(tmp_path / "resolv.conf") == servers


@pytest.mark.parametrize(("app_site", "has_range"), [("B", False), ("C", True)])
def test_client_that_is_cut_from_the_leader_gets_no_range(
    app_site: str, has_range: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    prediction = Prediction("failover", 23, 33, ("pg-2",), cut_off_sites=("B",))
    monkeypatch.setattr("labhelpers.recording.marks.predict", lambda question: prediction)
    recording, written = Recording(fire(app_site=app_site)), []
    marks = Marks(lambda: recording, written.append, lambda mark, leader: object())
    marks.add("site-power-cut", NODES["A"])
    marks.wait_for_predictions()
    outage = measure_outage(recording, prediction=prediction)
    assert (outage.prediction is not None, written[-1].low_seconds is not None) == (has_range, has_range)


def test_pause_before_a_clients_death_belongs_to_the_partition_that_the_power_cut_joined() -> None:
    partition = Mark(Z + 5, "link", "partition")
    paused = {APP: (5, 21), SHOP: (5, 15)}

    def is_in_pause(record: Record) -> bool:
        return isinstance(record, Attempt) and paused[record.client][0] < record.at - Z < paused[record.client][1]

    session = past([record for record in fire(partition) if not is_in_pause(record)])
    assert "outside any incident" not in " ".join(summary_sentences(session))
    assert list(experiment.results(session).downtime_seconds) == [45, 10]
