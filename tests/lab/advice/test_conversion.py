"""Chapter 18: the converted server fails after its replica was added, and before Patroni has restarted it."""

from __future__ import annotations

import pytest

from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.lab.advice.quotes import Cell, Sentence, proves
from tests.lab.advice.shop import PORT, create_shop
from tests.support.instance import VERSION
from tests.support.production_cluster import as_postgres
from tests.support.sql import psql, wait_for_sql

BEFORE_THE_REPLICA = Sentence("18", "Before you add a replica, let only Patroni start PostgreSQL at boot.")
ONLY_PATRONI = Cell("18", f"echo manual > /etc/postgresql/{VERSION}/shop/start.conf")
ALL_PARAMETERS = Sentence("18", "Copy all of PostgreSQL's parameters")
COPY_PARAMETERS = Cell("18", "grep -v wal_log_hints")
COPY_COMMANDS = Sentence("18", "copy them into `bootstrap.dcs` too")
UNIT = f"patroni@{VERSION}-shop"
CONFIGURE = f"""\
pg_createconfig_patroni --port={PORT} {VERSION} shop
sed -i 's/ttl: 30/ttl: 20/; s/loop_wait: 10/loop_wait: 2/; s/retry_timeout: 10/retry_timeout: 8/' \\
  /etc/patroni/{VERSION}-shop.yml"""
ARCHIVE = f"""\
set -e
pg_conftool {VERSION} shop set archive_mode on
pg_conftool {VERSION} shop set archive_command 'cp %p /var/tmp/%f'
pg_ctlcluster {VERSION} shop restart"""


def prepare_shop(lab: Lab) -> Lab:
    shop = create_shop(lab, "pg-1")
    lab.nodes["pg-1"].run("systemctl enable postgresql")  # Debian's default, which chapter 04 changes
    lab.nodes.run(["pg-1", "pg-2"], CONFIGURE)
    return shop


def convert_and_fail_over(lab: Lab, shop: Lab, before_the_replica: str) -> None:
    lab.nodes["pg-1"].run(f"systemctl start {UNIT}")
    wait_until(lambda: lab.nodes["pg-1"].try_run("curl -sf pg-1:8009/config").ok, goal="the conversion", timeout=60)
    lab.nodes["pg-1"].run(before_the_replica)
    lab.nodes["pg-2"].run(f"systemctl start {UNIT}")

    def is_copied() -> bool:
        psql(shop, "pg-1", "checkpoint")
        return "streaming" in lab.nodes["pg-1"].try_run("curl -s pg-1:8009/cluster").stdout

    wait_until(is_copied, goal="the replica", timeout=90, every=1.0)
    lab.containers.kill("pg-1")
    wait_for_sql(shop, "pg-2", "not pg_is_in_recovery()")


def convert_and_reboot(lab: Lab, before_the_replica: str) -> Lab:
    """Return the lab's view of the shop, once ``pg-2`` has taken over and ``pg-1`` runs again."""
    shop = prepare_shop(lab)
    convert_and_fail_over(lab, shop, before_the_replica)
    lab.containers.start("pg-1")
    answers = f"pg_isready -p {PORT}"
    wait_until(lambda: lab.nodes.try_run(["pg-1"], answers)[0].ok, goal="PostgreSQL on pg-1", timeout=90)
    return shop


@proves(BEFORE_THE_REPLICA, ONLY_PATRONI)
def test_the_server_returns_as_a_replica_if_only_patroni_starts_it(lab: Lab) -> None:
    shop = convert_and_reboot(lab, ONLY_PATRONI.script)
    assert psql(shop, "pg-1", "select pg_is_in_recovery()") == "t"


@proves(BEFORE_THE_REPLICA)
def test_control_the_server_returns_as_a_second_primary(lab: Lab) -> None:
    shop = convert_and_reboot(lab, "true")
    for node in ("pg-1", "pg-2"):
        psql(shop, node, "insert into orders values (1)")


@proves(ALL_PARAMETERS, COPY_PARAMETERS, COPY_COMMANDS)
@pytest.mark.parametrize("copies_all", [True, False], ids=["advice", "control"])
def test_the_new_leader_archives_only_if_all_parameters_were_copied(lab: Lab, copies_all: bool) -> None:
    shop = prepare_shop(lab)
    as_postgres(lab, "pg-1", ARCHIVE)
    as_postgres(lab, "pg-1", f"PGPASSWORD=unused patroni --generate-config --dsn port={PORT} > shop_generated.yml")
    add = f"sed -i '/^      parameters:/r /dev/stdin' /etc/patroni/{VERSION}-shop.yml"
    if copies_all:
        lab.nodes["pg-1"].run(COPY_PARAMETERS.script)
        lab.nodes["pg-1"].run(f"grep archive_command ~postgres/shop_generated.yml | sed 's/^/    /' | {add}")
    else:
        lab.nodes["pg-1"].run(f"grep -E ' (max_connections|wal_level):' ~postgres/shop_generated.yml | {add}")
    convert_and_fail_over(lab, shop, ONLY_PATRONI.script)

    psql(shop, "pg-2", "insert into orders values (1)")
    segment = psql(shop, "pg-2", "select pg_walfile_name(pg_switch_wal())")
    if copies_all:
        wait_until(lambda: lab.nodes["pg-2"].try_run(f"test -e /var/tmp/{segment}").ok, goal="the archive", timeout=30)
    else:
        assert psql(shop, "pg-2", "show archive_mode") == "off"
