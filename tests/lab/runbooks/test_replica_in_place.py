"""A diverged member with a WAL volume and a tablespace, which cannot be set aside, is rebuilt in place."""

from __future__ import annotations

from labhelpers.lab.lab import Lab
from tests.lab.runbooks.cluster import cluster_in_use
from tests.lab.runbooks.execute import Runbook, paste
from tests.lab.runbooks.reboots import reboot_and_fail_over
from tests.support.instance import DATA, SCOPE
from tests.support.sql import psql, wait_for_sql

VOLUME = "/srv/volume"
MOVE_WAL_AND_DIVERGE = f"""\
. /root/runbook.sh && use_instance {SCOPE} 5432
fence
mv $data/pg_wal {VOLUME}/wal
ln -s {VOLUME}/wal $data/pg_wal
start_isolated -c archive_mode=off -c synchronous_standby_names= -c restore_command=
pg_ctl promote
psql -d app -c 'create table only_here ()'
pg_ctl stop
"""


def test_directory_with_a_mounted_pg_wal_is_not_set_aside(lab: Lab) -> None:
    replica = lab.topology.replicas(lab.patroni.wait_for_leader())[-1]
    runbook = Runbook(lab, "replace-replica", replica=replica)
    lab.nodes[replica].run(f"mount --bind {DATA}/pg_wal {DATA}/pg_wal")
    runbook.assert_stops("Option 1: keep the old data", because="no tablespace or WAL directory")
    lab.nodes[replica].run(f"umount --lazy {DATA}/pg_wal")
    runbook.run("Option 1: keep the old data", "Verification")


def test_replica_is_rewound_and_copied_in_place(lab: Lab) -> None:
    with cluster_in_use(lab) as cluster:
        leader, _, replica = cluster.roles()
        lab.nodes.run(["postgres"], f"install -d -o postgres -m 700 {VOLUME} {VOLUME}/tables")
        psql(
            lab, leader, f"create tablespace far location '{VOLUME}/tables'; create table far tablespace far as select"
        )
        wait_for_sql(lab, replica, "count(*) = 1 from far")
        assert "CREATE TABLE" in paste(lab, replica, MOVE_WAL_AND_DIVERGE)

        runbook = Runbook(lab, "replace-replica", replica=replica)
        runbook.run("Preconditions")
        runbook.assert_stops("Option 1: keep the old data", because="no tablespace or WAL directory")
        for option in "Option 2: rewind in place", "Option 3: copy in place":
            runbook.variables["discard"] = "no"
            runbook.assert_stops(option, because="discard=yes")
            runbook.variables["discard"] = "yes"
            lab.nodes[replica].run(f"touch {DATA}/only_in_the_old_copy", user="postgres")
            runbook.run(option, "Verification")
            assert not lab.nodes[replica].try_run(f"test -e {DATA}/only_in_the_old_copy").ok
            assert psql(lab, replica, "select count(*), to_regclass('only_here') is null from far") == "1|t"
            assert lab.nodes[replica].run(f"readlink {DATA}/pg_wal").stdout.strip() == f"{VOLUME}/wal"
        cluster.assert_intact()
        reboot_and_fail_over(lab, cluster.client, replica)
        cluster.assert_intact()
