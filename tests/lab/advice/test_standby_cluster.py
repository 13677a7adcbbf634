"""Chapter 21: Lyon takes over from Paris, in a planned switchover or after a disaster."""

from __future__ import annotations

import pytest
from psycopg.conninfo import make_conninfo

from labhelpers import incidents
from labhelpers.common.errors import WaitTimeoutError
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import orders, place, wait_for_order
from tests.lab.advice.quotes import Cell, Sentence, proves
from tests.lab.advice.shop import subscribe_to_shop
from tests.support.instance import CONFIG, DATA, EDITION, PG_CTLCLUSTER, SCOPE, UNIT, VERSION
from tests.support.production_cluster import as_postgres
from tests.support.production_database import open_batch
from tests.support.sql import psql, wait_for_sql
from tests.support.writing_client import TABLE, WritingClient

REBUILD = Sentence("21", "delete its data on all nodes and its keys in etcd")
BUILD_LYON = Cell("21", "host: pg-1,pg-2\n")
COPY_RULES = Cell("21", "{pg_hba: .postgresql.pg_hba}")
PREPARE_LYON = Cell("21", "slots.paris.type=physical")
BLOCK_WRITERS = Sentence("21", "first block every role that writes, end its sessions, and run `checkpoint`")
DEMOTE_PARIS = Cell("21", "primary_slot_name: paris")
SAME_POSITION = Cell("21", """old=$(position pg-1) && [ "$old" = "$(position pg-3)" ]""")
FENCE = Sentence("21", "each database server of the other is stopped, or cut off from the network in both directions")
DUMP_OPTIONS = Cell("21", "-c listen_addresses= -c archive_mode=off -c max_logical_replication_workers=0")
PARIS, LYON = ("pg-1", "pg-2"), "pg-3"
ONLY_IN_PARIS, ONLY_IN_LYON = {-1, -2, -3}, set(range(2000))
REJECT_CLIENTS = """\
nft add table inet fence
nft add chain inet fence input '{ type filter hook input priority 0; }'
nft add rule inet fence input iifname != lo tcp dport 5432 reject
"""
DEMOTES_CLEANLY = EDITION.patroni_version >= "4.1"
before_patroni_4_1 = pytest.mark.skipif(DEMOTES_CLEANLY, reason="Patroni stops the primary cleanly")


def build_lyon(lab: Lab) -> None:
    lab.patroni.patch_config({"slots": {"lyon": {"type": "physical"}}})
    lab.nodes[LYON].run(BUILD_LYON.script)
    wait_for_sql(lab, LYON, "slot_name = 'lyon' from pg_stat_wal_receiver")
    wait_until(lambda: lab.nodes[LYON].try_run(f"curl -sf {LYON}:8008/config").ok, goal="Lyon's settings", timeout=60)
    as_postgres(lab, LYON, COPY_RULES.script)


def promote_lyon(lab: Lab) -> None:
    as_postgres(lab, LYON, f"patronictl edit-config {VERSION}-lyon --force -s standby_cluster=null")
    wait_for_sql(lab, LYON, "not pg_is_in_recovery()")


def lose_paris(lab: Lab) -> None:
    """Build Lyon, and promote it while Paris has no power. Return when Paris is a primary cluster again."""
    build_lyon(lab)
    with incidents.incident(lab, "partition", PARIS, LYON):
        place(lab, "pg-1", ONLY_IN_PARIS)
        for node in PARIS:
            lab.containers.kill(node)
    promote_lyon(lab)
    for first in (0, 500, 1000, 1500):  # Lyon's WAL goes beyond that of Paris, so Paris has something to fetch
        place(lab, LYON, range(first, first + 500))
        psql(lab, LYON, "select pg_switch_wal()")
    lab.containers.start(*PARIS)
    lab.patroni.wait_for_healthy(*PARIS, timeout=120)
    wait_for_sql(lab, lab.patroni.wait_for_leader(*PARIS), "not pg_is_in_recovery()")


@proves(REBUILD, BUILD_LYON, COPY_RULES)
def test_paris_gets_lyons_orders_only_if_it_is_rebuilt(lab: Lab) -> None:
    lose_paris(lab)

    lab.patroni.patch_config({"standby_cluster": {"host": LYON, "port": 5432}})  # the control
    wait_until(lambda: lab.patroni.cluster(*PARIS).is_standby, goal="a standby leader in Paris", timeout=60)
    leader = lab.patroni.wait_for_leader(*PARIS)
    wait_for_sql(lab, leader, f"current_setting('primary_conninfo') ~ 'host={LYON}'")
    with pytest.raises(WaitTimeoutError):
        wait_until(lambda: orders(lab, leader) != ONLY_IN_PARIS, goal="a rewind or a copy", timeout=20, every=1)

    lab.nodes.run(PARIS, f"systemctl stop {UNIT} && rm -rf {DATA}/*")
    lab.nodes["e1"].run(f"etcdctl del --prefix /postgresql-common/{SCOPE}/")
    follow_lyon = rf"sed -i '/^  dcs:/a\    standby_cluster: {{host: {LYON}, port: 5432}}' {CONFIG}"
    lab.nodes.run(PARIS, f"{follow_lyon} && systemctl start {UNIT}")
    place(lab, LYON, [2000])
    for node in PARIS:
        try:
            wait_for_order(lab, node, 2000)
        except WaitTimeoutError as error:  # the next test's snapshot replaces the logs
            logs = lab.nodes.run(PARIS, f"journalctl -u {UNIT} -n 40 -o cat; tail /var/log/postgresql/*main.log")
            error.add_note("\n".join(log.stdout for log in logs))
            raise
        assert orders(lab, node) == ONLY_IN_LYON | {2000}


def prepare_switchover(lab: Lab) -> None:
    psql(lab, "pg-1", f"set role app; create table {TABLE} (id int); create table events (id int)")
    build_lyon(lab)
    as_postgres(lab, LYON, PREPARE_LYON.script)
    wait_for_sql(lab, LYON, "slot_name = 'paris' from pg_replication_slots")
    wait_for_sql(lab, LYON, "conninfo ~ 'host=pg-1 ' from pg_stat_wal_receiver")
    if not DEMOTES_CLEANLY:  # a clean shutdown would wait for the WAL writer
        wal_writer = psql(lab, "pg-1", "select pid from pg_stat_activity where backend_type = 'walwriter'")
        lab.nodes["pg-1"].run(f"kill -STOP {wal_writer}")  # or it might happen to flush just before the demotion


def asynchronous_client(lab: Lab) -> WritingClient:
    conninfo = lab.postgres.conninfo(attributes="read-write")
    return WritingClient(make_conninfo(conninfo, options="-c synchronous_commit=off"))


def switch_over(lab: Lab) -> None:
    as_postgres(lab, "pg-1", DEMOTE_PARIS.script)
    wait_until(lambda: lab.nodes["pg-1"].try_run(SAME_POSITION.script).ok, goal="equal positions", timeout=100)
    promote_lyon(lab)


@proves(BLOCK_WRITERS, PREPARE_LYON, DEMOTE_PARIS, SAME_POSITION)
def test_a_switchover_with_blocked_writers_loses_no_commit_and_does_not_hang(lab: Lab) -> None:
    prepare_switchover(lab)
    with asynchronous_client(lab) as client, open_batch(lab, "pg-1"):
        client.wait_for_commits()
        psql(lab, "pg-1", "alter role app nologin")
        wait_for_sql(lab, "pg-1", "count(pg_terminate_backend(pid)) = 0 from pg_stat_activity where usename = 'app'")
        psql(lab, "pg-1", "checkpoint")
        switch_over(lab)
        psql(lab, LYON, "alter role app login")
        assert not client.lost()


@before_patroni_4_1
@proves(BLOCK_WRITERS)
def test_control_a_switchover_loses_asynchronous_commits_although_the_positions_are_equal(lab: Lab) -> None:
    prepare_switchover(lab)
    with asynchronous_client(lab) as client:
        switch_over(lab)
        assert client.lost()


@before_patroni_4_1
@proves(BLOCK_WRITERS)
def test_control_an_open_batch_keeps_paris_from_starting_after_its_demotion(lab: Lab) -> None:
    prepare_switchover(lab)
    with open_batch(lab, "pg-1"):
        as_postgres(lab, "pg-1", DEMOTE_PARIS.script)
        recovers = "ps -u postgres -o args | grep -q '[s]tartup recovering'"
        wait_until(lambda: lab.nodes["pg-1"].try_run(recovers).ok, goal="pg-1 to start as a standby", timeout=60)
        with pytest.raises(WaitTimeoutError):
            wait_until(lambda: lab.nodes["pg-1"].try_run("pg_isready").ok, goal="connections", timeout=20, every=1)


class Feed:
    """A publisher on ``backup``, to which Paris subscribes. Lyon is then promoted, and Paris is stopped."""

    def __init__(self, lab: Lab) -> None:
        self._lab, self._shop = lab, subscribe_to_shop(lab, "backup")
        build_lyon(lab)
        for node in reversed(PARIS):
            lab.nodes[node].run(f"systemctl stop {UNIT}")
        # Or Paris would ask its former member, and not promote beside it.
        lab.nodes["pg-1"].run(f"ip route add unreachable {lab.topology.node(LYON).address}")
        promote_lyon(lab)

    def reaches_lyon(self, key: int) -> bool:
        """Publish an order while Lyon leaves the slot free, as during a restart, and ``pg-1`` runs. Then stop that."""
        lab = self._lab
        psql(lab, LYON, "alter subscription shop disable")
        wait_for_sql(lab, LYON, "count(pid) = 0 from pg_stat_subscription")
        place(self._shop, "backup", [key])
        position, freed_at = psql(self._shop, "backup", "select pg_current_wal_lsn(), now()").split("|")
        # A worker that can connect comes back within 5 s.
        taken = f"confirmed_flush_lsn >= '{position}' or not active and now() - '{freed_at}' > '15 s'"
        wait_for_sql(self._shop, "backup", f"{taken} from pg_replication_slots")
        lab.nodes["pg-1"].run(f"systemctl stop {UNIT}; ! pg_lsclusters | grep online || {PG_CTLCLUSTER} stop")
        psql(lab, LYON, "alter subscription shop enable")
        place(self._shop, "backup", [-key])
        wait_for_order(lab, LYON, -key)
        return key in orders(lab, LYON)


@proves(FENCE, DUMP_OPTIONS)
def test_the_abandoned_site_takes_a_subscriptions_rows_unless_it_cannot_connect_out(lab: Lab) -> None:
    feed, paris = Feed(lab), lab.nodes["pg-1"]
    route = f"unreachable {lab.topology.node('backup').address}"

    paris.run(f"set -e; {REJECT_CLIENTS} ip route add {route}; systemctl start {UNIT}")
    wait_for_sql(lab, "pg-1", "not pg_is_in_recovery()")
    assert feed.reaches_lyon(1)

    paris.run(f"ip route del {route} && {PG_CTLCLUSTER} start -o '{DUMP_OPTIONS.text}'")
    assert feed.reaches_lyon(2)

    paris.run(f"{PG_CTLCLUSTER} start -o '-c listen_addresses='")  # the control of the dump's options
    assert not feed.reaches_lyon(3)

    paris.run(f"systemctl start {UNIT}")  # the control of the fencing: only the clients are blocked
    wait_for_sql(lab, "pg-1", "not pg_is_in_recovery()")
    assert not feed.reaches_lyon(4)
