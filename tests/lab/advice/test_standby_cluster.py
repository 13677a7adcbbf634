"""Chapter 21: Paris returns after Lyon has taken over, and is to follow Lyon."""

from __future__ import annotations

import pytest

from labhelpers import incidents
from labhelpers.common.errors import WaitTimeoutError
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import orders, place, wait_for_order
from tests.lab.advice.quotes import Cell, Sentence, proves
from tests.support.instance import CONFIG, DATA, SCOPE, UNIT, VERSION
from tests.support.production_cluster import as_postgres
from tests.support.sql import psql, wait_for_sql

REBUILD = Sentence("21", "delete its data on all nodes and its keys in etcd")
BUILD_LYON = Cell("21", "host: pg-1,pg-2\n")
COPY_RULES = Cell("21", "{pg_hba: .postgresql.pg_hba}")
PARIS, LYON = ("pg-1", "pg-2"), "pg-3"
ONLY_IN_PARIS, ONLY_IN_LYON = {-1, -2, -3}, set(range(2000))


def lose_paris(lab: Lab) -> None:
    """Build Lyon, and promote it while Paris has no power. Return when Paris is a primary cluster again."""
    lab.patroni.patch_config({"slots": {"lyon": {"type": "physical"}}})
    lab.nodes[LYON].run(BUILD_LYON.script)
    wait_for_sql(lab, LYON, "slot_name = 'lyon' from pg_stat_wal_receiver")
    wait_until(lambda: lab.nodes[LYON].try_run(f"curl -sf {LYON}:8008/config").ok, goal="Lyon's settings", timeout=60)
    as_postgres(lab, LYON, COPY_RULES.script)
    with incidents.incident(lab, "partition", PARIS, LYON):
        place(lab, "pg-1", ONLY_IN_PARIS)
        for node in PARIS:
            lab.containers.kill(node)
    as_postgres(lab, LYON, f"patronictl edit-config {VERSION}-lyon --force -s standby_cluster=null")
    wait_for_sql(lab, LYON, "not pg_is_in_recovery()")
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
