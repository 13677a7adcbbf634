"""Chooses the nodes that an incident strikes.

A target is chosen from the present state (the *current* leader, not always ``pg-1``). If this is impossible, the reason
is a sentence, the same on the panel's card, in the terminal and in the exception.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import LazyText, state_text, tr
from labhelpers.incidents.catalogue import title_of
from labhelpers.incidents.errors import IncidentNotPossibleError
from labhelpers.incidents.journal import Group
from labhelpers.incidents.lab_state import LabState
from labhelpers.lab.nodes.topology import Role, Topology
from labhelpers.simulation.named_incidents import TargetKind

TOGETHER = frozenset({"small-disk", "wal-writer"})
"""The only two incidents that a node can have at the same time: one matters because of the other."""


def groups_of(topology: Topology, named: Sequence[str | Group]) -> tuple[Group, ...]:
    """The nodes of each group, in node order. A person types one as a word: ``pg-1,e1`` or ``etcd``.

    Raises :class:`UnknownNodeError`.
    """
    return tuple(tuple(topology.expand(each.split(",") if isinstance(each, str) else each)) for each in named)


def choose(kind: str, aim: TargetKind, situation: LabState, asked: Sequence[Group] = ()) -> tuple[Group, ...]:
    """The nodes that the incident strikes now: one group, or the sides of a partition. ``asked``: the nodes named by
    the trainee.

    Raises :class:`UsageError` (never right for this incident), :class:`IncidentNotPossibleError`
    (not now).
    """
    _refuse_dead_lab(kind, situation)
    if aim == "groups":
        groups = tuple(asked) or _leaders_side(kind, situation)
        _refuse_wrong_groups(kind, groups)
    else:
        groups = (
            _chosen(
                kind, TARGETS[aim], situation, situation.topology.expand(node for group in asked for node in group)
            ),
        )
    for group in groups:
        for node in group:
            _refuse_taken(kind, node, situation)
    return groups


def _chosen(kind: str, target: Target, situation: LabState, asked: Sequence[str]) -> Group:
    allowed = situation.topology.expand([target.role])
    if asked and (not set(asked) <= set(allowed) or len(asked) != target.count(len(allowed))):
        raise UsageError(
            tr("{kind} takes {count} of {among}, not {nodes}. Without a node it picks a suitable one.", kind=kind,
               count=target.count(len(allowed)), among=", ".join(allowed), nodes=" ".join(asked))
        )  # fmt: skip
    if target.needs_whole_etcd:
        _refuse_incomplete_etcd(kind, situation)
    return target.pick(kind, situation, tuple(asked))


def _leaders_side(kind: str, situation: LabState) -> tuple[Group, ...]:
    """The default partition: the leader and one arbiter, without a quorum, against all others."""
    arbiter, leader = situation.topology.etcd[0], _leader(kind, situation)
    cluster = (*situation.topology.etcd, *situation.topology.postgres)
    return (arbiter, leader), tuple(node for node in cluster if node not in (arbiter, leader))


def _refuse_wrong_groups(kind: str, groups: Sequence[Group]) -> None:
    nodes = [node for group in groups for node in group]
    if len(groups) < 2 or len(set(nodes)) != len(nodes):
        asked, example = " ".join(",".join(group) for group in groups), f"{kind} pg-1,e1 pg-2,pg-3,e2,e3"
        raise UsageError(
            tr(
                "{kind} takes two groups or more, and a node in one of them only, not {asked}. For example: {example}",
                kind=kind,
                asked=asked,
                example=example,
            )
        )


def _refuse_dead_lab(kind: str, situation: LabState) -> None:
    if any(state in ("running", "frozen") for state in situation.states.values()):
        return
    up = command_hint("up", situation.topology.lab)
    raise IncidentNotPossibleError(
        kind,
        tr("no node of the lab runs"),
        tr("Start it: {up}", up=up),
    )


def _refuse_incomplete_etcd(kind: str, situation: LabState) -> None:
    """Refuse an incident on etcd if a member is already lost: its description assumes three."""
    if not situation.has_quorum:
        raise _quorum_lost(kind, situation)
    lost = _lost_of_etcd(situation)
    if lost:
        raise IncidentNotPossibleError(
            kind,
            tr("etcd already lacks {lost}, so this would do more than it says", lost=lost),
            _bring_back(situation),
        )


def _refuse_taken(kind: str, node: str, situation: LabState) -> None:
    """Refuse nodes that do not run or already have an incident."""
    others = (each for each in situation.active if node in each.nodes and {kind, each.kind} != TOGETHER)
    entry = next(others, None)
    if entry is not None:
        since, heal = entry.since.astimezone().strftime("%H:%M:%S"), command_hint("heal", situation.topology.lab)
        raise IncidentNotPossibleError(
            kind,
            tr("{node} is in “{incident}” since {since}", node=node, incident=title_of(entry.kind), since=since),
            tr("Undo that first: {heal}", heal=heal),
        )
    state = situation.states.get(node, "absent")
    if state != "running":
        said = tr("{node} is {state}", node=node, state=state_text(state))
        raise IncidentNotPossibleError(kind, said, _bring_back(situation))


def _the_leader(kind: str, situation: LabState, asked: Group) -> Group:
    leader = _leader(kind, situation)
    if asked not in ((), (leader,)):
        said = tr("{node} is not the leader, {leader} is", node=asked[0], leader=leader)
        raise IncidentNotPossibleError(kind, said, tr("Name that one, or none."))
    return (leader,)


def _a_replica(kind: str, situation: LabState, asked: Group) -> Group:
    if situation.leader in asked:
        raise IncidentNotPossibleError(kind, tr("{node} is the leader", node=asked[0]), tr("Name a replica, or none."))
    return asked or (_replica(kind, situation),)


def _etcds_leader(kind: str, situation: LabState, asked: Group) -> Group:
    leader = situation.etcd_leader
    if leader is None:
        raise IncidentNotPossibleError(kind, tr("etcd has no leader"), _see(situation))
    if asked not in ((), (leader,)):
        said = tr("etcd's leader is {etcd_leader}, not {node}", etcd_leader=leader, node=asked[0])
        raise IncidentNotPossibleError(kind, said, tr("Name that one, or none."))
    return (leader,)


def _a_follower(kind: str, situation: LabState, asked: Group) -> Group:
    etcd = situation.topology.etcd
    return asked or (tuple(node for node in situation.free(etcd) if node != situation.etcd_leader) or etcd)[-1:]


def _a_majority(kind: str, situation: LabState, asked: Group) -> Group:
    etcd = situation.topology.etcd
    free, number = tuple(situation.free(etcd)), len(etcd) // 2 + 1
    return asked or (free if len(free) >= number else etcd)[-number:]


@dataclass(frozen=True, slots=True)
class Target:
    """Whom an aim strikes: ``count`` of all nodes of that ``role``. ``pick`` accepts those that were asked for, or
    chooses some."""

    words: LazyText
    role: Role
    pick: Callable[[str, LabState, Group], Group]
    count: Callable[[int], int] = lambda _: 1
    needs_whole_etcd: bool = False


TARGETS: Mapping[TargetKind, Target] = {
    "leader": Target(LazyText("the leader"), "postgres", _the_leader),
    "postgres": Target(LazyText("the leader"), "postgres", lambda kind, now, asked: asked or (_leader(kind, now),)),
    "replica": Target(LazyText("a replica"), "postgres", _a_replica),
    "etcd-all": Target(LazyText("all etcd nodes"), "etcd", lambda _, now, asked: now.topology.etcd, lambda of: of),
    "etcd-majority": Target(
        LazyText("two etcd nodes"), "etcd", _a_majority, lambda of: of // 2 + 1, needs_whole_etcd=True
    ),
    "etcd-follower": Target(LazyText("one etcd node"), "etcd", _a_follower, needs_whole_etcd=True),
    "etcd-leader": Target(LazyText("etcd's leader"), "etcd", _etcds_leader, needs_whole_etcd=True),
}
"""All but ``groups``, which has several sides."""


def _leader(kind: str, situation: LabState) -> str:
    leader = situation.leader
    if leader is not None:
        return leader
    if situation.running(situation.topology.etcd) and situation.has_quorum:
        raise IncidentNotPossibleError(
            kind,
            tr("there is no leader (no cluster yet, or an election is under way)"),
            _see(situation),
        )
    raise _quorum_lost(kind, situation)


def _quorum_lost(kind: str, situation: LabState) -> IncidentNotPossibleError:
    lost = _lost_of_etcd(situation)
    said = tr("etcd has lost its quorum: {lost}", lost=lost)
    return IncidentNotPossibleError(kind, said, _bring_back(situation))


def _bring_back(situation: LabState) -> str:
    heal = command_hint("heal", situation.topology.lab)
    return tr("Bring the nodes back: {heal}", heal=heal)


def _see(situation: LabState) -> str:
    status = command_hint("status", situation.topology.lab)
    return tr("See: {status}", status=status)


def _lost_of_etcd(situation: LabState) -> str:
    """The etcd nodes that do not run, with their states."""
    lost = [node for node in situation.topology.etcd if situation.states.get(node) != "running"]
    return " ".join(f"{node} ({situation.states.get(node, 'absent')})" for node in lost)


def _replica(kind: str, situation: LabState) -> str:
    _leader(kind, situation)
    assert situation.cluster is not None
    replicas = [member.node for member in situation.cluster.replicas]
    works = [member.node for member in situation.cluster.replicas if member.works]
    free = [node for node in situation.free(situation.topology.postgres) if node in replicas]
    if free:
        return ([node for node in free if node in works] or free)[-1]
    listed = ", ".join(f"{node} ({situation.states.get(node, 'absent')})" for node in replicas) or "—"
    said = tr("no replica is free: {listed}", listed=listed)
    raise IncidentNotPossibleError(kind, said, _bring_back(situation))
