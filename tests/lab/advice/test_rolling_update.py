"""Chapter 20: the end of maintenance mode, and a scheduled minor update in synchronous mode."""

from __future__ import annotations

import re

from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import make_synchronous, orders, place, wait_for_order
from tests.lab.advice.quotes import Cell, Command, Sentence, proves
from tests.support.instance import CONFIG, DATA, SCOPE, UNIT
from tests.support.production_cluster import as_postgres
from tests.support.sql import wait_for_sql

RESUME_ONLY_WHEN = Sentence("20", "Resume only when all three members report a Patroni version")
VERSIONS = Command("20", f"patronictl version {SCOPE}")
CANDIDATE_FIRST = Cell("20", "pg-1 --role replica --force --scheduled $(date -d '10 seconds' -Iseconds)")
SWITCHOVER = Cell("20", "--candidate pg-1 --force --scheduled")
A_MINUTE_APART = Sentence("20", "leave at least a minute between the steps")
PRODUCTION_TIMES = {"ttl": 40, "loop_wait": 10, "retry_timeout": 10}


def fail_to_update_the_leader(lab: Lab) -> None:
    """In maintenance mode, restart the Patroni of ``pg-1`` with a file that it cannot read."""
    as_postgres(lab, "pg-2", "patronictl pause --wait")
    wait_until(lambda: (lab.patroni.node_status("pg-1") or {}).get("pause"), goal="pg-1 to pause", timeout=30)
    lab.nodes["pg-1"].run(f"echo '[' >> {CONFIG} && systemctl restart {UNIT}")


def members_with_a_version(lab: Lab) -> list[str]:
    return re.findall(r"(pg-\d): Patroni \d", as_postgres(lab, "pg-2", VERSIONS.text))


@proves(RESUME_ONLY_WHEN, VERSIONS)
def test_resuming_after_the_check_leaves_one_primary(lab: Lab) -> None:
    fail_to_update_the_leader(lab)
    assert members_with_a_version(lab) == ["pg-2", "pg-3"]
    wait_until(lambda: not lab.etcd.leader_key(), goal="the leader key to expire", timeout=60)  # a repair takes time
    assert members_with_a_version(lab) == ["pg-2", "pg-3"]
    lab.nodes["pg-1"].run(f"sed -i '$d' {CONFIG} && systemctl reset-failed {UNIT} && systemctl restart {UNIT}")
    wait_until(lambda: len(members_with_a_version(lab)) == 3, goal="three versions", timeout=60)

    as_postgres(lab, "pg-2", "patronictl resume --wait")
    lab.patroni.wait_for_healthy()
    assert lab.postgres.primaries() == ["pg-1"]
    place(lab, "pg-1", [1])
    for node in ("pg-2", "pg-3"):
        wait_for_order(lab, node, 1)


@proves(RESUME_ONLY_WHEN)
def test_control_resuming_at_once_causes_a_split_brain(lab: Lab) -> None:
    fail_to_update_the_leader(lab)
    as_postgres(lab, "pg-2", "patronictl resume --wait")
    leader = lab.patroni.wait_for_leader("pg-2", "pg-3")
    wait_for_sql(lab, leader, "not pg_is_in_recovery()")
    place(lab, "pg-1", [1])
    place(lab, leader, [2])
    assert (orders(lab, "pg-1"), orders(lab, leader)) == ({1}, {2})


def not_restarted(lab: Lab, restarts: str) -> list[str]:
    """Schedule the restarts and the switchover a minute apart. Return the members that keep their postmaster."""

    def postmasters() -> list[str]:
        return [result.stdout for result in lab.nodes.run(["postgres"], f"head -n 3 {DATA}/postmaster.pid")]

    def is_over() -> bool:
        cluster = lab.patroni.cluster()
        return not (cluster.has_scheduled_switchover or cluster.scheduled_restarts) and lab.patroni.is_healthy(cluster)

    before = postmasters()
    script = (restarts + SWITCHOVER.script).replace("15 seconds", "70 seconds").replace("30 seconds", "130 seconds")
    assert "Switchover scheduled" in as_postgres(lab, "pg-2", script)
    wait_until(is_over, goal="the end of all scheduled actions", timeout=210, every=1)
    return [node for node, old, new in zip(lab.topology.postgres, before, postmasters(), strict=True) if old == new]


@proves(CANDIDATE_FIRST, SWITCHOVER, A_MINUTE_APART)
def test_restarting_the_candidate_first_lets_the_switchover_restart_the_leader(lab: Lab) -> None:
    lab.patroni.switchover("pg-2")
    lab.patroni.wait_for_healthy()
    make_synchronous(lab)
    lab.patroni.patch_config(PRODUCTION_TIMES)  # the role of Sync Standby moves only in an HA loop cycle
    candidate_last = re.sub("pg-[13]", lambda name: "pg-3" if name[0] == "pg-1" else "pg-1", CANDIDATE_FIRST.script)
    assert not_restarted(lab, candidate_last) == ["pg-2"]  # the control
    assert not_restarted(lab, CANDIDATE_FIRST.script) == []
