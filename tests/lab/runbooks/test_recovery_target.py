"""``status`` names each stage of a restore, and ``heal`` starts no Patroni meanwhile."""

from __future__ import annotations

from contextlib import closing

from labhelpers import incidents
from labhelpers.course.execution import start_states
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lifecycle.status import lab_status
from tests.support.instance import SCOPE, UNIT, VERSION
from tests.support.production_cluster import as_postgres
from tests.support.sql import psql, wait_for_sql

RESTORE_IN_A_PAUSE = f"""
set -e
psql -c "select pg_create_restore_point('before')"
pgbackrest --stanza main check
patronictl pause --wait
pg_ctlcluster --skip-systemctl-redirect {VERSION} main stop
pgbackrest --stanza main --delta --type=name --target=before --log-level-console=warn restore
pg_ctlcluster --skip-systemctl-redirect {VERSION} main start
"""
IS_WAITING = "pg_is_in_recovery() and pg_get_wal_replay_pause_state() = 'paused'"


def _assert_named_and_left_alone(lab: Lab, node: str) -> None:
    report = incidents.heal(lab)
    print(report)
    assert psql(lab, node, f"select {IS_WAITING}") == "t"
    assert not report.ok
    assert "recovery target" in str(report)
    assert "patronictl resume" not in str(report)
    with_advice = [(problem.node, problem.kind) for problem in lab_status(lab.topology).problems if problem.remedy]
    assert with_advice == [(node, "restore-in-progress")]


def test_server_keeps_waiting_whether_patroni_is_paused_or_stopped(lab_name: str) -> None:
    with closing(open_lab(lab_name)) as lab:
        start_states.prepare(lab, "10", keep=False)
        leader = lab.patroni.wait_for_leader()
        as_postgres(lab, leader, RESTORE_IN_A_PAUSE)
        wait_for_sql(lab, leader, IS_WAITING)
        _assert_named_and_left_alone(lab, leader)

        lab.nodes.run(["postgres"], f"systemctl stop {UNIT}")
        _assert_named_and_left_alone(lab, leader)
        lab.nodes.run(["postgres"], f"! systemctl is-active {UNIT}")


def _assert_stage(lab: Lab, *words: str, running: tuple[str, ...] = ()) -> None:
    """Check that only pg-1 gets advice, with these words, and that healing starts no further Patroni."""
    report = incidents.heal(lab)
    [problem] = [problem for problem in lab_status(lab.topology).problems if problem.remedy]
    print(problem)
    assert problem.node == "pg-1" and all(word in str(problem) for word in words)
    assert not report.ok and problem.text in str(report)
    results = lab.nodes.try_run(["postgres"], f"systemctl is-active {UNIT}")
    assert tuple(result.node for result in results if result.ok) == running


def test_each_stage_of_chapter_10_is_named_until_the_restored_node_leads(lab_name: str) -> None:
    restore = "pgbackrest --stanza main --delta --target-action=promote --log-level-console=warn restore"
    with closing(open_lab(lab_name)) as lab:
        start_states.prepare(lab, "10", keep=False)
        node = lab.nodes["pg-1"]
        psql(lab, "pg-1", "create table kept as select 1")
        psql(lab, "pg-1", "select pg_create_restore_point('before')")
        psql(lab, "pg-1", "drop table kept")
        for _ in range(4):  # each begins a WAL file, so the restored node will be far behind the position in etcd
            as_postgres(lab, "pg-1", "pgbackrest --stanza main check")
        for name in ("pg-3", "pg-2", "pg-1"):
            lab.nodes[name].run(f"systemctl stop {UNIT}")

        as_postgres(lab, "pg-1", f"{restore} --type=name --target=never")
        _assert_stage(lab, "has not recovered it yet", f"systemctl start postgresql@{SCOPE}")
        node.try_run(f"systemctl start postgresql@{SCOPE}; while pgrep -x postgres; do sleep 0.5; done", timeout=120)
        _assert_stage(lab, "recovery ended before configured recovery target was reached", "restore again")

        as_postgres(lab, "pg-1", f"{restore} --type=name --target=before")
        _assert_stage(lab, "has not recovered it yet")
        node.run(f"systemctl restart postgresql@{SCOPE}")
        wait_for_sql(lab, "pg-1", "not pg_is_in_recovery()")
        _assert_stage(lab, "its recovery has ended", "patronictl remove")
        node.run(f"systemctl stop postgresql@{SCOPE}")
        _assert_stage(lab, "not the leader yet", "start Patroni on this node")

        node.run(f"systemctl start {UNIT}")  # with the old keys, it is too far behind to be promoted
        wait_for_sql(lab, "pg-1", "pg_is_in_recovery()")
        _assert_stage(lab, "keys from before the restore", running=("pg-1",))
        node.run(f"systemctl stop {UNIT}")
        _assert_stage(lab, "not the leader yet", "start Patroni on this node")

        as_postgres(lab, "pg-1", f"printf '{SCOPE}\\nYes I am aware\\n' | patronictl remove {SCOPE}")
        node.run(f"systemctl start {UNIT}")
        wait_for_sql(lab, "pg-1", "not pg_is_in_recovery()")
        assert incidents.heal(lab).ok
        lab.nodes.run(["postgres"], f"systemctl stop {UNIT}")
        assert incidents.heal(lab).ok, "a cluster that is merely stopped"
        assert psql(lab, "pg-2", "select count(*) from kept") == "1"
