"""Injecting and undoing incidents: the safe order of steps, the choice of target, and the preconditions."""

from __future__ import annotations

import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from labhelpers import incidents
from labhelpers.common.errors import LabError, UnknownNodeError, UsageError
from labhelpers.incidents.actions import Partition
from labhelpers.incidents.actions.wal import SMALL_DISK, SmallDisk
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.incidents.engine import DEFAULT_MINUTES, Engine, checked_minutes
from labhelpers.incidents.errors import (
    AutoUndoNotRunningError,
    HealIncompleteError,
    IncidentNotPossibleError,
    JournalUnwritableError,
)
from labhelpers.incidents.healing.leftovers import Leftover, Survey
from labhelpers.incidents.healing.report import HealReport, add_repairs
from labhelpers.incidents.journal import Incident, Journal
from labhelpers.incidents.network_faults import CLIENT
from labhelpers.lab.cluster import Cluster, Member
from tests.support.scripted_driver import HEALTHY, ScriptedDriver, engine_with

WITHOUT_SITES = sorted(name for name, kind in CATALOGUE.items() if kind.target != "site")


def led_by(leader: str) -> Cluster:
    return Cluster(
        "17-main",
        tuple(
            Member(
                m.name, "leader" if m.name == leader else "replica", "running" if m.name == leader else "streaming", 4
            )
            for m in HEALTHY.members
        ),
    )


@pytest.mark.parametrize("kind", WITHOUT_SITES)
def test_every_incident_is_undone_without_leftovers(kind: str, engine: Engine, driver: ScriptedDriver) -> None:
    entry = engine.inject(kind)
    assert [active_entry.id for active_entry in engine.active()] == [entry.id]
    engine.undo(entry.id)
    assert engine.active() == []
    assert set(driver.containers.states().values()) == {"running"}
    assert not driver.network.cuts and not driver.network.down


@pytest.mark.parametrize("kind", WITHOUT_SITES)
def test_undo_is_idempotent(kind: str, engine: Engine, driver: ScriptedDriver) -> None:
    entry = engine.inject(kind)
    engine.undo(entry.id)
    entry.act.undo(driver, entry.id)
    assert engine.undo(entry.id) is None
    assert set(driver.containers.states().values()) == {"running"}


@pytest.mark.parametrize("kind", WITHOUT_SITES)
def test_undoing_what_was_never_done_changes_nothing(kind: str, engine: Engine, driver: ScriptedDriver) -> None:
    declaration = CATALOGUE[kind]
    targets = engine.targets(declaration, (), engine.lab_state())
    declaration.action(driver.topology, *targets).undo(driver, "never")
    assert set(driver.containers.states().values()) == {"running"}
    assert not driver.network.table_exists()


def test_journal_entry_and_auto_undo_precede_the_injection(driver: ScriptedDriver) -> None:
    order: list[str] = []

    def auto_undo() -> None:
        order.append("journal" if list(driver.journal.glob("*.json")) else "nothing")
        order.append(driver.containers.states()["pg-1"])

    Engine(driver, ensure_auto_undo=auto_undo).inject("primary-frozen")
    assert order == ["journal", "running"]
    assert driver.containers.states()["pg-1"] == "frozen"


def test_journal_reports_the_moment_at_which_the_action_was_done(driver: ScriptedDriver) -> None:
    def auto_undo() -> None:
        [entry] = engine.active()
        assert entry.acted_monotonic is None
        time.sleep(0.05)  # the process's start-up time does not count towards the incident's duration
        write_times.append(time.monotonic())

    write_times: list[float] = []
    engine = Engine(driver, ensure_auto_undo=auto_undo)
    entry = engine.inject("primary-frozen")
    assert engine.active() == [entry]
    assert entry.acted_monotonic is not None
    assert write_times[0] <= entry.since_monotonic <= entry.acted_monotonic <= time.monotonic()
    assert entry.until_monotonic == pytest.approx(entry.since_monotonic + DEFAULT_MINUTES * 60, abs=0.001)


def test_unwritable_journal_prevents_the_injection(engine: Engine, driver: ScriptedDriver) -> None:
    driver.journal.write_text("a file where the directory should be")
    with pytest.raises(JournalUnwritableError):
        engine.inject("primary-frozen")
    assert set(driver.containers.states().values()) == {"running"}


def test_failed_injection_is_undone_and_reported(engine: Engine, driver: ScriptedDriver) -> None:
    driver.containers.failing["kill"] = RuntimeError("lxc-stop failed")
    with pytest.raises(LabError, match="could not be injected") as caught:
        engine.inject("primary-power-cut")
    assert "has been undone" in str(caught.value) and engine.active() == []
    assert driver.network.is_up("pg-1")


def test_interrupted_injection_is_undone(engine: Engine, driver: ScriptedDriver) -> None:
    driver.containers.failing["kill"] = KeyboardInterrupt()
    with pytest.raises(KeyboardInterrupt):
        engine.inject("primary-power-cut")
    assert engine.active() == []


def test_interrupt_right_after_the_journal_leaves_no_entry(driver: ScriptedDriver) -> None:
    class Interrupted(Journal):
        def write(self, entry: Incident) -> None:
            super().write(entry)
            raise KeyboardInterrupt

    engine = engine_with(Interrupted, driver)
    with pytest.raises(KeyboardInterrupt):
        engine.inject("primary-frozen")
    assert engine.active() == [] and set(driver.containers.states().values()) == {"running"}


def test_full_disk_during_an_injection_undoes_it(driver: ScriptedDriver) -> None:
    frozen_nodes: list[str] = []

    class FillsUp(Journal):
        def write(self, entry: Incident) -> None:
            if entry.acted_monotonic is not None:
                frozen_nodes.append(driver.containers.states()["pg-1"])
                raise JournalUnwritableError(self.directory, "No space left on device")
            super().write(entry)

    engine = engine_with(FillsUp, driver)
    with pytest.raises(JournalUnwritableError):
        engine.inject("primary-frozen")
    assert frozen_nodes == ["frozen"] and driver.containers.states()["pg-1"] == "running" and engine.active() == []


def test_without_an_auto_undo_nothing_is_injected(driver: ScriptedDriver) -> None:
    def absent() -> None:
        raise AutoUndoNotRunningError(5, "auto_undo.log")

    engine = Engine(driver, ensure_auto_undo=absent)
    with pytest.raises(AutoUndoNotRunningError, match="Nothing was injected"):
        engine.inject("primary-frozen")
    assert engine.active() == [] and set(driver.containers.states().values()) == {"running"}


@pytest.fixture
def another_thread() -> Iterator[None]:
    """A thread that receives the signals that the main thread blocks, as a notebook's kernel has them."""
    over = threading.Event()
    thread = threading.Thread(target=over.wait)
    thread.start()
    yield
    over.set()
    thread.join()


def interrupted(action: Callable[..., None], steps: list[str]) -> Callable[..., None]:
    """An action that is interrupted by Ctrl-C as it starts."""

    def interrupted_action(*nodes: str) -> None:
        os.kill(os.getpid(), signal.SIGINT)
        time.sleep(0.05)  # the other thread receives the signal meanwhile
        action(*nodes)
        steps.extend(nodes)

    return interrupted_action


@pytest.mark.usefixtures("another_thread")
def test_interrupt_is_deferred_until_the_injection_ends(engine: Engine, driver: ScriptedDriver) -> None:
    steps: list[str] = []
    driver.containers.kill = interrupted(driver.containers.kill, steps)  # type: ignore[method-assign]
    with pytest.raises(KeyboardInterrupt):
        engine.inject("primary-power-cut")
    assert steps == ["pg-1"]
    assert engine.active() == [] and driver.containers.states()["pg-1"] == "running"


@pytest.mark.usefixtures("another_thread")
def test_interrupt_is_deferred_until_the_undo_ends(engine: Engine, driver: ScriptedDriver) -> None:
    entry = engine.inject("primary-power-cut")
    steps: list[str] = []
    driver.containers.start = interrupted(driver.containers.start, steps)  # type: ignore[method-assign]
    with pytest.raises(KeyboardInterrupt):
        engine.undo(entry.id)
    assert steps == ["pg-1"]
    assert engine.active() == [] and driver.containers.states()["pg-1"] == "running"
    assert signal.getsignal(signal.SIGINT) is signal.default_int_handler


def test_failed_undo_stays_in_the_journal(engine: Engine, driver: ScriptedDriver) -> None:
    entry = engine.inject("primary-frozen")
    driver.containers.failing["unfreeze"] = RuntimeError("no")
    with pytest.raises(HealIncompleteError):
        engine.undo(entry.id)
    assert [active_entry.id for active_entry in engine.active()] == [entry.id]
    driver.containers.failing.clear()
    engine.undo(entry.id)
    assert engine.active() == []


def test_leader_incident_targets_the_current_leader(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.seen = led_by("pg-2")
    assert engine.inject("primary-frozen").nodes == ("pg-2",)


def test_replica_incident_never_targets_the_leader(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.seen = led_by("pg-3")
    assert engine.inject("replica-frozen").nodes == ("pg-2",)


def test_etcd_node_incident_targets_a_follower(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.etcd_leads = "e3"
    assert engine.inject("etcd-node-lost").nodes == ("e2",)


def test_etcd_majority_incident_targets_two_of_three_nodes(engine: Engine) -> None:
    assert len(engine.inject("dcs-majority-lost").nodes) == 2


def test_second_incident_on_the_same_node_is_refused(engine: Engine) -> None:
    engine.inject("primary-frozen")
    with pytest.raises(IncidentNotPossibleError, match="pg-1"):
        engine.inject("patroni-crash")


def test_only_wal_writer_can_share_a_node_with_small_disk(engine: Engine) -> None:
    disk = engine.inject("small-disk")
    writer = engine.inject("wal-writer")
    assert disk.nodes == writer.nodes == ("pg-1",)
    assert (disk.prediction.mechanism, writer.prediction.mechanism) == ("restart", "unknown")
    for kind in ("wal-writer", "small-disk", "primary-frozen"):
        with pytest.raises(IncidentNotPossibleError, match="pg-1"):
            engine.inject(kind)
    engine.undo(disk.id)
    engine.undo(writer.id)
    assert engine.inject("wal-writer").prediction.mechanism == "none"


def run_on_a_stage(script: str, stage: Path, mounted: str = "") -> subprocess.CompletedProcess[str]:
    """The script itself, run by a shell, with ``stage`` for ``pg_wal`` and stand-ins for what changes a machine.

    ``mount`` puts an empty directory where the old one was, and ``umount -l`` puts the old one back: as with a real
    one, a shell that is inside keeps the directory it is in. ``mount --bind`` shows the old one elsewhere. ``mounted``:
    the name of the disk that is there before.
    """
    wal, aside = stage / "pg_wal", stage / "aside"
    stand_ins = f"""\
mountpoint() {{ [ "$2" = {wal} ] && [ "{mounted}" ]; }}
findmnt() {{ [ "$3" != {wal} ] || echo "{mounted}"; }}
systemctl() {{ echo "patroni $3"; }}
runuser() {{ [ "$5" = stop ]; }}
id() {{ echo 0; }}
mount() {{ if [ "$1" = --bind ]; then ln -s {aside} "$3/pg_wal"; else mv {wal} {aside}; mkdir {wal}; fi; }}
umount() {{ if [ "$1" = -l ]; then mv {wal} {stage}/gone; mv {aside} {wal}; else rm "$1/pg_wal"; fi; }}
control() {{ echo "Latest checkpoint's REDO WAL file:    000000020000000000000007"; }}
"""
    script = script.replace("$bin/pg_controldata", "control")
    script = "\n".join(f"wal={wal}" if line.startswith("wal=") else line for line in script.splitlines())
    return subprocess.run(["bash", "-c", stand_ins + script], capture_output=True, text=True, check=False)


def test_wal_is_taken_to_the_small_disk_and_back(driver: ScriptedDriver, tmp_path: Path) -> None:
    action, wal = SmallDisk("pg-1"), tmp_path / "pg_wal"
    action.inject(driver, "disk")
    action.undo(driver, "disk")
    inject, undo = driver.nodes.scripts_on("pg-1")
    (wal / "archive_status").mkdir(parents=True)
    for name in ("00000002.history", *(f"00000002000000000000000{number}" for number in range(5, 10))):
        (wal / name).write_text("before")
    inject_result = run_on_a_stage(inject, tmp_path)
    assert (inject_result.returncode, inject_result.stdout.split("\n")[:2]) == (
        0,
        ["patroni --signal=STOP", "patroni --signal=CONT"],
    )
    needed_files = ["00000002.history", "000000020000000000000006", "000000020000000000000007", "archive_status"]
    assert sorted(path.name for path in wal.iterdir()) == needed_files

    (wal / "000000020000000000000008").write_text("after")
    (wal / "000000020000000000000007").unlink()  # PostgreSQL has filled and archived it
    undo_result = run_on_a_stage(undo, tmp_path, mounted=SMALL_DISK)
    assert undo_result.returncode == 0, undo_result.stderr
    assert (wal / "000000020000000000000008").read_text() == "after"
    assert (wal / "000000020000000000000005").read_text() == "before"
    assert sorted(path.name[-1] for path in wal.glob("0" * 7 + "20*")) == ["5", "6", "8"], "7 and 9 are outdated"


def test_small_disk_refuses_an_existing_pg_wal_mount(driver: ScriptedDriver, tmp_path: Path) -> None:
    action, kept_segment = SmallDisk("pg-1"), tmp_path / "pg_wal" / "000000020000000000000007"
    action.inject(driver, "disk")
    action.undo(driver, "disk")
    kept_segment.parent.mkdir()
    kept_segment.write_text("theirs")
    inject, undo = (run_on_a_stage(script, tmp_path, mounted="tmpfs") for script in driver.nodes.scripts_on("pg-1"))
    assert inject.returncode == 1 and "pg_wal is already on a separate disk" in inject.stderr
    assert undo.returncode == 0 and inject.stdout == undo.stdout == "", "Patroni was touched"
    assert kept_segment.read_text() == "theirs"


def test_incidents_on_different_nodes_coexist_and_are_undone_separately(engine: Engine, driver: ScriptedDriver) -> None:
    partition = engine.inject("primary-cut-from-etcd")
    lag = engine.inject("replica-slow-link")
    client = engine.inject("etcd-node-lost")
    engine.undo(partition.id)
    assert {entry.id for entry in engine.active()} == {lag.id, client.id}
    assert not driver.network.table_exists() and len(driver.network.scripts) == 1


def heard(driver: ScriptedDriver, node: str) -> set[str]:
    """Whom the node still hears, and who hears it."""
    others = {*driver.topology.names, CLIENT} - {node}
    return {other for other in others if driver.network.passes(other, node) and driver.network.passes(node, other)}


def test_partition_blocks_traffic_only_between_its_groups(driver: ScriptedDriver) -> None:
    Partition((("pg-1", "e1"), ("pg-2", "e2"), ("pg-3",))).inject(driver, "one")
    assert heard(driver, "pg-1") == {"e1", "e3", "backup", CLIENT}
    assert heard(driver, "pg-3") == {"e3", "backup", CLIENT}
    assert len(heard(driver, "e3")) == len(driver.topology.names)


def test_one_way_partition_allows_the_reverse_direction(driver: ScriptedDriver) -> None:
    Partition((("pg-1",), ("e1", "e2")), one_way=True).inject(driver, "one")
    assert not driver.network.passes("pg-1", "e1") and driver.network.passes("e1", "pg-1")


def test_one_partition_undone_leaves_the_other(driver: ScriptedDriver) -> None:
    first, second = Partition((("pg-1",), ("e1",))), Partition(((CLIENT,), ("pg-2",)))
    first.inject(driver, "one")
    second.inject(driver, "two")
    first.undo(driver, "one")
    assert "e1" in heard(driver, "pg-1") and CLIENT not in heard(driver, "pg-2")


def test_partition_takes_the_groups_that_are_named(engine: Engine, driver: ScriptedDriver) -> None:
    entry = engine.inject("partition", ["pg-1,e1", "pg-2,pg-3,e2,e3"])
    assert entry.where == "e1 pg-1 | e2 e3 pg-2 pg-3" and len(entry.nodes) == 6
    assert heard(driver, "e1") == {"pg-1", "backup", CLIENT}
    assert engine.active() == [entry]


def test_default_partition_puts_the_leader_in_the_minority(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.seen = led_by("pg-2")
    assert engine.inject("partition").sides == (("e1", "pg-2"), ("e2", "e3", "pg-1", "pg-3"))


@pytest.mark.parametrize("groups", [["pg-1"], ["pg-1", "pg-1,e1"]])
def test_invalid_partition_groups_are_a_usage_error(engine: Engine, groups: list[str]) -> None:
    with pytest.raises(UsageError, match="pg-1,e1 pg-2,pg-3,e2,e3"):
        engine.inject("partition", groups)


def test_power_cut_drops_the_link_before_killing_processes(driver: ScriptedDriver, engine: Engine) -> None:
    observations: list[bool | None] = []

    def kill(node: str) -> None:
        observations.append(driver.network.is_up("pg-1"))
        killed_at.append(time.monotonic())
        driver.containers[node] = "stopped"

    killed_at: list[float] = []
    driver.containers.kill = kill  # type: ignore[assignment, method-assign]
    entry = engine.inject("primary-power-cut")
    assert observations == [False]
    assert entry.acted_monotonic is not None and entry.acted_monotonic <= killed_at[0]


def test_unknown_incident_error_lists_the_valid_names() -> None:
    with pytest.raises(UsageError, match="primary-frozen") as caught:
        from labhelpers.incidents.catalogue import kind_of

        kind_of("primary-frosen")
    with pytest.raises(UsageError, match=r"not an incident.*lab\.patroni\.switchover\("):
        kind_of("switchover")
    assert caught.value.exit_code == 2


def test_unknown_node_is_a_usage_error(engine: Engine) -> None:
    with pytest.raises(UnknownNodeError):
        engine.inject("primary-frozen", ["pg-9"])


def test_node_of_another_role_is_a_usage_error(engine: Engine) -> None:
    with pytest.raises(UsageError, match="Without a node it picks a suitable one") as caught:
        engine.inject("primary-frozen", ["e1"])
    assert caught.value.exit_code == 2


def test_leader_incident_on_a_replica_is_refused_and_names_the_leader(engine: Engine) -> None:
    with pytest.raises(IncidentNotPossibleError, match="pg-1"):
        engine.inject("primary-frozen", ["pg-2"])


@pytest.mark.parametrize("minutes", [0, -1, 1000, float("nan")])
def test_invalid_duration_is_refused(minutes: float) -> None:
    with pytest.raises(UsageError):
        checked_minutes(minutes)


def test_injection_reports_a_missing_leader(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.seen = replace(HEALTHY, members=tuple(replace(m, role="replica") for m in HEALTHY.members))
    assert "there is no leader" in (engine.possible("primary-frozen") or "")
    assert engine.possible("dcs-lost") is None


def test_lost_quorum_is_reported_with_the_nodes(engine: Engine, driver: ScriptedDriver) -> None:
    engine.inject("dcs-majority-lost")
    driver.cluster.seen = None
    reason = engine.possible("primary-frozen") or ""
    assert "quorum" in reason and "e2 (frozen)" in reason
    assert "quorum" in (engine.possible("etcd-node-lost") or "")


@pytest.mark.parametrize("kind", ["etcd-node-lost", "etcd-leader-lost", "dcs-majority-lost"])
@pytest.mark.parametrize("state", ["frozen", "stopped"])
def test_etcd_incident_is_refused_while_an_etcd_node_is_down(
    kind: str, state: str, engine: Engine, driver: ScriptedDriver
) -> None:
    """Two of three, less one, is no quorum: it would not be what the incident says."""
    assert engine.possible(kind) is None
    driver.containers["e2"] = state
    assert f"e2 ({state})" in (engine.possible(kind) or "")
    nodes = {"etcd-node-lost": ["e3"], "etcd-leader-lost": ["e1"]}.get(kind, ["e1", "e3"])
    assert f"e2 ({state})" in (engine.possible(kind, nodes) or "")


def test_injection_into_a_stopped_lab_suggests_up(engine: Engine, driver: ScriptedDriver) -> None:
    for node in driver.topology.names:
        driver.containers[node] = "stopped"
    assert "workshop up --lab test-unit" in (engine.possible("primary-frozen") or "")


def test_stopped_node_is_reported(engine: Engine, driver: ScriptedDriver) -> None:
    driver.containers["e2"] = "stopped"
    assert "e2 is stopped" in (engine.possible("dcs-lost") or "")


def test_forget_removes_firewall_rules_and_journal_entries(engine: Engine, driver: ScriptedDriver) -> None:
    engine.inject("primary-cut-from-etcd")
    engine.inject("replica-frozen")
    engine.forget(keep_data=True)
    assert engine.active() == [] and not driver.network.table_exists()
    assert driver.containers.states()["pg-3"] == "frozen"


@pytest.mark.parametrize(
    ("keep_data", "state", "copied"), [(True, "running", 1), (False, "running", 0), (True, "stopped", 0)]
)
def test_wal_in_memory_is_copied_back_before_its_node_stops(
    engine: Engine, driver: ScriptedDriver, keep_data: bool, state: str, copied: int
) -> None:
    engine.inject("small-disk")
    driver.containers["pg-1"] = state
    engine.forget(keep_data=keep_data)
    assert sum("umount" in script for script in driver.nodes.scripts_on("pg-1")) == copied
    assert engine.active() == []


def test_event_log_records_injections_and_undos(engine: Engine, driver: ScriptedDriver) -> None:
    from labhelpers.incidents.eventlog import tail

    entry = engine.inject("primary-frozen")
    engine.undo(entry.id, "because")
    log_tail = tail(driver.log)
    assert len(log_tail) == 2 and "pg-1" in log_tail[0] and "because" in log_tail[1]
    assert os.linesep not in log_tail[0]


def test_no_prediction_of_or_during_an_unsimulated_incident(engine: Engine) -> None:
    assert CATALOGUE["primary-frozen"].question(engine.lab_state(), ("pg-1",)) is not None
    assert engine.inject("packet-loss", ["pg-3"]).prediction.mechanism == "unknown"
    assert CATALOGUE["primary-frozen"].question(engine.lab_state(), ("pg-1",)) is None


def with_roles(second: str, third: str) -> Cluster:
    leader, *replicas = HEALTHY.members
    return replace(HEALTHY, members=(leader, replace(replicas[0], role=second), replace(replicas[1], role=third)))


def test_sync_standby_is_resolved_once_and_is_not_the_default(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.seen = with_roles("sync_standby", "replica")
    assert engine.targets(CATALOGUE["replica-frozen"], (), engine.lab_state()) == (("pg-3",),)
    sides = engine.targets(CATALOGUE["partition"], ("sync-standby,e1", "pg-1"), engine.lab_state())
    assert sides == (("e1", "pg-2"), ("pg-1",))
    entry = engine.inject("replica-frozen", ["sync-standby"])
    assert entry.nodes == ("pg-2",) and driver.containers["pg-2"] == "frozen"
    driver.cluster.seen = with_roles("replica", "sync_standby")
    engine.undo(entry.id)
    assert driver.containers["pg-2"] == "running"


@pytest.mark.parametrize(
    ("role", "reason"), [("replica", "no synchronous standby"), ("quorum_standby", "several .*: pg-2, pg-3")]
)
def test_sync_standby_must_be_one_member(engine: Engine, driver: ScriptedDriver, role: str, reason: str) -> None:
    driver.cluster.seen = with_roles(role, role)
    with pytest.raises(IncidentNotPossibleError, match=reason):
        engine.inject("replica-frozen", ["sync-standby"])
    assert engine.active() == []


def test_step_of_a_healing_is_in_the_journal_but_is_no_incident(engine: Engine, driver: ScriptedDriver) -> None:
    engine.isolate(["pg-1"])
    [step] = engine.active()
    assert not driver.network.passes("pg-1", "e1")
    assert incidents.active(SimpleNamespace(paths=SimpleNamespace(journal=driver.journal))) == []
    report = HealReport()
    report.add_ended(step)
    assert report.undone == []


def test_node_that_answers_again_by_itself_is_not_called_repaired() -> None:
    report = HealReport()
    add_repairs(report, {Leftover("unreachable", "pg-1"): "", Leftover("frozen", "pg-2"): ""}, Survey((), ()), None)
    assert report.repaired == ["pg-2 frozen"]


@pytest.mark.parametrize(
    ("kind", "strength", "message"),
    [
        ("distance", {"round_trip_ms": -1}, "round_trip_ms must be a number from 0 to 1000, not -1"),
        ("packet-loss", {"loss_percent": 101}, "from 0 to 100, not 101"),
        ("packet-loss", {"loss_percent": float("nan")}, "not nan"),
        ("packet-loss", {"loss_percent": "5"}, "not '5'"),
        ("cpu-starved", {"cpu_percent": 0}, "from 0.1 to 100"),
        ("slow-disk", {"loss_percent": 5}, "slow-disk takes fsync_ms, not loss_percent"),
        ("primary-frozen", {"fsync_ms": 5}, "primary-frozen has no strength"),
    ],
)
def test_wrong_strength_is_refused(engine: Engine, kind: str, strength: dict, message: str) -> None:
    with pytest.raises(UsageError, match=message):
        engine.inject(kind, strength=strength)
    assert engine.active() == []


def test_journal_has_the_default_or_given_targets_and_strength(engine: Engine) -> None:
    engine.inject("slow-disk")
    engine.inject("packet-loss", ["pg-2", "backup"], strength={"loss_percent": 2.5})
    engine.inject("cpu-starved")
    assert [(entry.nodes, entry.strength) for entry in engine.active()] == [
        (("e2", "e3"), {"fsync_ms": 15000}),
        (("pg-2", "backup"), {"loss_percent": 2.5}),
        (("pg-1",), {"cpu_percent": 0.2}),
    ]


@pytest.mark.parametrize("kind", sorted(set(WITHOUT_SITES) - {"distance"}))
def test_distance_combines_with_every_incident_in_either_order(engine: Engine, kind: str) -> None:
    alone = engine.inject(kind)
    engine.inject("distance")
    engine.undo(alone.id)
    beside = engine.inject(kind)
    assert beside.nodes == alone.nodes
    if alone.question:
        assert beside.question and beside.question.text == alone.question.text
        assert {item.name for item in beside.question.unmodelled} == {"distance"}
    with pytest.raises(IncidentNotPossibleError, match="has had the incident “Distance”"):
        engine.inject("distance")


def test_incident_whose_helper_has_died_is_cleaned_up_and_closed(engine: Engine, driver: ScriptedDriver) -> None:
    entry = engine.inject("distance")
    assert not engine.close_if_gone(entry)
    driver.helpers.clear()
    assert engine.close_if_gone(entry) and engine.active() == [] and not driver.network.diverts


@pytest.mark.parametrize("order_matters", [False, True])
def test_slowdowns_end_first_unless_a_stale_member_could_take_over(
    engine: Engine, driver: ScriptedDriver, monkeypatch: pytest.MonkeyPatch, order_matters: bool
) -> None:
    for kind in ("replica-frozen", "distance", "slow-disk", "cpu-starved"):
        engine.inject(kind)
    monkeypatch.setattr(driver.cluster, "needs_start_order", lambda is_partitioned: order_matters)
    engine.end_slowdowns()
    assert len(engine.active()) == (4 if order_matters else 1)
    engine.forget(keep_data=True)
    assert not driver.helpers and not driver.cpu and not driver.network.diverts


def test_helper_without_a_journal_entry_does_not_outlive_forget(engine: Engine, driver: ScriptedDriver) -> None:
    engine.journal.remove(engine.inject("slow-disk").id)
    engine.forget(keep_data=False)
    assert not driver.helpers


@pytest.mark.parametrize(
    ("kind", "strength", "seconds"),
    [("distance", {"round_trip_ms": 40}, [[0.02] * 3] * 3), ("slow-disk", {"fsync_ms": 250}, 0.25)],
)
def test_helper_gets_its_delay_in_seconds_and_for_one_direction(
    engine: Engine, driver: ScriptedDriver, kind: str, strength: dict[str, float], seconds: float
) -> None:
    entry = engine.inject(kind, strength=strength)
    assert driver.helpers[entry.id]["delay_seconds"] == seconds
