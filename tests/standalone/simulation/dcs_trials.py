"""The trials with real Consul and Kubernetes servers, and their results in ``dcs_trials.jsonl``.

``python -m benchmarks.dcs_trials`` runs them; ``docs/simulator-accuracy.md`` says how they were recorded.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import msgspec

from labhelpers.simulation import DcsSettings, Fault, SimulatedCluster

MEMBERS = ("pg-1", "pg-2", "pg-3")
LEADER, *REPLICAS = MEMBERS
ONE, THREE = ("s1",), ("s1", "s2", "s3")
DCS_LEADER, DCS_FOLLOWER = "dcs-leader", "dcs-follower"
"""In a fault, these stand for the server that has this role when the trial begins."""


@dataclass(frozen=True, slots=True)
class Trial:
    """A cluster of three members, its faults, and the time for which it is watched."""

    name: str
    dcs: DcsSettings
    servers: tuple[str, ...]
    settings: Mapping[str, Any]
    faults: tuple[Fault, ...]
    watch_seconds: float

    @property
    def cluster(self) -> SimulatedCluster:
        return SimulatedCluster({name: {} for name in MEMBERS}, self.servers, self.settings, dcs=self.dcs)

    def faults_for(self, dcs_leader: str) -> list[Fault]:
        followers = [name for name in self.servers if name != dcs_leader]
        names = {DCS_LEADER: dcs_leader, DCS_FOLLOWER: followers[-1] if followers else ""}
        return [replace(fault, nodes=tuple(names.get(node, node) for node in fault.nodes)) for fault in self.faults]


@dataclass(frozen=True, slots=True)
class Result:
    """One real run. ``kind``, ``seconds`` and ``lost`` are those of ``labhelpers.simulation.Outcome``."""

    trial: str
    dcs_leader: str
    synchronous: tuple[str, ...]
    kind: str
    seconds: float | None
    lost: int


def read_results() -> list[Result]:
    return msgspec.json.Decoder(Result).decode_lines(Path(__file__).with_suffix(".jsonl").read_bytes())


def _timing(ttl: int, loop_wait: int, retry_timeout: int, **modes: Any) -> dict[str, Any]:
    return {"ttl": ttl, "loop_wait": loop_wait, "retry_timeout": retry_timeout, **modes}


def _partition(side: tuple[str, ...], other_side: tuple[str, ...], until: float | None = None) -> tuple[Fault]:
    return (Fault("partition", groups=(side, other_side), until=until),)


def _fault(kind: Any, *nodes: str, until: float | None = None) -> tuple[Fault]:
    return (Fault(kind, nodes, until=until),)


_CONSUL, _CONFIGMAPS = DcsSettings("consul"), DcsSettings("kubernetes")
_SERF = replace(_CONSUL, checks=("serfHealth",))
_ENDPOINTS = replace(_CONFIGMAPS, use_endpoints=True)
_BYPASS = replace(_ENDPOINTS, bypass_api_service=True)
_SHORT = _timing(20, 5, 5)
_DEFAULT = _timing(30, 10, 10)

_TRIALS = (
    Trial("consul-on-members-leader-lost", _CONSUL, MEMBERS, _timing(120, 10, 10), _fault("power-cut", LEADER), 38),
    Trial("consul-on-members-patroni-crash", _CONSUL, MEMBERS, _SHORT, _fault("crash-patroni", LEADER), 27),
    Trial(
        "consul-on-members-leader-isolated", _CONSUL, MEMBERS, _timing(90, 5, 5), _partition((LEADER,), MEMBERS[1:]), 38
    ),
    Trial("consul-leader-frozen", _CONSUL, THREE, _timing(24, 4, 8), _fault("freeze", LEADER), 32),
    Trial(
        "consul-serf-synchronous",
        _SERF,
        THREE,
        _timing(45, 3, 6, synchronous_mode=True),
        _fault("power-cut", LEADER),
        18,
    ),
    Trial("consul-serf-indirect-probes", _SERF, THREE, _timing(60, 4, 4), _partition((LEADER,), THREE), 22),
    Trial("consul-follower-lost", _CONSUL, THREE, _timing(30, 4, 12), _fault("power-cut", DCS_FOLLOWER), 22),
    Trial("consul-majority-lost", _CONSUL, THREE, _timing(25, 5, 8), _fault("power-cut", DCS_LEADER, DCS_FOLLOWER), 23),
    Trial("consul-failsafe", _CONSUL, THREE, {**_SHORT, "failsafe_mode": True}, _fault("power-cut", *THREE), 26),
    Trial(
        "consul-election",
        replace(_CONSUL, consistency="consistent"),
        THREE,
        _timing(40, 2, 3),
        _fault("power-cut", DCS_LEADER),
        28,
    ),
    Trial(
        "consul-remote-switchover", replace(_CONSUL, consul_server="s1"), ONE, _SHORT, _fault("switchover", "pg-3"), 10
    ),
    Trial("consul-short-freeze", _CONSUL, THREE, _DEFAULT, _fault("freeze", *THREE, until=5), 25),
    Trial("consul-freeze-ends", _CONSUL, THREE, _timing(70, 4, 5), _fault("freeze", *THREE, until=17), 50),
    Trial("consul-leader-stall", _CONSUL, THREE, _timing(36, 6, 10), _fault("freeze", LEADER, until=12), 30),
    Trial("consul-stale-reads", replace(_CONSUL, consistency="stale"), THREE, _SHORT, _fault("power-cut", LEADER), 30),
    Trial("kubernetes-leader-lost", _ENDPOINTS, ONE, _DEFAULT, _fault("power-cut", LEADER), 47),
    Trial(
        "kubernetes-leader-frozen",
        _CONFIGMAPS,
        ONE,
        _timing(24, 4, 8, synchronous_mode=True),
        _fault("freeze", LEADER),
        36,
    ),
    Trial("kubernetes-patroni-crash", _CONFIGMAPS, ONE, _SHORT, _fault("crash-patroni", LEADER), 31),
    Trial(
        "kubernetes-leader-isolated", _ENDPOINTS, ONE, _timing(22, 3, 6), _partition((LEADER,), (*REPLICAS, *ONE)), 33
    ),
    Trial("kubernetes-replica-partitioned", _ENDPOINTS, ONE, _SHORT, _partition(("pg-2",), ONE), 30),
    Trial("kubernetes-api-lost", _CONFIGMAPS, ONE, _timing(25, 5, 8), _fault("power-cut", "s1"), 20),
    Trial("kubernetes-api-short-freeze", _ENDPOINTS, ONE, _DEFAULT, _fault("freeze", "s1", until=6), 20),
    Trial("kubernetes-api-outage-ends", _CONFIGMAPS, ONE, _timing(45, 3, 4), _partition(MEMBERS, ONE, until=15), 27),
    Trial("kubernetes-failsafe", _CONFIGMAPS, ONE, {**_SHORT, "failsafe_mode": True}, _fault("freeze", "s1"), 30),
    Trial(
        "kubernetes-quorum-switchover",
        _ENDPOINTS,
        ONE,
        {**_SHORT, "synchronous_mode": "quorum"},
        _fault("switchover", "pg-3"),
        14,
    ),
    Trial("kubernetes-one-of-three-lost", _BYPASS, THREE, _timing(30, 5, 12), _fault("power-cut", DCS_LEADER), 35),
    Trial("kubernetes-majority-frozen", _CONFIGMAPS, THREE, _timing(20, 4, 6), _fault("freeze", "s1", "s2"), 18),
    Trial("kubernetes-leader-stall", _ENDPOINTS, ONE, _timing(36, 6, 10), _fault("freeze", LEADER, until=12), 30),
    Trial(
        "kubernetes-failsafe-leader-partitioned",
        _BYPASS,
        ONE,
        _timing(24, 4, 6, failsafe_mode=True),
        _partition((LEADER,), ONE),
        45,
    ),
)
TRIALS = {trial.name: trial for trial in _TRIALS}
