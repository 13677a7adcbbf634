"""The chapters' truth table, from recordings made by hand."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, cast

import pytest

from labhelpers.incidents.prediction import Settings
from labhelpers.recording.analysis.audit import Account
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.archive import load_session, save_audit
from labhelpers.recording.comparison import compare, writers
from labhelpers.recording.records import Attempt, KeyEvent, Mark, NodeChange, NodeEvent, Record, to_json
from labhelpers.recording.session import Session
from labhelpers.recording.storage import Recording
from labhelpers.recording.text_table import TextTable
from tests.support import scenes

Z = scenes.ZERO
TWO = Mark(Z + 10, "two", "dcs-majority-lost", ("e2", "e3"))
LAST = Mark(Z + 20, "last", "etcd-node-lost", ("e1",))
HANGS = Mark(Z + 30, "hangs", "patroni-frozen", ("pg-3",), label_en="pg-3: Patroni frozen")
PARTITION = Mark(Z + 10, "cut", "primary-cut-from-etcd", ("pg-1",))


@dataclass
class Scripted:
    """A session whose recording is written by the test."""

    records: list[Record]
    name: str = "07-scene"
    settings: Settings = field(default_factory=Settings)
    accounts: list[Any] = field(default_factory=list)

    @property
    def recording(self) -> Recording:
        return Recording(self.records)

    def outage(self, mark: Mark | None = None) -> Outage | None:
        return measure_outage(self.recording, mark)


def session(*records: Record, name: str = "07-scene", **settings: Any) -> Session:
    records = (scenes.header(), KeyEvent(Z, "held", "pg-1", 1), *records)
    return cast(Session, Scripted([*records], name, Settings(**settings)))


def commits(node: str, begin: int, end: int) -> list[Record]:
    """Five a second."""
    times = [Z + begin + tick / 5 for tick in range((end - begin) * 5)]
    return [Attempt(at, at + 0.01, "app-1", round(5 * (at - Z)), 1, "acknowledged", node, 1) for at in times]


def column(name: str, *sessions: Session) -> list[str]:
    return compare(*sessions)[name].tolist()


@pytest.fixture(autouse=True)
def english(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")


def test_comparison_has_one_row_per_recording_and_no_empty_column() -> None:
    scene = scenes.frozen_primary()
    table = compare(cast(Session, Scripted(scene)), cast(Session, Scripted(scene)))
    assert list(table.columns) == [
        "incident",
        "recording",
        "no commit for",
        "waiting for the leader key",
        "election and promotion",
        "leader",
        "timeline",
    ]
    row = table.iloc[0]
    assert row["incident"] == "Freeze the primary"
    assert row["waiting for the leader key"] == "28.5 s"
    assert (row["leader"], row["timeline"]) == ("pg-1 → pg-2", "3 → 4")
    assert "></th>" not in table._repr_html_()


def test_comparison_separates_continued_writes_from_the_leader_key_wait() -> None:
    rec = session(Mark(Z + 10, "all", "dcs-lost", scenes.ETCD), *commits("pg-1", 0, 30), *commits("pg-1", 50, 51))
    row = compare(rec).iloc[0]
    assert (row["incident"], row["writes stopped after"], row["no commit for"]) == (
        "Lose the whole DCS",
        "19.8 s",
        "20.2 s",
    )
    assert "waiting for the leader key" not in row


def test_two_nodes_that_wrote_at_once_are_reported() -> None:
    others = commits("pg-2", 40, 50)
    row = compare(cast(Session, Scripted([*scenes.two_leaders(), *others]))).iloc[0]
    assert row["two nodes wrote for"] == "9.8 s"


@pytest.mark.parametrize(("first_commit", "change"), [(0, "1 → 2"), (11, "? → 2")])
def test_timeline_change_is_shown_although_no_client_waited(first_commit: int, change: str) -> None:
    takeover = [KeyEvent(Z + 30, "absent", None, 2), KeyEvent(Z + 31, "held", "pg-2", 3)]
    promotion = NodeEvent(Z + 32, "pg-2", "promoted", 2, "history file")
    recorded_session = session(PARTITION, *takeover, promotion, *commits("pg-1", first_commit, 50))
    assert column("timeline", recorded_session) == [change]


def test_recording_of_an_earlier_notebook_keeps_its_settings_and_lost_commits(tmp_path: Path) -> None:
    path = tmp_path / "07-freeze-20260101-100000.jsonl"
    path.write_text("".join(f"{to_json(record)}\n" for record in scenes.frozen_primary()))
    assert load_session(path, "07-freeze").accounts == []
    save_audit(path, Settings(synchronous="quorum"), [Account("app-1", "pg-2", 90, (7, 8), 0, 0, 0, {"pg-1": 2})])
    earlier = load_session(path, "07-freeze")
    assert earlier is not None
    row = compare(cast(Session, Scripted(scenes.frozen_primary())), earlier).iloc[-1]
    assert (row["synchronous_mode"], row["commits lost"], row["leader"]) == ("quorum", "2", "pg-1 → pg-2")


def test_table_is_translated(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "fr")
    assert column("attente de la clé de leader", cast(Session, Scripted(scenes.frozen_primary()))) == ["28,5 s"]


def test_same_fault_under_opposite_settings_has_a_column_for_the_setting() -> None:
    on = session(PARTITION, *commits("pg-1", 0, 50), name="on", failsafe=True)
    off = session(PARTITION, *commits("pg-1", 0, 20), *commits("pg-2", 35, 50), name="off")
    table = compare(on, off)
    assert table["failsafe_mode"].tolist() == ["true", "false"]
    assert table["who writes"].tolist() == ["pg-1", "pg-2"]
    assert "synchronous_mode" not in table
    assert "recording" not in table, "the setting tells the rows apart"


def test_each_kind_of_fault_adds_a_row_until_the_first_repair() -> None:
    thaw = NodeChange(Z + 40, "e1", "running")
    recorded_session = session(TWO, LAST, HANGS, thaw, *commits("pg-1", 0, 32), *commits("pg-1", 45, 50))
    table = compare(recorded_session)
    assert table[["incident", "who writes"]].to_numpy().tolist() == [
        ["Lose two etcd nodes", "pg-1"],
        ["Lose two etcd nodes + Lose one etcd node", "pg-1"],
        ["Lose two etcd nodes + Lose one etcd node + pg-3: Patroni frozen", "nobody"],
    ]
    assert writers(recorded_session) == ()


def test_same_fault_on_another_node_shares_its_row() -> None:
    partitions = [
        Mark(Z + at, node, "replica-power-cut", (node,), label_en=f"{node}: Power cut of a replica")
        for at, node in ((10, "pg-3"), (12, "pg-2"))
    ]
    assert column("incident", session(*partitions, *commits("pg-1", 0, 12))) == ["pg-3 pg-2: Power cut of a replica"]


def test_table_is_narrow_enough_for_a_page() -> None:
    before = Mark(Z - 60, "before", "replica-frozen", ("pg-3",))
    on, off = (session(before, PARTITION, *commits("pg-1", 0, 20), failsafe=mode) for mode in (True, False))
    html = compare(on, off)._repr_html_()
    assert "Freeze a replica<br>+ Cut off from etcd" in html
    assert ">failsafe_\u200bmode</th>" in html


def test_french_column_headers_are_no_wider_than_english(monkeypatch: pytest.MonkeyPatch) -> None:
    """The cells are short, so a column is as wide as the longest word of its head."""
    scene = cast(Session, Scripted(scenes.frozen_primary()))
    went_on = session(Mark(Z + 10, "all", "dcs-lost", scenes.ETCD), *commits("pg-1", 0, 30), *commits("pg-1", 50, 51))

    def room(language: str) -> int:
        monkeypatch.setenv("WORKSHOP_LANGUAGE", language)
        return sum(max(map(len, head.split())) for head in compare(scene, scene, went_on).columns)

    assert room("fr") <= room("en")


def test_fault_older_than_the_recording_has_no_row_of_its_own() -> None:
    before = Mark(Z - 60, "before", "replica-frozen", ("pg-3",))
    assert column("incident", session(before, PARTITION, *commits("pg-1", 0, 20))) == [
        "Freeze a replica + Cut off from etcd"
    ]


def test_repair_of_an_older_fault_does_not_end_the_latest() -> None:
    before = Mark(Z - 60, "before", "replica-frozen", ("pg-3",), until=Z + 11)
    recorded_session = session(before, PARTITION, *commits("pg-1", 0, 12), *commits("pg-2", 35, 50))
    assert writers(recorded_session) == ("pg-2",)


def test_fault_that_is_over_is_not_in_the_next_row() -> None:
    first = Mark(Z + 10, "first", "replica-frozen", ("pg-3",), until=Z + 15)
    second = Mark(Z + 20, "second", "patroni-frozen", ("pg-2",), until=Z + 25)
    assert column("incident", session(first, second, *commits("pg-1", 0, 30))) == ["Freeze a replica", "Patroni frozen"]


def test_unfinished_outage_is_shown_as_unfinished() -> None:
    assert column(
        "no commit for", session(PARTITION, *commits("pg-1", 0, 11), NodeChange(Z + 41, "e1", "running"))
    ) == ["> 30.2 s"]


def test_nodes_that_accept_writes_during_an_ongoing_fault_are_reported() -> None:
    assert writers(session(PARTITION, *commits("pg-1", 0, 20), *commits("pg-2", 35, 40))) == ("pg-2",)
    assert writers(session(PARTITION, *commits("pg-1", 0, 39), *commits("pg-2", 39, 40))) == ("pg-2",)
    assert writers(session(PARTITION, *commits("pg-1", 0, 40), *commits("pg-2", 35, 40))) == ("pg-1", "pg-2")


def test_late_answer_of_a_thawed_node_does_not_make_it_a_writer() -> None:
    late_answer = Attempt(Z + 10, Z + 39.5, "pinned", 1, 1, "acknowledged", "pg-1", 1)
    assert writers(session(PARTITION, late_answer, *commits("pg-2", 35, 40))) == ("pg-2",)


def test_comparison_keeps_the_arrow_with_the_old_leader_and_emphasizes_only_losses() -> None:
    table = TextTable({"leader": ["pg-2 → pg-1", "pg-1"], "timeline": ["3", "4"], "commits lost": ["20", "0"]})
    html = table._repr_html_()
    assert 'nowrap">pg-2 →</span> <span' in html
    assert html.count("</b>") == 1 and ">20</b>" in html
    assert "</b>" not in TextTable({"timeline": ["3"]})._repr_html_()


def test_wal_writer_that_exits_with_postgresql_is_no_repair() -> None:
    job = Mark(Z + 5, "job", "wal-writer", ("pg-1",), until=Z + 25)
    takeover = [KeyEvent(Z + 26, "absent", None, 2), KeyEvent(Z + 27, "held", "pg-2", 3)]
    table = compare(session(job, *takeover, *commits("pg-1", 0, 20), *commits("pg-2", 28, 40)))
    assert table["leader"].tolist() == ["pg-1 → pg-2"]
    assert "who writes" not in table
