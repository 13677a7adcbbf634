"""Between an election in an empty DCS and the leader's next HA loop cycle, there is no dynamic configuration."""

from __future__ import annotations

import time
from unittest.mock import Mock

import httpx2
import pytest

from labhelpers.common.errors import PatroniUnreachableError
from labhelpers.course.checks import run_check
from labhelpers.lab.clients import patroni
from labhelpers.lab.nodes.topology import load_topology
from tests.support import scripted_lab


class RecoveringCluster(patroni.Patroni):
    """pg-2 leads and the others stream. ``GET /config`` answers as Patroni does, with or without a ``config`` key."""

    has_config = False

    def leader(self) -> str:
        return "pg-2"

    def _service(self, node: str) -> Mock:
        return Mock(ask=lambda method, path, **_: self._answer(node, path))

    def _answer(self, node: str, path: str) -> httpx2.Response:
        if path == "config":
            error_page = httpx2.Response(502, html="<!DOCTYPE HTML>\n<h1>Error response</h1>")
            return httpx2.Response(200, json={"ttl": 20}) if self.has_config else error_page
        role = {"role": "primary"} if node == "pg-2" else {"role": "replica", "replication_state": "streaming"}
        return httpx2.Response(200, json={"state": "running", "timeline": 5, "dcs_last_seen": time.time(), **role})


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> RecoveringCluster:
    monkeypatch.setattr(patroni, "may_send", lambda topology: True)
    return RecoveringCluster(load_topology("test-unit"))


@pytest.mark.parametrize("name", ["task.etcd-accepted", "task.cluster-back"])
def test_dcs_recovery_task_requires_the_dynamic_configuration(cluster: RecoveringCluster, name: str) -> None:
    lab = scripted_lab.lab(patroni=cluster, etcd=Mock())
    assert not run_check(lab, name).passed
    cluster.has_config = True
    assert run_check(lab, name).passed


def test_dcs_recovery_task_refuses_replicas_that_stream_with_another_history(cluster: RecoveringCluster) -> None:
    cluster.has_config = True
    forks = {"pg-1": "0/54CCAA8", "pg-2": "0/54CCAA8", "pg-3": "0/54F3BB8"}
    lab = scripted_lab.lab(lambda node, _: (0, f"4\t{forks[node]}\tno target", ""), patroni=cluster)
    [finding] = run_check(lab, "task.cluster-back").findings
    assert "lacks commits that exist on pg-3, and" in finding.observed
    forks["pg-3"] = forks["pg-2"]
    assert run_check(lab, "task.cluster-back").passed


def test_error_names_the_status_instead_of_quoting_an_html_page(cluster: RecoveringCluster) -> None:
    with pytest.raises(PatroniUnreachableError, match=r"\(502 Bad Gateway\)"):
        cluster.get("pg-2", "config")
