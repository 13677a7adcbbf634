"""What ``up`` and ``snapshot`` start, what they leave alone, and what they say."""

from __future__ import annotations

import json
import signal
import subprocess

import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.lab.clients.postgres import CLIENT_DATABASE
from tests.lab.start_order.states import WAYS_TO_RUN, await_streaming, freeze_and_disconnect, interrupt, run_patroni
from tests.support.cluster_lab import inside, reaches
from tests.support.instance import BIN, CONFIG, DATA, UNIT
from tests.support.this_machine import WORKSHOP, take_down_like_a_reboot, workshop
from tests.support.writing_client import TABLE


def active(lab):
    return [node for node in lab.topology.postgres if inside(lab, node, f"systemctl is-active {UNIT}").returncode == 0]


def succeeds(lab, *arguments):
    result = workshop(*arguments, "--lab", lab.name)
    assert result.returncode == 0, result.stderr
    return result.stderr


def commit_without_replicas(lab):
    leader = lab.patroni.wait_for_leader()
    lab.nodes.run(lab.topology.replicas(leader), f"systemctl stop {UNIT}")
    lab.postgres.query(leader, f"insert into {TABLE} values (1)")
    lab.nodes[leader].run(f"systemctl stop {UNIT}")
    return leader


def has_the_commit(lab):
    return lab.postgres.query(lab.patroni.wait_for_leader(timeout=60), f"table {TABLE}")[1] == [(1,)]


@pytest.mark.parametrize(
    ("damage", "repair"),
    [
        (f"systemctl disable {UNIT}", f"systemctl enable {UNIT}"),
        (f"mv {DATA}/pg_wal /root/wal", f"mv /root/wal {DATA}/pg_wal"),
    ],
    ids=["disabled", "unreadable"],
)
def test_without_a_safe_order_all_nodes_boot_and_only_patroni_is_held_back(lab, damage, repair):
    leader = commit_without_replicas(lab)
    lab.nodes[leader].run(damage)
    warning = succeeds(lab, "snapshot", "held", "--force")
    assert "⚠ Patroni was not started" in warning and leader in warning and "workshop up" in warning
    assert active(lab) == [] and lab.etcd.has_quorum()
    again = workshop("up", "--lab", lab.name)
    assert again.returncode == 0 and "cut off from etcd on pg-1, pg-2 and pg-3" in again.stdout.splitlines()[-1]
    assert json.loads(workshop("up", "--json", "--lab", lab.name).stdout)["patroni_not_running"] == [
        *lab.topology.postgres
    ]
    lab.nodes[leader].run(repair)
    succeeds(lab, "heal")
    assert has_the_commit(lab) and "already up" in workshop("up", "--lab", lab.name).stdout


def test_after_a_refusal_a_stale_member_leads_only_when_the_newer_data_is_renamed(lab):
    leader = commit_without_replicas(lab)
    stale = lab.topology.replicas(leader)[0]
    lab.nodes[leader].run(f"systemctl disable {UNIT}")
    succeeds(lab, "snapshot", "held", "--force")
    assert not any(reaches(lab, stale, member, 2379) for member in lab.topology.etcd)
    lab.nodes[leader].run(f"mv {DATA} {DATA}.given-up")
    succeeds(lab, "up")
    assert lab.patroni.wait_for_leader(timeout=60) != leader


def test_disabled_replica_stays_stopped_and_delays_nobody(lab):
    leader = commit_without_replicas(lab)
    disabled, other = lab.topology.replicas(leader)
    lab.nodes[disabled].run(f"systemctl disable {UNIT}")
    take_down_like_a_reboot(lab.name)
    assert "⚠" not in succeeds(lab, "up")
    assert set(active(lab)) == {leader, other} and has_the_commit(lab)


def test_replicas_that_wait_for_etcd_do_not_pass_a_primary_that_up_boots(lab):
    leader = commit_without_replicas(lab)
    for node in (leader, *lab.topology.etcd):
        lab.containers.kill(node)
    lab.nodes.run(lab.topology.replicas(leader), f"systemctl start {UNIT}")
    succeeds(lab, "up")
    assert has_the_commit(lab) and len(active(lab)) == 3


def leave_only_a_stale_patroni(lab, way):
    leader = lab.patroni.wait_for_leader()
    stale, other = lab.topology.replicas(leader)
    run_patroni(lab, stale, way)
    freeze_and_disconnect(lab, stale, leader)
    lab.postgres.query(leader, f"insert into {TABLE} values (1)")
    for node in (other, leader):
        lab.containers.kill(node)
    lab.etcd.release_leader_key(lab.topology.etcd)
    return leader, stale


@pytest.mark.parametrize("command", ["up", "heal"])
@pytest.mark.parametrize("way", WAYS_TO_RUN)
def test_stale_patroni_that_no_boot_would_start_follows_the_newest(lab, way, command):
    _, stale = leave_only_a_stale_patroni(lab, way)
    succeeds(lab, command)
    assert has_the_commit(lab)
    await_streaming(lab, stale)


def test_stale_member_that_leads_all_the_same_is_reported_and_the_newest_data_is_kept(lab):
    newest, stale = leave_only_a_stale_patroni(lab, "not enabled")
    lab.containers.start(newest, without_patroni=True)
    wait_until(lambda: lab.nodes[newest].try_run("true").ok, goal="SSH", timeout=60)
    # This Patroni runs only once the other one leads.
    hold = f"until curl -sf {stale}:8008/primary; do sleep 0.2; done; exec patroni {CONFIG}"
    lab.nodes[newest].run(
        f"mkdir -p /etc/systemd/system/{UNIT}.service.d; cat >$_/hold.conf; sync",
        input=f"[Service]\nExecStart=\nExecStart=/bin/sh -c '{hold}'\n",
    )
    lab.containers.kill(newest)
    with subprocess.Popen([*WORKSHOP, "up", "--lab", lab.name], stderr=subprocess.PIPE, text=True) as up:
        engine = incidents.engine(lab)
        wait_until(lambda: engine.isolated() == set(lab.topology.replicas(newest)), goal="the race", timeout=120)
        engine.driver.network.drop_table()  # as a reload of this machine's firewall does
        said = up.stderr.read()
    assert up.returncode == 1 and "has become the leader, although the newest data is on" in said, said
    assert not has_the_commit(lab) and f"{newest}: its old data is kept" in said
    copy = lab.nodes[newest].run(f"ls -d {DATA}.diverged-*").stdout.strip()
    single_user = (
        f"{BIN}/postgres --single -D {copy} -c config_file=/dev/null -c data_directory={copy} {CLIENT_DATABASE}"
    )
    assert 'id = "1"' in lab.nodes[newest].run(single_user, user="postgres", input=f"table {TABLE}\n").stdout


def test_former_primary_keeps_a_copy_before_it_is_rewound(lab):
    former = lab.patroni.wait_for_leader()
    lab.nodes[former].run("kill -STOP $(psql -XAtc 'select pid from pg_stat_replication')", user="postgres")
    lab.postgres.query(former, f"insert into {TABLE} values (1)")
    lab.containers.kill(former)
    lab.etcd.release_leader_key(lab.topology.etcd)
    lab.patroni.wait_for_leader(*lab.topology.replicas(former), timeout=60)
    assert f"{former}: its old data is kept in {DATA}.diverged-" in succeeds(lab, "snapshot", "held", "--force")
    assert inside(lab, former, f"ls {DATA}.diverged-*/PG_VERSION").returncode == 0
    lab.patroni.wait_for_healthy(timeout=90)


def test_paused_cluster_stays_paused(lab):
    lab.patroni.patch_config({"pause": True})
    members = lab.topology.postgres
    wait_until(lambda: all(lab.patroni.node_status(node).get("pause") for node in members), goal="pause", timeout=30)
    assert "⚠" not in succeeds(lab, "snapshot", "held", "--force")
    assert len(active(lab)) == 3 and lab.patroni.config()["pause"]


def test_no_patroni_is_started_during_a_restore(lab):
    leader = commit_without_replicas(lab)
    lab.nodes[leader].run(f"touch {DATA}/recovery.signal", user="postgres")
    succeeds(lab, "stop")
    assert f"⚠ {leader}: its data was restored from a backup" in succeeds(lab, "up")
    assert active(lab) == []


def test_killed_up_is_completed_by_the_next(lab):
    commit_without_replicas(lab)
    take_down_like_a_reboot(lab.name)
    with subprocess.Popen([*WORKSHOP, "up", "--lab", lab.name], stderr=subprocess.DEVNULL) as first:
        wait_until(lambda: set(lab.containers.states().values()) == {"running"}, goal="nodes", timeout=60, every=0.01)
        first.kill()
    lab.nodes.close()
    wait_until(lambda: all(result.ok for result in lab.nodes.try_run(["all"], "true")), goal="SSH", timeout=60)
    succeeds(lab, "up")
    assert has_the_commit(lab) and len(active(lab)) == 3


def test_leader_of_an_interrupted_snapshot_does_not_pass_newer_data(lab):
    former, state = lab.patroni.wait_for_leader(), lab.paths.root / "current/state.json"
    interrupt(lab, ["snapshot", "held", "--force"], lambda: json.loads(state.read_text())["leaving"], signal.SIGKILL)
    assert incidents.heal(lab).ok  # unlike the command, this leaves the snapshot unfinished
    if lab.patroni.wait_for_leader() == former:
        lab.patroni.switchover(lab.topology.replicas(former)[0])
        lab.patroni.wait_for_healthy(timeout=60)
    commit_without_replicas(lab)
    take_down_like_a_reboot(lab.name)
    succeeds(lab, "up")
    assert has_the_commit(lab)


def test_node_that_reboots_itself_starts_patroni(lab):
    replica = lab.topology.replicas(lab.patroni.wait_for_leader())[0]
    init = lab.containers.pid(replica)
    inside(lab, replica, "systemctl reboot")
    wait_until(lambda: lab.containers.pid(replica) not in (None, init), goal="the reboot", timeout=60)
    assert wait_until(lambda: replica in active(lab), goal="Patroni", timeout=30)
