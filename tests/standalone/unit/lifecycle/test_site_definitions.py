"""What ``sites.define`` refuses, and what it writes into Patroni's file."""

from __future__ import annotations

import os
import subprocess

import pytest
import yaml

from labhelpers import sites
from labhelpers.common.errors import UsageError
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.sites import _SET_SITE

TWO = {"A": "pg-1", "B": "pg-2"}


@pytest.mark.parametrize(
    ("nodes", "round_trip", "message"),
    [
        ({"A": "pg-1"}, 0, "at least two sites"),
        ({"A": "pg-1", "pg-2": "pg-2"}, 0, "already stands for nodes"),
        ({"A": "pg-1", "Leader": "pg-2"}, 0, "already stands for nodes"),
        ({"A": "pg-1", "B; reboot": "pg-2"}, 0, "not a valid site name"),
        ({"A": "etcd", "B": "e2"}, 0, "e2 is in two sites"),
        ({"A": "pg-1", "B": "pg-9"}, 0, "no node 'pg-9'"),
        ({"A": "pg-1", "B": ""}, 0, "name is missing"),
        (TWO, -1, "from 0 to 1000"),
        (TWO, "8", "from 0 to 1000"),
        (TWO, {"A-B": 8}, "not a pair"),
        (TWO, {("A", "B"): 8, ("B", "A"): 9}, "one round trip between A and B"),
        (TWO | {"C": "e3"}, {("A", "B"): 8}, "one round trip between A and C"),
    ],
)
def test_wrong_sites_are_refused(nodes, round_trip, message):
    with pytest.raises(UsageError, match=message):
        sites.define(Lab(load_topology("test-unit")), nodes, round_trip)


@pytest.mark.parametrize("content", ["", '{"nodes": {"A"', '{"nodes": ["A"]}'])
def test_damaged_file_is_set_aside_and_leaves_no_sites(tmp_path, monkeypatch, capsys, content):
    monkeypatch.setattr("labhelpers.common.paths.STATE", tmp_path)
    file = tmp_path / "labs/test-unit/current/sites.json"
    file.parent.mkdir(parents=True)
    file.write_text(content)
    assert not load_topology("test-unit").sites
    assert "sites.json" in capsys.readouterr().err
    assert [kept.read_text() for kept in file.parent.glob("sites.json.damaged-*")] == [content]


def set_site(directory, site, version="5.0.0-1"):
    (directory / "dpkg-query").write_text(f"#!/bin/sh\necho {version}")
    (directory / "dpkg-query").chmod(0o755)
    script = _SET_SITE.format(file=directory / "patroni.yml", site=site)
    environment = {"PATH": f"{directory}:{os.environ['PATH']}"}
    printed = subprocess.run(["bash", "-ec", script], env=environment, capture_output=True, text=True, check=True)
    return printed.stdout.strip(), yaml.safe_load((directory / "patroni.yml").read_text())


@pytest.mark.slow
def test_site_is_set_replaced_and_removed_only_on_patroni_5(tmp_path):
    (tmp_path / "patroni.yml").write_text("name: pg-1")
    assert set_site(tmp_path, "A", "4.0.7-3") == ("", {"name": "pg-1"})
    assert set_site(tmp_path, "A") == ("site=A", {"name": "pg-1", "site": "A"})
    assert set_site(tmp_path, "no") == ("site=no", {"name": "pg-1", "site": "no"})
    assert set_site(tmp_path, "") == ("site=", {"name": "pg-1"})


@pytest.mark.slow
@pytest.mark.parametrize("site", ["A", ""])
def test_users_own_site_stays(tmp_path, site):
    (tmp_path / "patroni.yml").write_text('site: "paris"  # mine\n')
    assert set_site(tmp_path, site) == ("site=paris", {"site": "paris"})
