"""The emergencies of the sequence. Each begins and ends with three running members, whichever of them leads."""

from __future__ import annotations

import re
import time

import pytest
import yaml

from labhelpers.lab.lab import Lab
from tests.lab.runbooks.cluster import Cluster
from tests.lab.runbooks.cluster_state import LOGICAL_SLOT
from tests.lab.runbooks.execute import Runbook, StoppedError
from tests.lab.runbooks.maintenance import RAISED_CONNECTIONS, configuration_change
from tests.lab.runbooks.reboots import boot
from tests.lab.runbooks.rescue import RESCUED, restore_lost_rows
from tests.lab.runbooks.unfriendly_cluster import crash
from tests.support.instance import CONFIG, DATA, SCOPE, UNIT
from tests.support.production_database import (
    Subscription,
    Tables,
    commit_prepared_transaction,
    open_batch,
    prepare_transaction,
    surviving_database,
)
from tests.support.sql import psql, wait_for_sql
from tests.support.writing_client import TABLE

ETCDCTL = ". /root/etcdctl.env; etcdctl"
LOSE_ETCD_DATA = (
    "systemctl kill --kill-whom=main -s KILL etcd && systemctl stop etcd && rm -r /var/lib/etcd/default/member"
)


def ranking(outputs: dict[str, str], role: str) -> list[dict[str, str]]:
    """Return the variables that choose each member for a role, the highest timeline and position first."""
    line = rf"^(?P<{role}>\S+): timeline (?P<timeline>\d+), position (?P<position>\d+)"
    choices = [match.groupdict() for match in re.finditer(line, "".join(outputs.values()), re.M)]
    assert len(choices) == len(outputs)
    return sorted(choices, key=lambda choice: (int(choice["timeline"]), int(choice["position"])), reverse=True)


def recreate_etcd_users(lab: Lab, runbook: Runbook, member: str = "e1") -> None:
    password = yaml.safe_load(lab.nodes["pg-3"].read(CONFIG))["etcd3"]["password"]
    lab.nodes[member].write("/root/patroni-password", f"{password}\n", mode="600")
    runbook.variables["etcd_member"] = member
    runbook.run("Recreate etcd's users")


def replace_replica(cluster: Cluster) -> str:
    lab, (leader, standby, _) = cluster.lab, cluster.roles()
    keep_data = "Option 1: keep the old data"
    Runbook(lab, "replace-replica", replica=leader).assert_stops(keep_data, because="another member is the leader")
    old_file = f"{DATA}/only_in_the_old_copy"
    lab.nodes[standby].run(f"touch {old_file}", user="postgres")
    runbook = Runbook(lab, "replace-replica", replica=standby)
    lab.nodes[standby].run(f"sed -i.right s/replicator/stranger/ {CONFIG}")
    runbook.assert_stops("Preconditions", because="can log in to the leader")
    lab.nodes[standby].run(f"mv {CONFIG}.right {CONFIG}")
    crash(lab, standby)
    runbook.run("Preconditions", keep_data, "Verification")
    cluster.print_downtime("replacing a replica")
    assert not lab.nodes[standby].try_run(f"test -e {old_file}").ok
    runbook.assert_stops(keep_data, because="before-copy")
    runbook.run("Rollback")
    lab.nodes[standby].run(f"rm {old_file}")
    return standby


def replace_etcd_member(cluster: Cluster) -> None:
    lab = cluster.lab

    def members() -> set[str]:
        return set(lab.nodes["e3"].run(f"{ETCDCTL} member list").stdout.splitlines())

    before = members()
    lab.nodes["e2"].run(LOSE_ETCD_DATA)
    runbook = Runbook(lab, "replace-etcd-member", broken="e2", healthy="e3")
    for block in runbook.blocks_under("Steps"):  # on a second member, they would end the quorum
        with pytest.raises(StoppedError, match="this block is for"):
            runbook.run_block(block, "e1")
    runbook.run("Preconditions", "Steps", "Verification")
    cluster.print_downtime("replacing an etcd member")
    assert [line.split(", ")[2] for line in members() - before] == ["e2"]
    cluster.assert_address_follows_a_switchover()
    lab.containers.stop("e2")
    boot(lab, "e2")
    runbook.run("Verification")


def restore_etcd(cluster: Cluster) -> None:
    lab = cluster.lab

    def permissions() -> str:
        return lab.nodes["e1"].run(f"{ETCDCTL} role get patroni").stdout

    before = permissions()
    with surviving_database(lab):
        _recreate_etcd(cluster)
    assert permissions() == before
    cluster.assert_address_follows_a_switchover()
    lab.containers.stop(*lab.topology.etcd)
    boot(lab, *lab.topology.etcd)


def _recreate_etcd(cluster: Cluster) -> None:
    """Only the stale member was stopped cleanly, so ``pg_controldata`` would show it as the most advanced.

    In the synchronous modes the leader is lost too, which must cost no commit.
    """
    lab, (leader, standby, stale) = cluster.lab, cluster.roles()
    members = [stale, standby] if cluster.mode else [stale, standby, leader]
    runbook = Runbook(lab, "restore-etcd", members=" ".join(members))
    runbook.assert_stops("Preconditions", because="etcd works")
    cluster.make_stale(stale, leader)
    crash(lab, leader, standby)
    lab.nodes.run(["etcd"], LOSE_ETCD_DATA)
    runbook.run("Preconditions", "Stop Patroni and etcd")
    outputs = runbook.run("Compare the members")
    assert f"following a leader ({leader})" in outputs[standby]
    best, *_, worst = ranking(outputs, "leader")
    assert worst["leader"] == stale
    runbook.variables |= worst
    runbook.assert_stops("Choose the leader", because=f"is not ahead of {stale}")
    runbook.variables |= best | {"leader": stale}
    runbook.assert_stops("Choose the leader", because=f"are those of {stale}")
    runbook.variables |= best
    runbook.run("Choose the leader", "Option 1: recreate etcd empty")
    runbook.assert_stops("Restart etcd's other clients", because="authentication is enabled")
    recreate_etcd_users(lab, runbook)
    runbook.run("Restart etcd's other clients", "Start Patroni", "Verification")
    cluster.print_downtime("recreating etcd")
    runbook.assert_stops("Stop Patroni and etcd", because="already done")
    if leader not in members:  # as a reboot would
        lab.nodes[leader].run(f"systemctl restart {UNIT} vip-manager@{SCOPE}")


def _check_and_repair(tables: Tables, subscription: Subscription, leader: str, skipped: int) -> None:
    tables.assert_only_unlogged_rows_lost(leader)
    subscription.assert_skips_until_repaired(leader, skipped)
    subscription.drop(leader)
    tables.drop(leader)


def point_in_time_recovery(cluster: Cluster) -> None:
    """Abandon a recovery of the running cluster that pauses too early. Then recover it after a crash."""
    if not cluster.has_raised_connections:  # the recovery has to replay that
        configuration_change(cluster)
    lab, (leader, *replicas) = cluster.lab, cluster.roles()
    psql(lab, leader, "create table customers as select generate_series(1, 1000) as id")
    tables, subscription = Tables(lab, leader), Subscription(lab, leader)
    prepare_transaction(lab, leader)
    before_the_target, target = time.time(), psql(lab, leader, "select clock_timestamp()")
    cluster.client.wait_for_commits()
    psql(lab, leader, "drop table customers")
    commit_prepared_transaction(lab, leader)
    subscription.receive(leader, 500)
    discarded_time = psql(lab, leader, "select clock_timestamp()")
    runbook = Runbook(lab, "point-in-time-recovery", leader=leader, replicas=" ".join(replicas), target=target)
    runbook.run("Preconditions", "Stop the cluster", "Restore")
    with pytest.raises(StoppedError, match="insufficient parameter settings"):  # since `configuration_change`
        runbook.run("Replay and inspect")
    runbook.assert_stops("Promote", because="reached the target")
    for later_step in "Restore the dynamic configuration", "Start Patroni":
        runbook.assert_stops(later_step, because="is promoted")
    lab.nodes[leader].run(f"truncate -s 0 /root/{SCOPE}-before-pitr.json")
    runbook.assert_stops("Promote", because="the saved configuration is valid")
    runbook.run("Rollback")
    assert not lab.nodes[leader].run(f"find {DATA}* -name recovery.signal").stdout  # no restored copy is left
    assert not cluster.client.lost()
    cluster.wait_for_consumer()
    tables.assert_only_unlogged_rows_lost(leader)

    cluster.taken_at = time.time()
    crash(lab, leader, *replicas)
    runbook.variables["recovery_options"] = f"-c max_connections={RAISED_CONNECTIONS}"
    runbook.run("Preconditions", "Stop the cluster", "Restore", "Replay and inspect")
    runbook.type(leader, "pg_ctl stop")  # as a reboot would
    runbook.assert_stops("Promote", because="repeat step 5")
    runbook.run("Replay and inspect", "Promote")
    runbook.assert_stops("Start Patroni", because="step 7")
    runbook.run("Restore the dynamic configuration", "Start Patroni")
    lab.nodes[leader].run("until patronictl history | grep before; do sleep 0.2; done", user="postgres", login=True)
    with pytest.raises(StoppedError, match=r"STOP: .*has not been promoted"):
        runbook.run_block(runbook.blocks_under("Rollback")[-1], replicas[0])
    runbook.run("Rebuild the replicas", "Verification")
    cluster.print_downtime("a point-in-time recovery")
    commit_prepared_transaction(lab, leader)
    wait_for_sql(
        lab, leader, f"confirmed_flush_lsn > '0/0' from pg_replication_slots where slot_name = '{LOGICAL_SLOT}'"
    )
    _check_and_repair(tables, subscription, leader, skipped=500)
    target_check = runbook.blocks_under("Preconditions")[-1]
    runbook.variables["target"] = discarded_time
    with pytest.raises(StoppedError, match=r"STOP: .*has discarded the target"):
        runbook.run_block(target_check, leader)
    runbook.variables["target"] = psql(lab, leader, "select clock_timestamp()")
    runbook.run_block(target_check, leader)
    runbook.assert_stops("Stop the cluster", because="before-pitr")
    for node in lab.topology.postgres:  # any of them may be the leader of a later recovery
        Runbook(lab, "point-in-time-recovery", leader=node).assert_stops("Rollback", because="has not been promoted")
    cluster.accept_loss_since(before_the_target)
    cluster.consumer.received.update(cluster.client.acknowledged.copy())  # "resynchronise every consumer"
    for node in lab.topology.postgres:
        wait_for_sql(lab, node, "count(*) = 1000 from customers")


def manual_failover(cluster: Cluster) -> str:
    """The only survivor is not synchronous, or else exceeds ``maximum_lag_on_failover``. The archive lags too."""
    lab, (leader, standby, stale) = cluster.lab, cluster.roles()
    runbook = Runbook(lab, "manual-failover", survivors=stale, failed=f"{leader} {standby}")
    runbook.assert_stops("Fence the failed members", because="is the leader")
    tables, subscription = Tables(lab, leader), Subscription(lab, leader)
    prepare_transaction(lab, leader)
    cluster.wait_for_replay()
    before_the_stop = time.time()
    archiver = psql(lab, leader, "select pid from pg_stat_activity where backend_type = 'archiver'")
    lab.nodes[leader].run(f"kill -STOP {archiver}")
    cluster.make_stale(stale, leader)
    commit_prepared_transaction(lab, leader)
    subscription.receive(leader, 500)
    psql(lab, leader, "select pg_switch_wal() from pg_create_restore_point('lag');" * 2)
    position = psql(lab, leader, "select pg_current_wal_lsn() - '0/0'")
    published = f"get /postgresql-common/{SCOPE}/status --print-value-only | jq -e '.optime >= {position}'"
    lab.nodes["e1"].run(f"until {ETCDCTL} {published}; do sleep 0.5; done")
    crash(lab, leader, standby)
    lab.nodes[stale].run(f"systemctl start {UNIT}")
    runbook.run("Preconditions", "Fence the failed members")
    runbook.variables |= ranking(runbook.run("Compare the survivors"), "candidate")[0]
    runbook.run("Promote", "Check the new leader")
    cluster.print_downtime("a manual failover")
    commit_prepared_transaction(lab, stale)
    _check_and_repair(tables, subscription, stale, skipped=500)
    runbook.run("Bring the failed members back")
    cluster.accept_loss_since(before_the_stop)
    lab.nodes.run([leader, standby], f"rm -r {DATA}.orphan")
    return leader


def _repair_orphan(cluster: Cluster, leader: str, orphan: str) -> None:
    lab = cluster.lab
    runbook = Runbook(lab, "split-brain", leader=leader, orphan=orphan, tables=TABLE)
    runbook.run("Preconditions", "Steps", "Verification")
    restore_lost_rows(lab, cluster.client, leader, orphan)
    lab.nodes[orphan].run(f"rm -r {DATA}.orphan")
    lab.nodes.run([leader, orphan], f"rm -r {RESCUED}")


def split_brain(cluster: Cluster) -> str:
    """Patroni hangs on the leader, whose watchdog fails, and the client stays connected there."""
    lab, (orphan, *replicas) = cluster.lab, cluster.roles()
    lab.nodes[orphan].run(f"systemctl kill --kill-whom=main -s STOP {UNIT}")
    leader = lab.patroni.wait_for_leader(*replicas)
    wait_for_sql(lab, orphan, "count(*) = 0 from pg_stat_replication")
    psql(lab, orphan, f"set synchronous_commit = local; insert into {TABLE} values (-1, 'only on the orphan')")
    swapped = Runbook(lab, "split-brain", leader=orphan, orphan=leader)
    swapped.assert_stops("Fence the orphan", because="another member")
    _repair_orphan(cluster, leader, orphan)
    cluster.print_downtime("a split brain")
    assert psql(lab, leader, f"delete from {TABLE} where id = -1 returning note") == "only on the orphan"
    return orphan


def power_cut(cluster: Cluster) -> str:
    """The leader stops a failover before the others, so two members have no ``standby.signal``.

    The next leader stops during a batch, and while the cluster is paused.
    """
    lab, (first, *replicas) = cluster.lab, cluster.roles()
    # Instead of waiting for the keys to expire:
    expire = f"{ETCDCTL} del /postgresql-common/{SCOPE}/leader; etcdctl del --prefix /postgresql-common/{SCOPE}/members"
    crash(lab, first)
    last = lab.patroni.wait_for_leader(*replicas)
    cluster.client.wait_for_commits(20)
    lab.nodes["e1"].run(f"until {ETCDCTL} get /postgresql-common/{SCOPE}/history | grep '{last}\"]]'; do sleep 1; done")
    (other,) = set(replicas) - {last}
    tables = Tables(lab, last)
    cluster.patronictl(last, "edit-config --force -s pause=true")
    with open_batch(lab, last, other):
        crash(lab, other, last)
    lab.nodes["e1"].run(expire)
    lab.nodes.run([first, last], f"test ! -e {DATA}/standby.signal")

    for stale, rest in (first, f"{other} {last}"), (other, f"{first} {last}"):
        runbook = Runbook(lab, "stop-start-cluster", leader=stale, replicas=rest)
        runbook.assert_stops("Start the cluster", because=f"{stale} was the last primary")
    runbook = Runbook(lab, "stop-start-cluster", leader=last, replicas=f"{other} {first}")
    runbook.assert_stops("Start the cluster", because="is not paused")
    cluster.patronictl(last, "edit-config --force -s pause=null")
    runbook.assert_stops("Start the cluster", because=f"{first} is not a former primary")
    tables.assert_only_unlogged_rows_lost(last)
    tables.drop(last)
    _repair_orphan(cluster, last, first)
    return first
