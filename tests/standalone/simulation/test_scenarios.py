"""The settings that decide an answer change it, in the scenarios of ``workshop simulate``."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from labhelpers.simulation import DcsSettings, Durations, Fault, HealthCheck, InitialState, SimulatedCluster, simulate
from labhelpers.simulation.outcomes import OutcomeSummary
from labhelpers.simulation.patroni_versions import patroni_version
from labhelpers.simulation.report.pool import Simulator
from labhelpers.simulation.report.results import ScenarioResult, surprises
from labhelpers.simulation.report.scenarios import scenario_named
from labhelpers.simulation.spec.cluster import ClusterSpec

NAMES = ("db1", "db2", "db3")
DEFAULT = SimulatedCluster({name: {} for name in NAMES})
WITH_WATCHDOG = SimulatedCluster({name: {"watchdog": {"mode": "automatic"}} for name in NAMES})


def result(cluster: SimulatedCluster, scenario: str, runs: int = 2) -> ScenarioResult:
    spec = ClusterSpec(cluster, "db1")
    with Simulator(range(runs)) as simulator:
        return next(simulator.results(spec, [scenario_named(spec, scenario)]))


def effect(cluster: SimulatedCluster, scenario: str, runs: int = 2) -> OutcomeSummary:
    [only_effect] = result(cluster, scenario, runs).effects
    return only_effect


def configured(**settings: Any) -> SimulatedCluster:
    return replace(DEFAULT, settings=settings)


def synchronous(**parameters: str) -> SimulatedCluster:
    return configured(synchronous_mode=True, postgresql={"parameters": parameters})


def lasts(summary: OutcomeSummary, shortest_seconds: float, longest_seconds: float) -> bool:
    return summary.outage is not None and shortest_seconds <= summary.outage[0] <= summary.outage[1] <= longest_seconds


@pytest.mark.parametrize("level", ["off", "local", "remote_write", "on", "remote_apply"])
def test_only_commits_that_wait_for_the_standby_survive_a_failover(level: str) -> None:
    cluster, waits = synchronous(synchronous_commit=level), level not in ("off", "local")
    assert (effect(cluster, "primary-isolated", runs=1).lost_seconds == 0) == waits
    assert effect(cluster, "replica-frozen", runs=1).kind == ("resumed" if waits else "steady")


@pytest.mark.parametrize("scenario", ["replica-frozen", "primary-cut-from-replicas"])
def test_wal_sender_timeout_shortens_the_wait_for_a_standby(scenario: str) -> None:
    assert lasts(effect(synchronous(wal_sender_timeout="5s"), scenario), 5, 16)


@pytest.mark.parametrize(("has_device", "kind"), [(True, "another"), (False, "both")])
def test_a_dead_patroni_is_fenced_only_if_the_watchdog_device_exists(has_device: bool, kind: str) -> None:
    cluster = replace(WITH_WATCHDOG, watchdogs=frozenset(NAMES if has_device else ()))
    summary = effect(cluster, "patroni-crash")
    assert (summary.kind, summary.is_open_ended) == (kind, not has_device)


def test_behind_haproxy_a_dead_patroni_is_an_outage() -> None:
    summary = effect(replace(DEFAULT, health_check=HealthCheck()), "patroni-crash")
    assert summary.kind == "another" and lasts(summary, 10, 40)


def test_in_synchronous_mode_only_libpq_clients_hang_on_a_primary_without_patroni() -> None:
    assert effect(synchronous(), "patroni-frozen").outage is None
    assert lasts(effect(replace(synchronous(), health_check=HealthCheck()), "patroni-frozen"), 1, 40)


def test_libpq_clients_wait_until_an_isolated_primary_is_demoted_although_a_replica_leads_before() -> None:
    cluster = replace(synchronous(), etcd=NAMES, dcs=DcsSettings("consul"))
    isolation = Fault("partition", groups=(NAMES[:1], NAMES[1:]))
    traces = [simulate(cluster, [isolation], InitialState("db1", etcd_leader="db2"), seed) for seed in range(16)]
    assert any(trace.blocked for trace in traces)
    for trace in traces:
        demoted_at = min(state.at for state in trace.states if state.member == "db1" and state.role != "primary")
        assert trace.outcome.outage_seconds and trace.outcome.outage_seconds >= demoted_at


def test_systemd_restarts_a_dead_patroni_in_time() -> None:
    assert effect(replace(DEFAULT, restart="on-failure"), "patroni-crash").kind == "steady"


@pytest.mark.parametrize(
    ("name", "scenario"),
    [("crash_recovery", "postgres-crash"), ("shutdown", "switchover"), ("promotion", "switchover")],
)
def test_configured_recovery_shutdown_and_promotion_times_determine_the_outage(name: str, scenario: str) -> None:
    assert lasts(effect(replace(DEFAULT, durations=Durations(**{name: (20, 20)})), scenario, runs=1), 18, 35)


def test_failsafe_mode_keeps_the_leader_writable_when_colocated_etcd_fails() -> None:
    cluster = replace(DEFAULT, etcd=NAMES)
    assert effect(cluster, "dcs-lost").kind == "read-only"
    assert effect(replace(cluster, settings={"failsafe_mode": True}), "dcs-lost").kind == "steady"


def test_the_watchdog_fires_before_failsafe_mode_begins() -> None:
    cluster = replace(WITH_WATCHDOG, etcd=NAMES, settings={"failsafe_mode": True}, watchdogs=frozenset(NAMES))
    assert [surprise.kind for surprise in surprises([result(cluster, "dcs-lost")], False)] == ["watchdog-reset"]


def test_the_loss_of_the_only_etcd_member_stops_all_writes() -> None:
    assert effect(replace(DEFAULT, etcd=("e1",)), "dcs-lost").writers == ()


@pytest.mark.parametrize("order", [NAMES, ("db1", "db3", "db2")])
def test_replica_frozen_scenario_targets_the_synchronous_standby_in_any_member_order(order: tuple[str, ...]) -> None:
    members = {name: {"tags": {"nosync": True, "nofailover": True}} if name == "db2" else {} for name in order}
    cluster = replace(synchronous(), members=members)
    assert result(cluster, "replica-frozen").effects[0].kind == "resumed"
    assert effect(cluster, "primary-frozen").writers == ("db3",)


def test_a_paused_cluster_does_not_fail_over() -> None:
    assert effect(configured(pause=True), "primary-frozen").kind == "nobody"


@pytest.mark.skipif(patroni_version().startswith("4.0."), reason="sync_priority is new in Patroni 4.1")
def test_the_standby_with_the_highest_sync_priority_takes_over_in_every_run() -> None:
    members = {"db1": {}, "db2": {"tags": {"sync_priority": 1}}, "db3": {"tags": {"sync_priority": 2}}}
    assert effect(replace(synchronous(), members=members), "primary-frozen", runs=16).writers == ("db3",)


def test_primary_start_timeout_limits_a_recovery_that_does_not_end() -> None:
    assert lasts(effect(configured(primary_start_timeout=25), "postgres-start-hangs"), 25, 40)


def test_maximum_lag_on_failover_chooses_between_an_outage_and_a_loss() -> None:
    assert effect(DEFAULT, "replicas-lagging").kind == "nobody"
    assert (effect(configured(maximum_lag_on_failover=2**30), "replicas-lagging").lost_seconds or 0) > 5


def test_the_old_leader_returns_only_with_pg_rewind() -> None:
    assert effect(DEFAULT, "primary-returns").stranded == ("db1",)
    assert effect(configured(postgresql={"use_pg_rewind": True}), "primary-returns").stranded == ()


@pytest.mark.parametrize(
    ("scenario", "shortest_seconds", "longest_seconds"),
    [
        ("switchover", 1, 5),
        ("switchover-slow-stop", 60, 70),
        ("postgres-cannot-start", 1, 15),
        ("replay-lagging", 70, 90),
    ],
)
def test_replica_takes_over_within_the_expected_time(
    scenario: str, shortest_seconds: int, longest_seconds: int
) -> None:
    summary = effect(DEFAULT, scenario)
    assert summary.kind == "another" and lasts(summary, shortest_seconds, longest_seconds)


@pytest.mark.parametrize(
    ("scenario", "seconds"),
    [
        ("longest-dcs-outage", range(8, 20)),
        ("longest-leader-stall", range(18, 30)),
        ("longest-partition", range(7, 20)),
    ],
)
def test_search_for_the_longest_tolerated_fault_reports_its_duration_and_a_demotion_log(
    scenario: str, seconds: range
) -> None:
    search = result(DEFAULT, scenario)
    assert search.limit and search.limit.seconds in seconds and not search.limit.is_lower_bound
    assert any(line.member == "db1" and "demot" in line.text.lower() for line in search.log)


def test_failsafe_mode_survives_a_dcs_outage_of_any_length() -> None:
    limit = result(configured(failsafe_mode=True), "longest-dcs-outage", runs=1).limit
    assert limit and limit.is_lower_bound


@pytest.mark.parametrize(("retry_timeout", "receives_error"), [(20, False), (21, True)])
def test_long_retry_timeout_defeats_failsafe_mode_in_two_versions(retry_timeout: int, receives_error: bool) -> None:
    """The limit is the lab's, and the versions are those of Patroni's own client against a real etcd."""
    is_demoted = receives_error and patroni_version() in ("4.0.7", "4.1.0")
    cluster = configured(failsafe_mode=True, ttl=70, retry_timeout=retry_timeout)
    loss = result(cluster, "dcs-majority-lost")
    assert [summary.kind for summary in loss.effects] == ["read-only" if is_demoted else "steady"]
    causes = [surprise.kind for surprise in surprises([loss], synchronous=False)]
    assert causes == (["unread-error"] if is_demoted else [])
    limit = result(cluster, "longest-dcs-outage", runs=1).limit
    assert limit and limit.is_lower_bound != is_demoted


def test_colocated_etcd_loses_quorum_with_the_members_machines() -> None:
    cluster = replace(configured(failsafe_mode=True), etcd=NAMES)
    assert effect(cluster, "dcs-majority-lost", runs=1).kind == "steady"
    assert all(one.outage is None for one in result(cluster, "machine-majority-lost", runs=1).effects)


def test_a_commit_stays_lost_when_another_member_reuses_its_timeline_number() -> None:
    cluster = SimulatedCluster({"a": {}, "b": {}}, ("a", "b", "e3"))
    faults = [Fault("power-cut", ("a",), until=100), Fault("power-cut", ("b",), at=80)]
    trace = simulate(cluster, faults, InitialState("a"), watch_seconds=220)
    assert (trace.outcome.lost or 0) >= len(trace.acknowledged["b"]) > 0


@pytest.mark.parametrize(
    ("site", "kind"), [(("db1", "e1", "e2"), "no-quorum"), (("db1", "db2", "e1"), "standbys-lost")]
)
def test_a_lost_site_is_blamed_on_the_dcs_only_if_it_had_the_majority(site: tuple[str, ...], kind: str) -> None:
    spec = ClusterSpec(configured(synchronous_mode=True), "db1", {"a": site})
    with Simulator(range(1)) as simulator:
        results = list(simulator.results(spec, [scenario_named(spec, "site-a-lost")]))
    assert [finding.kind for finding in surprises(results, synchronous=True, dcs_nodes=spec.cluster.etcd)] == [kind]


@pytest.mark.parametrize("name", ["primary-power-cut", "primary-isolated", "replica-frozen"])
def test_outage_with_two_etcd_servers_is_blamed_on_the_dcs(name: str) -> None:
    spec = ClusterSpec(SimulatedCluster({"a": {}, "b": {}}, ("a", "b")), "a")
    with Simulator(range(1)) as simulator:
        results = list(simulator.results(spec, [scenario_named(spec, name)]))
    assert [finding.kind for finding in surprises(results, synchronous=False, dcs_nodes=("a", "b"))] == ["no-quorum"]


def test_member_in_a_long_crash_recovery_is_not_reported_as_unable_to_rejoin() -> None:
    cluster = replace(configured(postgresql={"use_pg_rewind": True}), durations=Durations(crash_recovery=(90, 90)))
    assert effect(cluster, "primary-returns", runs=1).stranded == ()
