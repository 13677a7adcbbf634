"""An incident's prediction follows from the lab's settings, tags, roles, lag and active faults."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.prediction import Prediction, Settings, predict
from labhelpers.incidents.prediction.unmodelled import MemberDetails
from labhelpers.lab.clients.patroni_responses import read_cluster
from labhelpers.lab.cluster import Cluster
from labhelpers.lab.nodes.sites import Sites
from tests.support.scripted_driver import HEALTHY, ScriptedDriver


def predicted(engine: Engine, name: str) -> Prediction:
    situation = engine.lab_state()
    kind = CATALOGUE[name]
    return predict(kind.question(situation, *engine.targets(kind, (), situation)))


@pytest.mark.parametrize(("restart", "mechanism"), [("no", "two-leaders"), ("always", "none"), ("on-failure", "none")])
def test_patroni_restarted_by_systemd_causes_no_outage(
    restart: str, mechanism: str, engine: Engine, driver: ScriptedDriver
) -> None:
    driver.nodes.answers["pg-1"] = restart
    assert engine.inject("patroni-crash").prediction.mechanism == mechanism


def test_frozen_patroni_causes_split_brain_despite_systemd_restart_always(
    engine: Engine, driver: ScriptedDriver
) -> None:
    driver.nodes.answers["pg-1"] = "always"
    assert engine.inject("patroni-frozen").prediction.mechanism == "two-leaders"


@pytest.mark.parametrize("kind", ["primary-frozen", "primary-power-cut", "primary-shutdown"])
def test_without_a_replica_to_take_over_nobody_can_write(kind: str, engine: Engine, driver: ScriptedDriver) -> None:
    engine.inject("replica-frozen", ["pg-3"])
    assert predicted(engine, kind).leaders == ("pg-2",)
    driver.containers["pg-2"] = "stopped"
    assert predicted(engine, kind).mechanism == "until-healed"


def test_crashed_replica_is_not_promoted(engine: Engine, driver: ScriptedDriver) -> None:
    leader, *replicas = HEALTHY.members
    driver.cluster.seen = Cluster("17-main", (leader, *(replace(member, state="crashed") for member in replicas)))
    assert predicted(engine, "primary-frozen").mechanism == "until-healed"


def test_paused_cluster_promotes_no_replica(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.seen = replace(HEALTHY, paused=True)
    for kind in ("primary-frozen", "postgres-crash"):
        assert predicted(engine, kind).mechanism == "until-healed"
    assert predicted(engine, "dcs-lost").mechanism == "none"


@pytest.mark.parametrize("lost", ["patroni-frozen", "patroni-crash"])
def test_failsafe_mode_stops_writes_if_a_members_patroni_is_already_down(
    lost: str, engine: Engine, driver: ScriptedDriver
) -> None:
    driver.cluster.set_to = Settings(failsafe=True)
    assert predicted(engine, "dcs-lost").mechanism == "none"
    engine.inject(lost, ["pg-3"])
    assert predicted(engine, "dcs-lost").mechanism == "read-only"


def test_failsafe_mode_keeps_writes_if_systemd_restarted_the_members_patroni(
    engine: Engine, driver: ScriptedDriver
) -> None:
    driver.cluster.set_to, driver.nodes.answers["pg-3"] = Settings(failsafe=True), "always"
    crash = engine.inject("patroni-crash", ["pg-3"])
    engine.journal.write(replace(crash, since_monotonic=crash.since_monotonic - 10))  # it needs the DCS to start
    assert predicted(engine, "dcs-lost").mechanism == "none"


@pytest.mark.parametrize("kind", ["replica-frozen", "replica-power-cut", "primary-cut-from-replicas"])
def test_commits_wait_for_a_synchronous_standby_that_falls_silent(
    kind: str, engine: Engine, driver: ScriptedDriver
) -> None:
    assert predicted(engine, kind).mechanism == "none"
    members = tuple(
        replace(member, role="sync_standby") if member.name == "pg-3" else member for member in HEALTHY.members
    )
    driver.cluster.seen, driver.cluster.set_to = Cluster("17-main", members), Settings(synchronous="on")
    assert predicted(engine, kind).mechanism == "standby"
    assert predicted(engine, "replica-lag").mechanism == "none"


def test_prediction_is_stored_with_the_injected_incident(engine: Engine) -> None:
    entry = engine.inject("primary-frozen")
    assert entry.prediction is not None and entry.prediction.leaders == ("pg-2", "pg-3")
    assert engine.active()[0].prediction == entry.prediction


@pytest.mark.parametrize(
    "flaw",
    [
        {"tags": {"nofailover": True}},
        {"tags": {"failover_priority": "0"}},
        {"lag_bytes": 2_000_000},
        {"timeline": 2, "state": "running"},
        {"state": "creating replica"},
    ],
    ids=str,
)
def test_ineligible_replica_is_not_promoted(flaw: dict[str, Any], engine: Engine, driver: ScriptedDriver) -> None:
    leader, second, third = HEALTHY.members
    driver.cluster.seen = replace(HEALTHY, members=(leader, replace(second, **flaw), third))
    assert predicted(engine, "primary-frozen").leaders == ("pg-3",)


@pytest.mark.parametrize("kind", ["primary-frozen", "replica-power-cut"])
def test_prediction_has_no_duration_while_commits_wait_for_a_stopped_replica(
    kind: str, engine: Engine, driver: ScriptedDriver
) -> None:
    leader, second, third = HEALTHY.members
    members = (leader, replace(second, state="stopped"), replace(third, role="sync_standby"))
    driver.cluster.seen, driver.cluster.set_to = Cluster("17-main", members), Settings(synchronous="on", strict=True)
    assert predicted(engine, kind).mechanism == "until-healed"


def test_member_without_its_required_watchdog_is_not_promoted(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.details_of["pg-3"] = MemberDetails({"watchdog": {"mode": "required"}})
    assert engine.inject("primary-frozen").prediction.leaders == ("pg-2",)


@pytest.mark.parametrize(("senders", "measured_seconds"), [(("pg-2", "pg-3"), 61), (("pg-3", "pg-2"), 39)])
def test_the_order_of_the_wal_senders_decides_how_long_strict_mode_waits(
    senders: tuple[str, ...], measured_seconds: int, engine: Engine, driver: ScriptedDriver
) -> None:
    leader, second, third = HEALTHY.members
    members = (leader, replace(second, role="sync_standby"), replace(third, tags={"nosync": True}))
    driver.cluster.seen, driver.cluster.set_to = Cluster("17-main", members), Settings(synchronous="on", strict=True)
    driver.cluster.details_of["pg-1"] = MemberDetails(wal_senders=senders)
    prediction = engine.inject("replica-frozen", ["pg-2"]).prediction
    assert prediction.contains(measured_seconds) and not prediction.contains(50)


def test_prediction_uses_the_leaders_local_parameters(engine: Engine, driver: ScriptedDriver) -> None:
    leader, second, third = HEALTHY.members
    driver.cluster.seen = Cluster("17-main", (leader, replace(second, role="sync_standby"), third))
    driver.cluster.set_to = Settings(synchronous="on")
    driver.cluster.details_of["pg-1"] = MemberDetails({"postgresql": {"parameters": {"synchronous_commit": "local"}}})
    assert engine.inject("replica-frozen", ["pg-2"]).prediction.mechanism == "none"


def test_prediction_accepts_a_quoted_ttl(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.set_to = Settings.from_config({"ttl": "60"})
    prediction = predicted(engine, "primary-frozen")
    assert prediction.contains(57.8) and not prediction.contains(43)


def test_prediction_without_a_dcs_uses_the_last_known_roles(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.set_to = Settings(failsafe=True)
    engine.inject("dcs-lost")
    driver.cluster.seen = None
    assert engine.inject("patroni-frozen", ["pg-3"]).prediction.mechanism == "read-only"


def test_prediction_of_a_second_failover_excludes_the_frozen_former_leader(
    engine: Engine, driver: ScriptedDriver
) -> None:
    first = engine.inject("primary-frozen")
    engine.journal.write(replace(first, since_monotonic=first.since_monotonic - 60))
    _, second, third = HEALTHY.members
    driver.cluster.seen = replace(HEALTHY, members=(second, replace(third, role="leader", state="running")))
    assert predicted(engine, "primary-power-cut").leaders == ("pg-2",)


@pytest.mark.parametrize("config", [{"standby_cluster": {"host": "elsewhere"}}, {"ttl": 86400}], ids=str)
def test_incident_without_a_simulation_can_still_be_injected(
    config: dict[str, Any], engine: Engine, driver: ScriptedDriver
) -> None:
    driver.cluster.set_to = Settings.from_config(config)
    assert engine.inject("primary-frozen").prediction == Prediction("unknown")


@pytest.fixture(params=[20])
def sites(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Two data centres and a witness. The parameter is the round trip between the data centres."""
    nodes = {"A": ("e1", "pg-1", "pg-2"), "B": ("e2", "pg-3"), "C": ("e3",)}
    monkeypatch.setattr(
        "labhelpers.lab.nodes.topology.read_sites", lambda lab: Sites(nodes, (("A", "B", request.param),))
    )


@pytest.mark.usefixtures("sites")
def test_site_power_cut_has_a_range_also_after_a_partition(engine: Engine) -> None:
    plain = predicted(engine, "site-power-cut")
    partition = engine.inject("partition", ["A", "B"])
    engine.journal.write(replace(partition, since_monotonic=partition.since_monotonic - 10))
    after_partition = predicted(engine, "site-power-cut")
    for prediction in (plain, after_partition):
        assert (prediction.leaders, prediction.caveat()) == (("pg-3",), "")
        assert prediction.contains(35), "etcd's leader is lost too, and its successor renews the lease"
    assert [one.cut_off_sites for one in (plain, partition.prediction, after_partition)] == [(), ("B",), ("A", "B")]


@pytest.mark.parametrize("sites", [300], indirect=True)
def test_prediction_names_an_unusual_round_trip_between_sites(engine: Engine, sites: None) -> None:
    assert predicted(engine, "primary-frozen").unmodelled == ("distance (e1, e2, pg-1, pg-2, pg-3)",)


@pytest.mark.usefixtures("sites")
def test_nothing_is_predicted_for_a_flapping_link_or_during_one(engine: Engine) -> None:
    assert engine.inject("link-flaps", ["A", "B"]).question is None
    assert predicted(engine, "site-power-cut") == Prediction("unknown")


@pytest.mark.parametrize(("site_of_pg_3", "leaders"), [("B", ("pg-3",)), ("A", ())])
def test_prediction_uses_the_sites_that_the_members_report(
    site_of_pg_3: str, leaders: tuple[str, ...], engine: Engine, driver: ScriptedDriver
) -> None:
    """The files may say otherwise, since Patroni reads ``site`` only when it starts."""
    listed = (("pg-1", "leader", "A"), ("pg-2", "replica", "A"), ("pg-3", "replica", site_of_pg_3))
    members = [{"name": name, "role": role, "state": "running", "site": site} for name, role, site in listed]
    driver.cluster.seen = read_cluster({"members": members}, HEALTHY.scope)
    driver.cluster.set_to = Settings.from_config({"synchronous_mode": True, "synchronous_cross_site": "remote_only"})
    driver.cluster.details_of = {"pg-3": MemberDetails({"site": "B"}, patroni_version="5.0.0")}
    prediction = predicted(engine, "primary-power-cut")
    assert (prediction.leaders, prediction.otherwise) == (leaders, ())
