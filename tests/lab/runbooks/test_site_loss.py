"""One cluster has its leader and a replica in site A, and a replica in B. A loses its power, and comes back."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime

import pytest

from labhelpers import incidents, sites
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch92_sites.trials import SITES
from labhelpers.lab.lab import Lab
from tests.lab.runbooks.emergencies import ranking
from tests.lab.runbooks.execute import Runbook, StoppedError
from tests.support.instance import UNIT
from tests.support.sql import psql, wait_for_sql
from tests.support.writing_client import TABLE, WritingClient

LEADER, REPLICA, SURVIVOR = "pg-2", "pg-1", "pg-3"


@pytest.fixture
def runbook(lab: Lab) -> Runbook:
    sites.define(lab, SITES)
    lab.patroni.patch_config({"postgresql": {"parameters": {"wal_sender_timeout": "10s"}}})
    return Runbook(lab, "site-loss", survivor=SURVIVOR, lost=f"{REPLICA} {LEADER}")


@pytest.fixture
def client(lab: Lab) -> Iterator[WritingClient]:
    conninfo = lab.postgres.conninfo(attributes="read-write")
    with WritingClient(f"{conninfo} tcp_user_timeout=5000 keepalives_idle=2 keepalives_interval=1") as client:
        yield client


def _lose_the_link_and_then_the_site(lab: Lab, runbook: Runbook, client: WritingClient) -> str:
    """Return what the first step prints, once the site has acknowledged commits that the survivor lacks."""
    lab.patroni.wait_for_healthy()
    archiver = psql(lab, LEADER, "select pid from pg_stat_activity where backend_type = 'archiver'")
    lab.nodes[LEADER].run(f"kill -STOP {archiver}")  # or the survivor might get the commits from the archive
    incidents.inject(lab, "partition", "A", "B")
    client.wait_for_commits(20)
    wait_until(lambda: (lab.patroni.node_status(REPLICA) or {}).get("sync_standby"), goal="a standby in A", timeout=60)
    incidents.inject(lab, "site-power-cut", "A")
    output = runbook.run("Preconditions")[SURVIVOR]
    assert "Leader" not in output
    assert "not the healthiest node" in output
    return output


def _undo_incidents(lab: Lab) -> None:
    """Restore the power and the links. Healing the whole lab would also repair the members."""
    for incident in incidents.active(lab):
        incidents.heal(lab, incident)


def test_waiting_for_the_site_loses_nothing(lab: Lab, runbook: Runbook, client: WritingClient) -> None:
    _lose_the_link_and_then_the_site(lab, runbook, client)
    runbook.assert_stops("Check that commits succeed", because="is the leader")
    _undo_incidents(lab)
    runbook.run("Bring the site back", "Verification")
    assert not client.lost()


def test_manual_failover_loses_the_commits_after_the_last_replayed_one(
    lab: Lab, runbook: Runbook, client: WritingClient
) -> None:
    output = _lose_the_link_and_then_the_site(lab, runbook, client)
    [last_replayed] = re.findall(r"^ (20\S+ \S+) +\|", output, re.M)
    failover = Runbook(lab, "manual-failover", survivors=SURVIVOR, failed=f"{REPLICA} {LEADER}")
    failover.run("Preconditions")
    failover.variables |= ranking(failover.run("Compare the survivors"), "candidate")[0]
    failover.run("Promote")
    runbook.run("Check that commits succeed")
    lost_times = [client.acknowledged[number] for number in client.lost()]
    assert min(lost_times) > datetime.fromisoformat(last_replayed).timestamp()


def test_strict_mode_and_a_diverged_replica_need_the_table_of_stops(
    lab: Lab, runbook: Runbook, client: WritingClient
) -> None:
    lab.patroni.patch_config({"synchronous_node_count": 2, "synchronous_mode_strict": True})
    wait_for_sql(lab, LEADER, "count(*) = 2 from pg_stat_replication where sync_state = 'sync'")
    lab.patroni.wait_for_healthy()
    lab.nodes[LEADER].run(f"systemctl kill --kill-whom=main --signal=STOP {UNIT}")  # it must not drop the survivor
    incidents.inject(lab, "partition", "A", "B")
    psql(lab, LEADER, f"set synchronous_commit = local; insert into {TABLE} values (-1)")
    wait_for_sql(lab, REPLICA, f"count(*) = 1 from {TABLE} where id = -1")
    incidents.inject(lab, "site-power-cut", "A")

    assert re.search(rf"{SURVIVOR} .*Leader", runbook.run("Preconditions")[SURVIVOR])
    runbook.assert_stops("Check that commits succeed", because="commits do not wait")
    runbook.type(SURVIVOR, "patronictl edit-config --force -s synchronous_mode_strict=false")
    runbook.run("Check that commits succeed")

    _undo_incidents(lab)
    runbook.run("Bring the site back", only_on=LEADER)
    try:
        runbook.run("Bring the site back", only_on=REPLICA)
    except StoppedError:  # Patroni compares the timelines before PostgreSQL has replayed its last WAL
        assert "no action" in runbook.type(REPLICA, "journalctl -u $unit -n 1 -o cat")
        runbook.type(REPLICA, "systemctl restart $unit")
        runbook.run("Bring the site back", only_on=REPLICA)
    assert "Sync Standby" in runbook.run("Verification")[SURVIVOR]
    assert not client.lost()
    assert psql(lab, REPLICA, f"select count(*) from {TABLE} where id = -1") == "0"
