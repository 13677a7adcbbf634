"""Each incident on real nodes: it takes effect, which is checked without our own code, and healing leaves nothing
behind."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import sysconfig
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from labhelpers import incidents
from labhelpers.common import schemas
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.catalogue import BY_HAND
from labhelpers.incidents.client_namespace import ClientNetwork
from labhelpers.incidents.network_faults import FAMILY, HostNetwork
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.ssh import Nodes
from tests.support import cluster_lab
from tests.support.documents import read_document
from tests.support.instance import DATA, UNIT
from tests.support.this_machine import take_down_like_a_reboot

PACKAGE = Path(incidents.__file__).parents[1]


CLEAN_TIMEOUT_SECONDS = 60.0


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    lab = cluster_lab.cluster_lab()
    report = incidents.heal(lab)
    assert report.ok, report
    yield lab
    incidents.heal(lab)
    incidents.auto_undo.stop(lab)
    lab.close()


@pytest.fixture
def family(request: pytest.FixtureRequest, lab: Lab, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """nftables' family for the network partitions: this kernel's, unless a test names one.

    The variable reaches only new processes. The engine has already chosen its table, and so has a running automatic
    undo.
    """
    if not hasattr(request, "param"):
        yield
        return
    monkeypatch.setenv(FAMILY, request.param)
    monkeypatch.setattr(incidents.engine(lab).driver.network, "table", HostNetwork(lab.topology).table)
    incidents.auto_undo.stop(lab)
    yield
    incidents.auto_undo.stop(lab)


with_each_family = pytest.mark.parametrize("family", ["bridge", "ip"], indirect=True)
with_each_family_if_long = pytest.mark.parametrize(
    "family", ["bridge", pytest.param("ip", marks=pytest.mark.long)], indirect=True
)


@pytest.fixture(autouse=True)
def healthy_afterwards(lab: Lab, family: None) -> Iterator[None]:
    yield
    report = incidents.heal(lab)
    assert report.ok, report


def eventually(condition: Callable[[], bool], what: str, timeout: float = 20) -> None:
    assert wait_until(condition, goal=what, timeout=timeout, every=0.3)


def postmaster(lab: Lab, node: str) -> str:
    return cluster_lab.inside(lab, node, f"head -n 1 {DATA}/postmaster.pid").stdout.strip()


def processes(lab: Lab, node: str, name: str) -> list[str]:
    """The states (ps) of the processes of that name."""
    return cluster_lab.inside(lab, node, f"ps -C {name} -o stat=").stdout.split()


def led_by(lab: Lab) -> tuple[str, int]:
    """The leader and its timeline, once there is one."""
    leader = lab.patroni.wait_for_leader(timeout=60)
    return leader, int(cluster_lab.sql(lab, leader, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)"), 16)


def came_out_as_predicted(lab: Lab, incident: incidents.Incident, before: tuple[str, int]) -> None:
    """``before``: :func:`led_by` before the incident."""
    (leader, timeline), after = before, led_by(lab)
    if incident.prediction.another_leader:
        assert after[0] != leader and after[1] > timeline, (before, after)
    else:
        assert after == before


def is_clean(lab: Lab) -> None:
    """Neither the host's own tools nor the package find anything left."""
    assert cluster_lab.left_behind(lab) == []
    assert incidents.leftovers(lab) == []


@pytest.mark.parametrize("kind", cluster_lab.FREEZING)
def test_frozen_nodes_are_frozen_for_lxc_and_thawed(lab: Lab, kind: str) -> None:
    before = led_by(lab)
    with incidents.incident(lab, kind) as incident:
        assert {cluster_lab.lxc_state(lab, node) for node in incident.nodes} == {"FROZEN"}
        others = set(lab.topology.names) - set(incident.nodes)
        assert {cluster_lab.lxc_state(lab, node) for node in others} == {"RUNNING"}
    assert {cluster_lab.lxc_state(lab, node) for node in incident.nodes} == {"RUNNING"}
    assert incidents.heal(lab).ok
    is_clean(lab)
    if incident.prediction.mechanism == "none":  # the others, ended before anything came of them, prove nothing
        came_out_as_predicted(lab, incident, before)


@pytest.mark.parametrize("kind", ["primary-power-cut", "replica-power-cut", "primary-shutdown"])
def test_node_without_power_is_stopped_and_comes_back(lab: Lab, kind: str) -> None:
    before = led_by(lab)
    incident = incidents.inject(lab, kind)
    [node] = incident.nodes
    eventually(lambda: cluster_lab.lxc_state(lab, node) == "STOPPED", f"{node} stopped", timeout=60)
    if kind == "primary-shutdown":
        lab.patroni.wait_for_leader(*(name for name in lab.topology.postgres if name != node), timeout=60)
    assert incidents.heal(lab).ok
    is_clean(lab)
    if kind != "primary-power-cut":
        came_out_as_predicted(lab, incident, before)


def test_bridge_ports_have_no_host_addresses(lab: Lab) -> None:
    """Chromium aborts its requests whenever an address comes or goes, as it would with each start of a node."""
    ClientNetwork(lab.topology).ensure()
    address_lines = cluster_lab.command(
        "ip", "-brief", "address", "show", "master", lab.topology.bridge
    ).stdout.splitlines()
    assert [line.split()[2:] for line in address_lines] == [[]] * (len(lab.topology.names) + 1)


@pytest.mark.parametrize("kind", ["postgres-crash"])
def test_crashed_postgresql_is_started_again_by_patroni(lab: Lab, kind: str) -> None:
    former_lead = led_by(lab)
    leader, before = former_lead[0], postmaster(lab, former_lead[0])
    incident = incidents.inject(lab, kind)
    eventually(lambda: incidents.active(lab) == [], "the incident to be over by itself", timeout=60)
    assert cluster_lab.sql(lab, leader, "select 1") == "1", "over, and PostgreSQL is still down"
    assert postmaster(lab, leader) not in ("", before)
    assert incidents.heal(lab).ok
    is_clean(lab)
    came_out_as_predicted(lab, incident, former_lead)


@pytest.mark.parametrize("kind", ["patroni-crash"])
def test_crashed_patroni_leaves_postgresql_writable(lab: Lab, kind: str) -> None:
    [node] = incidents.inject(lab, kind).nodes
    eventually(lambda: processes(lab, node, "patroni") == [], "Patroni's end, its zombie's too", timeout=5)
    assert cluster_lab.sql(lab, node, "select pg_is_in_recovery()") == "f"
    assert incidents.heal(lab).ok
    assert processes(lab, node, "patroni")
    is_clean(lab)


@pytest.mark.parametrize("kind", ["postgres-hung"])
def test_hung_postgres_is_suspended_and_resumed(lab: Lab, kind: str) -> None:
    with incidents.incident(lab, kind) as incident:
        [node] = incident.nodes
        assert {state[0] for state in processes(lab, node, "postgres")} - {"Z"} == {"T"}
    assert not any(state.startswith("T") for state in processes(lab, node, "postgres"))
    assert incidents.heal(lab).ok
    is_clean(lab)


def test_killed_patroni_that_systemd_starts_again_keeps_the_leader_key(lab: Lab) -> None:
    before = led_by(lab)
    leader, drop_in = before[0], f"/run/systemd/system/{UNIT}.service.d"
    restart = f"mkdir -p {drop_in} && printf '[Service]\\nRestart=always\\n' >{drop_in}/restart.conf"
    cluster_lab.inside(lab, leader, f"{restart} && systemctl daemon-reload")
    try:
        incident, start_time = incidents.inject(lab, "patroni-crash"), time.monotonic()
        assert incident.prediction.mechanism == "none"
        ttl = lab.patroni.config()["ttl"]
        wait_until(lambda: time.monotonic() - start_time > ttl + 5, goal="the end of a lease", timeout=ttl + 10)
        came_out_as_predicted(lab, incident, before)
    finally:
        cluster_lab.inside(lab, leader, f"rm -r {drop_in} && systemctl daemon-reload")
    assert incidents.heal(lab).ok
    is_clean(lab)


@pytest.mark.parametrize("kind", ["patroni-frozen"])
def test_freezing_patroni_suspends_only_patroni(lab: Lab, kind: str) -> None:
    [node] = incidents.inject(lab, kind).nodes
    assert processes(lab, node, "patroni") and all(state[0] == "T" for state in processes(lab, node, "patroni"))
    assert not any(state[0] == "T" for state in processes(lab, node, "postgres"))
    assert cluster_lab.sql(lab, node, "select pg_is_in_recovery()") == "f"
    assert incidents.heal(lab).ok
    assert not any(state[0] == "T" for state in processes(lab, node, "patroni"))
    is_clean(lab)


@with_each_family
@pytest.mark.parametrize("kind", ["primary-cut-from-etcd"])
def test_leader_cut_off_from_etcd_still_reaches_its_replicas(lab: Lab, kind: str) -> None:
    [leader] = incidents.inject(lab, kind).nodes
    replica = lab.topology.replicas(leader)[0]
    node, rules = lab.topology.node(leader), cluster_lab.our_rules(lab)
    assert rules.startswith(f"table {os.environ[FAMILY]} ")
    assert node.interface in rules or node.address in rules
    assert not any(cluster_lab.reaches(lab, leader, etcd_node, 2379) for etcd_node in lab.topology.etcd)
    assert cluster_lab.reaches(lab, replica, "e1", 2379) and cluster_lab.reaches(lab, leader, replica, 5432)
    incidents.heal(lab)
    assert cluster_lab.reaches(lab, leader, "e1", 2379)
    is_clean(lab)


@with_each_family_if_long
@pytest.mark.parametrize("kind", ["primary-cut-from-replicas"])
def test_leader_cut_off_from_its_replicas_still_reaches_etcd(lab: Lab, kind: str) -> None:
    before = led_by(lab)
    incident = incidents.inject(lab, kind)
    [leader] = incident.nodes
    replicas = [node for node in lab.topology.postgres if node != leader]
    assert not any(cluster_lab.reaches(lab, node, leader, 5432) for node in replicas)
    assert not cluster_lab.reaches(lab, leader, replicas[0], 5432)
    assert cluster_lab.reaches(lab, leader, "e1", 2379)
    assert incidents.heal(lab).ok
    is_clean(lab)
    came_out_as_predicted(lab, incident, before)


@with_each_family_if_long
@pytest.mark.parametrize("kind", ["partition"])
def test_leader_in_the_minority_stops_and_the_majority_elects_another(lab: Lab, kind: str) -> None:
    lab.patroni.switchover(lab.topology.postgres[0])  # the first to be asked for the cluster
    lab.patroni.wait_for_healthy(timeout=60)
    before = led_by(lab)
    incident = incidents.inject(lab, kind)
    (etcd_node, leader), (*_, first_replica, second_replica) = incident.sides
    assert (
        leader == before[0]
        and cluster_lab.reaches(lab, leader, etcd_node, 2379)
        and cluster_lab.reaches(lab, first_replica, second_replica, 5432)
    )
    assert not cluster_lab.reaches(lab, leader, first_replica, 5432) and not cluster_lab.reaches(
        lab, first_replica, leader, 5432
    )
    writes = "select not pg_is_in_recovery()"
    eventually(
        lambda: "t" in (cluster_lab.sql(lab, first_replica, writes), cluster_lab.sql(lab, second_replica, writes)),
        "another leader",
        timeout=90,
    )
    assert cluster_lab.sql(lab, leader, writes) != "t", "two leaders"
    stale_leader = lab.patroni.cluster(leader).leader
    assert stale_leader is not None and stale_leader.node == leader, (
        "its etcd member knows better: nothing is tried here"
    )
    assert lab.patroni.leader() in (first_replica, second_replica)
    assert incidents.heal(lab).ok
    is_clean(lab)
    came_out_as_predicted(lab, incident, before)


@with_each_family
@pytest.mark.parametrize("kind", ["one-way-partition"])
def test_one_way_partition_allows_reply_packets(lab: Lab, kind: str) -> None:
    with incidents.incident(lab, kind, "pg-3", "backup,e3") as incident:
        assert incident.prediction.mechanism == "none" and incident.sides == (("pg-3",), ("e3", "backup"))
        assert cluster_lab.hears(lab, "pg-3", "backup") and not cluster_lab.hears(lab, "backup", "pg-3")
        assert cluster_lab.hears(lab, "e1", "pg-3")
    assert cluster_lab.hears(lab, "backup", "pg-3")
    is_clean(lab)


@with_each_family_if_long
@pytest.mark.parametrize("kind", ["primary-cut-from-client"])
def test_client_cut_off_from_the_leader_reaches_the_others(lab: Lab, kind: str) -> None:
    namespace = ClientNetwork(lab.topology).ensure()
    assert ClientNetwork(lab.topology).ensure() == namespace
    before = led_by(lab)
    leader, replica = before[0], cluster_lab.replica_of(lab)
    address, other = (lab.topology.node(node).address for node in (leader, replica))
    eventually(lambda: cluster_lab.client_reaches(namespace, address, 5432), "the client's way")
    incident = incidents.inject(lab, kind)
    assert not cluster_lab.client_reaches(namespace, address, 5432)
    assert cluster_lab.client_reaches(namespace, other, 5432)
    assert cluster_lab.reaches(lab, replica, leader, 5432)
    assert incidents.heal(lab).ok
    assert namespace not in cluster_lab.command("ip", "netns").stdout
    is_clean(lab)
    came_out_as_predicted(lab, incident, before)


@pytest.mark.parametrize("kind", ["replica-lag"])
def test_lagging_replica_receives_and_does_not_replay_for_longer_than_patronis_loop(lab: Lab, kind: str) -> None:
    before = led_by(lab)
    incident = incidents.inject(lab, kind)
    [node] = incident.nodes
    leader = lab.patroni.wait_for_leader(timeout=30)
    replay_lsn = cluster_lab.sql(lab, node, "select pg_last_wal_replay_lsn()")
    start_time = time.monotonic()
    cluster_lab.sql(
        lab, leader, "create table if not exists lag(i int); insert into lag select generate_series(1, 20000)"
    )
    lag_query = "select pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn() > 100000"
    eventually(lambda: cluster_lab.sql(lab, node, lag_query) == "t", "a lag in bytes")
    wait_until(lambda: time.monotonic() - start_time > 13, goal="a loop of Patroni's", timeout=20)
    assert cluster_lab.sql(lab, node, "select pg_last_wal_replay_lsn()") == replay_lsn
    assert incidents.heal(lab).ok
    eventually(lambda: cluster_lab.sql(lab, node, lag_query) == "f", "the lag to go")
    is_clean(lab)
    came_out_as_predicted(lab, incident, before)


@pytest.mark.parametrize("kind", ["replica-slow-link"])
def test_slow_link_incident_limits_the_bandwidth(lab: Lab, kind: str) -> None:
    before = led_by(lab)
    incident = incidents.inject(lab, kind)
    [node] = incident.nodes
    link = lab.topology.node(node).interface
    assert "tbf" in cluster_lab.command("tc", "qdisc", "show", "dev", link).stdout
    assert incidents.heal(lab).ok
    assert "tbf" not in cluster_lab.command("tc", "qdisc", "show", "dev", link).stdout
    is_clean(lab)
    came_out_as_predicted(lab, incident, before)


WAL_DISK = f"df -m --output=fstype,size {DATA}/pg_wal | tail -n 1"


@pytest.mark.parametrize("kind", ["small-disk"])
def test_wal_moves_to_a_small_disk_and_back_without_a_loss(lab: Lab, kind: str) -> None:
    before = led_by(lab)
    leader = before[0]
    cluster_lab.sql(lab, leader, "create table if not exists kept(i int); truncate kept; insert into kept values (1)")
    future_segment = cluster_lab.sql(lab, leader, "select pg_walfile_name(pg_current_wal_lsn() + 1e10)")
    recycled_file = f"{lab.topology.data_directory}/pg_wal/{future_segment}"
    assert cluster_lab.inside(lab, leader, f"sudo -u postgres touch {recycled_file}").returncode == 0
    incident = incidents.inject(lab, kind)
    assert cluster_lab.inside(lab, leader, WAL_DISK).stdout.split() == ["tmpfs", "320"]
    eventually(
        lambda: cluster_lab.sql(lab, leader, "insert into kept values (2) returning 1") == "1", "writes", timeout=60
    )
    came_out_as_predicted(lab, incident, before)
    assert incidents.heal(lab).ok
    assert "tmpfs" not in cluster_lab.inside(lab, leader, WAL_DISK).stdout
    assert cluster_lab.sql(lab, leader, "select sum(i) from kept") == "3"
    assert cluster_lab.inside(lab, leader, f"ls {recycled_file}").stdout == "", "its old contents could be archived"
    is_clean(lab)


@pytest.mark.parametrize("kind", ["wal-writer"])
def test_wal_writer_writes_until_it_is_stopped(lab: Lab, kind: str) -> None:
    before = led_by(lab)
    incident = incidents.inject(lab, kind)
    position = "select pg_current_wal_lsn() - '0/0'"
    start_lsn = int(cluster_lab.sql(lab, before[0], position))
    eventually(
        lambda: int(cluster_lab.sql(lab, before[0], position)) > start_lsn + 50_000_000, "50 MB of WAL", timeout=60
    )
    assert incidents.heal(lab).ok
    assert cluster_lab.inside(lab, before[0], "systemctl is-active workshop-wal-writer").stdout.strip() == "inactive"
    is_clean(lab)
    came_out_as_predicted(lab, incident, before)


def test_dead_replica_fills_the_leaders_small_disk(lab: Lab) -> None:
    """The whole chain: its slot keeps the WAL, PostgreSQL panics and can't start, and another node takes over.

    By default Patroni may try to start PostgreSQL several times, while it holds the leader key.
    """
    leader = led_by(lab)[0]
    incidents.inject(lab, "small-disk")
    lab.patroni.wait_for_healthy(timeout=60)
    lab.patroni.patch_config({"primary_start_timeout": 0})
    try:
        incidents.inject(lab, "replica-power-cut")
        incidents.inject(lab, "wal-writer")
        others = [node for node in lab.topology.postgres if node != leader]
        successor = lab.patroni.wait_for_leader(*others, timeout=180)
        # A replica whose last record broke off at the end of a file waits for the leader's next file.
        cluster_lab.sql(lab, successor, "select pg_switch_wal()")
    finally:
        lab.patroni.patch_config({"primary_start_timeout": None})
    assert incidents.heal(lab).ok
    is_clean(lab)


def test_leftovers_are_detected_and_healed(lab: Lab) -> None:
    """The positive control: without it, a check that finds nothing proves nothing."""
    path = str(lab.topology.lxc_path)
    leader = lab.patroni.wait_for_leader(timeout=30)
    replica = lab.topology.replicas(leader)[0]
    cluster_lab.command("lxc-freeze", "-P", path, "-n", "e3")
    cluster_lab.inside(lab, replica, f"systemctl stop {UNIT}")
    cluster_lab.command("nft", "add", "table", "bridge", lab.topology.group.replace("-", "_"))
    cluster_lab.command("ip", "link", "set", lab.topology.node("backup").interface, "down")
    residue_kinds = {residue.kind for residue in incidents.leftovers(lab)}
    assert residue_kinds >= {"frozen", "service-down", "rules", "link-down"}, residue_kinds
    residue_text = "\n".join(cluster_lab.left_behind(lab))
    assert "e3: FROZEN" in residue_text and "table bridge" in residue_text and "-backup" in residue_text, residue_text
    assert incidents.heal(lab).ok
    is_clean(lab)


def test_node_that_lxc_itself_cannot_thaw_is_healed(lab: Lab) -> None:
    """As a killed lxc-freeze leaves it: the processes stand still and LXC's own state is another."""
    freezer = lab.containers.freezer_file("e2")
    assert freezer is not None
    frozen = "FROZEN" if freezer.name == "freezer.state" else "1"
    cluster_lab.command("sh", "-c", f"echo {frozen} > {freezer}")
    assert lab.containers.state("e2") == "frozen"
    assert incidents.heal(lab).ok
    assert lab.containers.state("e2") == "running"
    is_clean(lab)


def test_node_stopped_by_hand_is_healed(lab: Lab) -> None:
    cluster_lab.command("lxc-stop", "-P", str(lab.topology.lxc_path), "-n", "backup", "-k", timeout=40)
    assert incidents.heal(lab).ok
    is_clean(lab)


# The command line, the automatic undo, and several at once.


def workshop(*arguments: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-m", "labhelpers.cli", *arguments],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env={**os.environ, "WORKSHOP_LANGUAGE": "en"},
    )


def ended(process: subprocess.Popen[str]) -> tuple[int, str]:
    out, err = process.communicate(timeout=180)
    return process.returncode, out + err


KERNEL = """
import sys, time
from labhelpers import incidents
from labhelpers.lab.lab import open_lab
lab = open_lab(sys.argv[1])
for kind in sys.argv[2:]:
    incidents.inject(lab, kind, minutes=5)
print("injected", flush=True)
time.sleep(600)
"""


def kernel(lab: Lab, *kinds: str) -> subprocess.Popen[str]:
    process = subprocess.Popen(
        [sys.executable, "-c", KERNEL, lab.name, *kinds], stdout=subprocess.PIPE, text=True, start_new_session=True
    )
    assert process.stdout is not None
    assert process.stdout.readline().strip() == "injected"
    return process


def seconds_until_thawed(lab: Lab, node: str, timeout: float = 30) -> float:
    start_time = time.monotonic()
    eventually(lambda: cluster_lab.lxc_state(lab, node) == "RUNNING", f"{node} thawed", timeout=timeout)
    return time.monotonic() - start_time


def test_second_concurrent_injection_is_refused(lab: Lab) -> None:
    commands = [
        workshop("break", "--lab", lab.name, "replica-frozen", node) for node in (cluster_lab.replica_of(lab),) * 2
    ]
    results = [ended(process) for process in commands]
    assert sorted(code for code, _ in results) == [0, 1], results
    assert len(incidents.active(lab)) == 1
    refusal = next(output for code, output in results if code == 1)
    assert "at this very moment" in refusal or "Undo that first" in refusal  # while the other injects, or just after


def test_break_and_heal_commands_inject_and_undo_an_incident(lab: Lab) -> None:
    code, output = ended(workshop("break", "--lab", lab.name, "replica-frozen"))
    assert code == 0 and "Predicted: Writes go on." in output, output
    assert "Watch: the members' states" in output and "the same leader, two streaming replicas." in output, output
    [incident] = incidents.active(lab)
    code, output = ended(workshop("break", "--lab", lab.name, "replica-frozen", incident.nodes[0]))
    assert code == 1 and incident.nodes[0] in output
    code, output = ended(workshop("break", "--lab", lab.name, "replica-frosen"))
    assert code == 2 and "replica-frozen" in output
    healing = workshop("heal", "--lab", lab.name, "--json")
    document = read_document(healing.communicate(timeout=180)[0], schemas.HealJson)
    assert healing.returncode == 0 and document["healthy"] and len(document["undone"]) == 1
    code, output = ended(workshop("heal", "--lab", lab.name))
    assert code == 0 and "Nothing to undo" in output
    is_clean(lab)


def test_incident_is_undone_within_ten_seconds_of_its_kernels_death(lab: Lab) -> None:
    process = kernel(lab, "etcd-node-lost")
    [node] = incidents.active(lab)[0].nodes
    process.kill()
    process.wait()
    assert seconds_until_thawed(lab, node) < 10
    eventually(lambda: incidents.leftovers(lab) == [], "a clean lab", timeout=CLEAN_TIMEOUT_SECONDS)


def test_ctrl_c_reaches_the_kernel_and_not_the_auto_undo(lab: Lab) -> None:
    process = kernel(lab, "etcd-node-lost")
    auto_undo = incidents.auto_undo.pid(lab)
    os.killpg(process.pid, signal.SIGINT)
    process.wait(30)
    assert auto_undo is not None and Path(f"/proc/{auto_undo}").exists()
    eventually(lambda: incidents.leftovers(lab) == [], "a clean lab", timeout=CLEAN_TIMEOUT_SECONDS)


def test_incident_is_undone_when_its_duration_expires(lab: Lab) -> None:
    incident = incidents.inject(lab, "etcd-node-lost", minutes=0.1)
    assert cluster_lab.lxc_state(lab, incident.nodes[0]) == "FROZEN"
    assert seconds_until_thawed(lab, incident.nodes[0]) < 6 + 10


def test_auto_undo_runs_as_one_process_and_exits_when_idle(lab: Lab) -> None:
    incident = incidents.inject(lab, "etcd-node-lost")
    before = incidents.auto_undo.pid(lab)
    assert before is not None
    incidents.auto_undo.start(lab.name, lab.paths.log)
    wait_until(lambda: incident.age_seconds > 6, goal="a second one's start", timeout=15)
    assert incidents.auto_undo.pid(lab) == before
    incidents.heal(lab, incident)
    eventually(lambda: not incidents.auto_undo.is_running(lab), "the automatic undo's end", timeout=30)


def test_manual_lxc_freeze_in_a_cell_is_undone_when_its_notebook_ends(lab: Lab) -> None:
    notebook = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(600)"])
    incidents.auto_undo.ensure(lab, notebook.pid)
    eventually(lambda: incidents.auto_undo.is_running(lab), "the automatic undo")
    cluster_lab.command("lxc-freeze", "-P", str(lab.topology.lxc_path), "-n", "e2")
    eventually(lambda: [i.kind for i in incidents.active(lab)] == [BY_HAND], "the adoption", timeout=15)
    notebook.kill()
    notebook.wait()
    assert seconds_until_thawed(lab, "e2") < 10


def test_heal_works_after_all_workshop_processes_were_killed(lab: Lab) -> None:
    process = kernel(lab, "primary-frozen", "etcd-node-lost")
    auto_undo = incidents.auto_undo.pid(lab)
    assert auto_undo is not None
    os.kill(auto_undo, signal.SIGKILL)
    process.kill()
    process.wait()
    code, output = ended(workshop("heal", "--lab", lab.name))
    assert code == 0, output
    is_clean(lab)


@with_each_family_if_long
def test_heal_restores_the_lab_after_a_reboot(lab: Lab) -> None:
    """Rules, bridge and processes are gone, the automatic undo too; the journal is of another boot."""
    for kind in ("primary-cut-from-etcd", "replica-slow-link", "etcd-node-lost"):
        incidents.inject(lab, kind, owned=False)
    incidents.auto_undo.stop(lab)
    lab.close()
    engine = incidents.engine(lab)
    assert isinstance(engine.driver.nodes, Nodes)
    engine.driver.nodes.close()  # no process with an open connection outlives a reboot
    take_down_like_a_reboot(lab.name)
    cluster_lab.command("nft", "delete", "table", *HostNetwork(lab.topology).table.split()).check_returncode()
    for entry in engine.active():
        engine.journal.write(replace(entry, boot="another"))
    code, output = ended(workshop("heal", "--lab", lab.name))
    assert code == 0 and "healthy" in output, output
    is_clean(lab)


def test_auto_undo_works_after_its_clone_was_deleted(lab: Lab, tmp_path: Path) -> None:
    """Neither the package nor its libraries are there to import any more when the incident's time is over."""
    clone = tmp_path / "clone"
    shutil.copytree(PACKAGE, clone / "labhelpers")
    (clone / "libraries").symlink_to(sysconfig.get_path("purelib"))
    incident = incidents.inject(lab, "patroni-frozen", minutes=0.25)
    incidents.auto_undo.stop(lab)
    python = [str(Path(sys.base_prefix) / "bin" / "python3"), "-P", "-s", "-m", "labhelpers.incidents"]
    with (tmp_path / "said").open("w+") as output:
        auto_undo = subprocess.Popen(
            [*python, "auto_undo", "--lab", lab.name],
            cwd="/",
            stdout=output,
            stderr=output,
            env={**os.environ, "PYTHONPATH": f"{clone}:{clone / 'libraries'}"},
        )
        eventually(lambda: incidents.auto_undo.pid(lab) == auto_undo.pid, "the clone's process", timeout=30)
        clone.rename(tmp_path / "moved")
        assert incidents.active(lab), f"{incident} was over too early to prove anything"

        assert auto_undo.wait(60) == 0
        assert (tmp_path / "said").read_text() == ""
    assert not incidents.auto_undo.is_running(lab)
    is_clean(lab)
