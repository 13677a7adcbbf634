"""The present state of a lab: nodes, cluster, incidents and problems of the cluster."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass

from labhelpers.common import json_output
from labhelpers.common.errors import EtcdUnreachableError, PatroniRefusedError, PatroniUnreachableError
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.paths import LabPaths
from labhelpers.incidents.journal import Incident, Journal
from labhelpers.lab.clients.etcd import Etcd
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.cluster_state import Cluster
from labhelpers.lab.diagnosis import Problem, diagnose
from labhelpers.lab.nodes.container_states import State
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.lab.nodes.topology import Topology


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """A node and the state of its container."""

    name: str
    role: str
    address: str
    state: State


@dataclass(frozen=True, slots=True)
class LabStatus:
    """The present state of a lab. ``cluster`` is ``None`` if no Patroni answers; ``silence`` may then say why.

    ``troubles``: what keeps the cluster from being whole.
    """

    lab: str
    subnet: str
    nodes: tuple[NodeStatus, ...]
    cluster: Cluster | None
    incidents: tuple[Incident, ...]
    problems: tuple[Problem, ...] = ()
    silence: str = ""
    others: tuple[Cluster, ...] = ()
    """The clusters beside the course's."""

    @property
    def is_absent(self) -> bool:
        return all(node.state == "absent" for node in self.nodes)

    def to_json(self, unfinished: str | None = None) -> json_output.StatusJson:
        """The status as a document."""
        return {
            "lab": self.lab,
            "subnet": self.subnet,
            "nodes": [asdict(node) for node in self.nodes],
            "cluster": _document(self.cluster) if self.cluster else None,
            "other_clusters": {each.scope: _document(each) for each in self.others},
            "incidents": [each.to_json() for each in self.incidents],
            "troubles": [asdict(each) for each in self.problems],
            "unfinished": unfinished,
        }


def lab_status(topology: Topology, *, troubles: bool = True) -> LabStatus:
    """The status of a lab, which need not exist. Nothing is sent to its addresses unless a database node runs.

    ``troubles``: also ask the nodes for problems.
    """
    containers = Containers(topology)
    states = containers.states()
    cluster, silence = None, ""
    patroni, nodes = Patroni(topology), Nodes(topology, containers)
    running = [name for name in topology.postgres if states[name] == "running"]
    if running:
        try:
            cluster = patroni.cluster(*running)
        except PatroniUnreachableError as error:  # one that answers gives a reason for its refusal
            silence = str(error) if isinstance(error, PatroniRefusedError) else ""
    others = _other_clusters(topology, running, states) if cluster else ()
    found: list[Problem] = []
    if troubles and running:
        found = diagnose(cluster, patroni, Etcd(topology), nodes, states, topology)
        nodes.close()
        # Not just any other scope: one that accepts writes beside the course's cluster may be a typing error.
        is_standby = cluster is not None and cluster.is_standby
        standing_by = {member.node for each in others if is_standby or each.is_standby for member in each.members}
        moved = [node for node in running if node in standing_by and patroni.runs_another(node)]
        found = [trouble for trouble in found if trouble.node not in moved]
    return LabStatus(
        lab=topology.lab,
        subnet=str(topology.subnet),
        nodes=tuple(NodeStatus(node.name, node.role, node.address, states[node.name]) for node in topology.nodes),
        cluster=cluster,
        incidents=tuple(Journal(LabPaths(topology.lab).journal).entries()),
        problems=tuple(found),
        silence=silence,
        others=others,
    )


def _other_clusters(topology: Topology, running: Sequence[str], states: Mapping[str, str]) -> tuple[Cluster, ...]:
    scopes, found = [], []
    for arbiter in (node for node in topology.etcd if states[node] == "running"):
        with suppress_and_log(EtcdUnreachableError):  # the diagnosis says why
            scopes = Etcd(topology).scopes(arbiter)
            break
    for scope in (each for each in scopes if each != topology.scope):
        with suppress_and_log(PatroniUnreachableError):  # its members have stopped, and their keys are about to expire
            found.append(Patroni(topology, scope).cluster(*running))
    return tuple(found)


def _document(cluster: Cluster) -> json_output.ClusterJson:
    return {
        "leader": cluster.leader.name if cluster.leader else None,
        "members": [
            {"name": m.name, "role": m.role, "state": m.state, "timeline": m.timeline, "lag_bytes": m.lag_bytes}
            for m in cluster.members
        ],
    }
