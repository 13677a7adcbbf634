"""The checks of chapter 12 on scripted nodes: systemd's handling of a dead Patroni, and an unresponsive Patroni."""

from __future__ import annotations

import re
from types import SimpleNamespace

import pytest

from labhelpers.course.checks import run_check
from labhelpers.lab.lab import Lab
from tests.support.scripted_lab import Reply, lab


def told(node: str, **facts: str) -> Lab:
    """Three databases in order, and other answers on that one."""

    def reply(name: str, command: str) -> Reply:
        node_facts = {"restart": "always", "unread": "no", "load_state": "loaded", "delay_us": "100000", "state": "Ssl"}
        node_facts |= {"unit_file": "Restart=no", "drop_ins": "restart.conf"}
        node_facts |= facts if name == node else {}
        questions = re.findall(r"echo '=====workshop:(\w+)'", command)
        return 0, "".join(f"=====workshop:{q}\n{node_facts[q]}\n=====workshop:0\n" for q in questions), ""

    return lab(reply)


@pytest.mark.parametrize("restart", ["always", "on-failure", "on-abnormal", "on-abort"])
def test_each_systemd_restart_setting_for_patroni_is_accepted(restart: str) -> None:
    assert run_check(told("pg-2", restart=restart), "12.restart").passed


def test_a_process_stopped_by_a_signal_is_found_though_its_service_is_active() -> None:
    findings = run_check(told("pg-3", state="Tsl"), "12.alive").findings
    assert [(finding.key, finding.node) for finding in findings] == [("patroni-frozen", "pg-3")]
    assert run_check(told("pg-3"), "12.alive").passed


def test_missing_watchdog_is_reported_but_not_for_an_unreachable_member() -> None:
    scripted_lab = lab(lambda name, command: (0, "", ""))
    answers = {"pg-1": {}, "pg-2": {"watchdog_failed": True}, "pg-3": None}
    scripted_lab.patroni = SimpleNamespace(node_status=lambda node, timeout: answers[node])
    findings = run_check(scripted_lab, "12.watchdog").findings
    assert [(finding.key, finding.node) for finding in findings] == [("watchdog-missing", "pg-2")]
