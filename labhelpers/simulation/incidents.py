"""Declares the target and the fault behind each incident's name, for the lab and for ``workshop simulate``.

:mod:`labhelpers.incidents.catalogue` adds the texts of the incident panel, and turns the fault into an action on a lab.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from labhelpers.common.i18n import LazyText
from labhelpers.simulation.model import CLIENT, Fault, FaultKind

type TargetKind = Literal[
    "leader", "replica", "postgres", "etcd-all", "etcd-majority", "etcd-follower", "etcd-leader", "groups"
]
"""The possible targets of an incident. ``postgres``: any member, by default the leader. ``groups``: the sides of a
partition."""


@dataclass(frozen=True, slots=True)
class NamedIncident:
    """The definition of an incident, independent of any cluster.

    Attributes:
        target: The nodes that it affects.
        kind: The kind of its fault.
        scenario_title: Its title in the report of ``workshop simulate``, or None if the report leaves it out.
            Its field ``dcs`` is the name of the DCS.
        other_side: For a partition of the target alone, the other side.
        one_way: Whether a partition drops only what a side sends to the sides after it.
    """

    target: TargetKind
    kind: FaultKind
    scenario_title: LazyText | None = None
    other_side: Literal["etcd", "replicas", "cluster", "client"] | None = None
    one_way: bool = False

    def fault(self, members: Sequence[str], etcd: Sequence[str], *groups: tuple[str, ...]) -> Fault:
        """Return the incident's fault in a given cluster.

        Args:
            *groups: The target nodes as one group, or the sides of a partition if the target is ``groups``.
        """
        if self.kind != "partition":
            return Fault(self.kind, groups[0])
        if self.other_side == "client":
            groups = ((CLIENT,), *groups)
        elif self.other_side:
            peers = {"etcd": etcd, "replicas": members, "cluster": (*members, *etcd)}[self.other_side]
            groups = (*groups, tuple(node for node in dict.fromkeys(peers) if node not in groups[0]))
        return Fault("partition", groups=groups, one_way=self.one_way)


NAMED_INCIDENTS: Mapping[str, NamedIncident] = {
    "primary-frozen": NamedIncident("leader", "freeze", LazyText("The leader's machine freezes.")),
    "primary-power-cut": NamedIncident("leader", "power-cut", LazyText("The leader's machine loses its power.")),
    "primary-shutdown": NamedIncident("leader", "shutdown", LazyText("The leader's machine is shut down.")),
    "postgres-crash": NamedIncident("leader", "crash-postgres", LazyText("The leader's PostgreSQL crashes.")),
    "postgres-hung": NamedIncident(
        "leader", "hang-postgres", LazyText("All processes of the leader's PostgreSQL are suspended (SIGSTOP).")
    ),
    "patroni-crash": NamedIncident("postgres", "crash-patroni", LazyText("The leader's Patroni dies.")),
    "patroni-frozen": NamedIncident("postgres", "stop-patroni", LazyText("The leader's Patroni hangs.")),
    "primary-cut-from-etcd": NamedIncident(
        "leader", "partition", LazyText("The leader no longer reaches {dcs}."), other_side="etcd"
    ),
    "primary-cut-from-replicas": NamedIncident(
        "leader", "partition", LazyText("The leader no longer reaches the replicas."), other_side="replicas"
    ),
    "primary-isolated": NamedIncident(
        "leader",
        "partition",
        LazyText("The leader reaches no other machine, but its clients do."),
        other_side="cluster",
    ),
    "primary-cut-from-client": NamedIncident("leader", "partition", other_side="client"),
    "small-disk": NamedIncident("leader", "small-disk"),
    "wal-writer": NamedIncident("leader", "write-wal"),
    "replica-frozen": NamedIncident("replica", "freeze", LazyText("A replica's machine freezes.")),
    "replica-power-cut": NamedIncident("replica", "power-cut"),
    "replica-lag": NamedIncident("replica", "pause-replay"),
    "replica-slow-link": NamedIncident("replica", "slow-link"),
    "etcd-node-lost": NamedIncident("etcd-follower", "freeze", LazyText("One {dcs} node freezes.")),
    "etcd-leader-lost": NamedIncident("etcd-leader", "freeze"),
    "dcs-majority-lost": NamedIncident("etcd-majority", "freeze", LazyText("{dcs} loses its majority.")),
    "dcs-lost": NamedIncident("etcd-all", "freeze", LazyText("All {dcs} nodes freeze.")),
    "partition": NamedIncident("groups", "partition"),
    "one-way-partition": NamedIncident("groups", "partition", one_way=True),
}
"""Every incident by its name, in the order of the report's rows."""
