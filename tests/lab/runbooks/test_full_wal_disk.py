"""The leader's ``pg_wal`` really fills its disk, and the runbook loses neither a commit nor a file of the archive."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from labhelpers import incidents
from labhelpers.lab.lab import Lab
from tests.lab.runbooks.cluster import Cluster, cluster_in_use
from tests.lab.runbooks.execute import Runbook, StoppedError
from tests.lab.runbooks.reboots import reboot_and_fail_over
from tests.lab.runbooks.unfriendly_cluster import lead_from
from tests.support.instance import DATA, UNIT
from tests.support.production_cluster import as_postgres
from tests.support.sql import psql, wait_for_sql

FULL = "pg-2"
BALLAST = f"{DATA}/pg_wal/ballast"
"""The lab's small disk has no place outside the data directory."""
DELETE_BALLAST = "Option 1: delete the ballast file"
FILL = "while psql -c \"select pg_switch_wal() from pg_create_restore_point('fill')\" -c checkpoint; do :; done"
ARCHIVE = "/var/lib/pgbackrest/archive"


@pytest.fixture
def cluster(lab: Lab) -> Iterator[Cluster]:
    with cluster_in_use(lab) as cluster:
        _wait_until_slots_have_caught_up(lab, FULL)  # the small disk gets only the last two WAL files
        incidents.inject(lab, "small-disk", FULL)
        lab.nodes[FULL].run(f"fallocate -l 80M {BALLAST}", user="postgres")
        lab.patroni.wait_for_healthy()
        lab.patroni.wait_for_leader(FULL)
        cluster.client.wait_for_commits()
        cluster.wait_for_consumer()
        cluster.roles()
        yield cluster


def _fill_the_disk(lab: Lab) -> None:
    as_postgres(lab, FULL, FILL)
    lab.nodes[FULL].run("until grep -q 'PANIC.*No space left' /var/log/postgresql/*.log; do sleep 0.5; done")


def _wait_until_slots_have_caught_up(lab: Lab, leader: str) -> None:
    lsn = psql(lab, leader, "select pg_current_wal_lsn()")
    # A logical slot advances only to a snapshot record.
    wait_for_sql(lab, leader, f"bool_and(restart_lsn >= '{lsn}') from pg_replication_slots, pg_log_standby_snapshot()")


def _remove_small_disk(lab: Lab) -> None:
    """It is in memory, and would not survive a reboot."""
    for incident in incidents.active(lab):
        incidents.heal(lab, incident)


def _fail_over(lab: Lab) -> str:
    lab.nodes[FULL].run(f"systemctl stop {UNIT}")  # by itself, Patroni may keep the leader key through the crashes
    leader = lab.patroni.wait_for_leader(*lab.topology.replicas(FULL))
    lab.nodes[FULL].run(f"systemctl start {UNIT}")
    return leader


def _bring_back(lab: Lab, runbook: Runbook) -> None:
    runbook.assert_stops("Bring the member back", because="discard=yes")
    runbook.variables["discard"] = "yes"
    try:
        runbook.run("Bring the member back")
    except StoppedError as error:  # the usual case: the page then says to replace the member
        if f"expected that {FULL} is healthy" not in str(error):
            raise
        _remove_small_disk(lab)
        Runbook(lab, "replace-replica", replica=FULL).run("Option 1: keep the old data", "Verification")


def _assert_repaired(cluster: Cluster) -> None:
    lab = cluster.lab
    cluster.assert_intact()
    _remove_small_disk(lab)
    leader, standby, _ = cluster.roles()
    reboot_and_fail_over(lab, cluster.client, standby if leader == FULL else FULL)
    cluster.assert_intact()


def test_forgotten_slot_is_dropped_after_a_failover(cluster: Cluster) -> None:
    lab = cluster.lab
    lab.patroni.patch_config({"slots": {"forgotten": {"type": "physical"}}})
    for node in lab.topology.postgres:
        wait_for_sql(lab, node, "restart_lsn is not null from pg_replication_slots where slot_name = 'forgotten'")
    _fill_the_disk(lab)
    leader = _fail_over(lab)

    runbook = Runbook(lab, "full-wal-disk", leader=leader, ballast=BALLAST)
    runbook.run("Preconditions", "Protect a former leader's WAL", DELETE_BALLAST)
    assert "forgotten" in runbook.run("Find the cause")[leader]
    runbook.assert_stops("If a slot retains the WAL", because="you have set slot")
    runbook.variables["slot"] = "forgotten"
    runbook.run(
        "If a slot retains the WAL", "Archive the WAL of earlier timelines", "Check the archive", "Free the space"
    )
    cluster.print_downtime("a full disk, with a failover")
    _bring_back(lab, runbook)
    _assert_repaired(cluster)


def test_time_of_failed_archiving_can_be_recovered_after_a_failover(cluster: Cluster) -> None:
    lab = cluster.lab
    lab.nodes["backup"].run(f"chmod 0 {ARCHIVE}")
    oldest = psql(lab, FULL, "select pg_walfile_name(pg_switch_wal() - 1)")
    psql(lab, FULL, "create table customers as select 1 as id")
    target = psql(lab, FULL, "select clock_timestamp()")
    psql(lab, FULL, "delete from customers")
    lsn = psql(lab, FULL, "select pg_current_wal_lsn()")
    _wait_until_slots_have_caught_up(lab, FULL)
    for node in lab.topology.replicas(FULL):  # so that the next leader does not retain the oldest file
        wait_for_sql(lab, node, f"bool_and(restart_lsn >= '{lsn}') from pg_replication_slots")
    _fill_the_disk(lab)
    leader = _fail_over(lab)
    wait_for_sql(lab, leader, f"count(*) = 0 from pg_ls_waldir() where name = '{oldest}'")  # only FULL has it now

    runbook = Runbook(lab, "full-wal-disk", ballast=BALLAST)
    for step in "Protect a former leader's WAL", DELETE_BALLAST:  # the reader has not noticed the failover
        runbook.assert_stops(step, because=f"no member but {FULL}")
    runbook.variables["leader"] = leader
    runbook.run("Preconditions", "Protect a former leader's WAL", DELETE_BALLAST, "Find the cause")
    # Meanwhile, the new leader would recycle the files that a failed rewind has emptied on the former one.
    psql(lab, leader, "select pg_switch_wal(); checkpoint;" * 4)
    lab.nodes["backup"].run(f"chmod 750 {ARCHIVE}")
    runbook.run("If archiving fails")
    runbook.assert_stops("Check the archive", because="no gap")
    runbook.run("Archive the WAL of earlier timelines", "Check the archive", "Free the space")
    _bring_back(lab, runbook)
    cluster.assert_intact()

    _remove_small_disk(lab)
    replicas = " ".join(lab.topology.replicas(leader))
    recovery = Runbook(lab, "point-in-time-recovery", leader=leader, replicas=replicas, target=target)
    recovery.run("Preconditions", "Stop the cluster", "Restore", "Replay and inspect")
    assert psql(lab, leader, "select id from customers") == "1"


def test_pg_wal_is_moved_to_another_volume(lab: Lab) -> None:
    """Not from the small disk, which is a mount point."""
    move, spare, replicas = "Option 2: move all of pg_wal", "/dev/shm/wal", lab.topology.replicas(FULL)
    with cluster_in_use(lab) as cluster:
        lab.nodes.run(replicas, f"systemctl stop {UNIT}")
        Runbook(lab, "full-wal-disk", spare="/root/wal").assert_stops(move, because="postgres can open")
        Runbook(lab, "full-wal-disk").assert_stops(move, because="on another volume")
        runbook = Runbook(lab, "full-wal-disk", spare=spare)
        runbook.run(move, "Find the cause")
        assert lab.nodes[FULL].run(f"readlink {DATA}/pg_wal").stdout.strip() == spare
        runbook.assert_stops(move, because="does not exist yet")
        lab.nodes.run(replicas, f"systemctl start {UNIT}")
        cluster.assert_intact()


def test_archive_gets_every_file_after_the_only_member_has_stopped(cluster: Cluster) -> None:
    lab = cluster.lab
    replicas = lab.topology.replicas(FULL)
    lab.nodes.run(replicas, f"systemctl stop {UNIT}")
    cluster.client.wait_for_commits()
    lab.nodes["backup"].run(f"chmod 0 {ARCHIVE}")
    _fill_the_disk(lab)
    waiting = set(lab.nodes[FULL].run(f"ls {DATA}/pg_wal | grep -xE '[0-9A-F]{{24}}' | head -n -2").stdout.split())

    Runbook(lab, "full-wal-disk").assert_stops(DELETE_BALLAST, because="on the volume of pg_wal")
    runbook = Runbook(lab, "full-wal-disk", ballast=BALLAST)
    runbook.run("Preconditions", "Protect a former leader's WAL", DELETE_BALLAST, "Find the cause")
    cluster.client.wait_for_commits()
    lab.nodes["backup"].run(f"chmod 750 {ARCHIVE}")
    history = "00000002.history"  # as if it had been waiting when Patroni deleted the marks
    lab.nodes["backup"].run(f"find {ARCHIVE} -name {history} -delete")
    lab.nodes[FULL].run(f"rm -f {DATA}/pg_wal/archive_status/{history}.*")
    runbook.run("If archiving fails")
    assert lab.nodes["backup"].run(f"find {ARCHIVE} -name {history}").stdout
    lab.nodes.run(replicas, f"systemctl start {UNIT}")
    cluster.roles()
    _wait_until_slots_have_caught_up(lab, FULL)
    runbook.run("Archive the WAL of earlier timelines", "Check the archive", "Free the space")
    archived = lab.nodes["backup"].run(f"find {ARCHIVE} -name '*.gz' -printf '%.24f\\n'").stdout.split()
    assert len(waiting) > 10
    assert waiting <= set(archived)
    _assert_repaired(cluster)


def test_paused_leader_is_started_before_the_resume_and_leaves_no_gap(cluster: Cluster) -> None:
    lab = cluster.lab
    runbook = Runbook(lab, "full-wal-disk", ballast=BALLAST)
    runbook.type(FULL, "patronictl pause --wait")
    lab.nodes["backup"].run(f"chmod 0 {ARCHIVE}")
    _fill_the_disk(lab)
    runbook.type(FULL, "is_stopped || pg_ctl stop -m immediate")  # its own crash recovery may find room once more
    runbook.run("Preconditions", "Protect a former leader's WAL", DELETE_BALLAST)
    runbook.type(FULL, "pg_ctl start -l $isolated_log -o --config-file=$conf_dir/postgresql.conf")
    assert "STOP" not in runbook.type(FULL, "wait_for 60 'it leads' is_leader $full && patronictl resume --wait")
    lab.nodes["backup"].run(f"chmod 750 {ARCHIVE}")
    runbook.run("Find the cause", "If archiving fails", "Archive the WAL of earlier timelines", "Check the archive")
    assert cluster.roles()[0] == FULL
    assert not cluster.client.lost()


def test_slot_that_only_a_former_leader_has_is_dropped_there(lab: Lab) -> None:
    lab.patroni.patch_config({"ignore_slots": [{"name": "warehouse"}]})
    lab.patroni.wait_for_leader(FULL)
    lab.nodes[FULL].run(f"until grep -q warehouse {DATA}/patroni.dynamic.json; do sleep 0.5; done")
    psql(lab, FULL, "select pg_create_logical_replication_slot('warehouse', 'test_decoding', failover => true)")
    lead_from(lab, "pg-3")

    runbook = Runbook(lab, "full-wal-disk", leader="pg-3", slot="warehouse")
    assert "warehouse" in runbook.run("Preconditions")[FULL]
    runbook.assert_stops("If a slot retains the WAL", because="you have set slot")
    psql(lab, FULL, "select pg_drop_replication_slot('warehouse')")
    assert "warehouse" not in runbook.run("Preconditions")[FULL]
