"""The lab's present state, as far as incidents and their predictions need it."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from labhelpers.incidents.journal import Incident
from labhelpers.incidents.lab_driver import LabDriver
from labhelpers.incidents.prediction import PredictionInput, Settings
from labhelpers.incidents.prediction.from_lab import LONG_AGO_SECONDS
from labhelpers.lab.cluster_state import Cluster
from labhelpers.lab.nodes.topology import Topology
from labhelpers.simulation import Fault


@dataclass(frozen=True, slots=True)
class LabState:
    topology: Topology
    states: Mapping[str, str]
    cluster: Cluster | None
    etcd_leader: str | None
    active: tuple[Incident, ...]
    settings: Settings = field(default_factory=Settings)
    exact_to_seconds: int = 1
    """How exactly predictions take the age of the active incidents."""

    @classmethod
    def of(cls, driver: LabDriver, active: Sequence[Incident]) -> LabState:
        """Look at the lab now. Nodes that do not run are not asked."""
        states = dict(driver.containers.states())
        running = {name for name, state in states.items() if state == "running"}
        ask_cluster = running & set(driver.topology.postgres)
        ask_etcd = running & set(driver.topology.etcd)
        return cls(
            topology=driver.topology,
            states=states,
            cluster=driver.cluster.look() if ask_cluster else None,
            etcd_leader=driver.cluster.etcd_leader() if ask_etcd else None,
            active=tuple(active),
            settings=driver.cluster.settings() if ask_cluster else Settings(),
        )

    @property
    def leader(self) -> str | None:
        leader = self.cluster.leader if self.cluster else None
        return leader.node if leader else None

    def entry_on(self, node: str) -> Incident | None:
        return next((entry for entry in self.active if node in entry.nodes), None)

    def running(self, nodes: Sequence[str]) -> list[str]:
        return [node for node in nodes if self.states.get(node) == "running"]

    def free(self, nodes: Sequence[str]) -> list[str]:
        """The nodes that run and have no incident."""
        return [node for node in self.running(nodes) if self.entry_on(node) is None]

    def as_predicted_from(self) -> PredictionInput:
        """The state from which a further fault is simulated."""
        seen = [entry.before for entry in self.active if entry.before and entry.before.leader]
        # Without the DCS nobody can tell the roles, and the key stays where it was.
        cluster = self.cluster or (seen[-1] if seen else Cluster(self.topology.scope))
        return PredictionInput(
            cluster, replace(self.settings, paused=self.settings.paused or cluster.paused), self.topology.etcd,
            self.etcd_leader, tuple(self._present_faults(cluster)), seen[0] if seen else None,
        )  # fmt: skip

    def _present_faults(self, cluster: Cluster) -> Iterator[Fault]:
        """Nodes that were frozen or stopped by hand, then the incidents."""
        for node in (*self.topology.etcd, *self.topology.postgres):
            if self.states.get(node) != "running" and self.entry_on(node) is None:
                age = 1.0 if cluster.on(node) else LONG_AGO_SECONDS  # a member is listed until its lease ends
                yield Fault("freeze" if self.states.get(node) == "frozen" else "power-cut", (node,), at=-age)
        if not self.active:
            return
        latest, step = self.active[-1], self.exact_to_seconds
        age = float(min(math.ceil(latest.age_seconds / step) * step, LONG_AGO_SECONDS))
        for entry in self.active:
            fault, at = entry.fault or entry.act.fault, round((entry.since - latest.since).total_seconds()) - age
            yield replace(fault, at=at, until=None if fault.until is None else at + fault.until)

    @property
    def has_quorum(self) -> bool:
        return len(self.running(self.topology.etcd)) > len(self.topology.etcd) // 2
