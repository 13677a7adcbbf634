"""The major upgrade and its rollback lose no commit, not even for the logical slot's consumer, and keep the settings.

The unfriendly cluster is built once more, from the same files, on the old version, as chapter 19's second instance.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import closing

import pytest
import yaml

from labhelpers.lab.edition import OLD_POSTGRES_VERSION
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.packages import DIRECTORY, provide
from tests.lab.runbooks import unfriendly_cluster
from tests.lab.runbooks.cluster_state import (
    LOGICAL_SLOT,
    Baseline,
    changes,
    cluster_state,
    peek_logical_slot,
    row_numbers,
)
from tests.lab.runbooks.execute import Runbook, paste
from tests.lab.runbooks.reboots import reboot_and_fail_over
from tests.support.instance import BIN, CONFIG, UNIT, VERSION
from tests.support.production_cluster import as_postgres, grant_scope, repository_stanza
from tests.support.production_database import (
    UNLOGGED_NOTE,
    Tables,
    commit_prepared_transaction,
    open_batch,
    prepare_transaction,
)
from tests.support.sql import psql, wait_for_sql
from tests.support.writing_client import WritingClient

PORT = 5433
CONSUMED = "/var/lib/postgresql/consumed_changes"
CONTAIN_THE_VERSION = {
    "cluster_name",
    "config_file",
    "data_directory",
    "external_pid_file",
    "hba_file",
    "ident_file",
    "log_filename",
}
NEW_DEFAULTS = (
    {"effective_io_concurrency", "log_connections", "maintenance_io_concurrency"} if int(VERSION) >= 18 else set()
)
LOCALES = dict.fromkeys(["lc_messages", "lc_monetary", "lc_numeric", "lc_time"], "C")
"""initdb takes these from the environment, which differs between a shell and Patroni's service."""

INSTALL = f"""
set -e
DEBIAN_FRONTEND=noninteractive apt-get install -y -q {DIRECTORY}/postgresql-{OLD_POSTGRES_VERSION}/*.deb
sed -E 's,{VERSION}([-/])main,{OLD_POSTGRES_VERSION}\\1shop,; s,/{VERSION}/bin,/{OLD_POSTGRES_VERSION}/bin,
  s/:5432/:{PORT}/; s/:8008/:8009/' {CONFIG} |
  install -o postgres -m 600 /dev/stdin /etc/patroni/{OLD_POSTGRES_VERSION}-shop.yml
"""
MOVE_DROP_IN = "cd /etc/systemd/system && mv patroni@{}.service.d patroni@{}.service.d && systemctl daemon-reload"
OLD_DATA = f"/var/lib/postgresql/{OLD_POSTGRES_VERSION}/shop"
STANZA = f"\n[shop]\npg1-path={OLD_DATA}\npg1-port={PORT}\n"
SCHEMA = r"""
create user replicator replication password :'replication';
create user rewind password :'rewind';
grant execute on function pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean),
  pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) to rewind;
create user app password :'password';
create database app owner app;
\c app
create extension amcheck;
create collation fr (provider = icu, locale = 'fr');
create table orders (customer text collate fr unique) with (autovacuum_enabled = off);
insert into orders select generate_series(1, 1000);
"""
CREATE_LEADER = f"""
set -e
pg_createcluster {OLD_POSTGRES_VERSION} shop -p {PORT} --locale C.UTF-8 --start-conf manual
pg_ctlcluster {OLD_POSTGRES_VERSION} shop start < /dev/null
psql -Xq -p {PORT} -v ON_ERROR_STOP=1 -v password="$APP_PASSWORD" \
  -v replication="$REPLICATION_PASSWORD" -v rewind="$REWIND_PASSWORD" <<< "$SCHEMA"
pg_ctlcluster {OLD_POSTGRES_VERSION} shop stop
echo "$CONFIGURATION" > ~/{OLD_POSTGRES_VERSION}/shop/patroni.dynamic.json
pgbackrest --stanza shop --no-online stanza-create
"""
START_CONSUMER = f"""
systemd-run --collect --unit consumer --uid postgres {BIN}/pg_recvlogical -p {PORT} -d app \
  --slot {LOGICAL_SLOT} --start --file {CONSUMED} --fsync-interval 1 --status-interval 1
"""
START_CASCADING_STANDBY = f"""
systemd-run --collect --unit cascade --uid postgres -p RuntimeDirectory=cascade -E PGPASSWORD \
  {BIN}/pg_receivewal -p {PORT} -U replicator -D /run/cascade
"""
SLOT_LACKS_WAL = f"""
. /root/runbook.sh && use_instance {VERSION}-shop {PORT}
has_logical_slots && ! has_wal_for_slots && echo the slot lacks its WAL
"""
INDEX_FILE = "select pg_relation_filenode('orders_customer_key')"
COLLATION_IS_CURRENT = "select collversion = pg_collation_actual_version(oid) from pg_collation where collname = 'fr'"
OUTDATED_EXTENSIONS = "select name from pg_available_extensions where installed_version <> default_version"


@pytest.fixture
def old(lab: Lab) -> Iterator[Baseline]:
    """The unfriendly cluster on the old version, with a client that writes and a consumer that reads the slot."""
    # This differs from bootstrap.dcs, so the new version gets it only if the runbook carries it over.
    configuration = lab.patroni.config()
    configuration["postgresql"]["parameters"] |= LOCALES
    del configuration["slots"]
    roles = yaml.safe_load(lab.nodes["pg-2"].read(CONFIG))["postgresql"]["authentication"]
    lab.nodes.run(["postgres"], f"systemctl disable --now --no-block {UNIT}")  # only to save processor time
    provide(lab, f"postgresql-{OLD_POSTGRES_VERSION}")
    lab.nodes.run(["postgres"], INSTALL, timeout=300)
    lab.nodes.run(["postgres"], "cat >> /etc/pgbackrest.conf", input=STANZA)
    lab.nodes["backup"].run("cat >> /etc/pgbackrest.conf", input=repository_stanza(lab, "shop", OLD_DATA, PORT))
    variables = {
        "APP_PASSWORD": lab.secret("app"),
        "SCHEMA": SCHEMA,
        "CONFIGURATION": json.dumps(configuration).replace("stanza=main", "stanza=shop"),
        "REPLICATION_PASSWORD": roles["replication"]["password"],
        "REWIND_PASSWORD": roles["rewind"]["password"],
    }
    grant_scope(lab, f"{OLD_POSTGRES_VERSION}-shop")
    lab.nodes["pg-2"].run(CREATE_LEADER, user="postgres", login=True, env=variables)
    with closing(lab.for_instance(f"{OLD_POSTGRES_VERSION}-shop", PORT)) as shop:
        lab.nodes["pg-2"].run(f"systemctl enable --now patroni@{OLD_POSTGRES_VERSION}-shop")
        shop.patroni.wait_for_leader("pg-2")
        lab.nodes.run(["pg-1", "pg-3"], f"systemctl enable --now patroni@{OLD_POSTGRES_VERSION}-shop")
        # A replica copied after the slot's creation lacks its WAL, and Patroni would restart it again and again.
        shop.patroni.wait_for_healthy("pg-1", "pg-2", "pg-3", timeout=90)
        unfriendly_cluster.add_table_and_slot(shop)
        as_postgres(lab, "backup", "pgbackrest --stanza shop --log-level-console warn --start-fast backup")
        lab.nodes["pg-2"].run(START_CONSUMER)
        with WritingClient(shop.postgres.conninfo(attributes="read-write")) as client:
            unfriendly_cluster.make_pg_1_stale(shop, client)
            yield Baseline(shop, client)


def _assert_first_step_stops(lab: Lab, shop: Lab) -> None:
    def assert_stops(because: str) -> None:
        Runbook(lab, "major-upgrade").assert_stops("Save the configuration", because=because)

    stopped, settings = lab.nodes["pg-1"], f"{OLD_DATA}/postgresql.auto.conf"
    stopped.run(f"mv {OLD_DATA}/pg_wal /srv/wal && ln -s /srv/wal {OLD_DATA}/pg_wal")
    assert_stops("no tablespace or WAL directory")
    stopped.run(f"rm {OLD_DATA}/pg_wal && mv /srv/wal {OLD_DATA}/pg_wal")
    stopped.run(f"echo 'recovery_min_apply_delay = 1h' >> {settings}")
    assert_stops("not a delayed replica")
    stopped.run(f"sed -i /apply_delay/d {settings}")
    login = yaml.safe_load(lab.nodes["pg-3"].read(CONFIG))["postgresql"]["authentication"]["replication"]
    lab.nodes["pg-3"].run(START_CASCADING_STANDBY, env={"PGPASSWORD": login["password"]})
    wait_for_sql(shop, "pg-3", "count(*) = 1 from pg_stat_replication")
    assert_stops("no other standby")
    lab.nodes["pg-3"].run("systemctl stop cascade")
    psql(shop, "pg-2", "create subscription feed connection '' publication feed with (connect = off, slot_name = none)")
    assert_stops("no subscription")
    psql(shop, "pg-2", "drop subscription feed")
    prepare_transaction(shop, "pg-2")
    assert_stops("no transaction is prepared")
    commit_prepared_transaction(shop, "pg-2")
    assert_stops("can read the DCS")
    grant_scope(lab, f"{VERSION}-shop", "read")
    assert_stops("can write the keys")


def _upgrade_until_checked(lab: Lab, shop: Lab) -> Runbook:
    """Execute the runbook as far as a rollback loses nothing."""
    runbook = Runbook(lab, "major-upgrade")
    assert UNLOGGED_NOTE in runbook.run("Preconditions")["pg-2"]
    with open_batch(shop, "pg-2", "pg-3"):
        runbook.run("Block the application and drain the slot")
    after_a_failover = Runbook(lab, "major-upgrade", leader="pg-3", fallback="pg-2")
    after_a_failover.assert_stops("Upgrade the leader", because="still the leader")
    lab.nodes["pg-2"].run("systemctl stop consumer")
    runbook.run(
        "Upgrade the leader", "Add a replica", "Update extensions, indexes and statistics", "Check before clients write"
    )
    return runbook


def _assert_no_commit_lost(shop: Lab, leader: str, client: WritingClient) -> None:
    """Assert that each acknowledged row is in the table, and was either consumed or is still in the slot."""
    assert not client.lost()
    numbers = set(client.acknowledged.copy())
    decoded = shop.nodes["pg-2"].run(f"cat {CONSUMED}").stdout
    decoded += peek_logical_slot(shop, leader)
    assert not numbers - row_numbers(decoded)


def _backed_up_versions(lab: Lab) -> list[str]:
    """Return the PostgreSQL version of each backup, the oldest first."""
    output = lab.nodes["backup"].run("pgbackrest --stanza shop --output json info", user="postgres").stdout
    (stanza,) = json.loads(output)
    versions = {database["id"]: database["version"] for database in stanza["db"]}
    return [versions[backup["database"]["id"]] for backup in stanza["backup"]]


def test_major_upgrade(lab: Lab, old: Baseline) -> None:
    index_file = psql(old.lab, "pg-2", INDEX_FILE)
    assert psql(old.lab, "pg-2", "show server_version_num").startswith(str(OLD_POSTGRES_VERSION))
    tables = Tables(old.lab, "pg-2")
    _assert_first_step_stops(lab, old.lab)
    grant_scope(lab, f"{VERSION}-shop")
    lab.nodes.run(["postgres"], MOVE_DROP_IN.format("", f"{OLD_POSTGRES_VERSION}-shop"))
    Runbook(lab, "major-upgrade").assert_stops("Preconditions", because="has the settings of")
    lab.nodes.run(["postgres"], MOVE_DROP_IN.format(f"{OLD_POSTGRES_VERSION}-shop", ""))
    runbook = _upgrade_until_checked(lab, old.lab)

    with closing(lab.for_instance(f"{VERSION}-shop", PORT)) as new:
        assert psql(new, "pg-2", "show server_version_num").startswith(VERSION)
        assert psql(new, "pg-2", "select rolcanlogin from pg_roles where rolname = 'app'") == "f"
        assert psql(new, "pg-2", INDEX_FILE) != index_file  # pg_upgrade keeps this number, and REINDEX changes it
        assert psql(new, "pg-2", COLLATION_IS_CURRENT) == "t"
        assert not psql(new, "pg-2", OUTDATED_EXTENSIONS)
        assert psql(new, "pg-2", "select attname from pg_stats where tablename = 'orders'") == "customer"
        assert psql(new, "pg-2", "select attname from pg_stats where tablename = 'events'") == "id"
        tables.assert_only_unlogged_rows_lost("pg-2")

        runbook.run("Let the application back in")
        assert paste(lab, "pg-1", SLOT_LACKS_WAL) == "the slot lacks its WAL"
        lab.nodes["pg-2"].run(START_CONSUMER)
        runbook.run("Finish")
        lab.nodes["pg-2"].run("systemctl stop consumer")
        new.patroni.wait_for_healthy()
        _assert_no_commit_lost(new, "pg-2", old.client)
        in_one_version_only = {
            name
            for name, values in changes(old.state, cluster_state(new)).items()
            if None in values and not name.startswith(("dcs.", "slot "))
        }
        old.lab = new
        old.print_downtime("the major upgrade")
        old.assert_same_configuration("pg-2", changed=CONTAIN_THE_VERSION | NEW_DEFAULTS | in_one_version_only)
        reboot_and_fail_over(new, old.client, "pg-1")
        _assert_no_commit_lost(new, "pg-1", old.client)
    assert _backed_up_versions(lab) == [str(OLD_POSTGRES_VERSION)] * 2 + [VERSION]


def test_major_upgrade_is_rolled_back(lab: Lab, old: Baseline) -> None:
    tables = Tables(old.lab, "pg-2")
    grant_scope(lab, f"{VERSION}-shop")
    _upgrade_until_checked(lab, old.lab).run("Rollback")
    old.lab.patroni.wait_for_healthy()
    tables.assert_only_unlogged_rows_lost("pg-3")
    assert psql(old.lab, "pg-3", "show server_version_num").startswith(str(OLD_POSTGRES_VERSION))
    _assert_no_commit_lost(old.lab, "pg-3", old.client)
    old.assert_same_configuration("pg-3")
    assert _backed_up_versions(lab) == [str(OLD_POSTGRES_VERSION)] * 3
