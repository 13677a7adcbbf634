"""What may happen in a shift: a challenge's fault, an incident, or nothing."""

from __future__ import annotations

import random
from collections.abc import Collection
from dataclasses import dataclass

from labhelpers.common.i18n import Message
from labhelpers.course.challenges.catalogue import CHALLENGES

CAUSES = {
    "machine": Message("a whole node was frozen or off"),
    "network": Message("a route or a firewall"),
    "etcd": Message("etcd: its process, its members or its settings"),
    "patroni": Message("one node's Patroni: its process or its own file"),
    "configuration": Message("the configuration that all members share"),
    "postgresql": Message("PostgreSQL: its processes, its own settings, its roles or its data"),
    "backup": Message("pgBackRest or its script"),
    "proxy": Message("HAProxy or PgBouncer"),
    "nothing": Message("a false alarm"),
}
"""The answers to "What was it?". They are always the same, so they give nothing away."""

FALSE_ALARM = "false-alarm"
_ORDERS = Message("A test order got no answer.")
_PROBE = Message("A health check of the cluster has failed.")
_WHOLE = ("06.arbiters", "12.alive", "06.writers", "04.cluster")


@dataclass(frozen=True, slots=True)
class Case:
    """``name`` is a challenge's or an incident's. Each of ``causes`` is a right answer. It is repaired when its
    ``checks`` pass."""

    name: str
    chapter: str
    page: Message
    causes: tuple[str, ...]
    checks: tuple[str, ...] = _WHOLE


_INCIDENTS = (
    Case("dcs-majority-lost", "06", _ORDERS, ("machine", "etcd")),
    Case("etcd-node-lost", "06", _PROBE, ("machine", "etcd")),
    Case("primary-frozen", "07", _ORDERS, ("machine",)),
    Case("replica-frozen", "07", _PROBE, ("machine",)),
    Case("primary-power-cut", "11", _ORDERS, ("machine",)),
    Case("replica-power-cut", "11", _PROBE, ("machine",)),
    Case("patroni-crash", "12", _PROBE, ("patroni",)),
    Case("patroni-frozen", "12", _PROBE, ("patroni",)),
)
"""Those that an administrator can repair. The cuts of the network are made on this machine, out of the nodes' reach."""
_CHALLENGES = tuple(
    Case(each.name, each.chapter, each.tells, tuple(dict.fromkeys(fault.cause for fault in each.faults)), each.checks)
    for each in CHALLENGES.values()
)
CASES = {case.name: case for case in (*_INCIDENTS, *_CHALLENGES, Case(FALSE_ALARM, "", _PROBE, ("nothing",)))}
_MIX = ("incident", "challenge", "challenge", FALSE_ALARM, "incident", "challenge")


def draw(seed: int, count: int, chapters: Collection[str]) -> list[list[Case]]:
    """For each of ``count`` calls, the cases of these chapters in the order of preference: a lab may lack what the
    first needs, such as a backup. The last is always the false alarm."""
    dice = random.Random(seed)
    kinds = dice.sample([_MIX[number % len(_MIX)] for number in range(count)], count)
    pools = {"incident": (_INCIDENTS, _CHALLENGES), "challenge": (_CHALLENGES, _INCIDENTS), FALSE_ALARM: ()}
    return [
        [case for pool in pools[kind] for case in dice.sample(pool, len(pool)) if case.chapter in chapters]
        + [CASES[FALSE_ALARM]]
        for kind in kinds
    ]
