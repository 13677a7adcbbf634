"""What a trial takes from the user's files, what it refuses, and in which order it plays."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from labhelpers.common.errors import UsageError
from labhelpers.common.paths import LabPaths
from labhelpers.lifecycle.playbook import no_progress
from labhelpers.simulation.model import Fault
from labhelpers.simulation.report.pool import Simulator
from labhelpers.trial import cluster, settings
from labhelpers.trial.plan import Limits, Plan, choose_scenarios, make_plan
from tests.standalone.unit.trial.plans import NOBODY, SITES, case_of, layout_of


def parameters(**values: Any) -> dict[str, Any]:
    return {"postgresql": {"parameters": values}}


def test_only_numbers_and_keywords_are_applied_and_the_rest_is_named(tmp_path: Path) -> None:
    dynamic = {"ttl": 25, "pause": True, "check_timeline": "/etc/passwd"} | parameters(
        archive_command="scp %p 192.0.2.1:",
        wal_sender_timeout="20s",
        tcp_keepalives_idle=10,
        synchronous_commit="on'\narchive_command='id",
    )
    local = {
        "etcd3": {"hosts": "192.0.2.1:2379", "password": "secret"},
        "postgresql": {"callbacks": {"on_start": "/bin/id"}, "use_pg_rewind": True},
        "tags": {"nosync": True, "replicatefrom": "192.0.2.7"},
        "watchdog": {"mode": "required", "device": "/dev/watchdog"},
    }
    layout = layout_of(tmp_path, local, dynamic, members=("db1", "db2"))
    assert layout.dynamic == {"ttl": 25} | parameters(wal_sender_timeout="20s", tcp_keepalives_idle=10)
    assert layout.local("db1") == {
        "tags": {"nosync": True},
        "watchdog": {"mode": "required"},
        "postgresql": {"use_pg_rewind": True},
    }
    assert "pause" not in layout.spec.cluster.settings, "the simulation must have the lab's settings"
    assert settings.left_out(layout.spec, [layout.dynamic, layout.local("db1")]) == [
        *("archive_command", "callbacks", "check_timeline", "etcd3", "pause", "synchronous_commit"),
        *("tags.replicatefrom", "watchdog.device"),
    ]


def test_sizes_are_capped_in_any_unit() -> None:
    given = parameters(max_connections="2000", wal_keep_size="64GB", max_slot_wal_keep_size="1GB", max_wal_senders="x")
    assert settings.for_lab(given, {}) == parameters(
        max_connections=200, wal_keep_size=512, max_slot_wal_keep_size="1GB"
    )
    assert list(settings.capped(given)) == ["max_connections 2000 → 200", "wal_keep_size 64GB → 512MB"]


@pytest.mark.parametrize(
    ("given", "applied"),
    [
        ("DB3", 'FIRST 1 ("pg-3")'),
        ('any 2 (db3, "backup.example.org", db2)', 'ANY 2 ("pg-3", "absent1", "pg-2")'),
        ("2 (db2, *)", 'FIRST 2 ("pg-2", *)'),
        ("", None),
    ],
)
def test_standby_names_are_translated(given: str, applied: str | None) -> None:
    config = settings.for_lab({"synchronous_standby_names": given}, {"db2": "pg-2", "db3": "pg-3"})
    assert config.get("synchronous_standby_names") == applied


def test_upstream_member_is_translated(tmp_path: Path) -> None:
    layout = layout_of(tmp_path, {"tags": {"replicatefrom": "db3"}}, members=("db1", "db2", "db3"))
    assert layout.local("db1") == {"tags": {"replicatefrom": "pg-3"}}


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"members": 4}, "has 4 and 3. Use .* simulate"),
        ({"members": 1}, "has 1 and 3"),
        ({"dcs_nodes": 5}, "has 3 and 5"),
        ({"dcs": "consul"}, "uses Consul.*--dcs etcd"),
    ],
)
def test_cluster_that_does_not_fit_is_refused(tmp_path: Path, options: dict[str, Any], message: str) -> None:
    with pytest.raises(UsageError, match=message):
        layout_of(tmp_path, **options)


def test_etcd_on_a_members_machine_fails_with_it(tmp_path: Path) -> None:
    on_lab = layout_of(tmp_path, members=2, dcs_nodes=("witness", "db1", "db2")).on_lab
    assert on_lab(Fault("power-cut", ("db1",))).nodes == ("pg-1", "e2")
    assert on_lab(Fault("partition", groups=(("db1",), ("db2", "witness")))).groups == (
        ("pg-1", "e2"),
        ("pg-2", "e3", "e1"),
    )
    assert on_lab(Fault("freeze-dcs", ("db1",))) == Fault("freeze", ("e2",))
    assert on_lab(Fault("crash-patroni", ("db1",))).nodes == ("pg-1",)


@pytest.mark.parametrize(("name", "on_lab"), [("paris", "paris"), ("dc.1", "site-1"), ("etcd", "site-1")])
def test_site_keeps_its_name_if_the_lab_accepts_it(tmp_path: Path, name: str, on_lab: str) -> None:
    sites = {name: ("db1", "db2", "e1", "e2"), "B": ("db3", "e3")}
    assert layout_of(tmp_path, dcs_nodes=("e1", "e2", "e3"), sites=sites).sites[name] == on_lab


def test_scenarios_are_the_default_ones_or_those_that_the_lab_has(tmp_path: Path) -> None:
    spec = layout_of(tmp_path, **SITES).spec
    assert {scenario.name for scenario in choose_scenarios(spec, ())} == {
        *("switchover", "primary-power-cut", "primary-frozen", "primary-isolated", "etcd-node-lost"),
        *("site-A-lost", "site-B-lost", "site-C-lost"),
    }
    assert [scenario.name for scenario in choose_scenarios(spec, ["switchover*"])] == ["switchover"]
    for name in ("switchover-slow-stop", "longest-partition", "dcs-no-leader"):
        with pytest.raises(UsageError, match=f"cannot play {name}"):
            choose_scenarios(spec, ["switchover", name])


def test_runs_take_turns_and_spread_over_the_cycle(tmp_path: Path) -> None:
    layout = layout_of(tmp_path, **SITES)
    bad, good = case_of(layout, "site-A-lost", NOBODY, "db2"), case_of(layout, "site-A-lost")
    assert list(Plan(layout, [[bad, good]], runs=3).schedule()) == [(bad, 0), (good, 0), (bad, 5)]


def test_fault_outlasts_the_failover_and_the_limit(tmp_path: Path) -> None:
    layout = layout_of(tmp_path)
    cases = [[case_of(layout, "primary-frozen")]]
    assert Plan(layout, cases).fault_seconds == 70
    assert Plan(layout, cases, limits=Limits(outage_seconds=100)).fault_seconds == 120


def test_built_in_client_moves_to_a_surviving_member_only_if_the_program_dies(tmp_path: Path) -> None:
    layout = layout_of(tmp_path, **SITES)
    plan = Plan(layout, [], program_site="B")
    names = ("site-B-lost", "site-A-lost", "site-B-isolated")
    assert [plan.surviving_site(case_of(layout, name)) for name in names] == ["A", None, None]


@pytest.mark.slow
def test_worst_standby_comes_first(tmp_path: Path) -> None:
    layout = layout_of(tmp_path, dynamic={"synchronous_mode": True}, **SITES)
    with Simulator(range(1)) as simulator:
        [cases] = make_plan(layout, ["site-A-lost"], simulator).cases
        with pytest.raises(UsageError, match="no site 'D'"):
            make_plan(layout, [], simulator, program_site="D")
    assert [(case.standbys, case.effects[0].writers) for case in cases] == [(("db2",), ()), (("db3",), ("db3",))]


def test_lab_that_no_trial_has_built_is_refused(state: Path) -> None:
    paths = LabPaths("test-try")
    paths.root.mkdir(parents=True)
    paths.description.touch()
    with pytest.raises(UsageError, match="not built by a trial"), cluster.own_lab(paths.lab, None, no_progress):
        pytest.fail("the lab was used")
