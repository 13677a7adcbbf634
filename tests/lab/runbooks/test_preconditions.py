"""The runbooks notice the states in which Patroni reports success, and data would be lost."""

from __future__ import annotations

from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.course.authoring.runbook_pages import read_runbook
from labhelpers.lab.lab import Lab
from tests.lab.runbooks.cluster import cluster_in_use
from tests.lab.runbooks.emergencies import ranking
from tests.lab.runbooks.execute import Runbook
from tests.support.instance import CONFIG, DATA, EDITION, UNIT, VERSION
from tests.support.sql import psql, wait_for_sql

DELAY = r"/^postgresql:/a\  recovery_conf: {recovery_min_apply_delay: 1h}"


def test_planned_operation_stops_if_the_candidate_does_not_stream_or_archiving_fails(lab: Lab) -> None:
    with cluster_in_use(lab, mode=False) as cluster:
        leader, candidate, other = cluster.roles()
        runbook = Runbook(lab, "switchover", leader=leader, candidate=candidate)
        runbook.run("Preconditions", "Make the candidate eligible")
        receiver = psql(lab, candidate, "select pid from pg_stat_wal_receiver")
        lab.nodes[candidate].run(f"kill -STOP {receiver}")  # both sides go on reporting `streaming`
        runbook.assert_stops("Switch over", because=f"{candidate} has received the checkpoint")
        lab.nodes[candidate].run(f"kill -CONT {receiver}")

        lab.nodes["backup"].run("chmod 0 /var/lib/pgbackrest/archive")
        runbook.variables["candidate"] = other
        runbook.assert_stops("Preconditions", because="WAL is archived")
        Runbook(lab, "configuration-change", leader=leader).assert_stops("Preconditions", because="WAL is archived")
        assert not cluster.client.lost()


def test_position_of_a_restarted_replica_includes_the_wal_that_it_has_not_replayed(lab: Lab) -> None:
    with cluster_in_use(lab) as cluster:
        leader, _, delayed = cluster.roles()
        lab.nodes[delayed].run(f"sed -i '{DELAY}' {CONFIG} && systemctl reload {UNIT}")
        wait_for_sql(lab, delayed, "current_setting('recovery_min_apply_delay') = '1h'")
        cluster.client.wait_for_commits(20)
        position = int(psql(lab, leader, "select pg_current_wal_lsn() - '0/0'"))
        wait_for_sql(lab, delayed, f"pg_last_wal_receive_lsn() - '0/0' >= {position}")
        lab.nodes[delayed].run(f"systemctl restart {UNIT}")
        wait_for_sql(lab, delayed, f"pg_last_wal_replay_lsn() - '0/0' < {position}")
        Runbook(lab, "minor-update", members=delayed).assert_stops("Preconditions", because="not a delayed replica")

        # From here on, it is an ordinary replica whose replay is slow.
        startup = psql(lab, delayed, "select pid from pg_stat_activity where backend_type = 'startup'")
        lab.nodes[delayed].run(f"kill -STOP {startup}; sed -i /apply_delay/d {CONFIG}; systemctl reload {UNIT}")
        wait_for_sql(lab, delayed, "current_setting('recovery_min_apply_delay') = '0'")
        outputs = Runbook(lab, "manual-failover", survivors=delayed).run("Compare the survivors")
        assert int(ranking(outputs, "candidate")[0]["position"]) >= position


def test_a_promoted_replica_is_not_taken_for_a_delayed_one(lab: Lab) -> None:
    leader = lab.patroni.wait_for_leader()
    setting = f"pg_conftool {VERSION} main set recovery_min_apply_delay 1h"  # as a promotion leaves it
    lab.nodes[leader].run(setting, user="postgres")
    runbook = Runbook(lab, "site-switchover", leader=leader)
    assert "OK: WAL is archived" in runbook.run_block(runbook.blocks_under("Preconditions")[0], leader)


def test_check_before_resuming_shows_a_leader_without_patroni(lab: Lab) -> None:
    page = read_runbook(notebooks_directory() / "src/runbooks/messages.md", EDITION)["en"]
    command = page.split("### The cluster is paused\n")[1].split("```")[1].removeprefix("bash\n")
    leader = lab.patroni.wait_for_leader()
    node = lab.nodes[leader]
    lab.patroni.patch_config({"pause": True})
    node.run(f"until jq -e .pause {DATA}/patroni.dynamic.json; do sleep 0.5; done")
    assert f"{leader}: Patroni" in node.run(command, user="postgres").stdout
    node.run(f"systemctl stop {UNIT}")
    output = node.run(command, user="postgres").stdout
    assert "f" in output.split() and f"{leader}: Patroni" not in output
