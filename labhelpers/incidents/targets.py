"""Chooses the target nodes of an incident.

A target is chosen from the present state (the *current* leader, not always ``pg-1``). If this is impossible, the reason
is a sentence, the same in the panel, in the terminal and in the exception.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from labhelpers.common.errors import UnknownNodeError, UsageError
from labhelpers.common.i18n import LazyText, state_text, time_of_day, tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.incidents.catalogue import LabTarget, title_of
from labhelpers.incidents.errors import IncidentNotPossibleError
from labhelpers.incidents.journal import DISTANCE, LINK_FAULTS, Group, Incident
from labhelpers.incidents.lab_state import LabState
from labhelpers.lab.nodes.topology import Role, Topology, sites_hint

TOGETHER = frozenset({"small-disk", "wal-writer"})
"""The only two incidents that one node can have at the same time: the WAL writer fills the small disk."""
SYNC_STANDBY = "sync-standby"
"""Stands for the synchronous standby wherever an incident takes the name of a node."""


def groups_of(topology: Topology, groups: Sequence[str | Group], target: LabTarget | None = None) -> tuple[Group, ...]:
    """Expand groups of nodes, as a user types them, to node names.

    Args:
        groups: Each group as a tuple of names, or as one word: ``pg-1,e1``, ``etcd`` or a site.
        target: The incident's kind of target. For ``site``, a word must be a site.

    Returns:
        The nodes of each group, in node order. ``SYNC_STANDBY`` is left for ``choose``, which knows the roles.

    Raises:
        UsageError: A name is missing, or is no node, role or site.
    """

    def expanded(names: Sequence[str]) -> Group:
        try:
            nodes = topology.expand(name for name in names if name != SYNC_STANDBY)
        except UnknownNodeError as error:
            raise UnknownNodeError(error.name, [*error.known, SYNC_STANDBY]) from None
        return (*nodes, SYNC_STANDBY) if SYNC_STANDBY in names else tuple(nodes)

    if target == "site":
        groups = [topology.site(group) if isinstance(group, str) else group for group in groups]
    return tuple(expanded(names_in(group)) for group in groups)


def names_in(group: str | Sequence[str]) -> Sequence[str]:
    """Split a word such as ``pg-1,e1`` into names, or raise ``UsageError`` if one is missing."""
    names = [name.strip() for name in group.split(",")] if isinstance(group, str) else group
    if not names or "" in names:
        message = LazyText("A node's name is missing in {group!r}. Write a group without spaces, such as pg-1,e1.")
        raise UsageError(message.translate(group=group))
    return names


def choose(
    kind: str, target_kind: LabTarget, lab_state: LabState, requested: Sequence[Group] = ()
) -> tuple[Group, ...]:
    """Choose the target nodes of an incident in the lab's present state.

    Args:
        requested: The nodes that the user named; empty to choose suitable ones.

    Returns:
        One group, or the sides of a partition.

    Raises:
        UsageError: The requested nodes are never right for this incident.
        IncidentNotPossibleError: The incident is not possible now.
    """
    _refuse_dead_lab(kind, lab_state)
    named = [tuple(_sync_standby(kind, lab_state) if n == SYNC_STANDBY else n for n in group) for group in requested]
    requested = groups_of(lab_state.topology, named)
    if target_kind in ("sites", "groups"):
        groups = tuple(requested) or (
            _all_sites(lab_state) if target_kind == "sites" else _leaders_side(kind, lab_state)
        )
        _refuse_wrong_groups(kind, groups)
    elif target_kind == "site":
        groups = (_one_site(kind, lab_state, requested),)
    else:
        nodes = lab_state.topology.expand(node for group in requested for node in group)
        groups = (_chosen(kind, TARGETS[target_kind], lab_state, nodes),)
    if kind in LINK_FAULTS:
        _refuse_repetition(kind, groups, lab_state)
    else:
        for node in groups[0]:
            _refuse_unavailable(kind, node, lab_state)
    return groups


def _chosen(kind: str, target: Target, lab_state: LabState, requested: Sequence[str]) -> Group:
    if target.role is None:
        return target.pick(kind, lab_state, tuple(requested))
    allowed = lab_state.topology.expand([target.role])
    count = target.count(len(allowed))
    if requested and (not set(requested) <= set(allowed) or len(requested) != count):
        message = LazyText("{kind} takes {count} of {among}, not {nodes}. Without a node it picks a suitable one.")
        raise UsageError(message.translate(kind=kind, count=count, among=", ".join(allowed), nodes=" ".join(requested)))
    if target.needs_whole_etcd:
        _refuse_incomplete_etcd(kind, lab_state)
    return target.pick(kind, lab_state, tuple(requested))


def _sync_standby(kind: str, lab_state: LabState) -> str:
    _leader(kind, lab_state)
    assert lab_state.cluster is not None
    standbys = [member.node for member in lab_state.cluster.replicas if member.is_synchronous]
    if not standbys:
        remedy = tr("Turn synchronous_mode on and wait until Patroni has chosen one, or name a node.")
        raise IncidentNotPossibleError(kind, tr("the cluster has no synchronous standby"), remedy)
    if len(standbys) > 1:
        cause = tr("the cluster has several synchronous standbys: {nodes}", nodes=", ".join(standbys))
        raise IncidentNotPossibleError(kind, cause, tr("Name one of them."))
    return standbys[0]


def _leaders_side(kind: str, lab_state: LabState) -> tuple[Group, ...]:
    """Return the default partition: the leader's site against the next one, or the leader in etcd's minority."""
    topology, leader = lab_state.topology, _leader(kind, lab_state)
    sites = sorted(topology.sites.nodes.values(), key=lambda nodes: leader not in nodes)
    if sites and leader in sites[0]:
        return tuple(sites[:2])
    minority = (topology.etcd[0], leader)
    return minority, tuple(node for node in (*topology.etcd, *topology.postgres) if node not in minority)


def _all_sites(lab_state: LabState) -> tuple[Group, ...]:
    """Return the default sites of a distance: the lab's, or else each member with an etcd node."""
    topology = lab_state.topology
    return tuple(topology.sites.nodes.values() or zip(topology.etcd, topology.postgres, strict=False))


def _one_site(kind: str, lab_state: LabState, requested: Sequence[Group]) -> Group:
    """Return the nodes of the requested site, by default the leader's."""
    sites = lab_state.topology.sites
    if not sites:
        remedy = tr("Define them: {sites}", sites=sites_hint(lab_state.topology.lab))
        raise IncidentNotPossibleError(kind, tr("the lab has no sites"), remedy)
    if not requested:
        return sites.nodes[sites.site_of(_leader(kind, lab_state)) or next(iter(sites.nodes))]
    if len(sites.names_of(requested)) != 1:
        raise UsageError(tr("{kind} takes one site of {among}.", kind=kind, among=", ".join(sites.nodes)))
    return requested[0]


def _refuse_repetition(kind: str, groups: Sequence[Group], lab_state: LabState) -> None:
    """Refuse a fault of links that is already in force, a second distance, and any during an ordered start."""
    for entry in lab_state.active:
        is_same = entry.kind == kind and (kind == DISTANCE or set(groups) == set(entry.sides or (entry.nodes,)))
        if is_same or (entry.is_healing_step and kind != DISTANCE):
            raise _occupied(kind, tr("the lab") if len(groups) > 1 else groups[0][0], entry, lab_state)


def _refuse_wrong_groups(kind: str, groups: Sequence[Group]) -> None:
    nodes = [node for group in groups for node in group]
    if len(groups) < 2 or len(set(nodes)) != len(nodes):
        requested, example = " ".join(",".join(group) for group in groups), f"{kind} pg-1,e1 pg-2,pg-3,e2,e3"
        message = LazyText(
            "{kind} needs at least two groups, with no node in more than one, not {asked}. For example: {example}"
        )
        raise UsageError(message.translate(kind=kind, asked=requested, example=example))


def _refuse_dead_lab(kind: str, lab_state: LabState) -> None:
    if any(state in ("running", "frozen") for state in lab_state.states.values()):
        return
    up = command_hint("up", lab_state.topology.lab)
    raise IncidentNotPossibleError(kind, tr("no node of the lab runs"), tr("Start it: {up}", up=up))


def _refuse_incomplete_etcd(kind: str, lab_state: LabState) -> None:
    """Refuse an incident on etcd if a member is already lost: its description assumes three."""
    if not lab_state.has_quorum:
        raise _quorum_lost(kind, lab_state)
    if lost := _lost_etcd_members(lab_state):
        cause = tr(
            "etcd has already lost {lost}, so this incident would have a larger effect than described", lost=lost
        )
        raise IncidentNotPossibleError(kind, cause, _heal_remedy(lab_state))


def _refuse_unavailable(kind: str, node: str, lab_state: LabState) -> None:
    """Refuse nodes that do not run or already have an incident."""
    others = (entry for entry in lab_state.active if node in entry.occupied and {kind, entry.kind} != TOGETHER)
    entry = next(others, None)
    if entry is not None:
        raise _occupied(kind, node, entry, lab_state)
    state = lab_state.states.get(node, "absent")
    if state != "running":
        cause = tr("{node} is {state}", node=node, state=state_text(state))
        raise IncidentNotPossibleError(kind, cause, _heal_remedy(lab_state))


def _occupied(kind: str, node: str, entry: Incident, lab_state: LabState) -> IncidentNotPossibleError:
    title, since, heal = title_of(entry.kind), time_of_day(entry.since), command_hint("heal", lab_state.topology.lab)
    cause = tr("{node} has had the incident “{incident}” since {since}", node=node, incident=title, since=since)
    return IncidentNotPossibleError(kind, cause, tr("Undo that first: {heal}", heal=heal))


def _any_or_the_leader(kind: str, lab_state: LabState, requested: Group) -> Group:
    return requested or (_leader(kind, lab_state),)


def _any_or_etcds_followers(kind: str, lab_state: LabState, requested: Group) -> Group:
    return requested or tuple(
        node for node in lab_state.topology.etcd if node not in _etcds_leader(kind, lab_state, ())
    )


def _the_leader(kind: str, lab_state: LabState, requested: Group) -> Group:
    leader = _leader(kind, lab_state)
    if requested not in ((), (leader,)):
        cause = tr("{node} is not the leader, {leader} is", node=requested[0], leader=leader)
        raise IncidentNotPossibleError(kind, cause, tr("Name that node, or leave the node out."))
    return (leader,)


def _a_replica(kind: str, lab_state: LabState, requested: Group) -> Group:
    if lab_state.leader in requested:
        cause = tr("{node} is the leader", node=requested[0])
        raise IncidentNotPossibleError(kind, cause, tr("Name a replica, or leave the node out."))
    return requested or (_replica(kind, lab_state),)


def _etcds_leader(kind: str, lab_state: LabState, requested: Group) -> Group:
    leader = lab_state.etcd_leader
    if leader is None:
        raise IncidentNotPossibleError(kind, tr("etcd has no leader"), _status_remedy(lab_state))
    if requested not in ((), (leader,)):
        cause = tr("etcd's leader is {etcd_leader}, not {node}", etcd_leader=leader, node=requested[0])
        raise IncidentNotPossibleError(kind, cause, tr("Name that node, or leave the node out."))
    return (leader,)


def _a_follower(kind: str, lab_state: LabState, requested: Group) -> Group:
    etcd = lab_state.topology.etcd
    return requested or (tuple(node for node in lab_state.free(etcd) if node != lab_state.etcd_leader) or etcd)[-1:]


def _a_majority(kind: str, lab_state: LabState, requested: Group) -> Group:
    etcd = lab_state.topology.etcd
    free, number = tuple(lab_state.free(etcd)), len(etcd) // 2 + 1
    return requested or (free if len(free) >= number else etcd)[-number:]


@dataclass(frozen=True, slots=True)
class Target:
    """The rule that selects the nodes for one kind of target.

    Attributes:
        description: The description shown to the user.
        role: The role of the eligible nodes; None for any number of any nodes.
        pick: Accepts the requested nodes, or chooses some. It takes the incident's id, the lab's state and the request.
        count: Gives the number of target nodes from the number of nodes with that role.
        needs_whole_etcd: Whether all etcd members must be running.
    """

    description: LazyText
    role: Role | None
    pick: Callable[[str, LabState, Group], Group]
    count: Callable[[int], int] = lambda _: 1
    needs_whole_etcd: bool = False


TARGETS: Mapping[LabTarget, Target] = {
    "leader": Target(LazyText("the leader"), "postgres", _the_leader),
    "postgres": Target(LazyText("the leader"), "postgres", _any_or_the_leader),
    "replica": Target(LazyText("a replica"), "postgres", _a_replica),
    "etcd-all": Target(
        LazyText("all etcd nodes"), "etcd", lambda _, lab_state, requested: lab_state.topology.etcd, lambda total: total
    ),
    "etcd-majority": Target(
        LazyText("two etcd nodes"), "etcd", _a_majority, lambda total: total // 2 + 1, needs_whole_etcd=True
    ),
    "etcd-follower": Target(LazyText("one etcd node"), "etcd", _a_follower, needs_whole_etcd=True),
    "etcd-leader": Target(LazyText("etcd's leader"), "etcd", _etcds_leader, needs_whole_etcd=True),
    "nodes-or-leader": Target(LazyText("the leader"), None, _any_or_the_leader),
    "nodes-or-etcd-followers": Target(LazyText("etcd's followers"), None, _any_or_etcds_followers),
}
"""The rule for each kind of target except ``groups``, ``site`` and ``sites``."""


def _leader(kind: str, lab_state: LabState) -> str:
    leader = lab_state.leader
    if leader is not None:
        return leader
    if lab_state.running(lab_state.topology.etcd) and lab_state.has_quorum:
        cause = tr("there is no leader (no cluster yet, or an election is under way)")
        raise IncidentNotPossibleError(kind, cause, _status_remedy(lab_state))
    raise _quorum_lost(kind, lab_state)


def _quorum_lost(kind: str, lab_state: LabState) -> IncidentNotPossibleError:
    cause = tr("etcd has lost its quorum: {lost}", lost=_lost_etcd_members(lab_state))
    return IncidentNotPossibleError(kind, cause, _heal_remedy(lab_state))


def _heal_remedy(lab_state: LabState) -> str:
    return tr("Bring the nodes back: {heal}", heal=command_hint("heal", lab_state.topology.lab))


def _status_remedy(lab_state: LabState) -> str:
    return tr("See: {status}", status=command_hint("status", lab_state.topology.lab))


def _lost_etcd_members(lab_state: LabState) -> str:
    """Return the etcd nodes that do not run, with their states, as text."""
    lost = [node for node in lab_state.topology.etcd if lab_state.states.get(node) != "running"]
    return " ".join(f"{node} ({lab_state.states.get(node, 'absent')})" for node in lost)


def _replica(kind: str, lab_state: LabState) -> str:
    _leader(kind, lab_state)
    assert lab_state.cluster is not None
    replicas = [member.node for member in lab_state.cluster.replicas]
    working = [member.node for member in lab_state.cluster.replicas if member.works]
    free = [node for node in lab_state.free(lab_state.topology.postgres) if node in replicas]
    if free:
        return ([node for node in free if node in working] or free)[-1]
    replica_states = ", ".join(f"{node} ({lab_state.states.get(node, 'absent')})" for node in replicas) or "—"
    cause = tr("no replica is available: {listed}", listed=replica_states)
    raise IncidentNotPossibleError(kind, cause, _heal_remedy(lab_state))
