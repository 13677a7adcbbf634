"""The checks of chapter 17 on scripted nodes: the proxies' targets, and HAProxy's detection time."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from labhelpers.course.chapters.ch17_client_routing import seconds_until_up
from labhelpers.course.checks import run_check
from labhelpers.lab.lab import Lab
from tests.support.scripted_lab import lab, probed

CONFIG = "defaults\n    default-server inter {inter} fall 3 rise {rise}\nlisten a\n    server pg-1 pg-1:5432 check\n"
POOL = "[databases]\napp = host={host} port=5001\n\n[pgbouncer]\npool_mode = transaction\n"


def told(**facts: tuple[int, str]) -> Lab:
    """A lab whose leader is pg-1, and whose backup server answers so."""
    scripted_lab = lab(lambda name, command: probed(command, facts))
    scripted_lab.patroni = SimpleNamespace(leader=lambda: "pg-1")
    return scripted_lab


def keys(here: Lab, name: str) -> list[str]:
    return [finding.key for finding in run_check(here, name).findings]


def status(*up: str, down: str = "DOWN 1/2") -> tuple[int, str]:
    rows = [f"{port},{node},{'UP' if node in up else down}" for port in "ab" for node in ("pg-1", "pg-2")]
    return 0, "\n".join(["# pxname,svname,status", "a,FRONTEND,OPEN", *rows, "a,BACKEND,UP"])


def test_haproxy_must_route_only_to_the_leader() -> None:
    assert keys(told(status=status("pg-1")), "17.haproxy") == []
    assert keys(told(status=status("pg-1", "pg-2")), "17.haproxy") == ["wrong-servers", "wrong-servers"]
    assert keys(told(status=status()), "17.haproxy") == ["wrong-servers", "wrong-servers"]
    assert keys(told(), "17.haproxy") == ["haproxy-silent"]
    assert keys(told(status=(0, "<html>\npg-1")), "17.haproxy") == ["haproxy-silent"]


def test_server_that_haproxy_does_not_check_gets_connections_too() -> None:
    findings = run_check(told(status=status("pg-1", down="no check")), "17.haproxy").findings
    assert [finding.key for finding in findings] == ["wrong-servers", "wrong-servers"]
    assert findings[0].observed.endswith("pg-1, pg-2")


def test_pgbouncer_that_bypasses_haproxy_or_is_stopped_is_reported() -> None:
    assert keys(told(file=(0, POOL.format(host="127.0.0.1"))), "17.pooler") == []
    assert keys(told(file=(0, POOL.format(host="pg-2"))), "17.pooler") == ["pooler-bypasses"]


@pytest.mark.parametrize(
    ("file", "observed"),
    [
        ((1, ""), "exit status 1"),
        ((0, POOL.format(host="pg-1") + "pool_size 5\n"), "line 6"),
        ((0, POOL.format(host="pg-1").replace("app =", "* =")), "host=pg-1"),
    ],
)
def test_pooler_check_does_not_pass_a_target_that_it_has_not_read(file, observed):
    [finding] = run_check(told(file=file), "17.pooler").findings
    assert observed in finding.observed


@pytest.mark.parametrize(("row", "key"), [("t|on", "pooler-on-replica"), ("f|on", "pooler-read-only")])
def test_pooler_check_tells_why_writes_would_be_refused(row, key):
    file = {"file": POOL.format(host="127.0.0.1")}
    scripted = lab(lambda name, command: (0, row, "") if "psql" in command else probed(command, file))
    assert keys(scripted, "17.pooler") == [key]


def test_pooler_check_fails_if_no_query_passes() -> None:
    refusing_lab = lab(lambda name, command: (2, "", "refused") if "psql" in command else probed(command, {}))
    assert keys(refusing_lab, "17.pooler") == ["pooler-stopped"]


@pytest.mark.parametrize(
    ("inter", "rise", "needed"), [("3s", 2, 6.0), ("1s", 1, 1.0), ("500ms", 2, 1.0), ("2000", 1, 2.0)]
)
def test_haproxy_detection_time_is_inter_times_rise(inter: str, rise: int, needed: float) -> None:
    assert seconds_until_up(CONFIG.format(inter=inter, rise=rise)) == needed


@pytest.mark.parametrize(
    ("options", "needed"),
    [("inter 1s", 2.0), ("inter 1sec", 2.0), ("downinter 1s fastinter 500", 1.5), ("rise 1 # inter 1s", 3.0)],
)
def test_haproxy_server_options_override_the_defaults(options: str, needed: float) -> None:
    assert seconds_until_up(f"{CONFIG.format(inter='3s', rise=2).rstrip()} {options}") == needed


def test_haproxy_default_server_of_one_proxy_does_not_apply_to_the_next() -> None:
    assert seconds_until_up("listen a\n default-server inter 1s\n server x x:1\nlisten b\n server x x:1") == 4.0


def test_haproxy_defaults_apply_to_missing_settings() -> None:
    assert seconds_until_up("listen a\n    server pg-1 pg-1:5432 check\n") == 4.0


def test_solution_for_a_wrong_route_shows_the_port_of_the_health_check() -> None:
    finding = run_check(told(status=status()), "17.haproxy").findings[0]
    assert "check port 8008" in finding.remedy and "server " in finding.command
