"""Distance, packet loss, slow disks and CPU starvation on real nodes, each judged with tools that are not ours."""

from __future__ import annotations

import re
import statistics
import subprocess
from collections.abc import Iterator

import pytest

from labhelpers import experiment, incidents
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.eventlog import tail
from labhelpers.incidents.network_faults import FAMILY, HostNetwork
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.down import destroy
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.stop import stop
from labhelpers.lifecycle.up import ensure_up
from tests.support import cluster_lab, this_machine
from tests.support.cluster_lab import command, inside, slowdowns


@pytest.fixture
def lab() -> Iterator[Lab]:
    with cluster_lab.cluster_lab() as lab:
        yield lab
        if lab.paths.exists:
            report = incidents.heal(lab)
            incidents.auto_undo.stop(lab)
            assert report.ok, report
            assert cluster_lab.left_behind(lab) == []


def ping(lab: Lab, node: str, other: str, count: int = 30) -> list[float]:
    """The round trips in milliseconds of the answered pings to another node, or to ``host``."""
    address = lab.topology.gateway if other == "host" else lab.topology.node(other).address
    output = inside(lab, node, f"ping -c {count} -i 0.01 -W 1 {address}").stdout
    return [float(milliseconds) for milliseconds in re.findall(r"time=([\d.]+)", output)]


def round_trip(lab: Lab, node: str, other: str) -> float:
    return statistics.median(ping(lab, node, other))


def commit_ms(lab: Lab, node: str, count: int) -> float:
    """The median duration of a commit according to psql."""
    statements = f"for _ in $(seq {count}); do echo \"select pg_logical_emit_message(true, 'a', 'b');\"; done"
    output = inside(lab, node, f"(echo '\\timing on'; {statements}) | runuser -u postgres -- psql -X").stdout
    return statistics.median(float(milliseconds) for milliseconds in re.findall(r"Time: ([\d.]+)", output))


def helper_pids(lab: Lab) -> list[str]:
    """The helper, and then its children."""
    [helper] = command("pgrep", "-f", rf"{lab.paths.journal}/.*\.helper").stdout.split()
    return [helper, *command("pgrep", "-P", helper).stdout.split()]


def slow_everything(lab: Lab) -> None:
    incidents.inject(lab, "distance")
    incidents.inject(lab, "packet-loss", "backup")
    incidents.inject(lab, "slow-disk", "e3")
    incidents.inject(lab, "cpu-starved", cluster_lab.replica_of(lab))
    assert {line.split()[0] for line in slowdowns(lab)} == {"table", "tap", "helper", "traced", "quota"}


@pytest.mark.parametrize("kind", ["distance"])
@pytest.mark.parametrize("milliseconds", [0, 2, 8, 40])
def test_distance_delays_only_between_sites(lab: Lab, kind: str, milliseconds: int) -> None:
    with incidents.incident(lab, kind, "pg-1,e1", "pg-2,e2", "pg-3,e3", round_trip_ms=milliseconds):
        far = [round_trip(lab, *pair) for pair in (("pg-1", "pg-2"), ("pg-3", "e1"), ("e2", "e3"))]
        near = [round_trip(lab, *pair) for pair in (("pg-1", "e1"), ("backup", "pg-2"), ("pg-3", "host"))]
    print(f"{milliseconds} ms: between sites {far}, otherwise {near}")
    assert far == pytest.approx([milliseconds] * 3, abs=1 + milliseconds / 10)
    assert max(near) < 0.5 and round_trip(lab, "pg-1", "pg-2") < 0.5


def test_synchronous_commit_costs_one_round_trip_more(lab: Lab) -> None:
    leader = lab.patroni.wait_for_leader(timeout=60)
    lab.patroni.patch_config({"synchronous_mode": True})
    try:
        states = "select sync_state from pg_stat_replication"
        wait_until(lambda: "sync" in cluster_lab.sql(lab, leader, states).split(), goal="a standby", timeout=60)
        near = commit_ms(lab, leader, 100)
        with incidents.incident(lab, "distance", round_trip_ms=40):
            far = commit_ms(lab, leader, 100)
        standby = cluster_lab.sql(
            lab, leader, "select application_name from pg_stat_replication where sync_state = 'sync'"
        )
        with incidents.incident(lab, "replica-frozen", "sync-standby"):
            assert cluster_lab.lxc_state(lab, standby) == "FROZEN"
    finally:
        lab.patroni.patch_config({"synchronous_mode": None})
    print(f"a synchronous commit: {near} ms, and {far} ms at a round trip of 40 ms")
    assert far - near == pytest.approx(40, rel=0.25)


_RECEIVE = """\
import socket, time
with socket.create_server(("", 5001)) as server, server.accept()[0] as peer:
    start, received = time.monotonic(), 0
    while chunk := peer.recv(1 << 20):
        received += len(chunk)
print(received / (time.monotonic() - start) / 1e6)
"""


def test_relay_carries_100_megabytes_a_second(lab: Lab) -> None:
    attach = ("lxc-attach", "-P", str(lab.topology.lxc_path), "-n", "e2", "--")
    with (
        incidents.incident(lab, "distance", round_trip_ms=8),
        subprocess.Popen([*attach, "timeout", "60", "python3", "-c", _RECEIVE], stdout=subprocess.PIPE) as receiver,
    ):
        wait_until(lambda: inside(lab, "e2", "ss -Hltn sport 5001").stdout, goal="the receiver", timeout=30)
        inside(lab, "e1", "dd if=/dev/zero bs=1M count=500 >/dev/tcp/e2/5001")
        rate = float(receiver.communicate()[0])
    print(f"the relay carried {rate:.0f} MB/s")
    assert rate >= 100


def test_distance_combines_with_other_incidents_and_survives_a_reboot(lab: Lab) -> None:
    replica = cluster_lab.replica_of(lab)
    with incidents.incident(lab, "distance", replica, "etcd", round_trip_ms=20):
        with incidents.incident(lab, "replica-power-cut", replica) as power_cut:
            assert power_cut.prediction.mechanism != "unknown" and "distance" in power_cut.prediction.unmodelled[-1]
        assert round_trip(lab, replica, "e1") == pytest.approx(20, abs=3)
        with incidents.incident(lab, "partition", replica, "e1"):
            assert ping(lab, replica, "e1", count=5) == []
            assert round_trip(lab, replica, "e2") == pytest.approx(20, abs=3)


@pytest.mark.parametrize("kind", ["packet-loss"])
@pytest.mark.parametrize("family", ["bridge", "ip"])
def test_packets_are_lost_only_between_nodes(lab: Lab, kind: str, family: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(FAMILY, family)
    monkeypatch.setattr(incidents.engine(lab).driver.network, "table", HostNetwork(lab.topology).table)
    with incidents.incident(lab, kind, "backup", loss_percent=20):
        assert len(ping(lab, "e1", "backup", count=500)) / 500 == pytest.approx(0.8**2, abs=0.12)
        assert len(ping(lab, "e1", "e2")) == len(ping(lab, "backup", "host")) == 30
    assert len(ping(lab, "e1", "backup")) == 30


@pytest.mark.parametrize("kind", ["slow-disk"])
def test_slow_disk_delays_commits_also_after_a_restart(lab: Lab, kind: str) -> None:
    leader = lab.patroni.wait_for_leader(timeout=60)
    with incidents.incident(lab, kind, leader, fsync_ms=200):
        assert 200 < commit_ms(lab, leader, 9) < 400
        started = cluster_lab.sql(lab, leader, "select pg_postmaster_start_time()")
        lab.nodes[leader].run(
            f"patronictl -c {lab.topology.patroni_config} restart --force {lab.topology.scope} {leader}"
        )
        assert cluster_lab.sql(lab, leader, "select pg_postmaster_start_time()") > started
        assert 200 < commit_ms(lab, leader, 9) < 400
    assert commit_ms(lab, leader, 9) < 100


def test_slow_disk_shows_in_etcds_metrics_after_systemd_has_restarted_it(lab: Lab) -> None:
    with incidents.incident(lab, "slow-disk", "e3", fsync_ms=300):
        lab.nodes["e3"].run("systemctl restart etcd")
        for _ in range(10):
            assert inside(lab, "e3", "etcdctl put slow disk").returncode == 0
        metrics = inside(lab, "e3", "etcdctl del slow; curl -s localhost:2379/metrics").stdout
    seconds, count = map(float, re.findall(r"^etcd_disk_wal_fsync_duration_seconds_(?:sum|count) (.*)", metrics, re.M))
    assert seconds / count == pytest.approx(0.3, rel=0.3)


@pytest.mark.parametrize("kind", ["cpu-starved"])
def test_starved_node_gets_its_share_of_a_core(lab: Lab, kind: str) -> None:
    with incidents.incident(lab, kind, "backup", cpu_percent=2):
        busy = inside(lab, "backup", "TIMEFORMAT=%P; time timeout 5 sh -c 'while :; do :; done'")
    assert 1 < float(busy.stderr) < 3


def test_recording_observes_the_failover_from_a_starved_leader(lab: Lab) -> None:
    cluster_lab.ensure_app(lab)
    others = lab.topology.replicas(lab.patroni.wait_for_leader(timeout=60))
    with experiment.start(lab, "starved") as run, incidents.incident(lab, "cpu-starved", cpu_percent=0.1):
        successor = lab.patroni.wait_for_leader(*others, timeout=180)
        experiment.wait_for_writes(run)
    print(run.summary())
    assert successor in run.summary()


@pytest.mark.parametrize("victim", [0, 1], ids=["helper", "child"])
@pytest.mark.parametrize("kind", ["distance", "slow-disk"])
def test_fault_ends_with_any_of_its_processes(lab: Lab, kind: str, victim: int) -> None:
    incidents.inject(lab, kind)
    incidents.auto_undo.stop(lab)  # the helper must need nobody to clean up
    pids = helper_pids(lab)
    assert len(pids) == 2
    command("kill", "-9", pids[victim]).check_returncode()
    assert statistics.median(ping(lab, "pg-1", "pg-2", count=150)) < 0.5
    wait_until(lambda: not slowdowns(lab), goal="the end of the fault", timeout=30, last_state=lambda: slowdowns(lab))
    incidents.auto_undo.ensure(lab)
    wait_until(lambda: not incidents.active(lab), goal="the end of the entry", timeout=40)
    wait_until(lambda: tail(lab.paths.log)[-1].endswith("ended"), goal="the line in the log", timeout=5)


def test_rules_are_removed_if_the_relay_and_its_cleaner_die_together(lab: Lab) -> None:
    incidents.inject(lab, "distance")
    command("kill", "-9", *reversed(helper_pids(lab))).check_returncode()
    wait_until(lambda: not incidents.active(lab), goal="the end of the entry", timeout=20)
    assert slowdowns(lab) == [] and round_trip(lab, "pg-1", "pg-2") < 0.5


@pytest.mark.parametrize("has_journal", [True, False])
def test_heal_ends_them_all(lab: Lab, has_journal: bool) -> None:
    slow_everything(lab)
    if not has_journal:
        for entry in lab.paths.journal.glob("*.json"):
            entry.unlink()
    report = incidents.heal(lab)
    print(report)
    assert report.ok and cluster_lab.left_behind(lab) == [] and incidents.leftovers(lab) == []
    assert ("Undone: Distance" in str(report)) == has_journal


def test_stop_snapshot_and_goto_end_them_all(lab: Lab) -> None:
    steps = (
        lambda: stop(lab),
        lambda: operations.take(lab, "slow", replace=True),
        lambda: operations.goto(lab, "slow"),
    )
    for step in steps:
        slow_everything(lab)
        step()
        assert slowdowns(lab) == [] and cluster_lab.our_rules(lab) == "" and incidents.active(lab) == []
        ensure_up(lab.name)
        lab.patroni.wait_for_healthy(timeout=120)
    operations.delete(lab.name, "slow")


def test_down_ends_them_all(lab: Lab) -> None:
    slow_everything(lab)
    destroy(lab.name)
    assert this_machine.residues(lab.name) == []
