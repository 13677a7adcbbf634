"""Defines ``LabState``, the view of a lab from which an incident's targets are chosen and its outcome is predicted."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import permutations, product

from labhelpers.incidents.driver import LabDriver
from labhelpers.incidents.journal import DISTANCE, Incident
from labhelpers.incidents.prediction import PredictionInput, Settings, SimQuery
from labhelpers.incidents.prediction.query_builder import LONG_AGO_SECONDS
from labhelpers.incidents.prediction.unmodelled import MemberDetails, Unmodelled
from labhelpers.incidents.strength import ROUND_TRIP
from labhelpers.lab.cluster import Cluster
from labhelpers.lab.nodes.topology import Topology
from labhelpers.simulation import Fault

LONGEST_ORDINARY_ROUND_TRIP_MS = 100
"""A failover takes a handful of round trips. Up to this length, they disappear in a range of whole seconds."""
_DELAY_ANSWERS = ("hang-postgres", "slow-link")
"""The faults under which asking a node for its details would last until the timeout."""


@dataclass(frozen=True, slots=True)
class LabState:
    """The state of a lab at one moment.

    Attributes:
        topology: The lab's nodes.
        states: The state of each node's container, such as ``running`` or ``frozen``.
        cluster: The members according to Patroni; None if no Patroni reports them.
        etcd_leader: The node that leads etcd; None if there is none.
        active: The running incidents, oldest first.
        settings: The dynamic configuration.
        details: What the PostgreSQL nodes report beyond the REST API, by node.
        etcd_voters: Whether each voting member that etcd lists answers; empty if the members are unknown.
    """

    topology: Topology
    states: Mapping[str, str]
    cluster: Cluster | None
    etcd_leader: str | None
    active: tuple[Incident, ...]
    settings: Settings = field(default_factory=Settings)
    details: Mapping[str, MemberDetails] = field(default_factory=dict)
    etcd_voters: Mapping[str, bool] = field(default_factory=dict)

    @classmethod
    def of(cls, driver: LabDriver, active: Sequence[Incident], details_age_seconds: float = 0.0) -> LabState:
        """Query the lab's present state. Nodes that do not run are not asked.

        Args:
            active: The running incidents, oldest first.
            details_age_seconds: The age that ``details`` may have. Reading them runs a command on each node.
        """
        states = dict(driver.containers.states())
        running = {name for name, state in states.items() if state == "running"}
        running_postgres = running & set(driver.topology.postgres)
        running_etcd = running & set(driver.topology.etcd)
        slow = {node for entry in active if _may_delay_answers(entry.act.fault) for node in entry.nodes}
        return cls(
            topology=driver.topology,
            states=states,
            cluster=driver.cluster.look() if running_postgres else None,
            etcd_leader=driver.cluster.etcd_leader() if running_etcd else None,
            active=tuple(active),
            settings=driver.cluster.settings() if running_postgres else Settings(),
            details=driver.cluster.details(sorted(running_postgres - slow), details_age_seconds),
            etcd_voters=driver.cluster.etcd_voters(),
        )

    @property
    def leader(self) -> str | None:
        """The leader's node, or None if no leader is known."""
        leader = self.cluster.leader if self.cluster else None
        return leader.node if leader else None

    def entry_on(self, node: str) -> Incident | None:
        """Return the running incident that occupies a node.

        Returns:
            The oldest such incident, or None.
        """
        return next((entry for entry in self.active if node in entry.occupied), None)

    def running(self, nodes: Sequence[str]) -> list[str]:
        """Return the nodes that are running.

        Returns:
            The running ones, in the same order.
        """
        return [node for node in nodes if self.states.get(node) == "running"]

    def free(self, nodes: Sequence[str]) -> list[str]:
        """Return the nodes that are running and have no incident.

        Returns:
            The free ones, in the same order.
        """
        return [node for node in self.running(nodes) if self.entry_on(node) is None]

    def question(self, fault: Fault | None) -> SimQuery | None:
        """Return the simulation query that predicts the effect of a further fault.

        Args:
            fault: The fault that would begin now; None for an incident that the simulation does not model.

        Returns:
            The query; None if this incident, a running one or the lab's state cannot be simulated.
        """
        faults = tuple(entry for entry in self.active if entry.kind != DISTANCE)
        if fault is None or any(entry.act.fault is None for entry in faults):
            return None
        query = replace(self, active=faults).as_predicted_from().ask(fault)
        if query is None:
            return None
        distance = (Unmodelled(DISTANCE, node, "always") for node in self._far_nodes())
        out_of_reach = self._out_of_reach([fault, *(entry.act.fault for entry in faults if entry.act.fault)])
        return replace(query, unmodelled=(*query.unmodelled, *distance), out_of_reach=tuple(out_of_reach))

    def _far_nodes(self) -> list[str]:
        """Return the nodes of a distance, or else those of the sites that are unusually far apart."""
        if distance := next((entry for entry in self.active if entry.kind == DISTANCE), None):
            return [node for side in distance.sides for node in side if distance.strength.get(ROUND_TRIP.name)]
        sites = self.topology.sites
        far_sites = (site for *pair, ms in sites.links if ms > LONGEST_ORDINARY_ROUND_TRIP_MS for site in pair)
        return [node for site in far_sites for node in sites.nodes[site]]

    def _out_of_reach(self, faults: Sequence[Fault]) -> Iterator[tuple[str, str]]:
        """Yield each site with each member from which a partition separates it as a whole, and so its clients."""
        sites = self.topology.sites
        for fault in faults:
            for side, other_side in permutations(fault.groups, 2):
                yield from product(sites.within(side), (node for node in other_side if node in self.topology.postgres))

    def as_predicted_from(self) -> PredictionInput:
        """Return the state from which a further fault is simulated."""
        earlier = [entry.before for entry in self.active if entry.before and entry.before.leader]
        # Without the DCS nobody can tell the roles, and the leader key stays where it was.
        cluster = self.cluster or (earlier[-1] if earlier else Cluster(self.topology.scope))
        settings = replace(self.settings, paused=self.settings.paused or cluster.paused)
        faults, original = tuple(self._present_faults(cluster)), earlier[0] if earlier else None
        affected = {node for entry in self.active for node in entry.nodes}
        is_repository_up = all(self.running([node]) and node not in affected for node in self.topology.backup)
        return PredictionInput(
            cluster,
            settings,
            tuple(self.etcd_voters) or self.topology.etcd,
            self.etcd_leader,
            faults,
            original,
            self.details,
            is_repository_up,
            self.topology.edition.patroni_version,
        )

    def _present_faults(self, cluster: Cluster) -> Iterator[Fault]:
        """Yield the faults of nodes and etcd members that were stopped by hand, then those of the incidents."""
        for voter, answers in self.etcd_voters.items():
            if not answers and self.states.get(voter, "running") == "running" and self.entry_on(voter) is None:
                yield Fault("freeze-dcs", (voter,), at=-LONG_AGO_SECONDS)
        for node in (*self.topology.etcd, *self.topology.postgres):
            if self.states.get(node) != "running" and self.entry_on(node) is None:
                age = 1.0 if cluster.on(node) else LONG_AGO_SECONDS  # a member is listed until its lease ends
                yield Fault("freeze" if self.states.get(node) == "frozen" else "power-cut", (node,), at=-age)
        if not self.active:
            return
        latest = self.active[-1]
        age = float(min(math.ceil(latest.age_seconds), LONG_AGO_SECONDS))
        for entry in self.active:
            at = round((entry.since - latest.since).total_seconds()) - age
            if fault := entry.fault or entry.act.fault:
                yield replace(fault, at=at, until=None if fault.until is None else at + fault.until)

    @property
    def has_quorum(self) -> bool:
        """True if a majority of the etcd nodes is running."""
        return len(self.running(self.topology.etcd)) > len(self.topology.etcd) // 2


def _may_delay_answers(fault: Fault | None) -> bool:
    return fault is None or fault.kind in _DELAY_ANSWERS
