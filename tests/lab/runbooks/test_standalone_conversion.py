"""The runbook converts a standalone server, keeps its settings and its slot, and exposes no API or secret.

The server is the instance ``shop`` on ``pg-2``. It has the unfriendly cluster's parameters, an idle logical slot,
archiving by ``ALTER SYSTEM``, and its own ``pg_hba.conf`` rules.
"""

from __future__ import annotations

import json
import time
from collections.abc import Collection, Iterator
from contextlib import closing
from typing import Any

import pytest
import yaml

from labhelpers.lab.lab import Lab
from tests.lab.runbooks.cluster_state import LOGICAL_SLOT, changes, peek_logical_slot, primary_state, row_numbers
from tests.lab.runbooks.execute import Runbook
from tests.lab.runbooks.reboots import reboot_and_fail_over
from tests.lab.runbooks.unfriendly_cluster import FASTER, PARAMETERS
from tests.support.instance import CONFIG, UNIT, VERSION
from tests.support.production_cluster import grant_scope
from tests.support.production_database import (
    UNLOGGED_NOTE,
    Subscription,
    Tables,
    commit_prepared_transaction,
    prepare_transaction,
)
from tests.support.sql import psql, wait_for_sql
from tests.support.writing_client import TABLE, WritingClient

ARCHIVE = "/var/lib/postgresql/shop_archive"
SHOP_PARAMETERS = PARAMETERS | FASTER | {"archive_mode": "on", "archive_command": f"cp %p {ARCHIVE}/%f"}
APP_RULE = "host app app samenet scram-sha-256"
PREPARE_NODE = f"""
set -e
cat > /etc/patroni/dcs.yml
for role in api replicator rewind; do install -m 600 /dev/stdin /root/$role-password <<< only4theTestsOf$role; done
install -d -o postgres -g postgres {ARCHIVE}
"""
CREATE_SHOP = f"""
set -e
pg_createcluster {VERSION} shop -p 5433 -o listen_addresses='*'
grep -v ^archive <<< "$SETTINGS" > /etc/postgresql/{VERSION}/shop/conf.d/shop.conf
grep ^archive <<< "$SETTINGS" >> /var/lib/postgresql/{VERSION}/shop/postgresql.auto.conf
printf '%s\\n' '{APP_RULE}' 'host all all all reject' >> /etc/postgresql/{VERSION}/shop/pg_hba.conf
systemctl start postgresql@{VERSION}-shop
sudo -iu postgres psql -qp 5433 -v ON_ERROR_STOP=1 <<SQL
create role app login password '$APP_PASSWORD';
create database app owner app;
\\c app
create table {TABLE} (id integer primary key);
alter table {TABLE} owner to app;
select pg_create_logical_replication_slot('{LOGICAL_SLOT}', 'test_decoding');
SQL
"""

CHANGED_BY_THE_RESTART = {
    "cluster_name",  # Patroni's scope
    "logging_collector",  # Debian's template, because pg_ctlcluster no longer redirects the log
    "unix_socket_directories",  # the same directory, with a trailing slash in Debian's template
    "wal_log_hints",  # for pg_rewind
}
CHANGED_AT_ONCE = {
    "log_directory",  # with log_filename, the file to which pg_ctlcluster redirected the log
    "log_filename",
    "wal_keep_size",  # Patroni does not accept 0
    "hot_standby_feedback",  # Patroni turns it on if there is a permanent logical slot
}


@pytest.fixture
def shop(lab: Lab) -> Iterator[Lab]:
    # The unfriendly cluster's loop_wait, which only makes the tests faster.
    lab.nodes.run(["pg-1", "pg-2"], "sed -i 's/loop_wait: 10/loop_wait: 2/' /etc/patroni/config.yml.in")
    etcd = yaml.safe_dump({"etcd3": yaml.safe_load(lab.nodes["pg-1"].read(CONFIG))["etcd3"]})
    lab.nodes.run(["pg-1", "pg-2"], PREPARE_NODE, input=etcd.replace("/", r"\/"))
    lab.nodes.run(["postgres"], f"systemctl disable --now --no-block {UNIT}")  # only to save processor time
    settings = "".join(f"{name} = '{value}'\n" for name, value in SHOP_PARAMETERS.items())
    lab.nodes["pg-2"].run(CREATE_SHOP, env={"SETTINGS": settings, "APP_PASSWORD": lab.secret("app")})
    with closing(lab.for_instance(f"{VERSION}-shop", 5433)) as shop:
        yield shop


@pytest.fixture
def client(shop: Lab) -> Iterator[WritingClient]:
    with WritingClient(shop.postgres.conninfo(["pg-2", "pg-1"], attributes="read-write")) as client:
        yield client


def _assert_intact(shop: Lab, client: WritingClient, before: dict[str, Any], changed: Collection[str] = ()) -> None:
    """Assert that no commit is lost, not even for the slot, that WAL is archived, and that only ``changed`` differs."""
    assert not client.lost()  # opens a new connection, and so also checks pg_hba.conf
    differences = changes(before, primary_state(shop, "pg-2"))
    assert set(differences) == set(changed), differences
    numbers = set(client.acknowledged.copy())
    assert not numbers - row_numbers(peek_logical_slot(shop, "pg-2"))
    segment = psql(shop, "pg-2", "select pg_walfile_name(pg_switch_wal() - 1)")
    shop.nodes["pg-2"].run(f"until test -f {ARCHIVE}/{segment}; do sleep 0.2; done")


def _assert_api_is_protected(shop: Lab, node: str) -> None:
    request = f"curl -s -o /dev/null -w '%{{http_code}}' -X POST {node}:8009/reload"
    assert [shop.nodes[sender].run(request).stdout for sender in ("pg-1", "backup")] == ["401", "403"]


def _pending_restart(shop: Lab) -> set[str]:
    status = json.loads(shop.nodes["pg-2"].run("curl -s pg-2:8009/patroni").stdout)
    return set(status.get("pending_restart_reason", ()))


def _started_at_boot(shop: Lab) -> set[str]:
    units = shop.nodes["pg-2"].run("systemctl show -P Wants multi-user.target postgresql.service").stdout.split()
    return {unit.partition("@")[0] for unit in units if unit.endswith(f"@{VERSION}-shop.service")}


def _assert_first_step_stops(shop: Lab, runbook: Runbook) -> None:
    node, rules = shop.nodes["pg-2"], f"/etc/postgresql/{VERSION}/shop/pg_hba.conf"
    node.run("systemd-run --collect --unit standby --uid postgres pg_receivewal -p 5433 -D /tmp")
    wait_for_sql(shop, "pg-2", "count(*) = 1 from pg_stat_replication")
    runbook.assert_stops("Preconditions", because="no standby")
    node.run("systemctl stop standby")
    psql(shop, "pg-2", "set allow_in_place_tablespaces = on; create tablespace far location ''")
    runbook.assert_stops("Preconditions", because="no tablespace")
    psql(shop, "pg-2", "drop tablespace far")
    node.run(f"echo include_if_exists more.conf >> {rules}")
    runbook.assert_stops("Preconditions", because="included files")
    node.run(f"sed -i /more.conf/d {rules}")


def test_convert_standalone(lab: Lab, shop: Lab, client: WritingClient) -> None:
    def print_downtime(step: str, since: float) -> None:
        print(f"Downtime of {step}: the client waited for at most {client.longest_wait_seconds(since):.1f} s")

    def start_time() -> str:
        return psql(shop, "pg-2", "select pg_postmaster_start_time()")

    shop.nodes["pg-1"].run(f"pg_createcluster {VERSION} shop -p 5433")  # a leftover, with another system identifier
    before, started, since = primary_state(shop, "pg-2"), start_time(), time.time()
    runbook = Runbook(lab, "convert-standalone")
    _assert_first_step_stops(shop, runbook)
    tables, subscription = Tables(shop, "pg-2"), Subscription(shop, "pg-2")
    prepare_transaction(shop, "pg-2")

    assert UNLOGGED_NOTE in runbook.run("Preconditions", "Prepare the configuration")["pg-2"]
    config = shop.topology.patroni_config
    shop.nodes["pg-2"].run(f"sed -i '/^      pg_hba:/a\\      - host all ada all ldap ldapbindpasswd=x' {config}")
    runbook.assert_stops("Start Patroni", because="no obvious secret")
    shop.nodes["pg-2"].run(f"sed -i /ldapbindpasswd/d {config}")
    runbook.assert_stops("Start Patroni", because="does its etcd user have readwrite")
    grant_scope(lab, f"{VERSION}-shop")
    runbook.run("Start Patroni")
    _assert_api_is_protected(shop, "pg-2")
    assert _pending_restart(shop) == CHANGED_BY_THE_RESTART
    assert _started_at_boot(shop) == {"patroni"}
    runbook.run("Add a replica")
    _assert_api_is_protected(shop, "pg-1")
    _assert_intact(shop, client, before, CHANGED_AT_ONCE)
    assert start_time() == started
    print_downtime("the takeover", since)

    since = time.time()
    runbook.run("Restart PostgreSQL", "Verification")
    _assert_intact(shop, client, before, CHANGED_AT_ONCE | CHANGED_BY_THE_RESTART)
    assert not _pending_restart(shop)
    assert not shop.nodes["pg-2"].try_run(f"systemctl is-active postgresql@{VERSION}-shop").ok
    assert not changes(before, primary_state(shop, "pg-1")).keys() & {*SHOP_PARAMETERS, f"slot {LOGICAL_SLOT}"}
    shop.nodes["pg-1"].run(
        f"grep -x '{APP_RULE}' /etc/postgresql/{VERSION}/shop/pg_hba.conf && "
        f"test -d /var/lib/postgresql/{VERSION}/shop.old/base"
    )
    print_downtime("the restart", since)
    assert not any(value for key, value in shop.patroni.config()["postgresql"].items() if key.startswith("remove_data"))

    psql(shop, "pg-2", "alter system reset all")  # as step 2 says
    since = time.time()
    runbook.run("Rollback")
    commit_prepared_transaction(shop, "pg-2")
    tables.assert_all_rows_kept("pg-2")
    assert subscription.missing_rows("pg-2") == 0
    _assert_intact(shop, client, before)
    assert psql(shop, "pg-2", "select slot_name from pg_replication_slots") == LOGICAL_SLOT
    assert _started_at_boot(shop) == {"postgresql"}
    keys = f". /root/etcdctl.env; etcdctl get --prefix --keys-only /postgresql-common/{VERSION}-shop/"
    assert not shop.nodes["e1"].run(keys).stdout.strip()
    print_downtime("the rollback", since)


def test_converted_cluster_survives_a_reboot_and_a_failover(lab: Lab, shop: Lab, client: WritingClient) -> None:
    grant_scope(lab, f"{VERSION}-shop")
    tables = Tables(shop, "pg-2")
    Runbook(lab, "convert-standalone").run("Preconditions", "Steps", "Verification")
    reboot_and_fail_over(shop, client, "pg-1", members=["pg-1", "pg-2"])
    assert not client.lost()
    tables.assert_only_unlogged_rows_lost("pg-1")
