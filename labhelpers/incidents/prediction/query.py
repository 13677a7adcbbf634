"""What the simulation is asked.

**Invariant.** A question's text names each node by its part in the story. So it is the same whichever member leads, and
one answer serves for all of them.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, replace

from labhelpers.simulation import Fault, InitialState, SimulatedCluster


@dataclass(frozen=True, slots=True)
class SimQuery:
    """``text``: cluster, faults and situation as JSON. ``names``: who ``node0``, ``node1``, … are in it."""

    text: str
    names: tuple[str, ...]

    @classmethod
    def of(cls, cluster: SimulatedCluster, faults: Sequence[Fault], situation: InitialState) -> SimQuery:
        """What do these faults do to that cluster?"""

        def part(name: str) -> tuple[object, ...]:
            return (
                name != situation.began_with, name != situation.leader, name not in situation.synchronous,
                name != situation.etcd_leader, json.dumps(cluster.members.get(name), sort_keys=True),
                situation.lag_bytes.get(name, 0), situation.stuck.get(name, 0),
                [name not in group for fault in faults for group in (fault.nodes, *fault.groups)],
            )  # fmt: skip

        names = (*sorted(cluster.members, key=part), *sorted(cluster.etcd, key=part))
        alias = {name: f"node{number}" for number, name in enumerate(names)}

        def in_order(nodes: Iterable[str]) -> tuple[str, ...]:
            return tuple(sorted(nodes, key=lambda name: alias.get(name, name)))

        asked = [
            {**asdict(cluster), "etcd": in_order(cluster.etcd), "watchdogs": in_order(cluster.watchdogs)},
            [
                asdict(replace(one, nodes=in_order(one.nodes), groups=tuple(map(in_order, one.groups))))
                for one in faults
            ],
            asdict(replace(situation, synchronous=in_order(situation.synchronous))),
        ]
        renamed = re.sub(r'"([\w.-]+)"', lambda word: f'"{alias.get(word[1], word[1])}"', json.dumps(asked))
        return cls(json.dumps(json.loads(renamed), sort_keys=True), names)

    @property
    def key(self) -> str:
        """A short name for its text."""
        return hashlib.sha256(self.text.encode()).hexdigest()[:16]

    def with_names(self, text: str) -> str:
        """Something of its answer, with the nodes' own names."""
        names = {f"node{number}": name for number, name in enumerate(self.names)}
        return re.sub(r"\bnode\d+\b", lambda alias: names.get(alias[0], alias[0]), text)


def parts_of(text: str) -> tuple[SimulatedCluster, list[Fault], InitialState]:
    """The arguments of :func:`labhelpers.simulation.simulate`, from a question's text."""
    cluster, faults, situation = json.loads(text)
    return (
        SimulatedCluster(**{**cluster, "etcd": tuple(cluster["etcd"]), "watchdogs": frozenset(cluster["watchdogs"])}),
        [Fault(**fault) for fault in faults],
        InitialState(**situation),
    )
