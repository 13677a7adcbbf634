"""Healing undoes the journal first, then repairs the rest. Also the automatic undo, step by step."""

from __future__ import annotations

import subprocess
import sys
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta
from itertools import accumulate
from pathlib import Path
from types import SimpleNamespace
from typing import Any, get_args

import pytest

from labhelpers.common.errors import BusyError, LabError
from labhelpers.common.output_buffer import CommandResult
from labhelpers.common.processes import Owner
from labhelpers.common.waiting import timeout_factor
from labhelpers.incidents.actions import REACH_SECONDS, Action
from labhelpers.incidents.auto_undo import AutoUndo, ensure_running
from labhelpers.incidents.catalogue import BY_HAND
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.errors import AutoUndoNotRunningError, JournalUnwritableError
from labhelpers.incidents.eventlog import tail
from labhelpers.incidents.healing.leftovers import KINDS, survey
from labhelpers.incidents.healing.repair import heal
from labhelpers.incidents.healing.report import HealReport
from labhelpers.incidents.journal import Incident, Journal
from labhelpers.incidents.reinit.steps import CopyImpossibleError
from labhelpers.lab.cluster import Cluster, Member
from labhelpers.lab.diagnosis import Problem
from tests.support.clock import Clock
from tests.support.scripted_driver import HEALTHY, ScriptedDriver, engine_with, silent


@pytest.fixture
def driver(tmp_path: Path) -> ScriptedDriver:
    driver = ScriptedDriver(tmp_path)
    driver.nodes.answers = dict.fromkeys(driver.topology.postgres, f"has patroni@{driver.topology.instance}\n")
    return driver


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    """The wait for a whole cluster takes no time."""
    clock = Clock()
    clock.rule(monkeypatch, "common.waiting", "incidents.healing.recovery", "incidents.healing.rebuild")
    return clock


def kinds(driver: ScriptedDriver) -> list[str]:
    return [residue.kind for residue in survey(driver).leftovers]


def test_clean_lab_has_no_residue_and_healing_it_does_nothing(engine: Engine, driver: ScriptedDriver) -> None:
    assert survey(driver).leftovers == ()
    report = heal(engine)
    assert report.ok and report.healthy and not report.undone and not report.repaired


def test_heal_undoes_all_incidents_and_is_idempotent(engine: Engine, driver: ScriptedDriver) -> None:
    for kind in ("primary-cut-from-etcd", "replica-slow-link", "etcd-node-lost"):
        engine.inject(kind)
    first, second = heal(engine), heal(engine)
    assert len(first.undone) == 3 and first.ok
    assert not second.undone and not second.repaired and second.ok
    assert survey(driver).leftovers == ()


def test_undoing_that_fails_once_is_tried_again_and_leaves_nothing(engine: Engine, driver: ScriptedDriver) -> None:
    engine.inject("primary-frozen")
    driver.containers.failing_once["unfreeze"] = RuntimeError("not at first")
    report = heal(engine)
    assert report.ok and report.healthy and len(report.undone) == 1
    assert engine.active() == [] and driver.containers.states()["pg-1"] == "running"


def test_heal_reports_a_failed_undo_and_still_checks_health(engine: Engine, driver: ScriptedDriver) -> None:
    entry = engine.inject("primary-frozen")
    driver.containers.failing["unfreeze"] = RuntimeError("the freezer is stuck")
    report = heal(engine)
    assert not report.ok and report.healthy is False
    assert any("the freezer is stuck" in line and "workshop heal" in line for line in report.unresolved)
    assert not report.undone and not report.repaired and len(set(report.unresolved)) == len(report.unresolved)
    assert [active_entry.id for active_entry in engine.active()] == [entry.id]


def test_new_incident_ends_the_wait_for_a_healthy_cluster(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.confirmed_after = 1000
    confirmed = driver.cluster.is_healthy

    def broken_meanwhile(expected: Sequence[str]) -> bool:
        if not engine.active():
            engine.inject("primary-frozen")
        return confirmed(expected)

    driver.cluster.is_healthy = broken_meanwhile  # type: ignore[method-assign]
    assert heal(engine).healthy is None


def test_waiting_heal_releases_the_journal_and_ignores_new_incidents(engine: Engine, driver: ScriptedDriver) -> None:
    driver.containers["e1"] = "frozen"

    def broken_meanwhile() -> bool:
        if driver.containers["e1"] == "running" and not engine.active():
            engine.inject("primary-frozen")  # a locked journal would block other callers
        return False

    driver.client_network.is_left_behind = broken_meanwhile  # type: ignore[method-assign]
    report = heal(engine)
    assert [entry.kind for entry in engine.active()] == ["primary-frozen"]
    assert driver.containers.states()["pg-1"] == "frozen" and report.healthy is None
    [note] = report.notes
    assert "(pg-1) began during the healing" in note and "workshop heal" in note


def test_node_frozen_by_hand_is_thawed_even_if_adopted_during_the_healing(
    engine: Engine, driver: ScriptedDriver
) -> None:
    driver.containers["e2"] = "frozen"
    kernel = Owner.of()
    assert kernel is not None

    def adopted_meanwhile() -> bool:
        engine.adopt("e2", kernel)
        return False

    driver.client_network.is_left_behind = adopted_meanwhile  # type: ignore[method-assign]
    report = heal(engine)
    assert driver.containers.states()["e2"] == "running" and report.ok and not report.notes


def test_an_incident_that_is_being_injected_is_awaited_and_undone(engine: Engine, driver: ScriptedDriver) -> None:
    """The injection has the lock, but looks at the lab before it writes to the journal."""
    check_event = threading.Event()
    driver.client_network.is_left_behind = lambda: bool(check_event.set())  # type: ignore[method-assign, func-returns-value]
    with ThreadPoolExecutor(1) as pool:
        healing: list[Future[HealReport]] = []

        class Slow(Journal):
            def write(self, entry: Incident) -> None:
                if not healing:
                    healing.append(pool.submit(heal, engine))
                    check_event.wait(0.5)  # only reached if healing does not wait
                super().write(entry)

        engine_with(Slow, driver).inject("primary-frozen")
        report = healing[0].result()
    assert report.ok and len(report.undone) == 1 and engine.active() == []


def test_unreachable_nodes_are_awaited_in_parallel(
    engine: Engine, driver: ScriptedDriver, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Seven nodes that nobody reaches, each for itself, held the journal for ten minutes and more."""
    monkeypatch.setenv("WORKSHOP_SLOWNESS", "0.02")
    results = [silent(node, "no route") for node in driver.topology.names]

    def script(nodes: Sequence[str], script: str, **_: object) -> list[CommandResult]:
        return [result for result in results if result.node in nodes]

    driver.nodes.try_run = script  # type: ignore[method-assign, assignment]
    start_time = time.monotonic()
    report = heal(engine)
    assert len(report.unresolved) == len(results)
    assert time.monotonic() - start_time < 7 * REACH_SECONDS * timeout_factor()


def test_a_cluster_that_its_members_do_not_confirm_is_not_healthy_yet(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.confirmed_after = 1
    assert heal(engine).healthy and driver.cluster.confirmed_after == -1
    driver.cluster.confirmed_after = 1000
    assert heal(engine, timeout=1).healthy is False


def test_healing_after_a_reboot_finds_the_rules_gone_and_starts_the_nodes(
    engine: Engine, driver: ScriptedDriver
) -> None:
    engine.inject("primary-cut-from-etcd")
    engine.inject("dcs-majority-lost")
    driver.network.drop_table()
    for node in driver.topology.names:
        driver.containers[node] = "stopped"
    report = heal(engine)
    assert report.ok and engine.active() == []
    assert set(driver.containers.states().values()) == {"running"}


def test_node_frozen_by_hand_is_thawed(engine: Engine, driver: ScriptedDriver) -> None:
    driver.containers["e1"] = "frozen"
    assert kinds(driver) == ["frozen"]
    assert heal(engine).ok and driver.containers.states()["e1"] == "running"


def test_node_stopped_by_hand_is_started(engine: Engine, driver: ScriptedDriver) -> None:
    driver.containers["backup"] = "stopped"
    assert heal(engine).ok and driver.containers.states()["backup"] == "running"


def test_manually_downed_link_is_brought_up(engine: Engine, driver: ScriptedDriver) -> None:
    driver.network.set_link("pg-2", up=False)
    assert kinds(driver) == ["link-down"]
    assert heal(engine).ok and driver.network.is_up("pg-2")


def test_planted_leftovers_are_found(driver: ScriptedDriver) -> None:
    """The positive control: each kind of residue, seen."""
    driver.nodes.answers["pg-1"] += f"down patroni@{driver.topology.instance}\n"
    driver.nodes.answers["pg-2"] += "suspended 412 patroni\n"
    driver.nodes.answers["pg-3"] += "replay-paused\nsmall-disk\nwal-writer\n"
    driver.network.output = "e1 slow-link\n"
    driver.network.block("forgotten", [("pg-1", "e1")])
    driver.client_network.left = True
    assert sorted(kinds(driver)) == [
        "namespace",
        "replay-paused",
        "rules",
        "service-down",
        "slow-link",
        "small-disk",
        "suspended",
        "wal-writer",
    ]


def test_no_patroni_is_started_while_a_server_waits_at_its_recovery_target(driver: ScriptedDriver) -> None:
    for node in driver.topology.postgres:
        driver.nodes.answers[node] += f"down {driver.topology.patroni_unit}\n"
    driver.nodes.answers["pg-2"] += "restore: paused\nwal-writer\n"
    assert list(kinds(driver)) == ["wal-writer"]


def test_each_leftover_inside_a_node_has_a_repair(engine: Engine, driver: ScriptedDriver) -> None:
    driver.nodes.answers["pg-1"] += f"down patroni@{driver.topology.instance}\n"
    driver.nodes.answers["pg-2"] += "suspended 412 patroni\n"
    driver.nodes.answers["pg-3"] += "replay-paused\nsmall-disk\nwal-writer\n"
    progress_messages: list[str] = []

    def repaired(sentence: str) -> None:
        progress_messages.append(sentence)
        for node in driver.topology.postgres:
            driver.nodes.answers[node] = f"has patroni@{driver.topology.instance}\n"

    assert heal(engine, progress=repaired).ok
    assert any("systemctl restart" in script for script in driver.nodes.scripts_on("pg-1"))
    assert any("kill -CONT 412" in script for script in driver.nodes.scripts_on("pg-2"))
    for cure in ("pg_wal_replay_resume", "umount", "systemctl stop workshop-wal-writer"):
        assert any(cure in script for script in driver.nodes.scripts_on("pg-3"))
    assert len(progress_messages) == 5


def etcd_ails(kind: str, node: str | None = None) -> Problem:
    return Problem(kind, node, "what etcd says", is_permanent=True, endangers_failover=True)


@pytest.mark.parametrize(("kind", "node"), [("etcd-removed", "e3"), ("etcd-full", None)])
def test_etcd_that_can_be_repaired_without_a_loss_is_repaired(
    engine: Engine, driver: ScriptedDriver, kind: str, node: str | None
) -> None:
    driver.cluster.ails = [etcd_ails(kind, node)]
    driver.nodes.answers["e3"] = "has etcd\ndown etcd\n" if node else "has etcd\n"

    def repaired(_: str) -> None:
        driver.nodes.answers["e3"] = "has etcd\n"

    report = heal(engine, progress=repaired)
    assert report.ok and len(report.repaired) == 1 and "etcd" in report.repaired[0]
    assert not any("systemctl restart" in script for script in driver.nodes.scripts_on("e3")), (
        "a start does not repair it"
    )


def test_etcd_that_stays_full_is_reported_once_with_a_remedy(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.ails, driver.cluster.incurable["etcd-full"] = (
        [etcd_ails("etcd-full")],
        LabError("etcd still has no room"),
    )
    report = heal(engine)
    assert not report.ok and report.repaired == []
    assert [line.count("still has no room") for line in report.unresolved] == [1]


def test_etcd_authentication_makes_a_cluster_unhealthy(engine: Engine, driver: ScriptedDriver) -> None:
    """Everybody streams; but no member could take the lead."""
    driver.cluster.ails = [etcd_ails("etcd-auth")]
    report = heal(engine)
    assert report.healthy is False and not report.ok and report.unresolved == ["what etcd says"]


def test_service_that_keeps_starting_is_not_up(engine: Engine, driver: ScriptedDriver) -> None:
    driver.nodes.answers["e3"] = "has etcd\nstarting etcd\n"
    assert kinds(driver) == ["service-starting"]

    def up(_: str) -> None:
        driver.nodes.answers["e3"] = "has etcd\n"

    report = heal(engine, progress=up)
    assert report.ok and report.repaired == [], "it came up by itself"


def test_grace_period_restarts_when_a_recovered_member_fails_again(
    engine: Engine, driver: ScriptedDriver, clock: Clock
) -> None:
    ill = Cluster("17-main", (Member("pg-1", "replica", "running", 2), *led_by_pg_2()))
    other = Cluster("17-main", (Member("pg-1", "replica", "streaming", 3), Member("pg-2", "leader", "running", 3)))
    began = clock.now
    driver.cluster.diverged = {"pg-1"}
    driver.cluster.look = lambda: other if 5 < clock.now - began < 8 else ill  # type: ignore[method-assign]
    heal(engine, timeout=16)
    assert driver.cluster.reinitialised == []


@pytest.mark.parametrize(
    ("config", "is_ours"),
    [
        ("scope: '17-main'  # the course's", True),
        ("{scope: 17-main}", True),
        ("scope:\nconfig:   17-main", True),
        ("scope: 17-main: broken", True),
        ("scope: '17-dr'", False),
        ("name: pg-3\nconfig: scope: 17-dr", False),
    ],
)
def test_node_of_another_cluster_is_recognized_by_its_scope(driver: ScriptedDriver, config: str, is_ours: bool) -> None:
    driver.nodes.answers["pg-3"] += f"config: {config}\n"
    assert ("pg-3" in survey(driver).members) is is_ours


def test_stopped_etcd_is_started_before_patroni_is_set_up(engine: Engine, driver: ScriptedDriver) -> None:
    driver.nodes.answers = {"e1": "has etcd\ndown etcd\n"}
    report = heal(engine, progress=lambda _: driver.nodes.answers.update(e1="has etcd\n"))
    assert report.ok and len(report.repaired) == 1
    assert "systemctl restart --no-block etcd" in driver.nodes.scripts_on("e1")


@pytest.mark.parametrize("kind", ["etcd-down", "etcd-removed"])
def test_failing_etcd_is_reported_before_patroni_is_set_up(engine: Engine, driver: ScriptedDriver, kind: str) -> None:
    driver.nodes.answers = {"e1": "has etcd\n"}
    driver.cluster.ails = [etcd_ails(kind, "e1")]
    report = heal(engine)
    assert not report.ok and len(report.unresolved) == 1 and "what etcd says" in report.unresolved[0]


@pytest.mark.parametrize(("command", "is_ok"), [("false", True), ("no-such-program", False)])
def test_detection_that_cannot_be_executed_is_reported(
    engine: Engine, driver: ScriptedDriver, monkeypatch: pytest.MonkeyPatch, command: str, is_ok: bool
) -> None:
    monkeypatch.setitem(KINDS, "slow-link", replace(KINDS["slow-link"], shell_test=command))
    survey(driver)
    driver.network.output = subprocess.check_output(["sh", "-c", dict(driver.network.scripts)["pg-2"]], text=True)
    report = heal(engine)
    assert report.ok is is_ok
    assert ("pg-2 could not be checked" in repr(report)) is not is_ok


def test_missing_firewall_rules_are_loaded_again(engine: Engine, driver: ScriptedDriver) -> None:
    driver.network.has_lab_rules = False
    assert len(heal(engine).repaired) == 1 and driver.network.has_lab_rules


def test_partition_whose_rules_were_flushed_is_closed(engine: Engine, driver: ScriptedDriver) -> None:
    entry = engine.inject("primary-cut-from-etcd")
    assert not engine.close_if_gone(entry)
    driver.network.drop_table()
    assert engine.close_if_gone(entry) and engine.active() == []


@pytest.mark.parametrize("action", [action for action in get_args(Action) if action.detection])
def test_effect_that_an_action_declares_is_found_and_undone_without_the_journal(
    engine: Engine, driver: ScriptedDriver, action: Any, clock: Clock
) -> None:
    detection = action.detection
    if detection.on_host:
        driver.network.output = f"pg-3 {detection.kind}\n"
    else:
        driver.nodes.answers["pg-3"] += f"{detection.kind}\n"
    commands = driver.network.scripts if detection.on_host else driver.nodes.said
    action("pg-3").undo(driver, "")
    undo = set(commands)
    commands.clear()
    report = heal(engine)
    assert any(detection.shell_test in script for _, script in commands) and undo <= set(commands)
    assert report.unresolved == [f"pg-3 {detection.description}"], "the scripted effect stays"


def test_heal_does_not_wait_for_health_without_a_cluster(engine: Engine, driver: ScriptedDriver) -> None:
    driver.nodes.answers = {}
    driver.cluster.seen = None
    assert heal(engine).healthy is None


def test_heal_switches_wal_on_the_leader_for_a_waiting_replica(
    engine: Engine, driver: ScriptedDriver, clock: Clock
) -> None:
    leader, waiting, other = HEALTHY.members
    behind = replace(HEALTHY, members=(leader, replace(waiting, timeline=2), other))
    driver.cluster.look = lambda: HEALTHY if driver.cluster.files_begun_by else behind  # type: ignore[method-assign]
    assert heal(engine).healthy
    assert driver.cluster.files_begun_by == [leader.node]


def test_member_that_diverged_is_rebuilt(engine: Engine, driver: ScriptedDriver, clock: Clock) -> None:
    members = (Member("pg-1", "replica", "running", 2), *led_by_pg_2())
    driver.cluster.seen = Cluster("17-main", members)
    driver.cluster.diverged = {"pg-1"}
    report = heal(engine, timeout=14)
    assert driver.cluster.reinitialised == ["pg-1"]
    assert report.healthy is False and not report.ok
    assert report.repaired == [] and ["pg-1" in line for line in report.unresolved] == [True]


def test_replica_with_foreign_wal_is_rebuilt_although_it_streams(
    engine: Engine, driver: ScriptedDriver, clock: Clock
) -> None:
    driver.cluster.with_foreign_wal = {"pg-3"}
    report = heal(engine)
    assert driver.cluster.reinitialised == ["pg-3"]
    assert report.ok and ["pg-3" in line for line in report.repaired] == [True]


@pytest.mark.parametrize(("timeout", "made_again"), [(28, []), (36, ["pg-1"])])
def test_heal_waits_for_a_rewind_once_postgresql_has_started(
    engine: Engine, driver: ScriptedDriver, clock: Clock, timeout: float, made_again: list[str]
) -> None:
    """On a busy machine the start alone takes longer than a rewind, which Patroni begins only after it."""
    began = clock.now

    def look() -> Cluster:
        state = "starting" if clock.now - began < 20 else "running"
        return Cluster("17-main", (Member("pg-1", "replica", state, 2), *led_by_pg_2()))

    driver.cluster.look = look  # type: ignore[method-assign]
    driver.cluster.diverged = {"pg-1"}
    heal(engine, timeout=timeout)
    assert driver.cluster.reinitialised == made_again


def changing(clock: Clock, *seconds: float) -> Callable[[], Cluster]:
    """The cluster with a ``pg-1`` whose PostgreSQL is down for the first of the ``seconds``, up for the next, and so
    on; after that, it streams."""
    changes = [clock.now + at for at in accumulate(seconds)]

    def look() -> Cluster:
        past = sum(at <= clock.now for at in changes)
        state = "streaming" if past == len(changes) else ("starting", "running")[past % 2]
        return Cluster("17-main", (Member("pg-1", "replica", state, 3), *led_by_pg_2()))

    return look


@pytest.mark.parametrize("seconds", [2, 5, 10])
def test_member_that_keeps_starting_and_stopping_is_rebuilt(
    engine: Engine, driver: ScriptedDriver, clock: Clock, seconds: float
) -> None:
    driver.cluster.look = changing(clock, *[seconds] * 20)  # type: ignore[method-assign]
    driver.cluster.diverged = {"pg-1"}
    heal(engine, timeout=60)
    assert driver.cluster.reinitialised == ["pg-1"]


@pytest.mark.parametrize("before", [(), (0, 10)], ids=["from the start", "the list still shows it running"])
def test_slow_repair_is_left_to_patroni(
    engine: Engine, driver: ScriptedDriver, clock: Clock, before: tuple[float, ...]
) -> None:
    """A start, the search for the divergence, the rewind, another start: each takes nearly all its time."""
    driver.cluster.look = changing(clock, *before, 30, 10, 30, 10)  # type: ignore[method-assign]
    driver.cluster.diverged = {"pg-1"}
    heal(engine, timeout=95)
    assert driver.cluster.reinitialised == []


def test_member_whose_patroni_cannot_repair_it_is_rebuilt_without_waiting(
    engine: Engine, driver: ScriptedDriver, clock: Clock
) -> None:
    driver.cluster.with_foreign_wal, driver.cluster.can_repair = {"pg-3"}, False
    began = clock.now
    assert heal(engine).ok and driver.cluster.reinitialised == ["pg-3"]
    assert clock.now - began < 5


def test_member_diagnosed_as_diverged_only_once_is_not_rebuilt(
    engine: Engine, driver: ScriptedDriver, clock: Clock
) -> None:
    driver.cluster.seen = Cluster("17-main", (Member("pg-1", "replica", "running", 2), *led_by_pg_2()))
    driver.cluster.can_repair = False
    diagnoses = iter([[Problem("diverged", "pg-1", "it has diverged", diverged=True)]])
    driver.cluster.problems = lambda: next(diagnoses, [])  # type: ignore[method-assign]
    heal(engine, timeout=20)
    assert driver.cluster.kept == []


def test_member_whose_trial_backup_fails_keeps_its_data_and_is_started_again(
    engine: Engine, driver: ScriptedDriver, clock: Clock
) -> None:
    driver.cluster.with_foreign_wal = {"pg-3"}
    driver.cluster.backup_obstacle = CopyImpossibleError("could not open file")
    report = heal(engine)
    assert driver.cluster.reinitialised == [] and "could not open file" in report.unresolved[0]
    assert driver.cluster.kept == ["pg-3"] and not driver.cluster.stopped_patroni


def test_diverged_member_that_cannot_be_copied_is_left_as_it_is(
    engine: Engine, driver: ScriptedDriver, clock: Clock
) -> None:
    driver.cluster.with_foreign_wal = {"pg-3"}
    driver.cluster.obstacle = CopyImpossibleError("password authentication failed", "compare the passwords")
    report = heal(engine)
    assert driver.cluster.reinitialised == [] and not report.ok and report.repaired == []
    [message] = report.unresolved
    assert "password authentication failed" in message and "compare the passwords" in message


def test_report_says_where_the_old_data_is(engine: Engine, driver: ScriptedDriver, clock: Clock) -> None:
    driver.cluster.with_foreign_wal = {"pg-3"}
    report = str(heal(engine))
    assert "pg-3: its old data is kept in /old/data" in report and "/older/data was removed" in report


@pytest.mark.parametrize("state_after_start", ["starting", "has"])
@pytest.mark.parametrize("wait", [True, False])
def test_service_that_fails_again_is_not_called_repaired(
    engine: Engine, driver: ScriptedDriver, clock: Clock, state_after_start: str, wait: bool
) -> None:
    """systemd calls the unit active until Patroni has read its file."""
    unit = driver.topology.patroni_unit
    driver.nodes.answers["pg-3"] = f"has {unit}\ndown {unit}\n"
    driver.cluster.seen = replace(HEALTHY, members=HEALTHY.members[:2])
    driver.cluster.ails = [Problem("patroni-stopped", "pg-3", "no YAML", is_permanent=True)]

    def start(_: str) -> None:
        driver.nodes.answers["pg-3"] = f"has {unit}\n{state_after_start} {unit}\n"

    assert heal(engine, wait=wait, progress=start).repaired == []


def test_repair_that_changed_nothing_is_not_repeated(engine: Engine, driver: ScriptedDriver, clock: Clock) -> None:
    driver.nodes.answers["e3"] = "has etcd\ndown etcd\n"
    assert not heal(engine).ok
    assert sum("systemctl restart" in script for script in driver.nodes.scripts_on("e3")) == 1


def test_slow_member_is_not_rebuilt_by_heal(engine: Engine, driver: ScriptedDriver, clock: Clock) -> None:
    """On a busy machine it comes to the new timeline late; made again it would come much later."""
    driver.cluster.seen = Cluster("17-main", (Member("pg-1", "replica", "running", 2), *led_by_pg_2()))
    assert heal(engine, timeout=14).healthy is False
    assert driver.cluster.reinitialised == []


def test_setting_or_tag_that_keeps_a_member_from_streaming_is_reported_and_its_data_stays(
    engine: Engine, driver: ScriptedDriver, clock: Clock
) -> None:
    """However long it lasts, the duration alone says nothing about the node's data."""
    driver.cluster.seen = Cluster("17-main", (Member("pg-1", "replica", "start failed"), *led_by_pg_2()))
    line = "FATAL:  could not map anonymous shared memory: Cannot allocate memory"
    driver.cluster.ails = [
        Problem("start-failed", "pg-1", "its PostgreSQL does not start", "the log", line, is_permanent=True)
    ]
    began = clock.now
    report = heal(engine, timeout=90)
    assert driver.cluster.reinitialised == [] and not report.ok
    assert any("pg-1" in message and line in message for message in report.unresolved), report
    assert clock.now - began < 60 * timeout_factor(), "it waited for what does not come"


def test_heal_reports_why_there_is_no_leader(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.seen = Cluster("17-main", tuple(Member(f"pg-{n}", "replica", "running", 3) for n in (1, 2, 3)))
    driver.cluster.ails = [Problem("no-leader-nofailover", None, "the tag nofailover forbids it: pg-1, pg-2 and pg-3")]
    report = heal(engine, timeout=1)
    assert not report.ok and any("nofailover" in message for message in report.unresolved)


def test_heal_ends_within_seconds_if_patroni_is_permanently_down(
    engine: Engine, driver: ScriptedDriver, clock: Clock
) -> None:
    driver.cluster.seen = None
    driver.cluster.ails = [
        Problem("patroni-stopped", name, "no YAML", is_permanent=True) for name in driver.topology.postgres
    ]
    began = clock.now
    report = heal(engine)
    assert not report.ok and any("no YAML" in message for message in report.unresolved)
    assert clock.now - began < 20 * timeout_factor()


def test_heal_stops_waiting_when_an_etcd_problem_blocks_patroni(
    engine: Engine, driver: ScriptedDriver, clock: Clock
) -> None:
    driver.cluster.seen = Cluster("17-main", (Member("pg-1", "replica", "running", 2), *led_by_pg_2()))
    driver.cluster.ails = [etcd_ails("etcd-auth"), Problem("not-following", "pg-1", "it waits")]
    began = clock.now
    assert not heal(engine).ok
    assert clock.now - began < 60 * timeout_factor(), "it waited for what does not come"


def test_pause_of_a_healthy_cluster_is_a_note(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.ails = [
        Problem("paused", None, "the cluster is paused", remedy="patronictl resume 17-main", is_permanent=True)
    ]
    report = heal(engine)
    assert report.ok and "patronictl resume 17-main" in str(report)


def test_heal_quotes_the_rest_apis_refusal(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.seen = None
    driver.cluster.refusal = "Patroni on pg-1 refuses the request (401 no auth header received)."
    report = heal(engine, timeout=1)
    assert not report.ok and "401" in report.cluster


def led_by_pg_2() -> tuple[Member, ...]:
    return (Member("pg-2", "leader", "running", 3), Member("pg-3", "replica", "streaming", 3))


def test_heal_removes_a_half_written_journal_entry(engine: Engine, driver: ScriptedDriver) -> None:
    driver.journal.mkdir()
    torn = driver.journal / "dcs-lost-000000.json"
    torn.write_text("{")
    assert heal(engine).ok and not torn.exists()


# The automatic undo.


@pytest.fixture
def auto_undo(engine: Engine) -> AutoUndo:
    return AutoUndo(engine, lab_exists=lambda: True)


def rewrite(engine: Engine, entry: Incident, **changes: object) -> None:
    engine.journal.write(replace(entry, **changes))  # type: ignore[arg-type]


def dead() -> Owner:
    owner = Owner.of()
    assert owner is not None
    return replace(owner, start_ticks=owner.start_ticks - 1)


def orphan(engine: Engine, kind: str) -> None:
    """An incident whose process died a while after it."""
    entry = engine.inject(kind, owner=dead())
    rewrite(engine, entry, since_monotonic=entry.since_monotonic - 60)


def test_auto_undo_waits_a_grace_period_after_its_owner_dies(
    engine: Engine, driver: ScriptedDriver, auto_undo: AutoUndo
) -> None:
    engine.inject("primary-frozen", owner=dead())
    assert auto_undo.look()
    assert driver.containers.states()["pg-1"] == "frozen"


def test_auto_undo_heals_after_an_unattended_undo(engine: Engine, driver: ScriptedDriver, auto_undo: AutoUndo) -> None:
    orphan(engine, "primary-frozen")
    driver.containers["backup"] = "stopped"
    assert not auto_undo.look()
    assert driver.containers.states()["backup"] == "running"


def test_auto_undo_leaves_a_running_incident_alone(engine: Engine, driver: ScriptedDriver, auto_undo: AutoUndo) -> None:
    engine.inject("primary-frozen", owner=Owner.of())
    assert auto_undo.look()
    assert driver.containers.states()["pg-1"] == "frozen"


def test_auto_undo_ends_expired_incidents(engine: Engine, driver: ScriptedDriver, auto_undo: AutoUndo) -> None:
    entry = engine.inject("primary-frozen")
    rewrite(engine, entry, until_monotonic=0.0)
    assert not auto_undo.look()
    assert driver.containers.states()["pg-1"] == "running" and engine.active() == []


def test_auto_undo_leaves_the_incidents_of_a_running_kernel(
    engine: Engine, driver: ScriptedDriver, auto_undo: AutoUndo, monkeypatch: pytest.MonkeyPatch
) -> None:
    kernel = Owner.of()
    assert kernel is not None
    engine.inject("primary-frozen", owner=kernel)
    driver.containers.freeze("e3")
    assert engine.adopt("e3", kernel)
    next_day = time.monotonic() + 86400
    monkeypatch.setattr(time, "monotonic", lambda: next_day)
    assert auto_undo.look()
    assert [node for node, state in driver.containers.states().items() if state == "frozen"] == ["e3", "pg-1"]


def test_auto_undo_undoes_what_a_dead_kernel_left(engine: Engine, driver: ScriptedDriver, auto_undo: AutoUndo) -> None:
    orphan(engine, "primary-frozen")
    assert not auto_undo.look()
    assert driver.containers.states()["pg-1"] == "running"


def test_incident_outlives_the_cli_process_that_injected_it(
    engine: Engine, driver: ScriptedDriver, auto_undo: AutoUndo
) -> None:
    engine.inject("primary-frozen", owner=None)
    assert auto_undo.look()
    assert driver.containers.states()["pg-1"] == "frozen"


def test_auto_undo_retries_a_failed_undo_after_a_delay(engine: Engine, driver: ScriptedDriver) -> None:
    now = [100.0]
    auto_undo = AutoUndo(engine, lab_exists=lambda: True, clock=lambda: now[0])
    orphan(engine, "primary-frozen")
    driver.containers.failing["unfreeze"] = RuntimeError("no")
    assert auto_undo.look()
    driver.containers.failing.clear()
    assert auto_undo.look()
    assert driver.containers.states()["pg-1"] == "frozen"
    now[0] += 6
    assert not auto_undo.look()
    assert driver.containers.states()["pg-1"] == "running"


def test_auto_undo_adopts_what_a_cell_froze_while_a_notebook_is_open(
    engine: Engine, driver: ScriptedDriver, auto_undo: AutoUndo
) -> None:
    kernel = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(60)"])
    owner = Owner.of(kernel.pid)
    assert owner is not None
    engine.journal.open_notebook(owner)
    driver.containers["e2"] = "frozen"
    assert auto_undo.look()
    [entry] = engine.active()
    assert entry.kind == BY_HAND and entry.nodes == ("e2",) and entry.owner == owner
    assert auto_undo.look() and len(engine.active()) == 1
    kernel.kill()
    kernel.wait()
    rewrite(engine, entry, since_monotonic=entry.since_monotonic - 60)
    assert not auto_undo.look()
    assert driver.containers.states()["e2"] == "running"


def told(driver: ScriptedDriver) -> str:
    return "\n".join(tail(driver.log))


def test_auto_undo_continues_after_a_failed_adoption(engine: Engine, driver: ScriptedDriver) -> None:
    """A full disk, and a cell's plain lxc-freeze."""
    orphan(engine, "primary-frozen")
    owner = Owner.of()
    assert owner is not None
    engine.journal.open_notebook(owner)
    driver.containers["e2"] = "frozen"

    class Full(Journal):
        def write(self, entry: Incident) -> None:
            raise JournalUnwritableError(self.directory, "No space left on device")

    assert AutoUndo(engine_with(Full, driver), lab_exists=lambda: True).look()
    assert driver.containers.states()["pg-1"] == "running" and engine.active() == []
    assert "No space left" in told(driver)


def test_auto_undo_continues_while_the_journal_is_locked(engine: Engine, driver: ScriptedDriver) -> None:
    first, second = engine.inject("primary-frozen"), engine.inject("etcd-node-lost", owner=dead())
    for entry in (first, second):
        rewrite(engine, entry, since_monotonic=entry.since_monotonic - 60)
    driver.containers["pg-1"] = "running"

    class Waiting(Engine):
        def close_if_gone(self, entry: Incident) -> bool:
            raise BusyError("Another process (another) has held the incident journal for 60 s.")

    assert AutoUndo(Waiting(driver, ensure_auto_undo=lambda: None), lab_exists=lambda: True).look()
    assert [entry.id for entry in engine.active()] == [first.id] and driver.containers.states()["e3"] == "running"
    assert "(another)" in told(driver)


def test_auto_undo_heals_again_where_the_healing_failed(engine: Engine, driver: ScriptedDriver) -> None:
    now, problems = [100.0], [OSError("Input/output error")]

    def fail_at_first(engine: Engine, **_: object) -> None:
        if problems:
            raise problems.pop()
        heal(engine)

    auto_undo = AutoUndo(engine, lab_exists=lambda: True, clock=lambda: now[0], heal=fail_at_first)
    orphan(engine, "primary-frozen")
    driver.containers["backup"] = "stopped"

    assert auto_undo.look()
    assert "OSError: Input/output error" in told(driver)
    assert auto_undo.look() and driver.containers.states()["backup"] == "stopped"
    now[0] += 6
    assert not auto_undo.look()
    assert driver.containers.states()["backup"] == "running"


def test_auto_undo_that_fails_to_start_gives_a_clear_error(tmp_path: Path) -> None:
    """One that dies as it starts: its lab is not there."""
    lab: Any = SimpleNamespace(name="test-absent", paths=SimpleNamespace(journal=tmp_path / "j", log=tmp_path / "log"))
    with pytest.raises(AutoUndoNotRunningError, match="did not start"):
        ensure_running(lab, timeout=0.2)


def test_auto_undo_adopts_nothing_without_a_notebook(
    driver: ScriptedDriver, auto_undo: AutoUndo, engine: Engine
) -> None:
    driver.containers["e2"] = "frozen"
    assert not auto_undo.look()
    assert engine.active() == [] and driver.containers.states()["e2"] == "frozen"


def test_auto_undo_closes_the_incident_of_a_manually_thawed_node(
    engine: Engine, driver: ScriptedDriver, auto_undo: AutoUndo
) -> None:
    entry = engine.inject("primary-frozen")
    rewrite(engine, entry, since_monotonic=entry.since_monotonic - 60)
    driver.containers["pg-1"] = "running"
    auto_undo.look()
    assert engine.active() == []


def test_auto_undo_pauses_while_the_lab_is_rebuilt(engine: Engine, driver: ScriptedDriver) -> None:
    auto_undo = AutoUndo(engine, lab_exists=lambda: True, lab_is_busy=lambda: True)
    orphan(engine, "primary-frozen")
    assert auto_undo.look()
    assert driver.containers.states()["pg-1"] == "frozen"


def test_auto_undo_does_not_start_the_nodes_that_a_goto_stops_during_its_healing(
    engine: Engine, driver: ScriptedDriver
) -> None:
    goto_began = threading.Event()

    def heal_beside_goto(engine: Engine, **options: Any) -> None:
        goto_began.set()
        driver.containers["pg-2"] = "stopped"
        heal(engine, **options)

    auto_undo = AutoUndo(engine, lab_exists=lambda: True, lab_is_busy=goto_began.is_set, heal=heal_beside_goto)
    orphan(engine, "primary-frozen")
    assert not auto_undo.look()
    assert driver.containers.states()["pg-2"] == "stopped"


def test_auto_undo_does_not_heal_a_lab_that_was_stopped_since(engine: Engine, driver: ScriptedDriver) -> None:
    stopping = threading.Event()
    auto_undo = AutoUndo(engine, lab_exists=lambda: True, lab_is_busy=stopping.is_set)
    engine.inject("etcd-node-lost")
    orphan(engine, "primary-frozen")
    assert auto_undo.look()  # healing waits for the other incident
    stopping.set()
    engine.forget(keep_data=True)
    driver.containers["pg-2"] = "stopped"
    assert auto_undo.look()
    stopping.clear()
    assert not auto_undo.look()
    assert driver.containers.states()["pg-2"] == "stopped"


def test_healing_rebuilds_nothing_once_a_goto_has_begun(engine: Engine, driver: ScriptedDriver, clock: Clock) -> None:
    driver.cluster.with_foreign_wal = {"pg-3"}
    with pytest.raises(BusyError, match="restored"):
        heal(engine, lab_is_busy=lambda: True)
    assert driver.cluster.kept == []


def test_auto_undo_exits_when_the_lab_is_removed(engine: Engine) -> None:
    assert not AutoUndo(engine, lab_exists=lambda: False).look()


def test_crash_incident_ends_once_a_new_postmaster_runs(
    engine: Engine, driver: ScriptedDriver, auto_undo: AutoUndo
) -> None:
    """The cluster's list is not asked: the DCS says "running" for a while after the crash."""
    entry = engine.inject("postgres-crash")
    rewrite(engine, entry, since_monotonic=entry.since_monotonic - 60)
    driver.cluster.seen = HEALTHY
    assert auto_undo.look() and engine.active()
    driver.cluster.started["pg-1"] = entry.since - timedelta(hours=1)  # the first postmaster, asked in the last moment
    assert auto_undo.look() and engine.active()
    driver.cluster.started["pg-1"] = entry.since + timedelta(seconds=9)
    auto_undo.look()
    assert engine.active() == []


def test_cluster_in_which_no_client_can_commit_is_not_healthy(
    engine: Engine, driver: ScriptedDriver, clock: Clock
) -> None:
    driver.cluster.ails = [Problem("read-only", "pg-1", "clients can't write", is_permanent=True, affects_clients=True)]
    report = heal(engine)
    assert report.healthy is False and report.unresolved == ["pg-1: clients can't write"]


def test_lasting_problem_that_the_dcs_does_not_show_ends_the_wait_early(
    engine: Engine, driver: ScriptedDriver, clock: Clock
) -> None:
    driver.cluster.confirmed_after = sys.maxsize
    driver.cluster.ails = [Problem("timeline-unknown", "pg-2", "no login", is_permanent=True, endangers_failover=True)]
    start_time = clock.now
    report = heal(engine, timeout=300)
    assert report.healthy is False and report.unresolved == ["pg-2: no login"]
    assert clock.now - start_time < 60


def test_warning_does_not_make_a_healed_cluster_unhealthy(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.ails = [Problem("archiving-fails", "pg-1", "WAL archiving fails", is_warning=True)]
    report = heal(engine)
    assert report.ok and report.notes == ["pg-1: WAL archiving fails"]


HEALING_IMPORTS = """
import sys
from labhelpers.incidents import auto_undo
from labhelpers.common.patroni.settings import Settings, may_lead

auto_undo._import_all()
loaded = set(sys.modules)
import psycopg.conninfo, psycopg.errors
Settings.from_config({"ttl": 20}), may_lead({"nofailover": True})
print(sorted(set(sys.modules) - loaded))
"""


@pytest.mark.slow
def test_automatic_undo_has_imported_what_the_health_check_after_healing_needs() -> None:
    """The clone may be gone by then. ``tests/lab/api/test_incidents.py`` removes it."""
    process = subprocess.run([sys.executable, "-c", HEALING_IMPORTS], capture_output=True, text=True, check=True)
    assert process.stdout == "[]\n"


def test_link_outside_the_bridge_is_put_back(engine: Engine, driver: ScriptedDriver) -> None:
    driver.network.detached.add("pg-2")
    assert heal(engine).repaired == ["pg-2 network link outside the bridge"]


def test_obstacle_to_a_failover_is_a_note_on_a_healthy_cluster(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.warnings = [Problem("no-promotion", "pg-2", "no watchdog", is_warning=True)]
    report = heal(engine)
    assert report.healthy and report.has_warnings and report.notes == ["pg-2: no watchdog"]


def test_restart_after_a_crash_is_credited_to_patroni(engine: Engine) -> None:
    engine.inject("postgres-crash")
    report = heal(engine)
    assert not report.undone and not engine.active()
    assert "Note: After a crash, it is Patroni that restarts PostgreSQL on pg-1." in report.sentences
