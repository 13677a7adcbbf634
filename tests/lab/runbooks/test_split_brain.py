"""The rescue finds the commits of a leader that was cut off, and never takes other data for the orphan's."""

from __future__ import annotations

import pytest

from labhelpers import incidents
from labhelpers.lab.lab import Lab
from tests.lab.runbooks.cluster import Cluster, cluster_in_use
from tests.lab.runbooks.execute import Runbook, StoppedError, paste
from tests.lab.runbooks.rescue import RESCUED, only_on_orphan, restore_lost_rows
from tests.lab.runbooks.unfriendly_cluster import crash
from tests.support.instance import DATA, SCOPE, UNIT
from tests.support.sql import psql, wait_for_sql
from tests.support.writing_client import TABLE

USERS = 'public."Users"'
SCHEMA = f"create sequence unowned; create table {USERS} (id bigint primary key default nextval('unowned'), name text)"
SETUP = f". /root/runbook.sh && use_instance {SCOPE} 5432\n"
FENCE = f"{SETUP}fence\n"


def cut_off_the_leader(cluster: Cluster) -> tuple[str, str]:
    """Let the leader commit alone until it demotes itself. Return it, and the new leader."""
    lab, (orphan, *replicas) = cluster.lab, cluster.roles()
    psql(lab, orphan, SCHEMA)
    for replica in replicas:
        wait_for_sql(lab, replica, f"count(*) = 0 from {USERS}")
    incidents.inject(lab, "partition", orphan, ",".join(node for node in lab.topology.names if node != orphan))
    psql(lab, orphan, f"insert into {USERS} (name) select 'ada' from generate_series(1, 100)")
    leader = lab.patroni.wait_for_leader(*replicas)
    wait_for_sql(lab, orphan, "pg_is_in_recovery()")
    wait_for_sql(lab, leader, "archived_count > 1 from pg_stat_archiver")  # the new timeline's history
    assert cluster.client.lost()
    return orphan, leader


def reconnect(lab: Lab) -> None:
    for incident in incidents.active(lab):
        incidents.heal(lab, incident)


def test_commits_of_a_demoted_leader_are_found_before_and_after_its_rebuild(lab: Lab) -> None:
    with cluster_in_use(lab, mode=False) as cluster:
        orphan, leader = cut_off_the_leader(cluster)
        runbook = Runbook(lab, "split-brain", leader=leader, orphan=orphan, tables=TABLE)
        runbook.run("Preconditions", "Fence the orphan")
        reconnect(lab)
        assert "DIVERGED" in runbook.run("Advance the sequences")[leader]
        assert int(psql(lab, leader, "select nextval('unowned')")) > 100
        runbook.run("Compare the rows", "Rebuild the orphan", "Verification")
        rows = only_on_orphan(lab, leader, orphan, TABLE)

        runbook.variables["tables"] = f"{TABLE} {USERS}"
        runbook.run("Compare the rows")
        assert only_on_orphan(lab, leader, orphan, TABLE) == rows
        assert len(only_on_orphan(lab, leader, orphan, USERS)) == 100

        # An operator who insists cannot export the leader's copy over the rescued rows, nor have it compared.
        paste(lab, orphan, FENCE)
        runbook.assert_stops("Compare the rows", because="could be the orphan's data")
        lab.nodes[orphan].run(f"mv {DATA}.orphan {DATA}.earlier")
        runbook.assert_stops("Compare the rows", because="the data whose history you have sent")
        runbook.assert_stops("Advance the sequences", because="no export of other data")
        runbook.variables["rescued"] = f"{RESCUED}-again"
        runbook.run("Preconditions")
        runbook.assert_stops("Advance the sequences", because="a history of its own")
        restore_lost_rows(lab, cluster.client, leader, orphan)


def test_table_that_an_open_transaction_has_locked_is_rescued(lab: Lab) -> None:
    with cluster_in_use(lab, mode=False) as cluster:
        orphan, *replicas = cluster.roles()
        psql(lab, orphan, SCHEMA)
        for replica in replicas:
            wait_for_sql(lab, replica, f"count(*) = 0 from {USERS}")
        lab.nodes[orphan].run(f"systemctl kill --kill-whom=main --signal=STOP {UNIT}")
        leader = lab.patroni.wait_for_leader(*replicas)
        wait_for_sql(lab, leader, "not pg_is_in_recovery()")
        psql(lab, orphan, f"insert into {USERS} (name) values ('ada')")
        lab.nodes[orphan].run(f"systemd-run --uid=postgres psql -d app -c 'truncate {USERS}; select pg_sleep(300)'")
        wait_for_sql(lab, orphan, "count(*) > 0 from pg_stat_activity where wait_event = 'PgSleep'")
        psql(lab, orphan, "checkpoint")
        crash(lab, orphan)  # during the fencing, systemd may stop PostgreSQL cleanly, which releases the lock

        runbook = Runbook(lab, "split-brain", leader=leader, orphan=orphan, tables=USERS)
        runbook.run("Preconditions", "Fence the orphan", "Advance the sequences")
        with pytest.raises(StoppedError, match=r"(?s)waiting for WAL.*lock timeout"):
            runbook.run("Compare the rows")
        assert "STOP" in paste(lab, leader, f"{SETUP}abort_transactions\n")
        assert "STOP" not in paste(lab, orphan, f"{SETUP}abort_transactions\n")
        runbook.variables["rescued"] = f"{RESCUED}-again"
        outputs = runbook.run("Preconditions", "Advance the sequences", "Compare the rows")
        assert f"{USERS}: 1 rows only on the orphan" in outputs[leader]


def test_fencing_in_strict_mode_reports_that_commits_wait(lab: Lab) -> None:
    """The orphan is a replica that was only behind, so it also has nothing to rescue."""
    lab.patroni.patch_config({"synchronous_mode_strict": True})
    with cluster_in_use(lab) as cluster:
        old_leader, standby, orphan = cluster.roles()
        cluster.make_stale(orphan, old_leader)
        crash(lab, old_leader)
        leader = lab.patroni.wait_for_leader(standby)
        runbook = Runbook(lab, "split-brain", leader=leader, orphan=orphan)
        runbook.run("Preconditions")
        with pytest.raises(StoppedError, match="STOP: expected that commits do not wait"):
            runbook.run("Fence the orphan")
        lab.nodes[old_leader].run(f"systemctl start {UNIT}")
        cluster.client.wait_for_commits()
        assert "NOTHING TO RESCUE" in runbook.run("Advance the sequences")[leader]
