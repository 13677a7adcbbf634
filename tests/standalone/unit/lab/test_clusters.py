"""A lab with several Patroni clusters: which member's response is used, and the expected state of each cluster."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from labhelpers.lab.cluster import Cluster, Member, health

LEADER = Member("pg-1", "leader", "running", 3)
REPLICA = Member("pg-2", "replica", "streaming", 3)
STANDBY = Member("pg-3", "standby_leader", "streaming", 3)


def test_health_requires_every_expected_member() -> None:
    cluster = Cluster("17-main", (LEADER, REPLICA))
    assert health(cluster, ["pg-1", "pg-2"]).ok
    assert health(cluster, ["pg-1", "pg-2", "pg-3"]).unhealthy_nodes == ("pg-3",)


def test_a_member_that_is_being_promoted_leads_but_does_not_work_yet() -> None:
    cluster = Cluster("17-main", (replace(LEADER, role="promoted"), REPLICA))
    assert (cluster.replicas, cluster.is_standby) == ((REPLICA,), False)
    assert cluster.leader and health(cluster, ["pg-1", "pg-2"]).unhealthy_nodes == ("pg-1",)


def test_the_leader_of_a_standby_cluster_streams() -> None:
    assert health(Cluster("17-dr", (STANDBY,)), ["pg-3"]).ok
    assert not health(Cluster("17-main", (Member("pg-1", "leader", "streaming", 3),)), ["pg-1"]).ok


@pytest.mark.parametrize(
    ("tags", "may_lead"),
    [
        ({}, True),
        ({"nofailover": True}, False),
        ({"nofailover": True, "failover_priority": 2}, False),
        ({"nofailover": False, "failover_priority": 0}, True),
        ({"failover_priority": 0}, False),
        ({"failover_priority": -1}, False),
        ({"failover_priority": 1}, True),
        ({"failover_priority": False}, True),  # not a number: Patroni ignores it
    ],
)
def test_tags_exclude_a_member_from_failover_as_in_patroni(tags: dict[str, Any], may_lead: bool) -> None:
    assert replace(REPLICA, tags=tags).may_lead is may_lead


def test_cluster_without_a_leader_is_unhealthy() -> None:
    assert not health(Cluster("17-main", (REPLICA,)), []).ok
