"""A replica that was promoted by hand archives a newer timeline than the leader's, which every recovery follows."""

from __future__ import annotations

from labhelpers.lab.lab import Lab
from tests.lab.runbooks.execute import Runbook
from tests.support.instance import DATA, UNIT
from tests.support.production_database import LOG
from tests.support.sql import psql, wait_for_sql
from tests.support.writing_client import TABLE

LEADER, ORPHAN, REPLICA = "pg-2", "pg-1", "pg-3"


def _promote_and_fence(lab: Lab) -> Runbook:
    lab.patroni.wait_for_healthy()
    runbook = Runbook(lab, "split-brain", leader=LEADER, orphan=ORPHAN)
    lab.nodes[ORPHAN].run(f"systemctl kill --kill-whom=main --signal=STOP {UNIT}")
    assert "OK: WAL is archived" in runbook.type(ORPHAN, "pg_ctl promote && check_archiving")
    runbook.run("Preconditions", "Fence the orphan")
    psql(lab, LEADER, f"insert into {TABLE} select generate_series(1, 500)")
    return runbook


def test_orphan_can_be_rebuilt_after_a_switchover(lab: Lab) -> None:
    runbook = _promote_and_fence(lab)
    runbook.run("Rebuild the orphan")
    lab.nodes[ORPHAN].run(f"until grep 'requested timeline' {LOG}; do sleep 0.5; done", timeout=120)
    Runbook(lab, "switchover", leader=LEADER, candidate=REPLICA).run("Preconditions", "Steps", "Verification")
    Runbook(lab, "replace-replica", replica=ORPHAN).run("Preconditions", "Option 1: keep the old data")
    wait_for_sql(lab, ORPHAN, f"count(*) = 500 from {TABLE}")
    runbook.variables["leader"] = REPLICA
    runbook.run("Verification")


def test_recovery_follows_the_leaders_timeline_and_needs_no_old_data_directory(lab: Lab) -> None:
    _promote_and_fence(lab)
    timeline = psql(lab, LEADER, "checkpoint; select timeline_id from pg_control_checkpoint()")
    target = psql(lab, LEADER, "select clock_timestamp()")
    psql(lab, LEADER, f"delete from {TABLE}")
    runbook = Runbook(lab, "point-in-time-recovery", leader=LEADER, replicas=REPLICA, target=target)
    runbook.assert_stops("Preconditions", because="no newer timeline")
    runbook.variables["restore_options"] = f"--target-timeline={timeline}"
    runbook.run("Preconditions", "Stop the cluster")

    lab.nodes[LEADER].run(f"rm -r {DATA}")
    assert f"will follow timeline {int(timeline) + 1}" in runbook.type(LEADER, "check_archived_timeline main")
    runbook.run("Restore", "Replay and inspect", "Promote", "Restore the dynamic configuration", "Start Patroni")
    runbook.run("Rebuild the replicas", "Check the cluster")
    assert psql(lab, REPLICA, f"select count(*) from {TABLE}") == "500"
