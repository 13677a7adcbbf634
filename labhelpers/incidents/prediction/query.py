"""Defines ``SimQuery``, the input of a simulation (cluster, faults, initial state) as JSON that can be cached.

**Invariant.** The JSON has aliases (``node0``, ``node1``, …) instead of node names, numbered by each node's role in the
cluster and in the faults. So freezing the leader gives the same JSON whether pg-1 or pg-2 leads, and both cases share
one cached prediction. ``SimQuery.with_names`` puts the real names back into the result.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, replace

from labhelpers.incidents.prediction.unmodelled import Unmodelled
from labhelpers.simulation import DcsSettings, Durations, Fault, HealthCheck, InitialState, SimulatedCluster
from labhelpers.simulation.patroni_versions import closest_release, patroni_version


@dataclass(frozen=True, slots=True)
class SimQuery:
    """The input of a simulation, with aliases in place of node names.

    Attributes:
        text: The cluster, the faults and the initial state as JSON.
        names: The real names of ``node0``, ``node1``, … in the text.
        unmodelled: What the real cluster has and the text leaves out, with real node names.
        nodes_patroni: The version of Patroni on the nodes, or only its series; empty if it is unknown.
        out_of_reach: Each of the lab's sites with each member that its clients cannot reach. The simulated client
            is near all members.
    """

    text: str
    names: tuple[str, ...]
    unmodelled: tuple[Unmodelled, ...] = ()
    nodes_patroni: str = ""
    out_of_reach: tuple[tuple[str, str], ...] = ()

    @classmethod
    def of(cls, cluster: SimulatedCluster, faults: Sequence[Fault], initial_state: InitialState) -> SimQuery:
        """Return the query for the effect of faults on a cluster.

        Returns:
            The query, whose text does not depend on the node names.
        """

        def role(name: str) -> tuple[object, ...]:
            return (
                name != initial_state.first_leader,
                name != initial_state.leader,
                name not in initial_state.synchronous,
                name != initial_state.etcd_leader,
                json.dumps(cluster.members.get(name), sort_keys=True),
                initial_state.lag_bytes.get(name, 0),
                initial_state.stuck.get(name, 0),
                [name not in group for fault in faults for group in (fault.nodes, *fault.groups)],
            )

        names = (*sorted(cluster.members, key=role), *sorted(cluster.etcd, key=role))
        alias = {name: f"node{number}" for number, name in enumerate(names)}

        def in_order(nodes: Iterable[str]) -> tuple[str, ...]:
            return tuple(sorted(nodes, key=lambda name: alias.get(name, name)))

        cluster_fields = {**asdict(cluster), "etcd": in_order(cluster.etcd), "watchdogs": in_order(cluster.watchdogs)}
        for name in ("dcs", "durations", "health_check", "restart"):  # stored predictions have keys without them
            if getattr(cluster, name) == getattr(SimulatedCluster(cluster.members), name):
                del cluster_fields[name]
        state_fields = asdict(replace(initial_state, synchronous=in_order(initial_state.synchronous)))
        for name in ("senders", "since_renewal_seconds"):
            if state_fields[name] in ((), None):
                del state_fields[name]
        document = [
            cluster_fields,
            [
                asdict(replace(fault, nodes=in_order(fault.nodes), groups=tuple(map(in_order, fault.groups))))
                for fault in faults
            ],
            state_fields,
        ]
        quoted_name = r'(?<=")[\w.-]+(?=\\?")'  # the quotes are escaped inside synchronous_standby_names
        renamed = re.sub(quoted_name, lambda name: alias.get(name[0], name[0]), json.dumps(document))
        return cls(json.dumps(json.loads(renamed), sort_keys=True), names)

    @property
    def key(self) -> str:
        """A short hash of the text, used as the cache key."""
        return hashlib.sha256(self.text.encode()).hexdigest()[:16]

    @property
    def release(self) -> str:
        """The release of Patroni that simulates the query."""
        return closest_release(self.nodes_patroni) if self.nodes_patroni else patroni_version()

    def with_names(self, text: str) -> str:
        """Replace the aliases in a text by the real node names.

        Args:
            text: A result of this query, such as a prediction as JSON.
        """
        names = {f"node{number}": name for number, name in enumerate(self.names)}
        return re.sub(r"\bnode\d+\b", lambda alias: names.get(alias[0], alias[0]), text)


def parts_of(text: str) -> tuple[SimulatedCluster, list[Fault], InitialState]:
    """Parse a query's text.

    Args:
        text: The ``text`` of a ``SimQuery``.

    Returns:
        The cluster, the faults and the initial state: the arguments of ``labhelpers.simulation.simulate``.
    """
    cluster, faults, initial_state = json.loads(text)
    cluster |= {"etcd": tuple(cluster["etcd"]), "watchdogs": frozenset(cluster["watchdogs"])}
    for name, field_type in (("dcs", DcsSettings), ("durations", Durations), ("health_check", HealthCheck)):
        if cluster.get(name):
            cluster[name] = field_type(**cluster[name])
    return SimulatedCluster(**cluster), [Fault(**fault) for fault in faults], InitialState(**initial_state)
