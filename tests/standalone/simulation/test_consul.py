"""Patroni's own Consul client against the simulated Consul: where the outcome differs from etcd's, and why."""

from __future__ import annotations

from typing import Any

import pytest

from labhelpers.simulation import DcsSettings, Fault, InitialState, NotSimulatedError, SimulatedCluster, Trace, simulate

pytestmark = pytest.mark.slow

MEMBERS, SERVERS = ("pg-1", "pg-2", "pg-3"), ("s1", "s2", "s3")
LEADER_LOST = Fault("power-cut", ("pg-1",))


def traces(*faults: Fault, servers: tuple[str, ...] = SERVERS, ttl: int = 30, runs: int = 4, **dcs: Any) -> list[Trace]:
    """Simulate a cluster whose second server leads Consul."""
    settings = {"ttl": ttl, "loop_wait": 5, "retry_timeout": 5}
    cluster = SimulatedCluster({name: {} for name in MEMBERS}, servers, settings, dcs=DcsSettings("consul", **dcs))
    return [simulate(cluster, faults, InitialState("pg-1", etcd_leader=servers[1]), seed) for seed in range(runs)]


def key_lost_after(runs: list[Trace]) -> tuple[float, float]:
    """Return the earliest and the latest time at which the leader key was deleted."""
    times = [next(key.at for key in trace.keys if key.holder is None) for trace in runs]
    return min(times), max(times)


def test_a_session_lasts_for_the_whole_ttl_although_patroni_asks_for_half() -> None:
    earliest, latest = key_lost_after(traces(LEADER_LOST, ttl=60))
    assert 54 < earliest < latest <= 60


def test_failover_does_not_wait_for_the_ttl_if_the_leader_fails_with_its_consul_server() -> None:
    """https://github.com/patroni/patroni/issues/2868: a promotion after 19 s, with ``ttl: 120``."""
    outcomes = [trace.outcome for trace in traces(LEADER_LOST, servers=MEMBERS, ttl=120, runs=16)]
    assert {outcome.kind for outcome in outcomes} == {"another"}
    times = [outcome.seconds or 0 for outcome in outcomes]
    assert min(times) < 19 < max(times) < 25


def test_serf_health_ends_the_session_as_soon_as_gossip_misses_the_agent() -> None:
    earliest, latest = key_lost_after(traces(LEADER_LOST, ttl=60, checks=("serfHealth",)))
    assert 5 <= earliest < latest <= 9


def test_serf_health_passes_while_other_agents_relay_the_probes() -> None:
    partition = Fault("partition", groups=(("pg-1",), SERVERS))
    assert key_lost_after(traces(partition, ttl=60, checks=("serfHealth",)))[0] > 54


def test_new_consul_leader_restarts_the_session_ttl() -> None:
    assert key_lost_after(traces(LEADER_LOST, Fault("power-cut", ("s2",), at=20)))[0] > 20 + 5 + 30


def test_a_blocking_query_wakes_the_replicas_when_the_key_is_deleted() -> None:
    for trace in traces(Fault("switchover", ("pg-2",))):
        deleted, created = trace.keys[1:3]
        assert (deleted.holder, created.holder) == (None, "pg-2")
        assert created.at - deleted.at < 1.5


def test_consul_server_without_quorum_returns_no_cluster_leader() -> None:
    settings = {"ttl": 60, "loop_wait": 5, "retry_timeout": 25}  # Patroni waits for longer than the server holds
    cluster = SimulatedCluster({name: {} for name in MEMBERS}, MEMBERS, settings, dcs=DcsSettings("consul"))
    trace = simulate(cluster, [Fault("power-cut", MEMBERS[1:])], InitialState("pg-1"))
    assert trace.outcome.kind == "read-only"
    assert any("500 No cluster leader" in line.text for line in trace.lines)


def test_the_only_server_that_patroni_knows_is_a_single_point_of_failure() -> None:
    follower_lost = Fault("power-cut", ("s1",))
    assert {trace.outcome.kind for trace in traces(follower_lost, consul_server="s1")} == {"read-only"}
    assert {trace.outcome.kind for trace in traces(follower_lost, consul_server="s3")} == {"steady"}


def test_consul_data_loss_scenario_is_refused() -> None:
    with pytest.raises(NotSimulatedError, match="etcd only"):
        traces(Fault("empty-etcd"))
