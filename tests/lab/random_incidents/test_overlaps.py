"""Random incidents that overlap: the results against a plain client's own log, the table and Patroni's history."""

from __future__ import annotations

import random
import re
import sys
import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import groupby, pairwise
from pathlib import Path

import pandas as pd
import pytest

from labhelpers import experiment, incidents
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.errors import IncidentNotPossibleError
from labhelpers.lab.lab import Lab
from labhelpers.recording.impact import await_commit
from tests.lab.random_incidents.predictions import settings
from tests.support.dice import dice
from tests.support.recount import lost_and_acknowledged

OF_THE_LEADER = ("primary-frozen", "primary-power-cut", "primary-cut-from-etcd", "postgres-crash", "partition")
OTHERS = ("replica-frozen", "replica-power-cut", "etcd-leader-lost", "dcs-majority-lost", "slow-disk", "packet-loss")
STRENGTHS = {"slow-disk": {"fsync_ms": 2500}, "packet-loss": {"loss_percent": 20}}
OUTAGE_SECONDS = 10.0
"""A longer gap is an outage whatever the client's pace."""
HICCUP_SECONDS = 0.25
"""A shorter gap is no pause."""
SLACK_SECONDS = 1.5
"""A busy machine delays the reading of a program's output, and the recording subtracts its own stalls."""


@dataclass(frozen=True)
class Witnesses:
    """What happened according to others. Times are on the recording's monotonic clock."""

    commits: list[float]
    failures: list[float]
    lost: dict[str, int]
    leaders: list[str]
    """The first leader, and the member that Patroni's history names for each new timeline."""


def inject_any(lab: Lab, kinds: Iterable[str], leader: str) -> incidents.Incident | None:
    """Inject the first of these incidents that the lab's state allows."""
    rest = ",".join(node for node in lab.topology.postgres + lab.topology.etcd if node != leader)
    for kind in kinds:
        nodes = {"partition": (leader, rest), "slow-disk": (leader,)}.get(kind, ())
        with suppress(IncidentNotPossibleError):
            return incidents.inject(lab, kind, *nodes, **STRENGTHS.get(kind, {}))
    return None


def play(lab: Lab, draw: random.Random, session: experiment.Session) -> None:
    """Begin three or four incidents, of which one hits the leader. Each lasts until the next one at least."""
    choices = [OF_THE_LEADER, *[OF_THE_LEADER + OTHERS] * draw.randint(2, 3)]
    draw.shuffle(choices)
    active: list[incidents.Incident] = []
    for kinds in choices:
        leader = next(key.holder for key in reversed(session.recording.keys) if key.holder)
        while not (incident := inject_any(lab, draw.sample(kinds, len(kinds)), leader)):
            if active:  # it occupies the nodes, as a partition does, so the next one follows it at once
                incidents.heal(lab, active.pop(0), wait=False)
            else:
                leader = lab.patroni.wait_for_leader(timeout=90)
        active.append(incident)
        if len(active) > 1 and draw.random() < 0.5:
            incidents.heal(lab, active.pop(0), wait=False)
        time.sleep(draw.choice((1, 4, 12, 24)))  # with a lease of 20 s: before, during and after a failover
    for incident in draw.sample(active, len(active)):
        incidents.heal(lab, incident, wait=False)


def read_log(log: Path) -> list[tuple[float, str]]:
    return [(float(at), result) for at, result in re.findall(r"(\S+) (\S+)\n", log.read_text(encoding="ascii"))]


def record(lab: Lab, number: int, log: Path) -> tuple[experiment.Session, Witnesses]:
    first = lab.patroni.wait_for_leader(timeout=60)
    lab.postgres.query(first, "create table if not exists plain (key uuid primary key)")
    known_timelines = len(lab.patroni.history())
    argv = [sys.executable, Path(__file__).with_name("plain_client.py"), log]
    plain = experiment.Program(argv, name="plain", stored="select key from plain", failed="^failed")
    with experiment.start(lab, f"overlaps-{number}", others=[plain]) as session:
        play(lab, dice(number), session)
        assert incidents.heal(lab).ok
        healed_at = await_commit(session).finished
        wait_until(
            lambda: any(at > healed_at and result != "failed" for at, result in read_log(log)),
            goal="a commit of the plain client",
            timeout=60,
        )
    last = lab.patroni.wait_for_leader(timeout=60)
    stored = {str(key) for (key,) in lab.postgres.query(last, "select key from plain")[1]}
    lines = read_log(log)
    commits = {key: at for at, key in lines if key != "failed"}
    built_in, _ = lost_and_acknowledged(session.path, str(lab.topology.lxc_path), last)[session.clients[0].name]
    return session, Witnesses(
        commits=list(commits.values()),
        failures=[at for at, result in lines if result == "failed"],
        lost={"plain": len(commits.keys() - stored), "multi-host": built_in},
        leaders=[
            first,
            *(line.new_leader for line in lab.patroni.history()[known_timelines:] if line.new_leader),
            last,
        ],
    )


def is_subsequence(part: Iterable[str], whole: Iterable[str]) -> bool:
    rest = iter(whole)
    return all(item in rest for item, _ in groupby(part))


def check_leaders(rows: pd.DataFrame, summary: str, leaders: Sequence[str]) -> None:
    """A member may hold the key without a promotion, so the history can lack it."""
    assert [*rows.old_leader, leaders[-1]] == [leaders[0], *rows.new_leader]
    assert rows.demotions.sum() >= len(list(groupby(leaders))) - 1
    if len(set(leaders)) > 1:
        told = re.search(r"(pg-\d → )+pg-\d", summary)
        took_over = re.search(r"(pg-\d)[^.]* took over from (pg-\d)", summary)
        assert is_subsequence(leaders, told[0].split(" → ") if told else took_over.group(2, 1) if took_over else ())


def check(results: pd.DataFrame, summary: str, witnesses: Witnesses) -> None:
    plain, built_in = (results[results.client == name] for name in ("plain", "multi-host"))
    check_leaders(built_in, summary, witnesses.leaders)
    assert results.groupby("client").lost_commits.sum(min_count=1).to_dict() == witnesses.lost
    assert built_in.resumed.iloc[-1] and plain.resumed.iloc[-1]

    gaps = [later - earlier for earlier, later in pairwise(witnesses.commits)]
    pauses, outages = ([gap for gap in gaps if gap > least] for least in (HICCUP_SECONDS, OUTAGE_SECONDS))
    outside = re.search(r"Client plain had \d+ pauses? outside any incident: (.*?)\.( |$)", summary)
    named = [float(seconds) for seconds in re.findall(r"([\d.]+) s", outside[1])] if outside else []
    downtime = plain.downtime_seconds.sum() + sum(named)
    assert sum(outages) - SLACK_SECONDS * len(outages) <= downtime <= sum(pauses) + SLACK_SECONDS
    longest = max([*plain.waited_seconds.dropna(), *named])
    if outages:
        assert longest == pytest.approx(max(outages), abs=SLACK_SECONDS)
    failures = [at for at in witnesses.failures if at > witnesses.commits[0]]
    assert plain.failed_attempts.sum() == len(failures)

    # Only a frozen leader keeps the plain client longer; each client may spend 2 s on each silent host, twice.
    if not results.incident.str.contains("frozen").any() and max(gaps) > OUTAGE_SECONDS:
        assert built_in.waited_seconds.max() == pytest.approx(max(gaps), abs=8 + SLACK_SECONDS)
    assert built_in.waited_seconds.max() <= max(gaps) + 8 + SLACK_SECONDS


@pytest.mark.long
@pytest.mark.parametrize("number", range(10))
def test_overlapping_incidents_count_each_event_once(lab: Lab, tmp_path: Path, number: int) -> None:
    with settings(lab, {"synchronous_mode": True} if number % 3 == 2 else {}):
        session, witnesses = record(lab, number, tmp_path / "plain.log")
    results, summary = experiment.results(session), session.summary()
    print(session.path, results.loc[:, "incident":"new_leader"].to_string(), summary, sep="\n")
    check(results, summary, witnesses)
    for mark in session.recording.faults:
        outage = session.outage(mark)
        assert outage is not None
        if outage.phases and outage.first_commit_at and outage.waited_seconds:
            # They explain the wait or, if writes went on at first, the time since the incident.
            total = pytest.approx(sum(phase.seconds for phase in outage.phases), abs=SLACK_SECONDS)
            assert total in (outage.waited_seconds, outage.first_commit_at - outage.fault_at)
