"""Results from the real lab, to compare predictions with: ``trials.csv``, ``cuts.csv`` and ``times.csv``.

``docs/simulator-accuracy.md`` says how they were measured.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from labhelpers.incidents.prediction import Prediction, Settings, healthy
from labhelpers.incidents.prediction.query_builder import DEBIANS
from labhelpers.incidents.prediction.worker import answer
from labhelpers.simulation import CLIENT, Fault
from labhelpers.simulation.model import RUNS

RECORDS = Path(__file__).parents[1] / "standalone" / "simulation"


MEMBERS = ("pg-1", "pg-2", "pg-3")
LEADER, STANDBY, OTHER = MEMBERS
"""In a simulated run. The standby is the synchronous one, where there is one."""
ETCD_MEMBERS = ("e1", "e2", "e3")


@dataclass(frozen=True, slots=True)
class Record:
    """One live run. ``kind``: the outcome, as :data:`labhelpers.simulation.trace.OutcomeKind` names it.

    ``seconds``: from the fault to the change. ``outage_seconds``: how long the ordinary client could not write; empty:
    not measured, or until the end. ``etcd_leader``: which etcd member led; None: that was not noted.
    """

    settings: str
    what: str
    kind: str
    seconds: float | None = None
    outage_seconds: float | None = None
    lost: int = 0
    etcd_leader: str | None = None

    def __str__(self) -> str:
        return f"{self.settings} × {self.what}"

    @property
    def is_partition(self) -> bool:
        """Whether ``what`` lists the sides of a network partition; otherwise it names incidents."""
        return self.settings not in SETTINGS

    @property
    def dynamic(self) -> dict[str, Any]:
        """Its dynamic configuration, as far as it differs from Debian's."""
        if not self.is_partition:
            return {**_LEASE, "loop_wait": 5, "retry_timeout": 5, **SETTINGS[self.settings]}
        failsafe, replication = re.findall(r"failsafe (\w+), synchronous (\w+)", self.settings)[0]
        return {**_LEASE, "failsafe_mode": failsafe == "on", **_REPLICATION[replication]}

    @property
    def tags(self) -> dict[str, Any]:
        """The tags of each replica."""
        return {"nofailover": True} if self.settings.startswith("nofailover") else {}

    def agrees_with(self, told: Prediction) -> bool:
        """Return whether every run has this outcome and loses no commit that should be safe."""
        alike = {candidate.mechanism for candidate in (told, *told.otherwise)} <= _MECHANISMS[self.kind]
        return alike and (told.loses or not self.lost)


_MECHANISMS = {
    "steady": {"none"},
    "resumed": {"restart", "standby"},
    "another": {"failover", "orphan-waits"},
    "both": {"two-leaders"},
    "read-only": {"read-only"},
    "nobody": {"until-healed", "read-only"},
}
"""To a client that waits, read-only after a moment is nobody."""


def read(name: str, folder: Path = RECORDS) -> list[Record]:
    """The records of ``trials``, ``cuts`` or ``times``."""
    with (folder / f"{name}.csv").open(encoding="utf-8", newline="") as file:
        return [
            Record(
                row["settings"],
                row["what"],
                row["kind"],
                _number(row["seconds"]),
                _number(row.get("outage_seconds", "")),
                int(row.get("lost", 0)),
                row.get("etcd_leader"),
            )
            for row in csv.DictReader(file)
        ]


def _number(text: str) -> float | None:
    return float(text) if text else None


# Simulation of a record

_LEASE = {"ttl": 20, "loop_wait": 6, "retry_timeout": 6}
QUICK = {**DEBIANS.written, **_LEASE}
"""The shortest lease, and what Debian's configuration sets."""
SETTINGS: Mapping[str, Mapping[str, Any]] = {
    "Patroni's own": {},
    "failsafe_mode": {"failsafe_mode": True},
    "primary_start_timeout: 0": {"primary_start_timeout": 0},
    "paused": {"pause": True},
    "synchronous": {"synchronous_mode": True},
    "synchronous, strict": {"synchronous_mode": True, "synchronous_mode_strict": True},
    "quorum": {"synchronous_mode": "quorum"},
    "nofailover on both replicas": {},
}
_REPLICATION: Mapping[str, Mapping[str, Any]] = {
    "off": {},
    "on": SETTINGS["synchronous"],
    "strict": SETTINGS["synchronous, strict"],
    "quorum": SETTINGS["quorum"],
}


def predicted(record: Record, runs: int = RUNS) -> Prediction:
    """Return the prediction for the live run, with that run's settings."""
    state = healthy(MEMBERS, ETCD_MEMBERS, Settings.from_config({**DEBIANS.written, **record.dynamic}))
    members = tuple(
        member if member.is_leader else replace(member, tags=record.tags) for member in state.cluster.members
    )
    *present, fault = faults(record)
    question = replace(
        state, cluster=replace(state.cluster, members=members), present=tuple(present), etcd_leader=record.etcd_leader
    ).ask(fault)
    assert question is not None
    prediction = answer(question.text, runs)
    return replace(prediction, leaders=tuple(map(question.with_names, prediction.leaders)), old_leader=LEADER)


def faults(record: Record) -> list[Fault]:
    """Return the faults for the nodes with the same roles in a simulated run. Two faults are a second apart."""
    if not record.is_partition:
        names = record.what.split(" + ")
        return [_INCIDENTS[name](float(number - len(names) + 1)) for number, name in enumerate(names)]
    return [_partition(record.what)]


def _frozen(*nodes: str) -> Any:
    return lambda at: Fault("freeze", nodes, at=at)


def _one(kind: Any) -> Any:
    return lambda at: Fault(kind, (LEADER,), at=at)


_INCIDENTS: Mapping[str, Any] = {
    "primary-frozen": _frozen(LEADER),
    "primary-power-cut": _one("power-cut"),
    "primary-shutdown": _one("shutdown"),
    "postgres-crash": _one("crash-postgres"),
    "patroni-crash": _one("crash-patroni"),
    "patroni-frozen": _one("stop-patroni"),
    "dcs-lost": _frozen(*ETCD_MEMBERS),
    "dcs-majority-lost": _frozen("e2", "e3"),
    "etcd-leader-lost": _frozen("e1"),
    "standby-frozen": _frozen(STANDBY),
    "replica-frozen": _frozen(OTHER),
    "primary-cut-from-etcd": lambda at: Fault("partition", groups=((LEADER,), ETCD_MEMBERS), at=at),
}


def _partition(text: str) -> Fault:
    """``leader,e1 | rest`` or ``leader → etcd``"""
    sides = [side.strip().split(",") for side in re.split(r"[|→]", text)]
    names = {
        "leader": (LEADER,),
        "replica": (STANDBY,),
        "replicas": (STANDBY, OTHER),
        "etcd": ETCD_MEMBERS,
        "clients": (CLIENT,),
    }
    groups = [tuple(node for name in side for node in names.get(name, (name,)) if node != "rest") for side in sides]
    rest = tuple(name for name in (*MEMBERS, *ETCD_MEMBERS) if not any(name in group for group in groups))
    return Fault("partition", groups=tuple(group or rest for group in groups), one_way="→" in text)
