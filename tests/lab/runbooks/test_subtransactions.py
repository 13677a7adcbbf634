"""Emergencies during a transaction with more than 64 subtransactions, after which PostgreSQL accepts no connection."""

from __future__ import annotations

from dataclasses import replace

import pytest

from labhelpers.lab.lab import Lab
from tests.lab.runbooks.cluster import Cluster, cluster_in_use
from tests.lab.runbooks.emergencies import LOSE_ETCD_DATA, ranking, recreate_etcd_users
from tests.lab.runbooks.execute import Runbook, StoppedError
from tests.lab.runbooks.rescue import only_on_orphan
from tests.lab.runbooks.unfriendly_cluster import crash
from tests.support.instance import SCOPE, UNIT
from tests.support.production_cluster import as_postgres
from tests.support.production_database import Subscription, Tables, open_batch, wait_for_hang
from tests.support.sql import psql, wait_for_sql

ISOLATED_LOG = f"/var/lib/postgresql/{SCOPE}-isolated.log"


def _interrupt_when_it_hangs(lab: Lab, runbook: Runbook, heading: str, node: str, port: int = 5432) -> None:
    with pytest.raises(StoppedError), runbook.running(heading, only_on=node):
        wait_for_hang(lab, node, ISOLATED_LOG, port)
        lab.nodes[node].run("pkill -INT -x pg_ctl")  # Ctrl-C


def _crash_during_a_batch(cluster: Cluster) -> Tables:
    """Leave the third member behind, and crash the leader and its standby. Returns the tables as they were."""
    lab, (leader, standby, stale) = cluster.lab, cluster.roles()
    tables = Tables(lab, leader)
    with open_batch(lab, leader, standby, stale):
        cluster.make_stale(stale, leader)
        crash(lab, leader, standby)
    return tables


def test_manual_failover_promotes_a_member_that_stays_starting(lab: Lab) -> None:
    with cluster_in_use(lab) as cluster:
        leader, standby, stale = cluster.roles()
        tables = _crash_during_a_batch(cluster)
        lab.nodes.run([standby, stale], f"systemctl start {UNIT}")
        runbook = Runbook(lab, "manual-failover", survivors=f"{stale} {standby}", failed=leader)
        runbook.assert_stops("Preconditions", because="PostgreSQL runs as a replica")
        wait_for_hang(lab, standby)

        runbook.run("Fence the failed members")
        best, worst = ranking(runbook.run("Compare the survivors"), "candidate")
        assert best["candidate"] == standby
        runbook.variables |= worst
        runbook.assert_stops("Promote", because=f"is not ahead of {stale}")
        runbook.variables |= best
        choice, promotion = runbook.blocks_under("Promote")
        for node in stale, standby:
            runbook.run_block(choice, node)
        script = promotion.script.replace("patronictl failover --candidate $candidate --force", "pg_ctl promote")
        runbook.run_block(replace(promotion, script=script), standby)
        lab.nodes[stale].run(f"systemctl restart {UNIT}")
        runbook.run("Verification")
        tables.assert_only_unlogged_rows_lost(standby)
        cluster.assert_intact()


def test_etcd_is_restored_although_no_member_accepts_connections(lab: Lab) -> None:
    with cluster_in_use(lab) as cluster:
        leader, standby, stale = cluster.roles()
        tables = _crash_during_a_batch(cluster)
        lab.nodes.run(["etcd"], LOSE_ETCD_DATA)
        runbook = Runbook(lab, "restore-etcd")
        runbook.run("Preconditions", "Stop Patroni and etcd")
        outputs = {}
        for node in leader, standby, stale:
            _interrupt_when_it_hangs(lab, runbook, "Compare the members", node)
            outputs[node] = runbook.type(node, "stop_member && print_position | tee /root/$instance-$token.position")
        best, _, worst = ranking(outputs, "leader")
        assert worst["leader"] == stale
        runbook.variables |= best
        runbook.run("Choose the leader", "Option 1: recreate etcd empty")
        recreate_etcd_users(lab, runbook)
        runbook.run("Restart etcd's other clients")
        with runbook.running("Start Patroni"):
            wait_for_hang(lab, best["leader"])
            runbook.type(best["leader"], "pg_ctl promote")
        runbook.run("Verification")
        tables.assert_only_unlogged_rows_lost(best["leader"])
        cluster.assert_intact()


def test_recovery_that_promotes_itself_is_rolled_back_and_then_completed(lab: Lab) -> None:
    def history_files() -> str:
        return lab.nodes["backup"].run("find /var/lib/pgbackrest/archive -name '*.history' | sort").stdout

    leader = lab.patroni.wait_for_leader()
    tables, subscription = Tables(lab, leader), Subscription(lab, leader)
    with open_batch(lab, leader) as batch:
        as_postgres(lab, "backup", "pgbackrest --stanza main --log-level-console warn --start-fast backup")
        batch.execute("delete from events")
        # pgBackRest chooses a backup that ended in an earlier second than the target.
        target = psql(lab, leader, "select clock_timestamp() from pg_sleep(1)")
        batch.commit()
    replicas = " ".join(lab.topology.replicas(leader))
    runbook = Runbook(lab, "point-in-time-recovery", leader=leader, replicas=replicas, target=target)
    archived = history_files()

    runbook.run("Preconditions", "Stop the cluster")
    subscription.publish(100)
    runbook.run("Restore", "Replay and inspect")
    assert psql(lab, leader, "select pg_is_in_recovery()") == "f"
    assert "timeout" not in psql(lab, leader, "show restore_command")
    tables.assert_only_unlogged_rows_lost(leader)
    runbook.run_block(runbook.blocks_under("Rollback")[0], leader)
    assert history_files() == archived
    runbook.run("Rollback")
    assert psql(lab, leader, "select count(*) from events") == "0"
    assert subscription.missing_rows(leader) == 0, "the abandoned copy has taken nothing from the publisher"

    archived = history_files()
    runbook.run("Preconditions", "Steps", "Verification")
    tables.assert_only_unlogged_rows_lost(leader)
    assert len(history_files().split()) == len(archived.split()) + 2  # by the recovery, and by Patroni's start
    runbook.assert_stops("Rollback", because="has not been promoted")


def test_rows_are_rescued_from_an_orphan_that_accepts_no_connection(lab: Lab) -> None:
    with cluster_in_use(lab, mode=False) as cluster:
        orphan, *replicas = cluster.roles()
        Tables(lab, orphan)
        subscription = Subscription(lab, orphan)
        subscription.receive(orphan, 1)
        lab.nodes[orphan].run(f"systemctl kill --kill-whom=main --signal=STOP {UNIT}")
        leader = lab.patroni.wait_for_leader(*replicas)
        wait_for_sql(lab, orphan, "count(*) = 0 from pg_stat_replication")
        subscription.receive(orphan, 100)
        psql(lab, orphan, "insert into events values (1001); insert into accounts values (1001, 'another tenant')")
        with open_batch(lab, orphan):
            crash(lab, orphan)

        runbook = Runbook(lab, "split-brain", leader=leader, orphan=orphan, tables="events accounts")
        runbook.run("Preconditions", "Fence the orphan")
        _interrupt_when_it_hangs(lab, runbook, "Advance the sequences", orphan, port=15432)
        assert "STOP" not in runbook.type(orphan, "abort_transactions")
        runbook.run("Advance the sequences", "Compare the rows")
        assert only_on_orphan(lab, leader, orphan, "events") == [["1001"]]
        assert only_on_orphan(lab, leader, orphan, "accounts") == [["1001", "another tenant"]]
        subscription.assert_skips_until_repaired(leader, 100)
