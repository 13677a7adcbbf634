"""The lab's present state as far as incidents need it, and the choice of their targets.

A target is chosen from the present state (the *current* leader, not always ``pg-1``). If this is impossible, the reason
is a sentence, the same on the panel's card, in the terminal and in the exception.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Literal, TypeAlias

from labhelpers.cluster.model import Cluster
from labhelpers.incidents.errors import IncidentNotPossible
from labhelpers.incidents.journal import Group, Incident
from labhelpers.incidents.lab_driver import LabDriver
from labhelpers.nodes.topology import Topology
from labhelpers.prediction import InitialState, Settings
from labhelpers.prediction.state import LONG_AGO_SECONDS
from labhelpers.simulation import Fault
from labhelpers.support.errors import UsageProblem
from labhelpers.support.i18n import state_text, tr
from labhelpers.support.selected_lab import command

Aim: TypeAlias = Literal[
    "leader", "replica", "postgres", "etcd-all", "etcd-majority", "etcd-follower", "etcd-leader", "groups"
]
"""The possible targets of an incident. ``postgres``: any member, by default the leader. ``groups``: the sides of a
partition."""
TOGETHER = frozenset({"small-disk", "wal-writer"})
"""The only two incidents that a node can have at the same time: one matters because of the other."""


@dataclass(frozen=True, slots=True)
class Situation:
    topology: Topology
    states: Mapping[str, str]
    cluster: Cluster | None
    etcd_leader: str | None
    active: tuple[Incident, ...]
    settings: Settings = field(default_factory=Settings)
    exact_to_seconds: int = 1
    """How exactly predictions take the age of the active incidents."""

    @classmethod
    def of(cls, driver: LabDriver, active: Sequence[Incident]) -> Situation:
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

    def as_predicted_from(self) -> InitialState:
        """The state from which a further fault is simulated."""
        seen = [entry.before for entry in self.active if entry.before and entry.before.leader]
        # Without the DCS nobody can tell the roles, and the key stays where it was.
        cluster = self.cluster or (seen[-1] if seen else Cluster(self.topology.scope))
        return InitialState(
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


def groups_of(topology: Topology, words: Sequence[str]) -> tuple[Group, ...]:
    """The nodes of each word, in node order: ``pg-1,e1`` or ``etcd``. Raises :class:`UnknownNode`."""
    return tuple(tuple(topology.expand(word.split(","))) for word in words)


def choose(kind: str, aim: Aim, situation: Situation, asked: Sequence[Group] = ()) -> tuple[Group, ...]:
    """The nodes that the incident strikes now: one group, or the sides of a partition. ``asked``: the nodes named by
    the trainee.

    Raises :class:`UsageProblem` (never right for this incident), :class:`IncidentNotPossible`
    (not now).
    """
    _refuse_dead_lab(kind, situation)
    if aim == "groups":
        groups = tuple(asked) or _leaders_side(kind, situation)
        _refuse_wrong_groups(kind, groups)
    else:
        groups = (_chosen(kind, aim, situation, situation.topology.expand(node for group in asked for node in group)),)
    for group in groups:
        for node in group:
            _refuse_taken(kind, node, situation)
    return groups


def _chosen(kind: str, aim: Aim, situation: Situation, asked: Sequence[str]) -> Group:
    if not asked:
        _refuse_incomplete_etcd(kind, aim, situation)
        return _sensible(kind, aim, situation)
    _refuse_wrong_nodes(kind, aim, situation, asked)
    _refuse_incomplete_etcd(kind, aim, situation)
    _refuse_wrong_role(kind, aim, situation, tuple(asked))
    return tuple(asked)


def _leaders_side(kind: str, situation: Situation) -> tuple[Group, ...]:
    """The default partition: the leader and one arbiter, without a quorum, against all others."""
    arbiter, leader = situation.topology.etcd[0], _leader(kind, situation)
    cluster = (*situation.topology.etcd, *situation.topology.postgres)
    return (arbiter, leader), tuple(node for node in cluster if node not in (arbiter, leader))


def _refuse_wrong_groups(kind: str, groups: Sequence[Group]) -> None:
    nodes = [node for group in groups for node in group]
    if len(groups) < 2 or len(set(nodes)) != len(nodes):
        asked, example = " ".join(",".join(group) for group in groups), f"{kind} pg-1,e1 pg-2,pg-3,e2,e3"
        raise UsageProblem(
            tr(
                "{kind} takes two groups or more, and a node in one of them only, not {asked}. For example: {example}",
                kind=kind,
                asked=asked,
                example=example,
            )
        )


def candidates(aim: Aim, topology: Topology) -> tuple[str, ...]:
    return topology.postgres if aim in ("leader", "replica", "postgres") else topology.etcd


def count(aim: Aim, topology: Topology) -> int:
    """How many nodes the incident strikes."""
    whole = len(topology.etcd)
    return {"etcd-all": whole, "etcd-majority": whole // 2 + 1}.get(aim, 1)


def _refuse_dead_lab(kind: str, situation: Situation) -> None:
    if any(state in ("running", "frozen") for state in situation.states.values()):
        return
    up = command("up", situation.topology.lab)
    raise IncidentNotPossible(
        kind,
        tr("no node of the lab runs"),
        tr("Start it: {up}", up=up),
    )


def _refuse_wrong_nodes(kind: str, aim: Aim, situation: Situation, asked: Sequence[str]) -> None:
    allowed = candidates(aim, situation.topology)
    number = count(aim, situation.topology)
    if not set(asked) <= set(allowed) or len(set(asked)) != number:
        nodes, among = " ".join(asked), ", ".join(allowed)
        raise UsageProblem(
            tr(
                "{kind} takes {count} of {among}, not {nodes}. Without a node it picks a suitable one.",
                kind=kind,
                count=number,
                among=among,
                nodes=nodes,
            )
        )


def _refuse_incomplete_etcd(kind: str, aim: Aim, situation: Situation) -> None:
    """Refuse an incident on etcd if a member is already lost: its description assumes three."""
    if aim not in ("etcd-majority", "etcd-follower", "etcd-leader"):
        return
    if not situation.has_quorum:
        raise _quorum_lost(kind, situation)
    lost = _lost_of_etcd(situation)
    if lost:
        raise IncidentNotPossible(
            kind,
            tr("etcd already lacks {lost}, so this would do more than it says", lost=lost),
            _bring_back(situation),
        )


def _refuse_wrong_role(kind: str, aim: Aim, situation: Situation, nodes: tuple[str, ...]) -> None:
    [node] = nodes if len(nodes) == 1 else [None]
    if aim == "leader":
        leader = _leader(kind, situation)
        if node != leader:
            raise IncidentNotPossible(
                kind,
                tr("{node} is not the leader, {leader} is", node=node, leader=leader),
                tr("Name that one, or none."),
            )
    elif aim == "replica" and node == situation.leader:
        raise IncidentNotPossible(
            kind,
            tr("{node} is the leader", node=node),
            tr("Name a replica, or none."),
        )
    elif aim == "etcd-leader" and node != situation.etcd_leader:
        raise IncidentNotPossible(
            kind,
            tr("etcd's leader is {etcd_leader}, not {node}", etcd_leader=situation.etcd_leader, node=node),
            tr("Name that one, or none."),
        )


def _refuse_taken(kind: str, node: str, situation: Situation) -> None:
    """Refuse nodes that do not run or already have an incident."""
    from labhelpers.incidents.catalogue import title_of

    others = (each for each in situation.active if node in each.nodes and {kind, each.kind} != TOGETHER)
    entry = next(others, None)
    if entry is not None:
        since, heal = entry.since.astimezone().strftime("%H:%M:%S"), command("heal", situation.topology.lab)
        raise IncidentNotPossible(
            kind,
            tr("{node} is in “{incident}” since {since}", node=node, incident=title_of(entry.kind), since=since),
            tr("Undo that first: {heal}", heal=heal),
        )
    state = situation.states.get(node, "absent")
    if state != "running":
        said = tr("{node} is {state}", node=node, state=state_text(state))
        raise IncidentNotPossible(kind, said, _bring_back(situation))


def _sensible(kind: str, aim: Aim, situation: Situation) -> tuple[str, ...]:
    topology = situation.topology
    if aim in ("leader", "postgres"):
        return (_leader(kind, situation),)
    if aim == "replica":
        return (_replica(kind, situation),)
    if aim == "etcd-all":
        return topology.etcd
    if aim == "etcd-leader":
        if situation.etcd_leader is None:
            raise IncidentNotPossible(kind, tr("etcd has no leader"), _see(situation))
        return (situation.etcd_leader,)
    free = situation.free(topology.etcd)
    followers = [node for node in free if node != situation.etcd_leader]
    if aim == "etcd-follower":
        return ((followers or list(topology.etcd))[-1:][0],)
    number = count(aim, topology)
    picked = (free if len(free) >= number else list(topology.etcd))[-number:]
    return tuple(picked)


def _leader(kind: str, situation: Situation) -> str:
    leader = situation.leader
    if leader is not None:
        return leader
    if situation.running(situation.topology.etcd) and situation.has_quorum:
        raise IncidentNotPossible(
            kind,
            tr("there is no leader (no cluster yet, or an election is under way)"),
            _see(situation),
        )
    raise _quorum_lost(kind, situation)


def _quorum_lost(kind: str, situation: Situation) -> IncidentNotPossible:
    lost = _lost_of_etcd(situation)
    said = tr("etcd has lost its quorum: {lost}", lost=lost)
    return IncidentNotPossible(kind, said, _bring_back(situation))


def _bring_back(situation: Situation) -> str:
    heal = command("heal", situation.topology.lab)
    return tr("Bring the nodes back: {heal}", heal=heal)


def _see(situation: Situation) -> str:
    status = command("status", situation.topology.lab)
    return tr("See: {status}", status=status)


def _lost_of_etcd(situation: Situation) -> str:
    """The etcd nodes that do not run, with their states."""
    lost = [node for node in situation.topology.etcd if situation.states.get(node) != "running"]
    return " ".join(f"{node} ({situation.states.get(node, 'absent')})" for node in lost)


def _replica(kind: str, situation: Situation) -> str:
    _leader(kind, situation)
    assert situation.cluster is not None
    replicas = [member.node for member in situation.cluster.replicas]
    works = [member.node for member in situation.cluster.replicas if member.works]
    free = [node for node in situation.free(situation.topology.postgres) if node in replicas]
    if free:
        return ([node for node in free if node in works] or free)[-1]
    listed = ", ".join(f"{node} ({situation.states.get(node, 'absent')})" for node in replicas) or "—"
    said = tr("no replica is free: {listed}", listed=listed)
    raise IncidentNotPossible(kind, said, _bring_back(situation))
