"""Asks etcd for its members, and asks each of them whether it answers.

**Invariant.** The members are those that etcd lists. The lab's etcd nodes stand in for them only if etcd gives no list.
Nothing is sent to a member's address unless a node of the lab has it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from labhelpers.common.errors import EtcdRefusedError, EtcdUnreachableError
from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.clients.etcd import Etcd, EtcdMember, EtcdStatus, EtcdTimeoutError
from labhelpers.lab.nodes.topology import Topology


@dataclass(frozen=True, slots=True)
class Membership:
    """etcd's members, and their answers.

    Attributes:
        cluster_id: The id of the cluster that most nodes report; empty if none answers.
        members: That cluster's members; empty if they are unknown. The key is the member's node, or ``etcd-ID`` if it
            is on none of the lab.
        voters: The keys of the members that count towards a majority.
        statuses: The status of each node whose etcd answers.
        refusals: The reason of each node whose etcd refuses the request.
        late: The nodes whose etcd accepts the connection, but does not answer in time.
    """

    cluster_id: str
    members: Mapping[str, EtcdMember]
    voters: tuple[str, ...]
    statuses: Mapping[str, EtcdStatus]
    refusals: Mapping[str, str]
    late: frozenset[str]

    @property
    def answering(self) -> list[str]:
        """The voters that answer, if only with a refusal, and are not in another cluster."""
        inside = {node for node, status in self.statuses.items() if status.cluster_id == self.cluster_id}
        return [voter for voter in self.voters if voter in inside or voter in self.refusals]

    @property
    def majority(self) -> int:
        """The number of voters that etcd needs to accept a write."""
        return len(self.voters) // 2 + 1


def read_membership(etcd: Etcd, states: Mapping[str, str], topology: Topology) -> Membership:
    """Read etcd's member list, which needs no majority, and the status of each member.

    Args:
        states: The container state of each node, by name. Nodes that do not run are not queried.
    """
    running = [node for node in topology.names if states.get(node) == "running"]
    statuses, errors = statuses_of(etcd, [node for node in topology.etcd if node in running])
    witnesses = [status for status in statuses.values() if status.leader_id] or list(statuses.values())
    cluster_ids = [status.cluster_id for status in witnesses]
    witness = max(witnesses, key=lambda status: cluster_ids.count(status.cluster_id), default=None)
    members: dict[str, EtcdMember] = {}
    if witness:
        with suppress_and_log(EtcdUnreachableError):  # it has just stopped: the members are unknown
            members = _by_node(etcd.members(via=witness.node), statuses, topology)
    statuses |= statuses_of(etcd, [node for node in members if node in running and node not in topology.etcd])[0]
    return Membership(
        cluster_id=witness.cluster_id if witness else "",
        members=members,
        voters=tuple(sorted(key for key, member in members.items() if not member.is_learner)) or topology.etcd,
        statuses=statuses,
        refusals={node: error.reason for node, error in errors.items() if isinstance(error, EtcdRefusedError)},
        late=frozenset(node for node, error in errors.items() if isinstance(error, EtcdTimeoutError)),
    )


def _by_node(
    members: Sequence[EtcdMember], statuses: Mapping[str, EtcdStatus], topology: Topology
) -> dict[str, EtcdMember]:
    """Locate each member by the id that a node reports, or else by its peer URL."""
    by_id, nodes = {member.id: member for member in members}, {}
    for node in topology.names:
        member = by_id.get(statuses[node].member_id) if node in statuses else None
        if member := member or member_of(node, members, topology):
            nodes[member.id] = node
    return {nodes.get(member.id, f"etcd-{member.id}"): member for member in members}


def member_of(node: str, members: Iterable[EtcdMember], topology: Topology) -> EtcdMember | None:
    """Find a node in etcd's member list, by its peer URL.

    Returns:
        The node's entry, or None if it is not a member.
    """
    endings = tuple(f"://{host}:2380" for host in (node, topology.node(node).address))
    return next((member for member in members if any(url.endswith(endings) for url in member.peer_urls)), None)


def statuses_of(etcd: Etcd, nodes: Iterable[str]) -> tuple[dict[str, EtcdStatus], dict[str, EtcdUnreachableError]]:
    """Query the status of etcd on several nodes.

    Returns:
        The statuses of the nodes that answer, and the errors of those that are unreachable or refuse, both by node
        name.
    """
    statuses, errors = {}, {}
    for node in nodes:
        try:
            statuses[node] = etcd.status(node)
        except EtcdUnreachableError as error:
            errors[node] = error
    return statuses, errors
