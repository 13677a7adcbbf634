"""What the sequence leaves out of etcd's runbooks: a pause, an outdated snapshot, and a recreated etcd."""

from __future__ import annotations

import pytest

from labhelpers.lab.lab import Lab
from tests.lab.runbooks.cluster import Cluster, cluster_in_use
from tests.lab.runbooks.emergencies import ETCDCTL, LOSE_ETCD_DATA, ranking, recreate_etcd_users
from tests.lab.runbooks.execute import Runbook
from tests.lab.runbooks.unfriendly_cluster import crash
from tests.support.instance import CONFIG, DATA, SCOPE, UNIT

ANONYMOUS_PUT = f". /root/etcdctl.env; env -u ETCDCTL_USER etcdctl put /postgresql-common/{SCOPE}/anonymous 1"


def test_snapshot_is_restored_after_losing_the_quorum(lab: Lab) -> None:
    with cluster_in_use(lab) as cluster:
        leader, standby, stale = cluster.roles()
        cluster.make_stale(stale, leader)
        cluster.patronictl(leader, "edit-config --force -s pause=true")
        lab.nodes.run([leader, standby], f"until jq -e .pause {DATA}/patroni.dynamic.json; do sleep 0.5; done")

        lab.nodes["e1"].run(f"{ETCDCTL} snapshot save /root/etcd-snapshot.db")
        snapshot = lab.nodes["e1"].run("gzip < /root/etcd-snapshot.db | base64").stdout
        lab.nodes.run(["e2", "e3"], "base64 -d | gunzip > /root/etcd-snapshot.db", input=snapshot)
        cluster.patronictl(leader, "edit-config --force -s maximum_lag_on_failover=2000000")
        lab.nodes.run([leader, standby], f"until grep 2000000 {DATA}/patroni.dynamic.json; do sleep 0.5; done")
        lab.nodes.run(["e2", "e3"], LOSE_ETCD_DATA)

        runbook = Runbook(lab, "restore-etcd")
        runbook.run("Preconditions", "Stop Patroni and etcd")
        runbook.variables |= ranking(runbook.run("Compare the members"), "leader")[0]
        runbook.run("Choose the leader", "Option 2: restore etcd from a snapshot", "Restart etcd's other clients")
        assert "Authentication Status: true" in runbook.run("Start Patroni", "Verification")["e2"]
        cluster.print_downtime("restoring etcd from a snapshot")
        cluster.assert_intact(changed=["dcs.maximum_lag_on_failover"])


def boot_without_login(cluster: Cluster, leader: str) -> None:
    """Patroni 4.1 does so by itself, whereas 4.0.7 does not recognise etcd's answer to its login, and waits."""
    lab = cluster.lab
    lab.nodes.run(["postgres"], f"sed -i~ -E '/^etcd3:/,/^$/ {{/^  (username|password):/d}}' {CONFIG}")
    lab.nodes[leader].run(f"systemctl start {UNIT}")
    lab.patroni.wait_for_leader(leader, timeout=90)
    lab.nodes.run(["postgres"], f"systemctl start {UNIT}")
    lab.patroni.wait_for_healthy()
    lab.nodes.run(["postgres"], f"mv {CONFIG}~ {CONFIG}")
    cluster.client.wait_for_commits()


@pytest.mark.parametrize("has_leader", [True, False], ids=["Patroni booted", "Patroni stopped first"])
def test_etcd_that_has_recreated_itself_without_users_is_restored(lab: Lab, has_leader: bool) -> None:
    """A power cut takes the data of all etcd members, which then form an empty cluster."""
    with cluster_in_use(lab) as cluster:
        leader, *replicas = cluster.roles()
        runbook = Runbook(lab, "restore-etcd")
        runbook.assert_stops("Preconditions", because="etcd works")
        crash(lab, leader, *replicas)
        lab.nodes.run(["etcd"], LOSE_ETCD_DATA)
        if not has_leader:
            for node in lab.topology.postgres:
                runbook.run_block(runbook.blocks_under("Stop Patroni and etcd")[0], node)
        lab.nodes.run(["etcd"], "systemctl start etcd")
        lab.nodes["e1"].run(ANONYMOUS_PUT)
        if has_leader:
            boot_without_login(cluster, leader)

        assert "e2 has no data" in runbook.run("Preconditions")["e2"]
        start = Runbook(lab, "stop-start-cluster")
        start.assert_stops("Start the cluster", because="authentication is enabled")
        runbook.run("Stop Patroni and etcd")
        runbook.variables |= ranking(runbook.run("Compare the members"), "leader")[0]
        runbook.run("Choose the leader", "Option 1: recreate etcd empty")
        recreate_etcd_users(lab, runbook)
        runbook.run("Restart etcd's other clients", "Start Patroni", "Verification")

        assert "user name is empty" in lab.nodes["e1"].try_run(ANONYMOUS_PUT).stderr
        cluster.client.wait_for_commits()
        cluster.assert_intact()
