"""From a user's files to the outcome of a scenario: the settings that decide the answer reach the simulation."""

from __future__ import annotations

import doctest
import json
from pathlib import Path

import pytest

from labhelpers.cli.main import main
from labhelpers.simulation.report.pool import Simulator
from labhelpers.simulation.report.results import ScenarioResult, surprises
from labhelpers.simulation.report.scenarios import scenario_named
from labhelpers.simulation.spec.cluster import describe
from labhelpers.simulation.spec.options import ClusterOptions

MEMBER = "scope: bank\nname: n1\n"
FAILSAFE = MEMBER + "etcd3: {hosts: 'n1,n2,n3'}\nbootstrap: {dcs: {failsafe_mode: true}}\n"


def result_of(directory: Path, scenario: str, *texts: str, watchdog: bool | None = None) -> ScenarioResult:
    for number, text in enumerate(texts):
        (directory / f"{number}.yml").write_text(text, encoding="utf-8")
    spec = describe(list(map(str, directory.glob("*.yml"))), ClusterOptions(watchdog=watchdog))
    with Simulator(range(3)) as simulator:
        return next(simulator.results(spec, [scenario_named(spec, scenario)]))


def test_cluster_inferred_from_one_file_with_etcd_on_localhost_fails_over(tmp_path: Path) -> None:
    [effect] = result_of(tmp_path, "primary-power-cut", MEMBER + "etcd3: {host: 'localhost:2379'}").effects
    assert effect.outage and {"n2", "n3"} & set(effect.writers)


def test_local_commits_are_lost_in_synchronous_mode(tmp_path: Path) -> None:
    text = "{synchronous_mode: true, postgresql: {parameters: {synchronous_commit: local}}}"
    [effect] = result_of(tmp_path, "primary-isolated", text).effects
    assert (effect.lost_seconds or 0) > 5


def test_a_short_wal_sender_timeout_shortens_the_stall(tmp_path: Path) -> None:
    text = "{synchronous_mode: true, postgresql: {parameters: {wal_sender_timeout: 5s}}}"
    [effect] = result_of(tmp_path, "replica-frozen", text).effects
    assert effect.outage and 4 < effect.outage[1] < 17


def test_failsafe_mode_keeps_the_leader_writable_when_only_etcd_fails(tmp_path: Path) -> None:
    [effect] = result_of(tmp_path, "dcs-lost", FAILSAFE).effects
    assert effect.writers == ("n1",)


def test_the_watchdog_fires_before_failsafe_mode_begins(tmp_path: Path) -> None:
    result = result_of(tmp_path, "dcs-lost", FAILSAFE + "watchdog: {mode: automatic}")
    assert "watchdog-reset" in [surprise.kind for surprise in surprises([result], synchronous=False)]


def test_the_loss_of_the_only_known_consul_server_is_a_loss_of_the_dcs(tmp_path: Path) -> None:
    result = result_of(tmp_path, "etcd-node-lost", MEMBER + "consul: {host: store}")
    assert [surprise.kind for surprise in surprises([result], synchronous=False)] == ["no-dcs"]


@pytest.mark.parametrize("has_device", [True, False])
def test_an_automatic_watchdog_fences_only_if_its_device_exists(tmp_path: Path, has_device: bool) -> None:
    [effect] = result_of(tmp_path, "patroni-crash", MEMBER + "watchdog: {mode: automatic}", watchdog=has_device).effects
    assert (effect.kind == "both") != has_device


def test_replica_frozen_scenario_targets_the_synchronous_standby(tmp_path: Path) -> None:
    first = MEMBER + "bootstrap: {dcs: {synchronous_mode: true}}"
    effect, _ = result_of(tmp_path, "replica-frozen", first, "{name: n2, tags: {nosync: true}}", "name: n3").effects
    assert effect.outage and effect.outage[0] > 15


def test_a_paused_cluster_has_no_failover(tmp_path: Path) -> None:
    [effect] = result_of(tmp_path, "primary-power-cut", "pause: true").effects
    assert effect.outage is None


@pytest.mark.parametrize(
    ("dynamic", "second", "third", "causes"),
    [
        ("", "", "tags: {nofailover: true}", {"tags.nofailover"}),
        ("", "tags: {failover_priority: 0}", "tags: {failover_priority: '-1'}", {"tags.failover_priority"}),
        ("synchronous_mode: true", "tags: {nosync: true}", "tags: {nostream: true}", {"tags.nosync", "tags.nostream"}),
        (
            "synchronous_mode: quorum",
            "tags: {nofailover: 'no'}",
            "tags: {replicatefrom: n2}",
            {"tags.nofailover", "tags.replicatefrom"},
        ),
        ("", "watchdog: {mode: required}", "watchdog: {mode: required}", {"watchdog.mode"}),
        ("pause: true", "tags: {failover_priority: 2}", "tags: {nosync: true, nofailover: false}", {"pause"}),
    ],
)
def test_related_settings_of_a_row_without_a_failover_name_its_cause(
    tmp_path: Path, capfd: pytest.CaptureFixture[str], dynamic: str, second: str, third: str, causes: set[str]
) -> None:
    texts = (f"bootstrap: {{dcs: {{{dynamic}}}}}", second, third)
    findings = findings_of(tmp_path, capfd, texts, "primary-power-cut", "replica-then-primary", "switchover")
    without_failover = [one for one in findings if one["kind"] in ("no-failover", "nobody-leads", "switchover-refused")]
    assert without_failover
    for finding in without_failover:
        assert {name for name in finding["settings"] if not name.startswith("synchronous_")} == causes


def test_related_settings_of_a_start_that_hangs_name_its_timeout(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    texts = ("bootstrap: {dcs: {primary_start_timeout: 100000}}", "")
    [finding] = findings_of(tmp_path, capfd, texts, "postgres-start-hangs")
    assert "primary_start_timeout" in finding["settings"]


def findings_of(directory: Path, capfd: pytest.CaptureFixture[str], texts: tuple[str, ...], *scenarios: str) -> list:
    paths = [directory / f"n{number}.yml" for number in range(1, len(texts) + 1)]
    for path, text in zip(paths, texts, strict=True):
        path.write_text(f"scope: bank\nname: {path.stem}\n{text}", encoding="utf-8")
    options = ["--json", "--runs", "1", "--no-watchdog", *(f"--scenario={name}" for name in scenarios)]
    with pytest.raises(SystemExit, match=r"^0$"):
        main(["simulate", *map(str, paths), *options])
    return json.loads(capfd.readouterr().out)["surprises"]


def test_comparison_reports_that_no_scenario_differs_and_names_a_misspelled_setting(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    old, new = tmp_path / "old.yml", tmp_path / "new.yml"
    old.write_text("ttl: 30", encoding="utf-8")
    new.write_text("{max_timelines_history: 5, failsave_mode: true}", encoding="utf-8")
    with pytest.raises(SystemExit, match=r"^0$"):
        main(["simulate", str(old), "--against", str(new), "--runs", "1"])
    output = capfd.readouterr().out
    assert "No scenario ends differently" in output and "failsave_mode" in output


def test_documented_sequence_of_stops_and_starts_gives_its_result() -> None:
    page = Path(__file__).parents[3] / "docs" / "simulate.md"
    failed, attempted = doctest.testfile(str(page), module_relative=False, encoding="utf-8")
    assert attempted and not failed
