"""What may happen in a shift: a challenge's fault, an incident, or nothing."""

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
"""The answers to "What was it?". They are always the same, so they give nothing away."""

FALSE_ALERT = "false-alarm"
_ORDERS = LazyText("A test order got no answer.")
_PROBE = LazyText("A health check of the cluster has failed.")
_WHOLE = ("06.arbiters", "12.alive", "06.writers", "04.cluster")


@dataclass(frozen=True, slots=True)
class OnCallScenario:
    """``name`` is a challenge's or an incident's. Each of ``causes`` is a right answer. It is repaired when its
    ``checks`` pass."""

    name: str
    chapter: str
    page: LazyText
    causes: tuple[str, ...]
    checks: tuple[str, ...] = _WHOLE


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
"""Those that an administrator can repair. The cuts of the network are made on this machine, out of the nodes' reach."""
_CHALLENGES = tuple(
    OnCallScenario(
        each.name, each.chapter, each.tells, tuple(dict.fromkeys(fault.cause for fault in each.faults)), each.checks
    )
    for each in CHALLENGES.values()
)
CASES = {case.name: case for case in (*_INCIDENTS, *_CHALLENGES, OnCallScenario(FALSE_ALERT, "", _PROBE, ("nothing",)))}
_MIX = ("incident", "challenge", "challenge", FALSE_ALERT, "incident", "challenge")


def draw(seed: int, count: int, chapters: Collection[str]) -> list[list[OnCallScenario]]:
    """For each of ``count`` calls, the cases of these chapters in the order of preference: a lab may lack what the
    first needs, such as a backup. The last is always the false alarm."""
    dice = random.Random(seed)
    kinds = dice.sample([_MIX[number % len(_MIX)] for number in range(count)], count)
    pools = {"incident": (_INCIDENTS, _CHALLENGES), "challenge": (_CHALLENGES, _INCIDENTS), FALSE_ALERT: ()}
    return [
        [case for pool in pools[kind] for case in dice.sample(pool, len(pool)) if case.chapter in chapters]
        + [CASES[FALSE_ALERT]]
        for kind in kinds
    ]
