"""A switchover to a standby cluster and the failback lose no commit, and leave no slot that retains WAL.

Paris is the unfriendly cluster without ``pg-3``, which becomes Lyon. No node is left to be a stale member, because
``pg-1`` is the synchronous standby. Instead, the standby cluster lacks commits when the failback begins, and when
Paris is finally lost.
"""

from __future__ import annotations

import json
import time
from typing import Any

import pytest
import yaml
from psycopg.conninfo import make_conninfo

from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.lab.runbooks.cluster_state import LOGICAL_SLOT, SLOTS, Baseline, changes, primary_state, row_numbers
from tests.lab.runbooks.emergencies import ranking, recreate_etcd_users
from tests.lab.runbooks.execute import Runbook, StoppedError
from tests.lab.runbooks.reboots import boot
from tests.lab.runbooks.rescue import restore_lost_rows
from tests.lab.runbooks.unfriendly_cluster import crash, stop_receiving
from tests.support.instance import DATA, SCOPE, UNIT, VERSION
from tests.support.production_cluster import grant_scope
from tests.support.production_database import (
    UNLOGGED_NOTE,
    Subscription,
    Tables,
    commit_prepared_transaction,
    open_batch,
    prepare_transaction,
    wait_for_hang,
)
from tests.support.sql import psql, wait_for_sql
from tests.support.writing_client import TABLE, WritingClient

STANDBY_CLUSTER = {"host": "pg-2,pg-1", "port": 5432, "primary_slot_name": "lyon"}


def _wait_for_slots(lab: Lab, expected: dict[str, set[str]]) -> None:
    """Wait until each node has exactly these slots, apart from the members' slots."""

    def have_them() -> bool:
        # Patroni restarts a replica to give it a logical slot, so a query may fail.
        for node, names in expected.items():
            result = lab.nodes[node].try_run("psql -XAtq -v ON_ERROR_STOP=1", user="postgres", input=SLOTS)
            if not result.ok or set(json.loads(result.stdout)) != names:
                return False
        return True

    wait_until(have_them, goal=f"the slots {expected}", timeout=60)


def _build_lyon(lab: Lab) -> None:
    """Make ``pg-3`` a standby cluster as chapter 21 does, but with all of Paris's settings from its first start."""
    lab.patroni.wait_for_healthy()
    lab.patroni.wait_for_leader("pg-2")
    node, path, unit = lab.nodes["pg-3"], lab.topology.patroni_config, lab.topology.patroni_unit
    config = yaml.safe_load(node.run(f"cat {path}").stdout)
    config["scope"] = f"{VERSION}-lyon"
    grant_scope(lab, config["scope"])
    config["bootstrap"]["dcs"] = lab.patroni.config() | {"standby_cluster": STANDBY_CLUSTER}
    lab.patroni.patch_config({"slots": {"lyon": {"type": "physical"}}})
    node.run(f"systemctl stop {unit} && rm -rf {DATA}/*")
    # Instead of waiting for the key to expire:
    lab.nodes["e1"].run(f". /root/etcdctl.env; etcdctl del /postgresql-common/{SCOPE}/members/pg-3")
    _wait_for_slots(lab, {"pg-2": {LOGICAL_SLOT, "lyon"}})
    node.run(f"cat > {path} && systemctl start {unit}", input=yaml.safe_dump(config))

    def lyon_streams() -> bool:
        status = lab.patroni.node_status("pg-3") or {}
        return (status.get("role"), status.get("replication_state")) == ("standby_leader", "streaming")

    wait_until(lyon_streams, goal="pg-3 to stream from Paris", timeout=90)
    lab.nodes["pg-3"].run("until curl -sfk --fail-early https://pg-3:8008/{standby-leader,config}; do sleep 0.2; done")
    lab.nodes["pg-1"].run("until curl -sfk https://pg-1:8008/sync; do sleep 0.2; done")


def _lyon_config(lab: Lab) -> Any:
    return yaml.safe_load(
        lab.nodes["pg-3"].run(f"patronictl show-config {VERSION}-lyon", user="postgres", login=True).stdout
    )


def _consume(lab: Lab, primary: str) -> set[int]:
    """Read the logical slot to its end, as its consumer would, and return the numbers of the rows."""
    decoded = psql(lab, primary, f"select data from pg_logical_slot_get_changes('{LOGICAL_SLOT}', null, null)")
    return row_numbers(decoded)


def _switch_over(lab: Lab, baseline: Baseline) -> set[int]:
    """Switch to Lyon while the application writes and the consumer has read nothing. Return the rows consumed there."""
    paris, unread = primary_state(lab, "pg-2"), set(baseline.client.acknowledged.copy())
    runbook = Runbook(lab, "site-switchover")
    prepare_transaction(lab, "pg-2")
    runbook.assert_stops("Preconditions", because="no transaction is prepared")
    commit_prepared_transaction(lab, "pg-2")
    assert UNLOGGED_NOTE in runbook.run("Preconditions")["pg-2"]
    asynchronous = make_conninfo(lab.postgres.conninfo(attributes="read-write"), options="-c synchronous_commit=off")
    with open_batch(lab, "pg-2"), WritingClient(asynchronous, first_number=1_000_000) as client:
        runbook.run("Steps", "Verification")
        assert not client.lost()
    assert not baseline.client.lost()
    baseline.print_downtime("the site switchover")
    _wait_for_slots(lab, {"pg-1": set(), "pg-2": set(), "pg-3": {LOGICAL_SLOT, "paris"}})
    differences = changes(paris, primary_state(lab, "pg-3"))
    assert set(differences) == {"cluster_name", "slot lyon", "slot paris"}, differences
    consumed = _consume(lab, "pg-3")
    assert min(consumed) > max(unread), "the runbook says that the new slot lacks the unread changes"
    return consumed


def _fail_back(lab: Lab, client: WritingClient, consumed: set[int]) -> str:
    """Return to Paris, which lags, with the runbook's precautions for the consumer. Return the leader."""
    leader = psql(lab, "pg-3", "select application_name from pg_stat_replication")
    slots = {"old_slot": "paris", "new_slot": "lyon"}
    runbook = Runbook(lab, "site-switchover", leader="pg-3", standby_leader=leader, standby_hosts="pg-2,pg-1", **slots)
    runbook.run("Preconditions", "Prepare the standby site")
    receiver = stop_receiving(lab, leader, "pg-3", client)
    blocking, demotion = runbook.blocks_under("Demote the primary site")
    runbook.run_block(blocking, "pg-3")
    consumed = consumed | _consume(lab, "pg-3")
    runbook.run_block(demotion, "pg-3")
    lab.nodes[leader].run(f"systemd-run --on-active=5 --timer-property=AccuracySec=1 kill -CONT {receiver}")
    assert f"until {leader} has all WAL" in runbook.run("Promote the standby site")[leader]
    runbook.run("Verification")
    assert not client.lost()
    first = min(consumed)
    expected = {number for number in client.acknowledged.copy() if number >= first}
    assert not expected - consumed - _consume(lab, leader)
    return leader


def _lose_paris(lab: Lab, baseline: Baseline, leader: str, subscription: Subscription) -> None:
    client, paris = baseline.client, primary_state(lab, leader)
    swapped = Runbook(lab, "promote-standby-site", standby_leader=leader, lost="pg-3")
    swapped.assert_stops("Fence the lost site", because="belongs to the standby site")
    runbook = Runbook(lab, "promote-standby-site")
    runbook.assert_stops("Promote", because="fenced=yes")
    runbook.variables["fenced"] = "yes"
    runbook.assert_stops("Promote", because="does not answer on pg-1")

    receiver = stop_receiving(lab, "pg-3", leader, client)
    subscription.receive(leader, 100)
    baseline.taken_at = time.time()
    crash(lab, "pg-1", "pg-2")
    lab.nodes["pg-3"].run(f"kill -CONT {receiver}")
    runbook.run("Preconditions", "Steps", "Verification")
    baseline.print_downtime("the promotion of the standby site")
    assert client.lost()
    assert set(changes(paris, primary_state(lab, "pg-3"))) == {"cluster_name", "slot lyon"}
    subscription.assert_skips_until_repaired("pg-3", 100)

    lab.containers.kill(leader)
    boot(lab, leader)
    assert not lab.nodes[leader].try_run(f"systemctl is-system-running --wait; systemctl is-active {UNIT}").ok
    rescue = Runbook(lab, "split-brain", leader="pg-3", orphan=leader, tables=TABLE)
    rescue.run("Preconditions", "Advance the sequences", "Compare the rows")
    restore_lost_rows(lab, client, "pg-3", leader)


def test_site_switchover_failback_and_loss(lab: Lab) -> None:
    _build_lyon(lab)
    # Lyon declares the logical slot too, but Patroni creates none in a standby cluster.
    initial_slots = {"pg-1": {LOGICAL_SLOT, "lyon"}, "pg-2": {LOGICAL_SLOT, "lyon"}, "pg-3": set()}
    _wait_for_slots(lab, initial_slots)
    lyon_config = _lyon_config(lab)
    tables, subscription = Tables(lab, "pg-2"), Subscription(lab, "pg-2")
    subscription.receive("pg-2", 100)

    with WritingClient(lab.postgres.conninfo(attributes="read-write")) as client:
        baseline = Baseline(lab, client)
        leader = _fail_back(lab, client, _switch_over(lab, baseline))
        _wait_for_slots(lab, initial_slots)
        baseline.assert_same_configuration(leader)
        assert _lyon_config(lab) == lyon_config
        tables.assert_only_unlogged_rows_lost(leader)
        assert subscription.missing_rows(leader) == 0
        _lose_paris(lab, baseline, leader, subscription)


def test_promotion_can_be_pasted_again_but_not_rolled_back(lab: Lab) -> None:
    """The connection is lost before step 4 prints ``DONE``. Paris then follows Lyon beyond the promotion."""
    _build_lyon(lab)
    with WritingClient(lab.postgres.conninfo(attributes="read-write")) as client:
        runbook = Runbook(lab, "site-switchover")
        runbook.run("Prepare the standby site", "Demote the primary site")
        runbook.run_block(runbook.blocks_under("Promote the standby site")[0], "pg-3")
        position = psql(lab, "pg-3", "select pg_create_restore_point('promoted'); checkpoint")
        wait_for_sql(lab, "pg-2", f"pg_last_wal_replay_lsn() >= '{position}'")

        runbook.run("Promote the standby site")

        for block, node in zip(runbook.blocks_under("Rollback"), ("pg-2", "pg-3"), strict=True):
            with pytest.raises(StoppedError, match=r"STOP: .*is not promoted"):
                runbook.run_block(block, node)
        runbook.run("Verification")
        client.wait_for_commits()
        assert not client.lost()


def test_site_switchover_is_abandoned_and_paris_is_lost_during_a_batch(lab: Lab) -> None:
    _build_lyon(lab)
    tables, lyon_config = Tables(lab, "pg-2"), _lyon_config(lab)
    with WritingClient(lab.postgres.conninfo(attributes="read-write")) as client:
        switchover = Runbook(lab, "site-switchover")
        with open_batch(lab, "pg-2"):
            switchover.assert_stops("Preconditions", because="more than 64 subtransactions")
            as_another_role = Runbook(lab, "site-switchover", role="rewind")
            as_another_role.assert_stops("Demote the primary site", because="no other role is writing")
        psql(lab, "pg-2", "alter role rewind login")
        switchover.run("Preconditions", "Prepare the standby site", "Demote the primary site")
        not_the_leader = Runbook(lab, "promote-standby-site", standby_leader="pg-1", lost="pg-3", fenced="yes")
        lab.nodes["pg-2"].run(
            "until patronictl list | grep 'pg-2.*Standby Leader'; do sleep 0.5; done", user="postgres", login=True
        )
        not_the_leader.assert_stops("Promote", because="no other member is the standby leader")
        switchover.run("Rollback")
        assert _lyon_config(lab) == lyon_config
        leader = lab.patroni.wait_for_leader("pg-2")
        client.wait_for_commits()
        assert not client.lost()

        with open_batch(lab, leader, "pg-3"):
            crash(lab, "pg-1", "pg-2", "pg-3")
        lab.nodes["pg-3"].run(f"systemctl start {UNIT}")
        wait_for_hang(lab, "pg-3")
        runbook = Runbook(lab, "promote-standby-site", fenced="yes")
        with pytest.raises(StoppedError):
            runbook.run("Preconditions")
        assert ranking({"pg-3": runbook.type("pg-3", "print_position")}, "leader")
        runbook.run("Fence the lost site")
        with runbook.running("Promote"):
            wait_until(lambda: "standby_cluster" not in _lyon_config(lab), goal="step 3 to wait", timeout=60)
            runbook.type("pg-3", "pg_ctl promote")
        runbook.run("Verification")
        client.wait_for_commits()
    tables.assert_only_unlogged_rows_lost("pg-3")


def test_standby_site_is_promoted_after_most_etcd_members_were_lost_with_paris(lab: Lab) -> None:
    _build_lyon(lab)
    tables = Tables(lab, "pg-2")
    prepare_transaction(lab, "pg-2")
    wait_for_sql(lab, "pg-3", f"pg_last_wal_replay_lsn() >= '{psql(lab, 'pg-2', 'select pg_current_wal_lsn()')}'")
    crash(lab, "pg-1", "pg-2")
    lab.nodes.run(["e1", "e2"], "systemctl stop etcd")

    restore = Runbook(
        lab, "restore-etcd", members="pg-3", etcd_members="e3", prefix=f"/postgresql-common/{VERSION}-lyon/"
    )
    restore.run("Preconditions")
    lab.nodes["e3"].run("sed -i -E '/^ETCD_INITIAL_CLUSTER=/ s/e[12]=[^,]*,//g' /etc/default/etcd")
    restore.run("Stop Patroni and etcd")
    restore.variables |= ranking(restore.run("Compare the members"), "leader")[0]
    restore.run("Choose the leader", "Option 1: recreate etcd empty")
    recreate_etcd_users(lab, restore, "e3")
    restore.run("Restart etcd's other clients", "Start Patroni", "Verification")

    runbook = Runbook(lab, "promote-standby-site", fenced="yes")
    runbook.run("Preconditions", "Steps")
    runbook.assert_stops("Verification", because="the logical slots exist")
    commit_prepared_transaction(lab, "pg-3")
    runbook.run("Verification")
    tables.assert_only_unlogged_rows_lost("pg-3")


@pytest.mark.parametrize("is_cut_off", [True, False], ids=["as the page says", "control"])
def test_promoted_site_restarts_only_if_the_lost_site_cannot_archive(lab: Lab, is_cut_off: bool) -> None:
    """Paris returns without a client, and promotes a member. Lyon then follows the newest timeline of the archive."""
    _build_lyon(lab)
    crash(lab, "pg-1", "pg-2")
    Runbook(lab, "promote-standby-site", fenced="yes").run("Promote", "Verification")
    if is_cut_off:
        lab.nodes["pg-1"].run(f"ip route add unreachable {lab.topology.node('backup').address}")
    lab.nodes["pg-1"].run(f"systemctl start {UNIT}")
    wait_for_sql(lab, "pg-1", "not pg_is_in_recovery()")
    attempt = "last_failed_wal" if is_cut_off else "last_archived_wal"
    psql(lab, "pg-1", "select pg_switch_wal() from pg_create_restore_point('returned')")
    wait_for_sql(lab, "pg-1", f"{attempt} is not null from pg_stat_archiver")

    psql(lab, "pg-3", "create table after_the_promotion as select 1")
    lab.nodes["pg-3"].run(f"systemctl restart {UNIT}")
    if is_cut_off:
        wait_for_sql(lab, "pg-3", "not pg_is_in_recovery() from after_the_promotion")
    else:
        refusal = "grep -q 'FATAL: *requested timeline' /var/log/postgresql/*.log"
        wait_until(lambda: lab.nodes["pg-3"].try_run(refusal).ok, goal="Lyon to refuse the timeline", timeout=60)
