"""Each member that does not work gets a line, and a consequence gets no remedy."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from types import SimpleNamespace

import pytest

from labhelpers.lab.cluster import Cluster
from labhelpers.lab.diagnosis import Problem, assessment
from labhelpers.lab.diagnosis.assessment import assess
from tests.support import scripted_lab
from tests.support.scripted_driver import HEALTHY, ScriptedContainers

WITHOUT_PG_3 = replace(HEALTHY, members=HEALTHY.members[:2])
STOPPED_PG_3 = replace(HEALTHY, members=(*HEALTHY.members[:2], replace(HEALTHY.members[2], state="stopped")))
DISABLED_WITH_DATA = "inactive disabled\ncontrol Database system identifier:"
NO_MAJORITY = Problem("etcd-no-majority", None, "", endangers_failover=True)


@pytest.fixture
def diagnosed(monkeypatch: pytest.MonkeyPatch) -> list[Problem]:
    """The problems that the diagnosis finds."""
    problems: list[Problem] = []
    monkeypatch.setattr(assessment, "health_problems", lambda *_: list(problems))
    monkeypatch.setattr(assessment, "with_start_order", lambda problems, *_: problems)
    return problems


def assessed(cluster: Cluster | None, unit: str = "active enabled", frozen: Sequence[str] = ()) -> list[Problem]:
    containers = ScriptedContainers(scripted_lab.topology().names)
    containers.freeze(*frozen)
    patroni = SimpleNamespace(runs_another=lambda _: False, refusal=lambda _: None)
    etcd = SimpleNamespace(patroni_key=str, get={"initialize": "7"}.get, metrics=str)
    lab = scripted_lab.lab(lambda *_: (0, f"unit {unit}\n", ""), containers=containers, patroni=patroni, etcd=etcd)
    return assess(lab, cluster, lab.nodes)


@pytest.mark.usefixtures("diagnosed")
@pytest.mark.parametrize(
    ("cluster", "unit", "frozen", "kinds"),
    [
        (HEALTHY, "active enabled", (), {}),
        (WITHOUT_PG_3, "active enabled", (), {"pg-3": "cause-unknown"}),
        (STOPPED_PG_3, "active enabled", (), {"pg-3": "cause-unknown"}),
        (replace(STOPPED_PG_3, paused=True), "active enabled", (), {"pg-3": "stopped-in-pause"}),
        (WITHOUT_PG_3, "inactive enabled", (), {"pg-3": "patroni-stopped"}),
        (WITHOUT_PG_3, "inactive disabled", (), {}),
        (WITHOUT_PG_3, "active enabled", ("pg-3", "e1"), {"pg-3": "frozen", "e1": "frozen"}),
        (None, "active enabled", (), dict.fromkeys(("pg-1", "pg-2", "pg-3"), "cause-unknown")),
        (None, "inactive disabled", (), {}),
        (None, f"{DISABLED_WITH_DATA} 7", (), dict.fromkeys(("pg-1", "pg-2", "pg-3"), "patroni-stopped")),
        (None, f"{DISABLED_WITH_DATA} 8", (), {}),
        (None, f"{DISABLED_WITH_DATA} 7\nsetting scope lyon", (), {}),
        (replace(HEALTHY, members=HEALTHY.members[1:]), "inactive disabled", (), {None: "no-leader"}),
    ],
)
def test_member_that_is_set_up_and_does_not_work_has_a_problem(
    cluster: Cluster | None, unit: str, frozen: Sequence[str], kinds: dict[str | None, str]
) -> None:
    assert {problem.node: problem.kind for problem in assessed(cluster, unit, frozen)} == kinds


@pytest.mark.parametrize(
    ("cause", "node", "kind", "has_remedy"),
    [
        (NO_MAJORITY, "pg-2", "etcd-unreached", False),
        (NO_MAJORITY, "pg-1", "leader-in-recovery", False),
        (NO_MAJORITY, "e2", "etcd-down", True),
        (NO_MAJORITY, "pg-1", "disk-full", True),
        (Problem("etcd-unreached", "pg-1", ""), "pg-1", "leader-in-recovery", False),
        (Problem("etcd-unreached", "pg-2", ""), "pg-1", "leader-in-recovery", True),
        (Problem("leader-down", "pg-1", ""), "pg-2", "cannot-connect", False),
        (Problem("disk-full", "pg-3", ""), "pg-2", "cannot-connect", True),
    ],
)
def test_remedy_is_omitted_for_a_problem_that_another_problem_causes(
    diagnosed: list[Problem], cause: Problem, node: str, kind: str, has_remedy: bool
) -> None:
    diagnosed += [cause, Problem(kind, node, "", remedy="repair it")]
    _, problem = assessed(HEALTHY)
    assert bool(problem.remedy) is has_remedy


@pytest.mark.usefixtures("diagnosed")
def test_scheduled_switchover_and_restart_are_warnings() -> None:
    switchover, restart = assessed(replace(HEALTHY, has_scheduled_switchover=True, scheduled_restarts=("pg-2",)))
    assert switchover.is_warning and "patronictl flush 17-main switchover" in switchover.text
    assert restart.is_warning and restart.node == "pg-2" and "patronictl flush 17-main restart" in restart.text
