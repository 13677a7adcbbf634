"""The simulator runs the release of Patroni that matters, whichever is installed, and says which and why."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from labhelpers.common.patroni import releases
from labhelpers.incidents.prediction import healthy, predict
from labhelpers.incidents.prediction.unmodelled import MemberDetails
from labhelpers.recording import experiment
from labhelpers.simulation import Fault, InitialState, SimulatedCluster, simulate
from labhelpers.simulation.patroni_versions import MAIN_RELEASES, closest_release, code_directory
from labhelpers.simulation.sources.keys import ADDED_KEYS, is_newer
from labhelpers.simulation.sources.release import choose_release
from labhelpers.simulation.sources.rest_api import RestApi, TlsFiles

HERE = Path(__file__).parent
MEMBERS = ("pg-1", "pg-2", "pg-3")
ONE_RUN = ("--scenario", "primary-power-cut", "--runs", "1")


def run_python(*arguments: object, text: str = "", **variables: object) -> subprocess.CompletedProcess[str]:
    environment = os.environ | {"WORKSHOP_LANGUAGE": "en", "WORKSHOP_PATRONI": "", "COLUMNS": "100"}
    environment |= {name: str(value) for name, value in variables.items()}
    argv = [sys.executable, *map(str, arguments)]
    return subprocess.run(
        argv, env=environment, cwd=HERE.parents[2], input=text, capture_output=True, text=True, check=False
    )


def workshop_simulate(text: str, *options: object, **variables: object) -> subprocess.CompletedProcess[str]:
    return run_python("-m", "labhelpers.cli", "simulate", "-", *options, text=text, **variables)


def query_for(*versions: str):
    details = {
        node: MemberDetails({"name": node}, {"synchronous_commit": "on"}, patroni_version=version)
        for node, version in zip(MEMBERS, versions, strict=True)
    }
    cluster = replace(healthy(MEMBERS, ("e1", "e2", "e3")), details=details, nodes_patroni="4.0")
    return cluster.ask(Fault("freeze", ("pg-1",)))


@pytest.mark.fast
@pytest.mark.parametrize(
    ("text", "release"),
    [
        ("{name: site, tags: {site: A}}", "4.0.7"),
        ("thread_pool_size: 8", "4.0.11"),
        ("tags: {sync_priority: 2}", "4.1.6"),
        ("{site: A, tags: {sync_priority: 2}}", "5.0.0"),
        ("primary_race_backoff: 30", "5.0.0"),
        ("bootstrap: {dcs: {postgresql: {parameters_primary: {}}}}", "5.0.0"),
        ("PATRONI_NAME=db1\nPATRONI_SITE=A", "5.0.0"),
        ("PATRONI_CONFIGURATION='{site: A}'", "5.0.0"),
    ],
)
def test_default_is_the_oldest_release_that_knows_every_key(text: str, release: str, tmp_path: Path) -> None:
    (tmp_path / "a.yml").write_text(text, encoding="utf-8")
    for source in (tmp_path, tmp_path / "a.yml"):
        assert choose_release([str(source)], TlsFiles(), None).release == release


@pytest.mark.fast
def test_rest_api_decides_before_the_keys_and_the_option_before_both(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(RestApi, "get", lambda *_: {"patroni": {"version": "4.1.3"}})
    (tmp_path / "a.yml").write_text("site: A", encoding="utf-8")
    sources = [str(tmp_path / "a.yml"), "http://db1.invalid"]
    choices = (choose_release(sources, TlsFiles(), requested) for requested in (None, "4.0.9"))
    assert [(choice.release, choice.reason) for choice in choices] == [("4.1.3", "rest-api"), ("4.0.9", "option")]


@pytest.mark.fast
def test_untested_version_of_a_cluster_is_simulated_with_the_closest_release() -> None:
    expected = {"3.3.2": "4.0.7", "4.0.2": "4.0.7", "4.0.99": "4.0.11", "4.2.0": "4.1.6", "5.0": "5.0.0"}
    assert {version: closest_release(version) for version in expected} == expected


@pytest.mark.fast
def test_untested_version_is_refused_in_one_line() -> None:
    result = workshop_simulate("ttl: 30", "--patroni", "4.0.12")
    assert (result.returncode, result.stdout) == (2, "")
    assert result.stderr == (
        "workshop: The simulator is not tested with Patroni 4.0.12. Choose a series (4.0, 4.1, 5.0) or a release "
        "(4.0.7–4.0.11, 4.1.0–4.1.6, 5.0.0).\n"
    )


def test_python_api_refuses_an_untested_version() -> None:
    result = run_python("-c", "from labhelpers.simulation import simulate", WORKSHOP_PATRONI="3.3")
    assert "UnsupportedPatroniError: The simulator is not tested with Patroni 3.3." in result.stderr


def test_output_does_not_depend_on_the_installed_patroni() -> None:
    text = "{synchronous_mode: true, postgresql: {basebackup: []}}"
    installed = (code_directory(release) for release in (MAIN_RELEASES[0], MAIN_RELEASES[-1]))
    old, new = (workshop_simulate(text, *ONE_RUN, "--verbose", PYTHONPATH=path).stdout for path in installed)
    assert old == new and "\nPatroni 4.0.7, the version of Debian 13" in old


def test_newer_keys_choose_a_release_and_are_ignored_by_an_older_one() -> None:
    text = "{synchronous_mode: true, postgresql: {parameters_primary: {synchronous_commit: off}}}"
    new, old = (
        json.loads(workshop_simulate(text, *ONE_RUN, "--json", *options).stdout)
        for options in ((), ("--patroni", "4.1"))
    )
    assert (new["patroni"], new["patroni_reason"], new["ignored"]) == ("5.0.0", "keys", [])
    assert {"newer-keys", "commits-do-not-wait"} <= {caveat["topic"] for caveat in new["caveats"]}
    assert new["scenarios"][0]["worst_lost_seconds"] > 0 == old["scenarios"][0]["worst_lost_seconds"]
    assert (old["patroni"], old["patroni_reason"]) == ("4.1.6", "option")
    assert [key["path"] for key in old["ignored"]] == ["postgresql.parameters_primary"]


def test_prediction_and_its_log_come_from_the_version_that_the_nodes_run(monkeypatch, capsys) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")
    upgraded = query_for("5.0.0", "5.0.0", "5.0.0")
    prediction = predict(upgraded)
    assert "/v5.0.0/" in prediction.url and not prediction.caveat()
    source = (code_directory("5.0.0") / "patroni/ha.py").read_text(encoding="utf-8").splitlines()
    assert prediction.reason.text in source[int(prediction.url.rpartition("#L")[2]) - 1]
    experiment.explain(Mock(question=lambda: upgraded))
    log = capsys.readouterr().out
    assert "run of Patroni 5.0.0" in log and f"{prediction.reason.member}  {prediction.reason.source}" in log


@pytest.mark.fast
def test_prediction_names_the_members_that_run_another_version(monkeypatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")
    assert predict(query_for("4.0.7", "5.0.0", "4.0.7")).unmodelled == ("Patroni 5.0.0 (pg-2)",)
    assert predict(query_for("4.0.2", "4.0.2", "")).caveat() == "Simulated with Patroni 4.0.7."


def test_prediction_says_why_the_nodes_version_is_not_at_hand(tmp_path: Path, monkeypatch, capsys) -> None:
    monkeypatch.setattr(releases, "CACHE", tmp_path)
    for name, value in {"WORKSHOP_LANGUAGE": "en", "PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(tmp_path)}.items():
        monkeypatch.setenv(name, value)
    query = query_for("4.1.2", "4.1.2", "4.1.2")
    sentence = predict(query).sentence()
    assert sentence.startswith("There is no simulated prediction. Patroni 4.1.2 could not be downloaded")
    experiment.explain(Mock(question=lambda: query))
    assert capsys.readouterr().out == f"{sentence}\n"


@pytest.mark.parametrize("release", MAIN_RELEASES[1:])
def test_added_keys_agree_with_the_schema_of_each_release(release: str) -> None:
    def schema(version: str) -> set[str]:
        script = "from labhelpers.common.patroni.settings import schema_paths; print(*schema_paths())"
        return set(run_python("-c", script, PYTHONPATH=code_directory(version)).stdout.split())

    paths = schema(release)
    always_read = {"postgresql.basebackup", "bootstrap.dcs.postgresql.basebackup"}
    assert set() < paths - schema(MAIN_RELEASES[0]) - always_read <= set(ADDED_KEYS)
    assert not [path for path in paths if is_newer(path, release)]


@pytest.mark.fast
def test_shutdown_hands_over_without_waiting_for_the_next_cycle() -> None:
    """Since Patroni 4.1.6, SIGTERM only sets a flag, and another thread wakes the HA loop."""
    cluster = SimulatedCluster({"pg-1": {}, "pg-2": {}}, settings={"ttl": 90, "loop_wait": 60})
    faults = [Fault("shutdown", ("pg-1",))]
    outcomes = [simulate(cluster, faults, InitialState("pg-1"), seed).outcome for seed in range(3)]
    assert all(outcome.kind == "another" and (outcome.seconds or 0) < 10 for outcome in outcomes)


@pytest.mark.long
@pytest.mark.parametrize("release", releases.RELEASES)
def test_each_supported_release_is_simulated(release: str) -> None:
    names = ("test_each_fault.py", "test_patroni_stubs.py", "test_dcs_scenarios.py")
    result = run_python("-m", "pytest", *(HERE / name for name in names), WORKSHOP_PATRONI=release)
    assert result.returncode == 0, result.stdout
    table = workshop_simulate("synchronous_mode: true", *ONE_RUN, "--patroni", release)
    assert table.returncode == 0 and f"Patroni {release}, as you asked." in table.stdout
