"""What a database in production has, and the client's table lacks."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

import psycopg

from labhelpers.lab.lab import Lab
from tests.support.instance import BIN, SCOPE, VERSION
from tests.support.sql import psql, wait_for_sql

TABLES = """
set role app;
create table events (id integer) partition by hash (id);
create table events_0 partition of events for values with (modulus 2, remainder 0);
create table events_1 partition of events for values with (modulus 2, remainder 1);
insert into events select generate_series(1, 1000);
create table accounts as select id, 'tenant ' || id % 10 as tenant from generate_series(1, 1000) as id;
create policy own_rows on accounts using (tenant = current_user);
alter table accounts enable row level security, force row level security;
create unlogged table cache as select generate_series(1, 1000) as id;
"""
UNLOGGED_NOTE = "NOTE: cache in the database app is unlogged"
BATCH = """
do $$ begin for id in 1..100 loop
  begin insert into events values (-id); exception when unique_violation then null; end;
end loop; end $$
"""
LOG = f"/var/log/postgresql/postgresql-{SCOPE}.log"
PUBLISHER = "/var/lib/postgresql/publisher"
PUBLISHER_PORT = 5440
START_PUBLISHER = f"""
set -e
[ -d {BIN} ] || for package in /var/cache/apt/archives/postgresql-{{,client-}}{VERSION}_*.deb; do
  dpkg --fsys-tarfile $package | tar -x -C / ./usr/lib/postgresql ./usr/share/postgresql
done
runuser -u postgres -- {BIN}/initdb --no-sync {PUBLISHER}
echo 'host all all samenet trust' >> {PUBLISHER}/pg_hba.conf
systemd-run --collect --unit publisher --uid postgres {BIN}/postgres -D {PUBLISHER} -p {PUBLISHER_PORT} \
  -h '*' -c wal_level=logical -c wal_sender_timeout=10s
until {BIN}/pg_isready -p {PUBLISHER_PORT}; do sleep 0.2; done
"""


class Tables:
    """A partitioned table, one with row-level security, and an unlogged one."""

    def __init__(self, lab: Lab, primary: str) -> None:
        self._lab = lab
        psql(lab, primary, TABLES)
        self._before = self._rows(primary)

    def _rows(self, primary: str) -> dict[str, str]:
        query = "select count(*), sum(id) from {}"
        return {table: psql(self._lab, primary, query.format(table)) for table in ("events", "accounts", "cache")}

    def assert_all_rows_kept(self, primary: str) -> None:
        assert self._rows(primary) == self._before

    def assert_only_unlogged_rows_lost(self, primary: str) -> None:
        assert self._rows(primary) == self._before | {"cache": "0|"}

    def drop(self, primary: str) -> None:
        psql(self._lab, primary, "drop table events, accounts, cache")


class Subscription:
    """The table ``feed``, which the cluster gets from a server on the backup host."""

    def __init__(self, lab: Lab, primary: str) -> None:
        self._lab, self._count = lab, 0
        lab.nodes["backup"].run(START_PUBLISHER)
        table = "create table feed (id integer primary key)"
        self._on_publisher(f"{table}; create publication feed for table feed")
        psql(lab, primary, table)
        self._subscribe(primary)

    def _on_publisher(self, query: str) -> None:
        command = f"{BIN}/psql -Xq -v ON_ERROR_STOP=1 -p {PUBLISHER_PORT}"
        self._lab.nodes["backup"].run(command, user="postgres", input=query)

    def _subscribe(self, primary: str) -> None:
        publisher = f"host=backup port={PUBLISHER_PORT} dbname=postgres"
        psql(self._lab, primary, f"create subscription feed connection '{publisher}' publication feed")
        wait_for_sql(self._lab, primary, "srsubstate = 'r' from pg_subscription_rel")

    def publish(self, count: int) -> None:
        self._on_publisher(f"insert into feed select generate_series({self._count + 1}, {self._count + count})")
        self._count += count

    def receive(self, primary: str, count: int) -> None:
        """Publish rows, and wait until the primary has confirmed them, after which they are never sent again."""
        self.publish(count)
        wait_for_sql(self._lab, primary, f"max(id) = {self._count} from feed")
        psql(self._lab, primary, "checkpoint")
        self._on_publisher("""
            do $$ declare lsn pg_lsn := pg_current_wal_lsn(); begin
              while (select confirmed_flush_lsn < lsn from pg_replication_slots where slot_name = 'feed') loop
                perform pg_sleep(0.1);
              end loop;
            end $$
        """)

    def missing_rows(self, primary: str) -> int:
        """Return how many rows the primary lacks, once a new row has shown that the subscription works."""
        self.receive(primary, 1)
        return self._count - int(psql(self._lab, primary, "select count(*) from feed"))

    def assert_skips_until_repaired(self, primary: str, count: int) -> None:
        """Assert the loss that the runbooks' index announces, and that its repair works."""
        assert self.missing_rows(primary) == count
        psql(self._lab, primary, "drop subscription feed; truncate feed")
        self._subscribe(primary)
        assert self.missing_rows(primary) == 0

    def drop(self, primary: str) -> None:
        psql(self._lab, primary, "drop subscription feed; drop table feed")
        self._lab.nodes["backup"].run(f"systemctl stop publisher && rm -r {PUBLISHER}")


def prepare_transaction(lab: Lab, primary: str) -> None:
    psql(lab, primary, "begin; create table payments as select 1 as id; prepare transaction 'payment'")


def commit_prepared_transaction(lab: Lab, primary: str) -> None:
    """Fails unless the transaction is still prepared, with its row."""
    assert psql(lab, primary, "commit prepared 'payment'; table payments; drop table payments") == "1"


@contextmanager
def open_batch(lab: Lab, primary: str, *replicas: str) -> Iterator[psycopg.Connection[Any]]:
    """Keep a transaction with 100 subtransactions open, over a checkpoint on each of these nodes.

    A server that begins its recovery at that checkpoint accepts no connection until it sees the transaction end.
    """
    with closing(psycopg.connect(lab.postgres.conninfo([primary]))) as connection:
        connection.execute(BATCH)
        lsn = psql(lab, primary, "checkpoint; select pg_current_wal_lsn()")
        for replica in replicas:
            wait_for_sql(lab, replica, f"pg_last_wal_replay_lsn() >= '{lsn}'")
            psql(lab, replica, "checkpoint")
        yield connection


def wait_for_hang(lab: Lab, node: str, log: str = LOG, port: int = 5432) -> None:
    """Wait for the symptom that the runbooks describe: the log repeats its line, and connections are refused."""
    repeats = f"grep -m 2 'waiting for WAL' <(timeout 90 tail -n 0 -F {log} 2> /dev/null)"
    lab.nodes[node].run(f"{repeats} && {{ {BIN}/pg_isready -p {port}; [ $? = 1 ]; }}", timeout=120)


@contextmanager
def surviving_database(lab: Lab, *, keeps_unlogged_rows: bool = False) -> Iterator[None]:
    """Assert that the tables, a subscription and a prepared transaction lose nothing else during the block."""
    leader = lab.patroni.wait_for_leader()
    tables, subscription = Tables(lab, leader), Subscription(lab, leader)
    subscription.receive(leader, 100)
    prepare_transaction(lab, leader)
    yield
    leader = lab.patroni.wait_for_leader()
    commit_prepared_transaction(lab, leader)
    if keeps_unlogged_rows:
        tables.assert_all_rows_kept(leader)
    else:
        tables.assert_only_unlogged_rows_lost(leader)
    assert subscription.missing_rows(leader) == 0
    subscription.drop(leader)
    tables.drop(leader)
