"""Patroni 5.0's sites: a member's ``site`` and ``--site`` are one notion, and the rows agree with runs on a lab."""

from __future__ import annotations

import json
import os
import subprocess
import sys

import pytest

SITES = ("--site=A=pg-1,pg-2,e1", "--site=B=pg-3,e2", "--site=C=e3")
TIMES = {"ttl": 25, "loop_wait": 4, "synchronous_mode": True}


def simulate(settings: dict[str, object], *arguments: object) -> dict:
    argv = [sys.executable, "-m", "labhelpers.cli", "simulate", "-", "--json", "--runs=2", *map(str, arguments)]
    environment = os.environ | {"WORKSHOP_PATRONI": "", "WORKSHOP_LANGUAGE": "en"}
    return json.loads(
        subprocess.run(argv, input=json.dumps(settings), env=environment, text=True, stdout=subprocess.PIPE).stdout
    )


@pytest.fixture
def files(tmp_path):
    for name, site in (("pg-1", "A"), ("pg-2", "A"), ("pg-3", "B")):
        (tmp_path / f"{name}.yml").write_text(f"{{scope: shop, name: {name}, site: {site}}}", encoding="utf-8")
    return sorted(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("mode", "is_strict", "measured"),
    [
        ("local_only", False, {"site-A-lost": None}),
        ("prefer_local", False, {"primary-power-cut": ("pg-2", 27.1)}),
        ("remote_only", False, {"primary-power-cut": ("pg-3", 25.7), "site-A-lost": ("pg-3", 25.3, 27.4)}),
        ("prefer_remote", True, {"site-A-lost": None}),
        ("local_only", True, {"primary-power-cut": None}),
    ],
)
def test_rows_agree_with_the_lab(mode: str, is_strict: bool, measured: dict) -> None:
    """On the lab, this member accepted writes after these seconds; or none did within 50 s. The lab was overloaded."""
    settings = TIMES | {"synchronous_cross_site": mode, "synchronous_mode_strict": is_strict}
    document = simulate(settings, *SITES, "--runs=4", *(f"--scenario={name}" for name in measured))
    assert len(document["scenarios"]) == len(measured)
    for row in document["scenarios"]:
        [effect] = row["effects"]
        writer, *outages = measured[row["name"]] or [None]
        low, high = effect["outage_seconds"]
        assert effect["writers"] == ([writer] if writer else [])
        assert all(low <= seconds <= high + 1 and effect["lost_seconds"] == 0 for seconds in outages)


def test_loss_after_a_cut_separates_the_replication_modes() -> None:
    """On the lab, asynchronous mode lost the commits since the cut, and with ``remote_only`` nobody took over."""
    remote = TIMES | {"synchronous_cross_site": "remote_only"}
    asynchronous, synchronous, strict = (
        simulate(settings, *SITES, "--scenario=site-*-lost-after-cut")
        for settings in ({"ttl": 25}, remote, remote | {"synchronous_mode_strict": True})
    )
    [row] = asynchronous["scenarios"]
    assert (row["name"], round(row["worst_lost_seconds"])) == ("site-A-lost-after-cut", 90)
    for document, lost_seconds, finding in ((synchronous, "unknown", "left-behind"), (strict, 0, "commits-wait")):
        [row] = document["scenarios"]
        assert (row["worst_outage_seconds"], row["worst_lost_seconds"]) == (1e9, lost_seconds)
        assert [one["kind"] for one in document["surprises"]] == [finding]


def test_sites_in_the_files_and_in_the_option_give_the_same_rows(files) -> None:
    settings, scenario = TIMES | {"synchronous_cross_site": "remote_only"}, "--scenario=site-*-lost"
    from_option = simulate(settings, *SITES, scenario)
    from_files = simulate(settings, *files, "--site=A=e1", "--site=B=e2", "--site=C=e3", scenario)
    assert from_files["scenarios"] == from_option["scenarios"] and len(from_files["scenarios"]) == 3
    topics = [{caveat["topic"] for caveat in document["caveats"]} for document in (from_option, from_files)]
    assert ["site-not-set" in names for names in topics] == [True, False]


def test_sites_that_contradict_or_are_missing_get_a_message(files) -> None:
    settings = TIMES | {"synchronous_cross_site": "remote_only"}
    assert "puts pg-3 in A, but its configuration says site: B" in simulate(settings, *files, "--site=A=pg-3")["error"]
    assert "depends on the sites of pg-2, pg-3" in simulate(settings, files[0])["error"]
    caveats = simulate(settings, *files, "--scenario=switchover")["caveats"]
    assert any("These have none: e1, e2, e3." in caveat["text"] for caveat in caveats)


def test_run_outlasts_a_long_race_backoff() -> None:
    """The replicas wait for all of it while the primary still sends them WAL."""
    [row] = simulate({"primary_race_backoff": 200}, "--scenario=patroni-crash")["scenarios"]
    assert [effect["kind"] for effect in row["effects"]] == ["both"]


def test_chapter_27_is_right_that_one_remote_standby_is_enough() -> None:
    sites = ("--site=paris=pg-1,pg-2,pg-3,e1", "--site=lyon=pg-4,pg-5,e2", "--site=lille=e3")
    settings = {"synchronous_mode": True, "synchronous_cross_site": "prefer_remote"}
    rows = simulate(settings, "--members=5", *sites, "--scenario=site-*-lost", "--scenario=site-*-isolated")[
        "scenarios"
    ]
    assert len(rows) == 6 and all(row["worst_outage_seconds"] < 1e9 and row["worst_lost_seconds"] == 0 for row in rows)
