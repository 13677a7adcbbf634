"""Trouble that comes and goes. Every view must agree with a plain count of the commits and the samples."""

from __future__ import annotations

import csv
import random
from dataclasses import dataclass, field, replace
from itertools import pairwise
from statistics import median
from types import SimpleNamespace
from typing import Any

import pandas as pd
import pytest

from labhelpers import charts, experiment
from labhelpers.common.i18n import speaking
from labhelpers.common.patroni.settings import Settings
from labhelpers.course.execution.results import RunRecord
from labhelpers.recording.analysis.audit import Account
from labhelpers.recording.analysis.invariants import report
from labhelpers.recording.analysis.results import results_of
from labhelpers.recording.analysis.summary import summary_sentences
from labhelpers.recording.archive import PastSession
from labhelpers.recording.charts.data import chart_data_of
from labhelpers.recording.charts.markers import markers_of
from labhelpers.recording.collectors.output import Output
from labhelpers.recording.findings import outage_finding
from labhelpers.recording.records import Attempt, ClientEnd, ClientInfo, KeyEvent, Mark, MemberSample, NodeEvent
from labhelpers.recording.storage import Damage, Recording
from labhelpers.trainer.batch.measurements import measurements_of, to_csv
from labhelpers.trainer.batch.report import report_html
from tests.support import scenes, services, sweeps
from tests.support.dice import dice

pytestmark = pytest.mark.usefixtures("english")

Z, APP, FAULT = scenes.ZERO, "app-000000", 12.0


@dataclass
class Scene:
    """A recording of one client at ten commits a second, which grows by one stretch at a time."""

    now: float = Z
    records: list[Any] = field(
        default_factory=lambda: [scenes.header(), KeyEvent(Z, "held", "pg-1"), ClientInfo(Z, APP, rate=10)]
    )

    def sample(self, role: Any = "leader", member: str = "pg-1", **fields: Any) -> Scene:
        return self.add(MemberSample(self.now, member, "running", True, "patroni", role, **fields))

    def add(self, *records: Any) -> Scene:
        self.records += records
        return self

    def write(self, seconds: float, every: float = 0.1, latency: float = 0.004, node: str = "pg-1") -> Scene:
        for _ in range(round(seconds / every)):
            self.now += every
            self.add(Attempt(self.now - latency, self.now, APP, len(self.records), 1, "acknowledged", node))
        return self.sample(member=node)

    def pause(self, seconds: float, *, is_demoted: bool = False, error: str = "read-only") -> Scene:
        """Fail every 1.5 s. The next commit ends a pause of so many seconds."""
        end = self.now + seconds - 0.1
        while self.now + 1.5 < end:
            self.now += 1.5
            self.add(Attempt(self.now - 1.5, self.now, APP, len(self.records), 1, "unknown", error=error))
            self.sample("replica" if is_demoted else "leader")
        self.now = end
        return self

    def mark(self, what: str = "bad-link", **fields: Any) -> Scene:
        return self.add(Mark(self.now + 0.001, what, what, **fields))

    def session(self, *, is_damaged: bool = False) -> Any:
        records = [*self.records, ClientEnd(self.now, APP)]
        commits = [record for record in records if getattr(record, "outcome", None) == "acknowledged"]
        if is_damaged:
            records = [Damage() if FAULT + 1 < record.at - Z < FAULT + 4 else record for record in records]
        return PastSession("scene", Recording(records), Settings(), [Account(APP, "pg-1", len(commits), (), 0, 0, 0)])


def drawn(draw: random.Random, *, is_marked: bool) -> Scene:
    scene = Scene().write(FAULT)
    if is_marked:
        scene.mark()
    for _ in range(draw.randrange(1, 6)):
        match draw.choice(["outage", "demotion", "hiccup", "slow"]):
            case "slow":
                scene.write(draw.randrange(5, 40), every=0.25, latency=0.24)
            case "hiccup":
                scene.pause(draw.randrange(11, 19) / 10)
            case kind:
                scene.pause(draw.randrange(25, 200) / 10, is_demoted=kind == "demotion")
        scene.write(draw.randrange(4, 8))
    return scene


def views(session: Any) -> SimpleNamespace:
    """Return what each view shows of a recording."""
    finding = outage_finding(session)
    run = RunRecord("test-none", "en", sweeps.STARTED_AT, 1.0, (sweeps.chapter(*filter(None, [finding])),))
    figure = charts.incident_figure(session.recording, accounts=session.accounts)
    return SimpleNamespace(
        row=experiment.results(session).iloc[-1],
        comparison=" ".join(experiment.compare(session).iloc[-1]),
        summary=" ".join(summary_sentences(session)),
        headline=figure.layout.meta.replace("\N{NO-BREAK SPACE}", " "),
        headings=" ".join(note.text for note in figure.layout.annotations),
        report=report(results_of(session.recording, session.accounts), session.accounts),
        cost=experiment.finish(SimpleNamespace(stopped=True, recording=session.recording, accounts=session.accounts)),
        csv=next(csv.DictReader(to_csv(measurements_of([run]), []).splitlines())),
        run=run,
    )


@pytest.mark.parametrize("is_marked", [True, False])
@pytest.mark.parametrize("number", range(12))
def test_every_view_agrees_with_a_plain_count(number: int, is_marked: bool, tmp_path: Any) -> None:
    scene = drawn(dice(number), is_marked=is_marked)
    attempts = [record for record in scene.records if isinstance(record, Attempt)]
    commits = [attempt for attempt in attempts if attempt.outcome == "acknowledged"]
    gaps = [(earlier.finished, later.finished - earlier.finished) for earlier, later in pairwise(commits)]
    roles = [record.role for record in scene.records if isinstance(record, MemberSample)]
    demotions = list(pairwise(roles)).count(("leader", "replica"))
    begin = Z + FAULT if is_marked else next((at for at, seconds in gaps if seconds > 2), None)
    pauses = [seconds for at, seconds in gaps if seconds > 0.3 and at > (begin or Z) - 0.01]

    seen = views(scene.session())
    row = seen.row
    assert seen.cost.waited_seconds == pytest.approx(sum(seconds for _, seconds in gaps if seconds > 0.3))
    assert (row.outages, row.downtime_seconds) == (len(pauses), pytest.approx(sum(pauses)))
    assert row.demotions == demotions and seen.report.holds
    if begin is None:
        assert row.incident is pd.NA and "stopped" not in seen.headline + seen.summary
        return
    during = [commit for commit in commits if commit.finished > begin]
    assert row.incident == ("bad-link" if is_marked else "unmarked")
    assert row.outage_seconds == pytest.approx(max(pauses, default=0))
    assert row.failed_attempts == sum(attempt.error is not None and attempt.at > begin - 0.01 for attempt in attempts)
    assert row.rate_during == pytest.approx(len(during) / (scene.now - begin), rel=0.06)
    assert row.latency_during_ms == pytest.approx(1000 * median(commit.finished - commit.at for commit in during))
    for name in ("outages", "downtime_seconds", "demotions", "failed_attempts", "rate_during", "outage_seconds"):
        assert float(seen.csv[name]) == pytest.approx(row[name])

    texts = [seen.summary, seen.headline, seen.comparison, str(seen.report)]
    if pauses:
        assert all(f"{max(pauses):.1f} s" in text and ("longest" in text) == (len(pauses) > 1) for text in texts)
        assert ("Writes stopped" in seen.headline) == (max(pauses) > 2)
    total = f"{len(pauses)} pauses, {sum(pauses):.1f} s in total"
    assert all((total in text) == (len(pauses) > 1) for text in (seen.summary, report_html(seen.run, tmp_path)))
    assert all(("demoted" in text) == bool(demotions) for text in (seen.summary, seen.comparison))
    assert not demotions or ("remained" not in seen.summary and "still the leader" not in seen.headline)
    assert ("Commit latency" in seen.headings) == any(commit.finished - commit.at > 0.1 for commit in commits)


@pytest.mark.parametrize("number", range(6))
def test_every_view_leaves_a_damaged_stretch_unknown(number: int) -> None:
    seen = views(drawn(dice(number), is_marked=True).session(is_damaged=True))
    figures = ["outages", "downtime_seconds", "demotions", "failed_attempts", "rate_during", "latency_during_ms"]
    assert seen.row[figures].isna().all() and not any(seen.csv[name] for name in figures)
    assert seen.report.holds is None and "✓" not in str(seen.report) and seen.cost.waited_seconds is None
    assert all("damaged" in text for text in (seen.summary, seen.headline, seen.comparison, str(seen.report)))


def test_pauses_beside_a_marked_incident_add_no_row_and_are_named() -> None:
    scene = Scene().write(FAULT).pause(7).write(5)
    session = scene.mark(until=scene.now + 5).pause(3).write(20).pause(9).write(5).session()
    [row] = experiment.results(session).itertuples()
    assert (row.outages, row.outage_seconds, session.outage().fault.what) == (1, 3, "bad-link")
    assert "had 2 pauses outside any incident: 7.0 s, 9.0 s." in views(session).summary


def test_client_that_waits_again_at_the_end_has_not_recovered() -> None:
    seen = views(Scene().write(FAULT).mark().pause(20).write(30).pause(4.1).session())
    assert (seen.row.outages, seen.row.downtime_seconds, seen.row.recovered) == (2, 24, False)
    assert all("was waiting again at the end" in text for text in (seen.summary, seen.headline))


def test_longer_pause_after_the_undo_does_not_make_an_outage_a_collapsed_rate() -> None:
    session = Scene().write(FAULT).mark(until=Z + FAULT + 20).pause(20).write(0.3).pause(40).session()
    assert "rate fell" not in views(session).summary


def test_longest_pause_does_not_get_the_phases_of_an_earlier_failover() -> None:
    scene = Scene().write(FAULT).mark().pause(6)
    scene.add(KeyEvent(scene.now - 2, "absent"), KeyEvent(scene.now - 1, "held", "pg-2")).write(20, node="pg-2")
    outage = scene.pause(7).write(5, node="pg-2").session().outage()
    assert (outage.outages, outage.phases, outage.writing_seconds, outage.measured_seconds) == (2, (), None, None)


def test_hiccup_long_after_the_fault_is_not_when_writes_stopped() -> None:
    seen = views(Scene().write(FAULT).mark().write(49).pause(0.8).write(10).session())
    assert "49" not in seen.comparison and all("paused briefly" in text for text in (seen.summary, seen.headline))


def test_collapsed_rate_is_told_although_the_recording_began_a_moment_before() -> None:
    summary = views(Scene().write(1).mark().write(20, every=0.25, latency=0.24).session()).summary
    assert summary.startswith(
        "Writes did not stop. Client multi-host: slow for 19.8 s, 4.0 commits a second instead of 10.0, "
        "240.0 ms each instead of 4.0."
    )


@pytest.mark.parametrize(("error", "is_blamed"), [("no answer in time", True), ("read-only", False)])
def test_own_limit_is_named_if_nothing_else_failed(error: str, is_blamed: bool) -> None:
    session = Scene().write(FAULT).mark().pause(20, error=error).write(5).session()
    assert ("own limit of 1.5 s" in views(session).summary) == is_blamed


def test_clean_outage_gains_one_sentence_with_the_roles() -> None:
    scene = Scene().write(FAULT).mark("replica-frozen", nodes=("pg-2",), roles=("synchronous standby",))
    standby = scene.pause(30).write(10).session()
    assert views(standby).summary == (
        "pg-1 remained the leader; clients waited 30.0 s. The incident hit pg-2 (synchronous standby). "
        "Client multi-host: no commit lost, out of 220 acknowledged."
    )
    other = Scene().write(FAULT).mark("replica-frozen", nodes=("pg-3",), roles=("replica",)).write(10).session()
    assert experiment.results(standby, other).roles.tolist() == ["synchronous standby", "replica"]
    assert experiment.compare(standby, other).nodes[1] == "pg-3 (asynchronous replica)"


def test_member_takes_over_only_with_its_promotion_which_may_follow_the_undo() -> None:
    scene = Scene().write(FAULT).mark("partition", until=Z + 40).pause(20).sample("replica")
    seen = views(scene.add(KeyEvent(scene.now, "held", "pg-2")).pause(15).sample("replica", "pg-2").session())
    assert "took over" not in seen.summary + seen.headline and "not promoted" in seen.comparison
    seen = views(scene.add(NodeEvent(scene.now, "pg-2", "promoted")).write(5, node="pg-2").session())
    assert all("after the incident had ended" in text for text in (seen.summary, seen.headline))


@pytest.mark.parametrize(
    ("samples", "demotions"),
    [
        (["pg-1 leader", "pg-1 unknown", "pg-1 leader"], 0),
        (["pg-1 leader", "pg-1 starting", "pg-1 replica", "pg-1 leader"], 1),
        (["pg-1 leader", "pg-1 unknown", "pg-2 leader", "pg-1 leader", "pg-1 replica"], 1),
        (["pg-1 leader", "pg-2 leader"], 0),
        (["pg-1 leader 3", "pg-1 leader 4"], 1),
    ],
)
def test_only_evidence_counts_as_a_demotion(samples: list[str], demotions: int) -> None:
    scene = Scene()
    for member, state, *timeline in map(str.split, samples):
        role = state if state in ("leader", "replica") else None
        scene.sample(role, member, state=state, timeline=int(*timeline) or None)
    assert len(Recording(scene.records).primaries.demotions) == demotions


@pytest.mark.parametrize(("until", "round_trip_ms"), [(None, 8), (Z + 40, 8), (Z + 5, pd.NA), (Z + 20, pd.NA)])
def test_earlier_distance_is_a_column_and_no_fault(until: float | None, round_trip_ms: Any) -> None:
    distance = Mark(Z - 5, "far", "distance", is_incident=False, until=until, strength={"round_trip_ms": 8})
    scene = Scene().add(distance).write(FAULT).mark("slow-disk", until=Z + 30, strength={"fsync_ms": 500}).write(40)
    [row] = experiment.results(scene.session()).itertuples()
    assert (row.incident, row.round_trip_ms, row.fsync_ms, row.loss_percent) == ("slow-disk", round_trip_ms, 500, pd.NA)


def test_distance_reaches_a_batch_with_or_without_an_incident() -> None:
    calm = Scene().mark("distance", is_incident=False, strength={"round_trip_ms": 40})
    calm.records[-1] = replace(calm.records[-1], at=Z - 1)
    seen = views(calm.write(FAULT, latency=0.044).session())
    assert (seen.csv["round_trip_ms"], seen.csv["latency_ms"]) == ("40", "44.0")
    seen = views(
        Scene().write(FAULT).mark("distance", strength={"round_trip_ms": 40}).write(9, latency=0.044).session()
    )
    assert seen.row[["round_trip_ms", "latency_ms", "latency_during_ms"]].tolist() == [40, 4, 44]
    assert "its commits took 44.0 ms instead of 4.0 ms" in seen.summary and "noticed nothing" not in seen.summary


def test_new_lab_has_no_leader_key_to_lose() -> None:
    records = [scenes.header(), KeyEvent(Z, "unknown"), KeyEvent(Z + 9, "absent"), KeyEvent(Z + 20, "held", "pg-1")]
    assert markers_of(chart_data_of(records)) == []


def test_program_has_the_latency_and_the_failures_that_it_prints() -> None:
    output, shop = Output(services.SHOP, r"(?P<key>\S+) saved in (?P<ms>\S+) ms", "timeout"), services.SHOP
    lines = {at: f"{at} saved in {2.5 if at < 30 else 40} ms" for at in services.ticks(0, services.END, 0.1)}
    lines |= {at + 0.01: "order 7: timeout" for at in range(31, 34)} | {5.01: "nan saved in nan ms"}
    records = [r for at in sorted(lines) for r in output.attempts(output.stdout, f"{lines[at]}\n".encode(), Z + at)]
    session = services.service({}, *records, ClientInfo(Z + 1, shop, prints_failures=True))
    assert views(session).row[["latency_ms", "latency_during_ms", "failed_attempts"]].tolist() == [2.5, 40, 3]
    assert views(services.service({}, *records)).row.failed_attempts is pd.NA


def test_incident_that_cannot_reach_a_program_tests_nothing() -> None:
    cut = Mark(Z + services.FAULT, "m1", "primary-cut-from-client", ("pg-1",))
    session = services.service({None: services.ticks(0, services.END, 0.1)})
    session.recording.add(cut)
    session.accounts.append(Account(services.SHOP, "pg-1", 1200, (), 0, 0, 0))
    seen = views(session)
    assert seen.row[["outage_seconds", "outages", "recovered"]].isna().all() and seen.report.holds is None
    assert "cannot reach a program" in seen.summary and "did not stop" not in seen.headline


def test_comparison_has_the_strength_under_its_fields_label() -> None:
    runs = [Scene().write(FAULT).mark("packet-loss", strength={"loss_percent": loss}).write(9) for loss in (2.5, 10)]
    with speaking("fr"):
        table = experiment.compare(*(run.session() for run in runs))
    assert table["Paquets perdus (%)"].tolist() == ["2,5", "10"]
