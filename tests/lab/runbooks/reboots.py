"""Brings out the faults that stay hidden until a member boots, or has to lead."""

from __future__ import annotations

import json
from collections.abc import Sequence

from labhelpers.common.waiting import wait_until
from labhelpers.incidents.actions import wait_until_reachable
from labhelpers.lab.lab import Lab
from tests.support.sql import psql, wait_for_sql
from tests.support.writing_client import WritingClient


def boot(lab: Lab, *nodes: str) -> None:
    lab.containers.start(*nodes)
    wait_until_reachable(lab.nodes, *nodes)


def reboot_and_fail_over(lab: Lab, client: WritingClient, candidate: str, members: Sequence[str] = ()) -> None:
    """Reboot all members, and let a replica win the leader race after its reboot. The others must then follow it.

    The third member stays off meanwhile, so that the candidate becomes the synchronous standby. The leader is shut
    down cleanly, which loses no commit in any mode, and releases the leader key at once.
    """
    members = members or lab.topology.postgres
    leader, config = lab.patroni.wait_for_leader(), lab.patroni.config()
    others = [node for node in members if node != candidate]
    assert leader in others
    lab.containers.stop(*(node for node in members if node != leader))
    boot(lab, candidate)
    replication = f"from pg_stat_replication where application_name = '{candidate}'"
    wait_for_sql(lab, leader, f"state = 'streaming' {replication}")

    def can_take_over() -> bool:
        status = lab.patroni.node_status(candidate) or {}
        if config.get("failsafe_mode") and candidate not in json.loads(lab.patroni.get(leader, "failsafe")):
            return False
        if config.get("synchronous_mode"):
            return bool(status.get("sync_standby") or status.get("quorum_standby"))
        return status.get("state") == "running"

    wait_until(can_take_over, goal=f"{candidate} to be a candidate", timeout=60, every=0.5)
    psql(lab, leader, "checkpoint")
    lab.containers.stop(leader)
    lab.patroni.wait_for_leader(candidate)
    boot(lab, *others)
    wait_for_sql(lab, candidate, f"count(*) = {len(others)} from pg_stat_replication where state = 'streaming'")
    client.wait_for_commits()
