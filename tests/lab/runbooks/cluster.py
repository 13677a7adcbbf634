"""The cluster that goes through all runbooks: its present roles, and what must hold after each of them."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager

import psycopg
from psycopg.conninfo import make_conninfo

from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch25_virtual_ip import HOST_NUMBERS
from labhelpers.lab.lab import Lab
from tests.lab.runbooks.cluster_state import LOGICAL_SLOT, Baseline
from tests.lab.runbooks.consumer import Consumer
from tests.support.instance import CONFIG, UNIT
from tests.support.sql import psql, try_psql, wait_for_sql
from tests.support.writing_client import TABLE, WritingClient


class Cluster(Baseline):
    """A cluster of three with a client that writes and a consumer of the logical slot."""

    def __init__(self, lab: Lab, client: WritingClient, consumer: Consumer) -> None:
        super().__init__(lab, client)
        self.consumer = consumer
        self.has_raised_connections = False
        self.mode = self.state["dcs.synchronous_mode"]
        self.address = f"{lab.topology.network}.{HOST_NUMBERS['vip-manager']}"
        self.address_conninfo = make_conninfo(
            lab.postgres.conninfo(attributes="read-write"), host=self.address, hostaddr=self.address
        )

    def roles(self) -> tuple[str, str, str]:
        """Wait for two streaming replicas. Return the leader, a replica that can take over, and the other one."""
        leader = self.lab.patroni.wait_for_leader()
        states = {False: "async,async", True: "async,sync", "quorum": "quorum,quorum"}[self.mode]
        # One query, because a member that has just rejoined may reconnect between two.
        query = f"""select string_agg(application_name, ' ' order by sync_state desc) from pg_stat_replication
            where state = 'streaming' having string_agg(sync_state, ',' order by sync_state) = '{states}'"""
        names = wait_until(lambda: try_psql(self.lab, leader, query), goal=f"{states} replicas", timeout=90, every=0.5)
        standby, other = names.split()
        if self.mode:  # the leader publishes a synchronous standby one cycle later
            role = "quorum_standby" if self.mode == "quorum" else "sync_standby"
            wait_until(lambda: (self.lab.patroni.node_status(standby) or {}).get(role), goal=f"a {role}", timeout=30)
        return leader, standby, other

    def patronictl(self, node: str, arguments: str) -> str:
        return self.lab.nodes[node].run(f"patronictl -c {CONFIG} {arguments}").stdout

    def make_stale(self, replica: str, leader: str) -> None:
        """Stop a replica cleanly, and commit rows that it lacks."""
        psql(self.lab, leader, "checkpoint")
        self.client.wait_for_commits()
        self.lab.nodes[replica].run(f"systemctl stop {UNIT}")
        self.client.wait_for_commits(20)

    def wait_for_replay(self) -> None:
        leader, *replicas = self.roles()
        lsn = psql(self.lab, leader, "select pg_current_wal_lsn()")
        for replica in replicas:
            wait_for_sql(self.lab, replica, f"pg_last_wal_replay_lsn() >= '{lsn}'")

    def accept_loss_since(self, since: float) -> None:
        """Assert that commits were lost, as the runbook announces, but none from before this time."""
        lost = self.client.lost()
        assert lost
        assert min(self.client.acknowledged.pop(number) for number in lost) > since

    def wait_for_consumer(self) -> None:
        numbers = set(self.client.acknowledged.copy())
        wait_until(lambda: numbers <= self.consumer.received, goal="the consumer to receive every commit", timeout=30)

    def assert_intact(self, changed: Collection[str] = ()) -> None:
        """Assert that no commit is lost, not even for the consumer, and that only ``changed`` has changed."""
        leader, *replicas = self.roles()
        self.lab.nodes.run(["postgres"], f"systemctl is-enabled {UNIT}")
        assert not self.client.lost()
        self.wait_for_consumer()
        lsn = psql(self.lab, leader, "checkpoint; select pg_current_wal_lsn()")
        self.assert_same_configuration(leader, changed)
        for replica in replicas:  # a copy that advances is usable
            wait_for_sql(
                self.lab,
                replica,
                f"confirmed_flush_lsn >= '{lsn}' from pg_replication_slots where slot_name = '{LOGICAL_SLOT}'",
            )

    def address_holders(self) -> list[str]:
        return [
            node
            for node in self.lab.topology.postgres
            if self.address in self.lab.nodes[node].run("hostname -I").stdout.split()
        ]

    def wait_for_address(self) -> None:
        """Wait until the leader, and no other member, has the virtual IP."""
        leader = self.lab.patroni.wait_for_leader()
        wait_until(lambda: self.address_holders() == [leader], goal=f"the address to move to {leader}", timeout=15)
        psycopg.connect(self.address_conninfo).close()

    def assert_address_follows_a_switchover(self) -> None:
        leader, standby, _ = self.roles()
        assert self.address_holders() == [leader]
        output = self.patronictl(leader, f"switchover --candidate {standby} --force")
        assert "failed, details: 4" not in output, output
        self.lab.patroni.wait_for_leader(standby)
        self.client.wait_for_commits()
        self.wait_for_address()
        self.lab.patroni.wait_for_healthy()


@contextmanager
def cluster_in_use(lab: Lab, mode: bool | str = True) -> Iterator[Cluster]:
    """Set ``synchronous_mode``, and run the client and the consumer on the lab's cluster."""
    lag_limit = {} if mode else {"maximum_lag_on_failover": 2**20}  # as the production file's comment requires
    lab.patroni.patch_config({"synchronous_mode": mode, **lag_limit})
    wait_until(lambda: lab.patroni.config()["synchronous_mode"] == mode, goal="the new mode", timeout=30)
    conninfo = lab.postgres.conninfo(attributes="read-write")
    psql(lab, lab.patroni.wait_for_leader(), f"delete from {TABLE}")
    with WritingClient(conninfo) as client, Consumer(conninfo) as consumer:
        yield Cluster(lab, client, consumer)
