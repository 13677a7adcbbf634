"""Recordings of a real cluster: the observations, their times, and the account of every commit."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from itertools import pairwise
from pathlib import Path

import pytest

from labhelpers import incidents, recording
from labhelpers.common.errors import BusyError, LabError, UnknownNodeError, WaitTimeoutError
from labhelpers.common.patroni.settings import PROMOTION_SECONDS
from labhelpers.common.waiting import timeout_factor, wait_until
from labhelpers.incidents.client_namespace import ClientNetwork
from labhelpers.lab.lab import Lab
from labhelpers.recording import experiment
from labhelpers.recording.analysis.audit import account_on, read_rows
from labhelpers.recording.charts.embedding import LARGEST_BYTES, bundle
from labhelpers.recording.charts.incident import incident_figure
from labhelpers.recording.collectors.postgres import PostgresProbe
from labhelpers.recording.lock import end_recording
from labhelpers.recording.records import NO_ANSWER, TABLE, Attempt
from tests.support.cluster_lab import cluster_lab, command, ensure_app, replica_of, sql
from tests.support.recount import lost_and_acknowledged
from tests.support.this_machine import workshop

RESOLUTION_SECONDS = 0.1


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    lab = cluster_lab()
    ensure_app(lab)
    yield lab
    incidents.heal(lab)
    incidents.auto_undo.stop(lab)
    lab.close()


@pytest.fixture(autouse=True)
def healthy(lab: Lab) -> Iterator[None]:
    """Each test begins on a healthy cluster; a member that has forked is built anew."""
    lab.containers.unfreeze(*lab.topology.names)
    incidents.heal(lab)
    lab.patroni.wait_for_healthy(timeout=120)
    yield
    lab.containers.unfreeze(*lab.topology.names)


def others(lab: Lab, *names: str) -> list[str]:
    return [member for member in lab.topology.postgres if member not in names]


def acknowledged(session: recording.Session, client: str, since: float = 0.0) -> list[Attempt]:
    return [
        attempt
        for attempt in session.recording.attempts
        if attempt.client == client and attempt.outcome == "acknowledged" and attempt.finished >= since
    ]


def wait_for_commits(session: recording.Session, count: int = 20, since: float = 0.0, timeout: float = 30) -> None:
    name = session.clients[0].name
    wait_until(
        lambda: len(acknowledged(session, name, since)) >= count,
        goal=f"{count} commits of {name}",
        timeout=timeout,
        every=0.5,
    )


def test_recording_of_a_steady_cluster_shows_no_loss(lab: Lab) -> None:
    with recording.Session(lab, "steady").start() as session:
        wait_for_commits(session, 60)
    history = session.recording
    leader = lab.patroni.leader()
    assert history.keys[0].holder == leader
    last = {sample.member: sample for sample in history.samples}
    assert {member for member, sample in last.items() if sample.role == "leader"} == {leader}
    assert all(last[member].lag_bytes is not None for member in others(lab, leader or ""))
    assert {change.state for change in history.node_changes} == {"running"}
    assert {change.node for change in history.node_changes} == set(lab.topology.names)
    (account,) = session.account()
    assert account.lost == ()
    assert account.acknowledged >= 60
    rows = read_rows(lab, [account.counted_on], [account.client])[account.counted_on][account.client]
    assert rows <= {attempt.sequence for attempt in history.attempts}, "each row is in the client's log"
    assert session.outage() is None


def test_client_waits_for_a_slow_leader_and_leaves_it_when_it_freezes(lab: Lab) -> None:
    leader = lab.patroni.wait_for_leader(timeout=30)
    as_if_proxied = recording.ClientSpec(name="proxied", proxy=(leader, lab.topology.port))
    with recording.Session(lab, "lent, puis gelé", [recording.ClientSpec(), as_if_proxied]).start() as session:
        direct, proxied = (client.name for client in session.clients)
        wait_for_commits(session)
        with incidents.incident(lab, "slow-disk", leader, fsync_ms=2500):
            wait_for_commits(session, 3, since=time.monotonic() + 1, timeout=60)
            assert direct not in session.recording.failures
            assert acknowledged(session, direct)[-1].seconds > 2.4
            assert session.recording.failures[proxied][0].error == NO_ANSWER
            lab.containers.freeze(leader)
            frozen_at = time.monotonic()
            first, *_ = wait_until(lambda: session.recording.failures.get(direct), goal="a failure", timeout=10)
            lab.containers.unfreeze(leader)
    assert first.error == NO_ANSWER and first.finished - frozen_at < 1.5 + 0.5 * timeout_factor()
    assert set(experiment.results(experiment.load(session.path)).recording) == {"lent, puis gelé"}


def test_frozen_leader_outage_is_split_and_every_commit_accounted_for(lab: Lab) -> None:
    leader = lab.patroni.wait_for_leader(timeout=30)
    with recording.Session(lab, "frozen", [recording.ClientSpec(), recording.ClientSpec(leader)]).start() as session:
        wait_for_commits(session)
        before = time.monotonic()
        incident = incidents.inject(lab, "primary-frozen", leader)
        after = time.monotonic()
        new = lab.patroni.wait_for_leader(*others(lab, leader), timeout=90)
        wait_for_commits(session, since=after)
        incidents.heal(lab, incident)
        thawed_at = time.monotonic()
        wait_for_commits(session, 100, since=thawed_at)
    outage = session.outage()
    assert outage is not None
    assert (outage.old_leader, outage.new_leader) == (leader, new)
    assert before - RESOLUTION_SECONDS <= outage.fault_at <= after + 1.0  # the sampler may be late
    assert outage.fault_source == "lxc"
    assert [phase.name for phase in outage.phases] == ["detect", "elect", "promote", "reconnect"]
    assert outage.promoted_source == "history file"
    prediction, slack_seconds = outage.prediction, PROMOTION_SECONDS * timeout_factor()
    assert (
        prediction
        and outage.seconds
        and prediction.low_seconds - 1 <= outage.seconds <= prediction.high_seconds + 1 + slack_seconds
    )
    api = next(e.at for e in session.recording.events if e.node == new and e.what == "leads")
    assert outage.promoted_at is not None
    assert -RESOLUTION_SECONDS <= api - outage.promoted_at <= 5, "two witnesses of one promotion"
    mark = session.recording.marks[0]
    assert mark.what == "primary-frozen", "noticed in the journal, without being told"
    assert mark.until is not None
    assert (mark.high_seconds, mark.measure) == (prediction.high_seconds, "first commit")

    ordinary, pinned = session.account()
    # Asynchronous replication: what was acknowledged just before the fault may not have left the node.
    lost = [a for a in session.recording.attempts if a.client == ordinary.client and a.sequence in ordinary.lost]
    assert len(lost) <= 2 and all(a.finished <= outage.fault_at + 0.3 for a in lost)
    assert set(ordinary.lost_acknowledged_by) <= {leader}
    assert set(pinned.lost_acknowledged_by) <= {leader}
    forms = bundle(incident_figure(session.recording, outage, session.accounts), session.summary())
    assert sum(len(str(form)) for form in forms.values()) < LARGEST_BYTES
    if pinned.lost:  # forked: it stays on its old timeline for ever, and only this mends it
        assert incidents.heal(lab).ok


def test_frozen_etcd_node_neither_ends_the_watch_nor_hides_a_switchover(lab: Lab) -> None:
    with recording.Session(lab, "watch").start() as session:
        wait_for_commits(session)
        event = session.sampler.watch.last_event
        assert event is not None
        assert event.via is not None
        lab.containers.freeze(event.via)
        leader = lab.patroni.wait_for_leader(timeout=60)
        candidate = others(lab, leader)[0]
        begin = time.monotonic()
        lab.patroni.switchover(candidate, timeout=90)
        end = time.monotonic()
        lab.containers.unfreeze(event.via)
    change = next(key for key in session.recording.keys if key.holder == candidate)
    assert begin <= change.at <= end + 1.0
    assert change.exact
    assert change.via != event.via


def test_unresponsive_node_does_not_delay_the_others(lab: Lab) -> None:
    leader = lab.patroni.wait_for_leader(timeout=30)
    silent, other = others(lab, leader)
    with recording.Session(lab, "silent").start() as session:
        wait_for_commits(session)
        incidents.inject(lab, "replica-frozen", silent)
        begin = time.monotonic()
        wait_for_commits(session, 120, since=begin)
        end = time.monotonic()
    for member in (leader, other):
        stamps = [s.at for s in session.recording.samples if s.member == member and begin <= s.at <= end]
        pauses = sorted(after - before for before, after in pairwise(stamps))
        assert pauses[len(pauses) // 2] <= 0.5 * timeout_factor(), f"{member} is looked at four times a second"
    last = [s for s in session.recording.samples if s.member == silent][-1]
    assert (last.node_state, last.timeline, last.lag_bytes) == ("frozen", None, None)


def test_recording_shows_a_writable_node_after_patroni_is_killed(lab: Lab) -> None:
    leader = lab.patroni.wait_for_leader(timeout=30)
    with recording.Session(lab, "no-patroni").start() as session:
        wait_for_commits(session)
        incidents.inject(lab, "patroni-crash", leader)
        samples = wait_until(
            lambda: [s for s in session.recording.samples if s.member == leader and s.source == "postgres"],
            goal="PostgreSQL to be asked directly",
            timeout=30,
            every=0.5,
        )
    assert (samples[-1].role, samples[-1].in_recovery) == ("leader", False)
    assert samples[-1].timeline is not None


@pytest.mark.parametrize("kind", ["primary-shutdown", pytest.param("primary-power-cut", marks=pytest.mark.long)])
def test_outage_of_a_leader_that_stops_counts_from_the_injection(lab: Lab, kind: str) -> None:
    leader = lab.patroni.wait_for_leader(timeout=30)
    with recording.Session(lab, kind).start() as session:
        wait_for_commits(session)
        before = time.monotonic()
        incident = incidents.inject(lab, kind, leader)
        injected_at = time.monotonic()
        lab.patroni.wait_for_leader(*others(lab, leader), timeout=90)
        wait_for_commits(session, since=injected_at)
        new = wait_until(
            lambda: [a for a in acknowledged(session, session.clients[0].name, injected_at) if a.node != leader],
            goal="a commit on the new leader",
            timeout=60,
            every=0.5,
        )
        incidents.heal(lab, incident)
    outage = session.outage()
    assert outage is not None
    assert before <= outage.fault_at <= injected_at, "neither before the order nor at the container's end"
    assert outage.fault_source in ("mark", "client")
    assert outage.interrupted, outage.sentence()
    assert outage.first_commit_at == pytest.approx(new[0].finished)
    assert (outage.old_leader, outage.new_leader) == (leader, new[0].node)


def test_failed_start_releases_the_recording_lock(lab: Lab) -> None:
    with pytest.raises(UnknownNodeError):
        recording.Session(
            lab, "failed", [recording.ClientSpec(own_network=True), recording.ClientSpec("pg-99")]
        ).start()
    assert not ClientNetwork(lab.topology).exists
    recording.Session(lab, "after", []).start().stop()


def test_second_concurrent_recording_is_refused(lab: Lab) -> None:
    with recording.Session(lab, "first", []).start(), pytest.raises(BusyError, match=lab.name):
        recording.Session(lab, "second", []).start()
    recording.Session(lab, "third", []).start().stop()


def test_experiment_that_is_tried_again_ends_its_earlier_recording(lab: Lab) -> None:
    with experiment.start(lab, "first") as first, experiment.start(lab, "second") as second:
        assert first.stopped and not second.stopped


def test_experiment_quotes_the_error_of_a_client_that_cannot_commit(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("labhelpers.recording.warm_up.FIRST_COMMITS_TIMEOUT_SECONDS", 5)
    replica = others(lab, lab.patroni.wait_for_leader(timeout=30))[0]
    with pytest.raises(WaitTimeoutError, match="read-only"):
        experiment.start(lab, "on-a-replica", pinned_to=replica)


def test_client_in_its_own_network_namespace_can_be_partitioned_alone(lab: Lab) -> None:
    leader = lab.patroni.wait_for_leader(timeout=30)
    with recording.Session(lab, "own-network", [recording.ClientSpec(own_network=True)]).start() as session:
        wait_for_commits(session)
        with incidents.incident(lab, "primary-cut-from-client", leader):
            begin = time.monotonic()
            wait_until(
                lambda: [a for a in session.recording.attempts if a.at > begin and a.outcome == "refused"],
                goal="a refused attempt",
                timeout=30,
                every=0.5,
            )
            samples = [s for s in session.recording.samples if s.member == leader and s.at > begin]
            assert any(sample.answered for sample in samples), "the sampler still sees"
        wait_for_commits(session, since=time.monotonic())
    assert not ClientNetwork(lab.topology).exists, "the namespace ends with the recording"


def test_clients_end_with_the_process_that_started_them(lab: Lab, tmp_path: Path) -> None:
    script = tmp_path / "starter.py"
    script.write_text(
        "import sys, time\n"
        "from labhelpers import recording\nfrom labhelpers.lab.lab import open_lab\n"
        f"rec = recording.Session(open_lab({lab.name!r}), 'killed').start()\n"
        "print(rec.path, rec.clients[0]._process.pid, flush=True)\ntime.sleep(60)\n"
    )
    starter = subprocess.Popen(
        [sys.executable, str(script)],
        stdout=subprocess.PIPE,
        text=True,
        env={**os.environ, "PYTHONPATH": str(Path.cwd())},
    )
    assert starter.stdout is not None
    path, pid = starter.stdout.readline().split()
    wait_until(lambda: recording.Recording.load(path).attempts, goal="a first attempt", timeout=20)
    starter.send_signal(signal.SIGKILL)
    starter.wait()
    wait_until(lambda: not Path(f"/proc/{pid}").exists(), goal="the client to end", timeout=15)
    assert recording.Recording.load(path).samples, "nothing that was seen is lost"
    recording.Session(lab, "after", []).start().stop()
    assert command("true").returncode == 0


def test_independent_recount_matches_every_recordings_audit(lab: Lab) -> None:
    leader = lab.patroni.wait_for_leader(timeout=60)
    comparisons = 0
    for path in sorted(lab.paths.recordings.glob("*.jsonl"))[-10:]:
        history = recording.Recording.load(path)
        clients = sorted({attempt.client for attempt in history.attempts if attempt.outcome == "acknowledged"})
        if clients:
            accounts = account_on(lab, history, clients, nodes=[], leader=leader)
            recount = lost_and_acknowledged(path, str(lab.topology.lxc_path), leader)
            assert {account.client: (len(account.lost), account.acknowledged) for account in accounts} == recount, (
                path.name
            )
            comparisons += 1
    assert comparisons, "nothing was recorded before"


def test_recording_ends_before_goto_and_reports_no_lost_commits(lab: Lab) -> None:
    session = recording.Session(lab, "moved").start()
    client = session.clients[0].name
    wait_until(lambda: len(acknowledged(session, client)) > 5, goal="some commits", timeout=30)

    end_recording(lab.paths.recordings, "goto")

    assert session.stopped and not session.clients[0].running
    [account] = session.accounts
    assert account.acknowledged > 5 and not account.lost
    with pytest.raises(LabError, match="put into another state"):
        experiment.wait_for_writes(session)
    assert "put into another state" in session.summary()
    leader = lab.patroni.wait_for_leader(timeout=30)
    lab.postgres.query(leader, f"truncate {TABLE}")  # what a goto does to its rows
    assert session.account() == [account]
    session.stop()


def test_snapshot_ends_a_recording_before_it_stops_the_nodes(lab: Lab) -> None:
    with experiment.start(lab, "snapshot") as session:
        assert workshop("snapshot", "recorded", "--force", "--lab", lab.name).returncode == 0
        with pytest.raises(LabError, match="restarted for a snapshot"):
            session.check()
        assert {attempt.outcome for attempt in session.recording.attempts} == {"acknowledged"}
    assert workshop("snapshots", "--delete", "recorded", "--lab", lab.name).returncode == 0


def test_replica_without_a_wal_receiver_has_no_timeline_rather_than_an_old_one(lab: Lab) -> None:
    node = replica_of(lab)

    def probed_timeline() -> int | None:
        with closing(PostgresProbe(node, lab.postgres.conninfo([node]))) as probe:
            sample = wait_until(lambda: asyncio.run(probe.sample(None, 0.8)), goal=f"an answer of {node}", timeout=10)
        return sample.timeline

    def alter_system(action: str) -> None:
        lab.nodes[node].run(f"psql -Xc \"alter system {action}\" -c 'select pg_reload_conf()'", user="postgres")

    assert probed_timeline()
    with incidents.incident(lab, "patroni-frozen", node):
        alter_system("set primary_conninfo = ''")
        try:
            receivers = "select count(*) from pg_stat_wal_receiver"
            wait_until(lambda: sql(lab, node, receivers) == "0", goal="the end of the WAL receiver", timeout=30)
            assert probed_timeline() is None
        finally:
            alter_system("reset primary_conninfo")
