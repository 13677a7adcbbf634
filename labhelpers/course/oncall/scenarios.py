"""Defines the scenarios of an on-call shift (challenge fault, incident, false alert) and picks them from a seed."""

from __future__ import annotations

import random
from collections.abc import Collection
from dataclasses import dataclass

from labhelpers.common.i18n import LazyText
from labhelpers.course.challenges.catalogue import CHALLENGES

CAUSES = {
    "machine": LazyText("a whole node was frozen or off"),
    "network": LazyText("a route or a firewall"),
    "etcd": LazyText("etcd: its process, its members or its settings"),
    "patroni": LazyText("one node's Patroni: its process or its own file"),
    "configuration": LazyText("the dynamic configuration"),
    "postgresql": LazyText("PostgreSQL: its processes, its own settings, its roles or its data"),
    "backup": LazyText("pgBackRest or its script"),
    "proxy": LazyText("HAProxy or PgBouncer"),
    "nothing": LazyText("a false alarm"),
}
"""The causes that the trainee can name. They are the same for every page, so they give nothing away."""

FALSE_ALERT = "false-alarm"
_ORDERS = LazyText("A test order got no answer.")
_PROBE = LazyText("A health check of the cluster has failed.")
_HEALTH_CHECKS = ("06.arbiters", "12.alive", "06.writers", "04.cluster")


@dataclass(frozen=True, slots=True)
class OnCallScenario:
    """One scenario that can occur during a shift.

    Attributes:
        name: The name of a challenge or of an incident, or ``FALSE_ALERT``.
        chapter: The number of the chapter that teaches it; empty for the false alert.
        page: The message that the trainee gets.
        causes: The keys of ``CAUSES`` that count as a right answer.
        checks: The names of the checks that pass once it is repaired.
    """

    name: str
    chapter: str
    page: LazyText
    causes: tuple[str, ...]
    checks: tuple[str, ...] = _HEALTH_CHECKS


_INCIDENTS = (
    OnCallScenario("dcs-majority-lost", "06", _ORDERS, ("machine", "etcd")),
    OnCallScenario("etcd-node-lost", "06", _PROBE, ("machine", "etcd")),
    OnCallScenario("primary-frozen", "07", _ORDERS, ("machine",)),
    OnCallScenario("replica-frozen", "07", _PROBE, ("machine",)),
    OnCallScenario("primary-power-cut", "11", _ORDERS, ("machine",)),
    OnCallScenario("replica-power-cut", "11", _PROBE, ("machine",)),
    OnCallScenario("patroni-crash", "12", _PROBE, ("patroni",)),
    OnCallScenario("patroni-frozen", "12", _PROBE, ("patroni",)),
)
"""The incidents that an administrator can repair. Network partitions are left out: they are made on this machine,
out of the nodes' reach."""
_CHALLENGES = tuple(
    OnCallScenario(
        spec.name,
        spec.chapter,
        spec.symptom_text,
        tuple(dict.fromkeys(fault.cause for fault in spec.faults)),
        spec.checks,
    )
    for spec in CHALLENGES.values()
)
CASES = {case.name: case for case in (*_INCIDENTS, *_CHALLENGES, OnCallScenario(FALSE_ALERT, "", _PROBE, ("nothing",)))}
_MIX = ("incident", "challenge", "challenge", FALSE_ALERT, "incident", "challenge")


def draw(seed: int, count: int, chapters: Collection[str]) -> list[list[OnCallScenario]]:
    """Draw the scenarios of a shift.

    Args:
        seed: The same seed gives the same result.
        count: The number of calls in the shift.
        chapters: The numbers of the chapters whose scenarios may occur.

    Returns:
        For each call, the candidates in order of preference, because a lab may lack what the first needs, such as a
        backup. The last candidate is always the false alert.
    """
    rng = random.Random(seed)
    kinds = rng.sample([_MIX[number % len(_MIX)] for number in range(count)], count)
    pools = {"incident": (_INCIDENTS, _CHALLENGES), "challenge": (_CHALLENGES, _INCIDENTS), FALSE_ALERT: ()}
    return [
        [scenario for pool in pools[kind] for scenario in rng.sample(pool, len(pool)) if scenario.chapter in chapters]
        + [CASES[FALSE_ALERT]]
        for kind in kinds
    ]
