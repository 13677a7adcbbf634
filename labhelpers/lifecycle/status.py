"""Collects the present state of a lab: its nodes, clusters, incidents and problems."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import asdict, dataclass, field, replace
from itertools import compress
from typing import Literal

from labhelpers.common import schemas
from labhelpers.common.errors import (
    EtcdRefusedError,
    EtcdUnreachableError,
    PatroniRefusedError,
    PatroniUnreachableError,
)
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint
from labhelpers.incidents import site_network
from labhelpers.incidents.actions import Distance, Partition
from labhelpers.incidents.driver import driver_of
from labhelpers.incidents.journal import Incident, Journal
from labhelpers.incidents.network_faults import HostNetwork
from labhelpers.lab.clients.etcd import Etcd
from labhelpers.lab.clients.patroni import TIMEOUT, Patroni
from labhelpers.lab.cluster import Cluster, Member
from labhelpers.lab.diagnosis import Problem, assess, failover_warnings, pending_restarts
from labhelpers.lab.diagnosis.etcd_membership import statuses_of
from labhelpers.lab.edition import Edition
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.cgroups import State
from labhelpers.lab.nodes.sites import Sites
from labhelpers.lab.nodes.topology import Topology

type Service = Literal["answering", "unreachable"]
_OF_LINKS = ("etcd-no-leader", "etcd-unreached", "cannot-connect", "rest-unreached")
"""The problems that a partition or a distance causes, also on nodes that the incident does not name."""


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """A node, with the state of its container and that of its service.

    Attributes:
        name: The node's name, such as ``pg-1``.
        role: ``etcd``, ``postgres`` or ``backup``.
        address: Its IPv4 address.
        state: The state of its container.
        service: The state of its etcd or Patroni. None if the container does not run, the course has not set that
            service up yet, or it was not asked.
        site: Its site; None if it is in none.
    """

    name: str
    role: str
    address: str
    state: State
    service: Service | None = None
    site: str | None = None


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
        sites: Its sites.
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
    sites: Sites = field(default_factory=Sites)

    @property
    def is_absent(self) -> bool:
        """Whether none of the lab's nodes has been created."""
        return all(node.state == "absent" for node in self.nodes)

    def to_json(self, unfinished: str | None = None) -> schemas.StatusJson:
        """Return the status as the document that ``--json`` prints.

        Args:
            unfinished: The interrupted operation to report, if there is one.
        """
        return {
            "lab": self.lab,
            "edition": asdict(self.edition),
            "subnet": self.subnet,
            "nodes": [asdict(node) for node in self.nodes],
            "sites": asdict(self.sites),
            "cluster": _document(self.cluster) if self.cluster else None,
            "other_clusters": {other.scope: _document(other) for other in self.others},
            "incidents": [incident.to_json() for incident in self.incidents],
            "problems": [asdict(problem) for problem in self.problems],
            "unfinished": unfinished,
        }


def lab_status(topology: Topology, *, find_problems: bool = True) -> LabStatus:
    """Collect the status of a lab.

    Nothing is sent to the lab's addresses unless a node runs.

    Args:
        find_problems: Also run the diagnosis, which queries the nodes and makes a test commit.
    """
    lab = Lab(topology)
    states, patroni, sites = lab.containers.states(), lab.patroni, topology.sites
    cluster, refusal = None, ""
    running = [name for name in topology.postgres if states[name] == "running"]
    if running:
        try:
            cluster = _largest_cluster(patroni, running)
        except PatroniUnreachableError as error:  # a Patroni that refuses gives its reason
            refusal = str(error) if isinstance(error, PatroniRefusedError) else ""
    others = _other_clusters(topology, running, states) if cluster else ()
    incidents = Journal(LabPaths(topology.lab).journal).entries()
    problems: list[Problem] = []
    services: dict[str, Service] = {}
    if find_problems and "running" in states.values():
        with closing(lab):
            problems, services = _examine(lab, cluster, others, states)
        if sites and not site_network.is_in_place(driver_of(lab)):
            text = tr("the sites' network is not set up: packets may flow without their delay")
            problems.append(Problem("sites-down", None, text, remedy=command_hint("heal", lab.name), is_warning=True))
        incidents = [incident for incident in incidents if not _is_lifted(incident, topology)]
    return LabStatus(
        lab=topology.lab,
        edition=topology.edition,
        subnet=str(topology.subnet),
        nodes=tuple(
            NodeStatus(
                node.name, node.role, node.address, states[node.name], services.get(node.name), sites.site_of(node.name)
            )
            for node in topology.nodes
        ),
        cluster=cluster,
        incidents=tuple(incidents),
        problems=tuple(_without_remedies_for(incidents, problems)),
        refusal=refusal,
        others=others,
        sites=sites,
    )


def _largest_cluster(patroni: Patroni, running: Sequence[str]) -> Cluster:
    """Read the cluster as most nodes see it: a member with another namespace or DCS lists only itself."""
    cluster = patroni.cluster(*running)
    unlisted = [node for node in running if cluster.on(node) is None]
    if len(unlisted) > len(cluster.members):
        with suppress_and_log(PatroniUnreachableError):  # the diagnosis says why
            return max(cluster, patroni.cluster(*unlisted), key=lambda view: len(view.members))
    return cluster


def _examine(
    lab: Lab, cluster: Cluster | None, others: Sequence[Cluster], states: Mapping[str, str]
) -> tuple[list[Problem], dict[str, Service]]:
    """Return the lab's problems, and the state of each node's service."""
    # Not just any other scope: one that accepts writes beside the course's cluster may be a typing error.
    is_standby = cluster is not None and cluster.is_standby
    standing_by = {member.node for other in others if is_standby or other.is_standby for member in other.members}
    running = [node for node in lab.topology.postgres if states[node] == "running"]
    moved = [node for node in running if node in standing_by and lab.patroni.runs_another(node)]
    with ThreadPoolExecutor() as pool:
        # The failover test mostly waits for the nodes. It begins at once, and again if it must leave some out.
        warnings = pool.submit(failover_warnings, lab, cluster, lab.nodes, []) if cluster else None
        all_problems = assess(lab, cluster, lab.nodes)
        if cluster and all_problems:
            warnings = pool.submit(failover_warnings, lab, cluster, lab.nodes, all_problems)
        problems = [problem for problem in all_problems if problem.node not in moved]
        services = _services(lab, states, problems)
        restarts = pending_restarts(lab, cluster, problems, set(running) - set(moved)) if cluster else []
        if warnings:
            problems += [warning for warning in warnings.result() if warning.node not in moved]
    return problems + restarts, services


def _services(lab: Lab, states: Mapping[str, str], problems: Sequence[Problem]) -> dict[str, Service]:
    """Ask etcd and Patroni on each running node. A service that neither answers nor fails anywhere is not set up."""

    def answers(node: str) -> bool:
        if node in lab.topology.postgres:
            return lab.patroni.node_status(node, TIMEOUT) is not None or lab.patroni.refusal(node) is not None
        statuses, errors = statuses_of(lab.etcd, [node])
        return node in statuses or isinstance(errors[node], EtcdRefusedError)

    services: dict[str, Service] = {}
    for group in (lab.topology.etcd, lab.topology.postgres):
        running = [node for node in group if states[node] == "running"]
        with ThreadPoolExecutor() as pool:
            answering = list(compress(running, pool.map(answers, running)))
        if answering or any(problem.node in running for problem in problems):
            services |= {node: "answering" if node in answering else "unreachable" for node in running}
    return services


def _is_lifted(incident: Incident, topology: Topology) -> bool:
    """Return whether a partition has lost its rules, as when this machine's firewall is reloaded."""
    is_injected = isinstance(incident.act, Partition) and incident.acted_monotonic is not None
    return is_injected and not HostNetwork(topology).blocks(incident.id)


def _without_remedies_for(incidents: Sequence[Incident], problems: Sequence[Problem]) -> list[Problem]:
    """Remove the remedies for what an incident may have caused: undoing the incident comes first."""
    nodes = {node for incident in incidents for node in incident.nodes}
    kinds = _OF_LINKS if any(isinstance(incident.act, Partition | Distance) for incident in incidents) else ()
    return [
        replace(problem, remedy="") if problem.node in nodes or problem.kind in kinds else problem
        for problem in problems
    ]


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
