"""The planned operations of the sequence. Each begins and ends with three running members, whichever of them leads."""

from __future__ import annotations

import os
import time

from labhelpers.common.waiting import wait_until
from labhelpers.lifecycle.playbook import APT_OPTIONS
from tests.lab.runbooks.cluster import Cluster
from tests.lab.runbooks.execute import Runbook
from tests.lab.runbooks.reboots import boot
from tests.lab.runbooks.unfriendly_cluster import PARAMETERS
from tests.support.instance import BIN, CONFIG, DATA, VERSION
from tests.support.production_cluster import TLS
from tests.support.production_database import UNLOGGED_NOTE, open_batch, surviving_database
from tests.support.sql import psql
from tests.support.writing_client import WritingClient

RAISED_CONNECTIONS = 200


def _virtual_ip(cluster: Cluster, leader: str) -> Runbook:
    urls = ",".join(f"https://{node}:2379" for node in cluster.lab.topology.etcd)
    etcd = {"etcd_urls": urls, "etcd_ca": f"{TLS}/ca.crt"}
    return Runbook(cluster.lab, "virtual-ip", leader=leader, address=cluster.address, **etcd)


def _assert_waits_for_a_batch(cluster: Cluster, runbook: Runbook, leader: str) -> None:
    with open_batch(cluster.lab, leader):
        runbook.assert_stops("Preconditions", because="more than 64 subtransactions")


def add_virtual_ip(cluster: Cluster) -> None:
    leader, *_ = cluster.roles()
    runbook = _virtual_ip(cluster, leader)
    runbook.run("Preconditions", "Steps", "Check the address")
    with WritingClient(cluster.address_conninfo, first_number=1_000_000) as client:
        runbook.run("Test a switchover")
        assert not client.lost()
        print(f"Downtime of a switchover at the virtual IP: {client.longest_wait_seconds(0):.1f} s")


def remove_virtual_ip(cluster: Cluster) -> None:
    lab, (leader, _, other) = cluster.lab, cluster.roles()
    runbook = _virtual_ip(cluster, leader)
    runbook.run("Rollback")
    assert cluster.address_holders() == []
    lab.nodes[other].run(f"ip address add {cluster.address}/24 dev eth0")  # exactly one node replies to ARP
    runbook.assert_stops("Check the address", only_on=other, because="not the leader, does not have")


def switchover(cluster: Cluster) -> None:
    """Switch to the replica that is not the synchronous standby, and back while the third member runs."""
    leader, _, other = cluster.roles()
    with surviving_database(cluster.lab):
        for old, new in (leader, other), (other, leader):
            runbook = Runbook(cluster.lab, "switchover", leader=old, candidate=new)
            with open_batch(cluster.lab, old):
                assert UNLOGGED_NOTE in runbook.run("Preconditions", "Steps", "Verification")[old]
            assert cluster.roles()[0] == new
            cluster.print_downtime("a switchover")


def configuration_change(cluster: Cluster) -> None:
    lab, (leader, *replicas) = cluster.lab, cluster.roles()
    runbook = Runbook(lab, "configuration-change", leader=leader)
    changes = (RAISED_CONNECTIONS, [*replicas, leader]), (PARAMETERS["max_connections"], [leader, *replicas])
    with surviving_database(lab, keeps_unlogged_rows=True):
        _assert_waits_for_a_batch(cluster, runbook, leader)
        runbook.run("Preconditions")
        for value, order in changes:
            runbook.variables.update(value=str(value), members=" ".join(order))
            runbook.run("Steps", "Verification")
            assert {psql(lab, node, "show max_connections") for node in order} == {str(value)}
            assert cluster.roles()[0] == leader
            cluster.print_downtime("a configuration change")
    cluster.has_raised_connections = True


def minor_update(cluster: Cluster) -> None:
    """The archive usually has only the installed release, so this compares times instead of version numbers."""
    lab, (leader, standby, other) = cluster.lab, cluster.roles()

    def running_files_installed_since(since: float) -> set[str]:
        query = f"""
            select change between to_timestamp({since}) and pg_postmaster_start_time()
            from pg_stat_file('{BIN}/postgres')
        """
        return {node for node in lab.topology.postgres if psql(lab, node, query) == "t"}

    if options := os.environ.get(APT_OPTIONS):
        lab.nodes.run(["postgres"], "cat > /etc/apt/apt.conf.d/99mirror", input=f"{options.removesuffix(';')};\n")
    old_version, start = psql(lab, leader, "select version()"), time.time()
    runbook = Runbook(lab, "minor-update", members=f"{standby} {other} {leader}")
    with surviving_database(lab):
        _assert_waits_for_a_batch(cluster, runbook, leader)
        assert UNLOGGED_NOTE in runbook.run("Preconditions", "Steps", "Verification")[leader]
        cluster.print_downtime("a minor update")
    assert running_files_installed_since(start) == {leader, standby, other}
    for node in lab.topology.postgres:  # Patroni has started the server, and the package has not
        assert "patroni@" in psql(lab, node, "select pg_read_file('/proc/self/cgroup')")
    start = time.time()
    runbook.run("Rollback", only_on=leader)
    assert running_files_installed_since(start) == {leader}
    assert psql(lab, leader, "select version()") == old_version


def remove_and_add_member(cluster: Cluster) -> str:
    lab, (leader, standby, other) = cluster.lab, cluster.roles()
    Runbook(lab, "add-remove-member", node=leader).assert_stops("Remove a member", because="another member")
    runbook = Runbook(lab, "add-remove-member", leader=leader, node=standby)
    cluster.patronictl(leader, "edit-config --force -s member_slots_ttl=0")  # instead of waiting for half an hour
    runbook.run("Preconditions", "Remove a member", "After removing")
    cluster.patronictl(leader, "edit-config --force -s member_slots_ttl=null")
    lab.nodes[standby].run(f"rm -r {DATA}.removed {CONFIG}.removed /etc/postgresql/{VERSION}/main")
    lab.nodes[standby].write("/root/member.yml", lab.nodes[other].read(CONFIG), mode="600")
    runbook.run("Add a member", "After adding")
    _virtual_ip(cluster, leader).run("Install vip-manager", only_on=standby)
    cluster.print_downtime("removing and adding a member")
    return standby


def stop_and_start(cluster: Cluster) -> None:
    lab, (leader, standby, other) = cluster.lab, cluster.roles()
    runbook = Runbook(lab, "stop-start-cluster", leader=leader, replicas=f"{other} {standby}")
    runbook.assert_stops("Stop the cluster", only_on=leader, because="PostgreSQL is down")
    with surviving_database(lab):
        _assert_waits_for_a_batch(cluster, runbook, leader)
        assert UNLOGGED_NOTE in runbook.run("Preconditions", "Stop the cluster")[leader]
        nodes = (other, standby, *lab.topology.etcd, leader)
        lab.containers.stop(*nodes)
        boot(lab, *nodes)
        runbook.run("Start the cluster", "Verification")
        assert cluster.roles()[0] == leader
        cluster.print_downtime("stopping and starting")


def reboot(cluster: Cluster) -> None:
    """Paste on the next node at once: the blocks must wait for the previous one."""
    lab, (leader, standby, other) = cluster.lab, cluster.roles()

    def boot_ids() -> set[str]:
        results = lab.nodes.try_run(["etcd", "postgres"], "cat /proc/sys/kernel/random/boot_id", timeout=3)
        return {result.stdout for result in results if result.ok}

    before = boot_ids()
    runbook = Runbook(lab, "stop-start-cluster", leader=leader, replicas=f"{standby} {other}")
    with surviving_database(lab):
        runbook.run("Preconditions", "Reboot the PostgreSQL nodes", "Reboot the etcd members")
        wait_until(lambda: len(boot_ids() - before) == 6, goal="each node to have rebooted", timeout=90, every=1)
        runbook.run("Verification")
        cluster.print_downtime("rebooting node by node")
