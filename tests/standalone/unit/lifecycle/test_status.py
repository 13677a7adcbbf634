"""``status`` shows services apart from containers, and advises undoing an incident before any other repair."""

from __future__ import annotations

from collections.abc import Sequence
from types import SimpleNamespace

import pytest

from labhelpers.incidents.actions import Distance
from labhelpers.incidents.engine import Engine
from labhelpers.lab.diagnosis import Problem
from labhelpers.lifecycle.status import _services, _without_remedies_for
from tests.standalone.unit.lab.test_etcd_diagnosis import RUNNING, RecordedEtcd
from tests.support import scripted_lab


@pytest.mark.parametrize(
    ("down", "problems", "services"),
    [
        (["e1", "e2", "e3"], [], {}),
        (["e1"], [], {"e1": "unreachable", "e2": "answering"}),
        (["e1", "e2", "e3"], [Problem("etcd-down", "e1", "")], {"e1": "unreachable", "e2": "unreachable"}),
    ],
    ids=["not installed", "one is down", "all are down"],
)
def test_service_is_shown_for_running_containers_once_it_is_set_up(
    down: Sequence[str], problems: Sequence[Problem], services: dict[str, str]
) -> None:
    no_patroni = SimpleNamespace(node_status=lambda *_: None, refusal=lambda _: None)
    lab = scripted_lab.lab(etcd=RecordedEtcd(silent=down), patroni=no_patroni)
    assert _services(lab, {**RUNNING, "e3": "frozen"}, problems) == services


@pytest.mark.parametrize(
    ("node", "kind", "has_remedy"),
    [("pg-1", "etcd-unreached", False), ("pg-2", "cannot-connect", False), ("pg-2", "start-failed", True)],
)
def test_problem_that_an_incident_may_cause_has_no_remedy(
    engine: Engine, node: str, kind: str, has_remedy: bool
) -> None:
    incident = engine.inject("primary-cut-from-etcd")
    [problem] = _without_remedies_for([incident], [Problem(kind, node, "", remedy="repair it")])
    assert bool(problem.remedy) is has_remedy


def test_distance_is_not_blamed_on_the_firewall():
    distance = SimpleNamespace(act=Distance((("pg-1",), ("pg-2",)), 1000), nodes=())
    [problem] = _without_remedies_for([distance], [Problem("rest-unreached", "pg-1", "", remedy="check the firewall")])
    assert problem.remedy == ""
