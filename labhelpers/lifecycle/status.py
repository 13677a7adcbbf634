"""Collects the present state of a lab: its nodes, clusters, incidents and problems."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass

from labhelpers.common import schemas
from labhelpers.common.errors import EtcdUnreachableError, PatroniRefusedError, PatroniUnreachableError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.paths import LabPaths
from labhelpers.incidents.journal import Incident, Journal
from labhelpers.lab.clients.etcd import Etcd
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.cluster import Cluster, Member
from labhelpers.lab.diagnosis import Problem, failover_warnings, health_problems, pending_restarts
from labhelpers.lab.edition import Edition
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.cgroups import State
from labhelpers.lab.nodes.topology import Topology


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """A node and the state of its container.

    Attributes:
        name: The node's name, such as ``pg-1``.
        role: ``etcd``, ``postgres`` or ``backup``.
        address: Its IPv4 address.
        state: The state of its container.
    """

    name: str
    role: str
    address: str
    state: State


@dataclass(frozen=True, slots=True)
class LabStatus:
    """The present state of a lab.

    Attributes:
        lab: The lab's name.
        edition: The versions with which it was built.
        subnet: Its network, such as ``10.0.3.0/24``.
        nodes: Its nodes, in node order.
        cluster: The course's cluster, or None if no Patroni answers.
        incidents: The incidents in the lab's journal.
        problems: The problems that the diagnosis found.
        refusal: The error message if Patroni refused to list the cluster; otherwise empty.
        others: The clusters other than the course's.
    """

    lab: str
    edition: Edition
    subnet: str
    nodes: tuple[NodeStatus, ...]
    cluster: Cluster | None
    incidents: tuple[Incident, ...]
    problems: tuple[Problem, ...] = ()
    refusal: str = ""
    others: tuple[Cluster, ...] = ()

    @property
    def is_absent(self) -> bool:
        """Whether none of the lab's nodes has been created."""
        return all(node.state == "absent" for node in self.nodes)

    def to_json(self, unfinished: str | None = None) -> schemas.StatusJson:
        """Return the status as the document that ``--json`` prints.

        Args:
            unfinished: The interrupted operation to report, if there is one.

        Returns:
            A mapping that can be serialized as JSON.
        """
        return {
            "lab": self.lab,
            "edition": asdict(self.edition),
            "subnet": self.subnet,
            "nodes": [asdict(node) for node in self.nodes],
            "cluster": _document(self.cluster) if self.cluster else None,
            "other_clusters": {other.scope: _document(other) for other in self.others},
            "incidents": [incident.to_json() for incident in self.incidents],
            "problems": [asdict(problem) for problem in self.problems],
            "unfinished": unfinished,
        }


def lab_status(topology: Topology, *, find_problems: bool = True) -> LabStatus:
    """Collect the status of a lab.

    Nothing is sent to the lab's addresses unless a PostgreSQL node runs.

    Args:
        topology: The topology of the lab, which need not exist.
        find_problems: Also run the diagnosis, which queries the nodes and makes a test commit.

    Returns:
        The status at this moment.
    """
    lab = Lab(topology)
    states, patroni = lab.containers.states(), lab.patroni
    cluster, refusal = None, ""
    running = [name for name in topology.postgres if states[name] == "running"]
    if running:
        try:
            cluster = _largest_cluster(patroni, running)
        except PatroniUnreachableError as error:  # a Patroni that refuses gives its reason
            refusal = str(error) if isinstance(error, PatroniRefusedError) else ""
    others = _other_clusters(topology, running, states) if cluster else ()
    problems: list[Problem] = []
    if find_problems and running:
        problems = health_problems(lab, cluster, lab.nodes)
        problems += failover_warnings(lab, cluster, lab.nodes, problems) if cluster else []
        lab.close()
        # Not just any other scope: one that accepts writes beside the course's cluster may be a typing error.
        is_standby = cluster is not None and cluster.is_standby
        standing_by = {member.node for other in others if is_standby or other.is_standby for member in other.members}
        moved = [node for node in running if node in standing_by and patroni.runs_another(node)]
        problems = [problem for problem in problems if problem.node not in moved]
        running = [node for node in running if node not in moved]
        if cluster:
            problems = _missing_leader(cluster, problems) + problems + pending_restarts(lab, cluster, problems, running)
    return LabStatus(
        lab=topology.lab,
        edition=topology.edition,
        subnet=str(topology.subnet),
        nodes=tuple(NodeStatus(node.name, node.role, node.address, states[node.name]) for node in topology.nodes),
        cluster=cluster,
        incidents=tuple(Journal(LabPaths(topology.lab).journal).entries()),
        problems=tuple(problems),
        refusal=refusal,
        others=others,
    )


def _largest_cluster(patroni: Patroni, running: Sequence[str]) -> Cluster:
    """Read the cluster as most nodes see it: a member with another namespace or DCS lists only itself."""
    cluster = patroni.cluster(*running)
    unlisted = [node for node in running if cluster.on(node) is None]
    if len(unlisted) > len(cluster.members):
        with suppress_and_log(PatroniUnreachableError):  # the diagnosis says why
            return max(cluster, patroni.cluster(*unlisted), key=lambda view: len(view.members))
    return cluster


def _missing_leader(cluster: Cluster, problems: Sequence[Problem]) -> list[Problem]:
    """Return the problem that there is no leader, unless one of the problems already says so."""
    if cluster.leader or any(problem.kind.startswith("no-leader") for problem in problems):
        return []
    text = tr("there is no leader, so no client can write")
    return [Problem("no-leader", None, text, affects_clients=True)]


def _other_clusters(topology: Topology, running: Sequence[str], states: Mapping[str, str]) -> tuple[Cluster, ...]:
    scopes, clusters = [], []
    for etcd_node in (node for node in topology.etcd if states[node] == "running"):
        with suppress_and_log(EtcdUnreachableError):  # the diagnosis says why
            scopes = Etcd(topology).scopes(etcd_node)
            break
    for scope in (name for name in scopes if name != topology.scope):
        with suppress_and_log(PatroniUnreachableError):  # its members have stopped, and their keys are about to expire
            clusters.append(Patroni(topology, scope).cluster(*running))
    return tuple(clusters)


def _document(cluster: Cluster) -> schemas.ClusterJson:
    members = [_member_document(member) for member in cluster.members]
    return {"leader": cluster.leader.name if cluster.leader else None, "members": members}


def _member_document(member: Member) -> schemas.MemberJson:
    return schemas.MemberJson(
        name=member.name, role=member.role, state=member.state, timeline=member.timeline, lag_bytes=member.lag_bytes
    )
