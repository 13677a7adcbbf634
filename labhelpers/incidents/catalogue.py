"""The catalogue of incidents, with one declaration for each.

A declaration names the targets, the act (which has an inverse), and what to watch. The outcome is predicted from the
act and the cluster (:mod:`labhelpers.incidents.prediction`).
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from types import MappingProxyType
from typing import Literal, TypeAlias

from labhelpers.common.errors import UsageProblem, did_you_mean
from labhelpers.common.i18n import Message, tr
from labhelpers.incidents import actions
from labhelpers.incidents.actions import Act
from labhelpers.incidents.journal import Group, Incident
from labhelpers.incidents.lab_state import Situation
from labhelpers.incidents.network import CLIENT
from labhelpers.incidents.prediction import Question
from labhelpers.lab.nodes.topology import Topology

Aim: TypeAlias = Literal[
    "leader", "replica", "postgres", "etcd-all", "etcd-majority", "etcd-follower", "etcd-leader", "groups"
]
"""The possible targets of an incident. ``postgres``: any member, by default the leader. ``groups``: the sides of a
partition."""

_WATCH = {
    "leader-key": Message("the leader key"),
    "leader": Message("who is the leader"),
    "timeline": Message("the timeline"),
    "members": Message("the members' states"),
    "etcd": Message("etcd's members"),
    "lag": Message("the replicas' lag"),
    "client": Message("the client's writes"),
}


@dataclass(frozen=True, slots=True)
class Kind:
    """One incident of the catalogue. In its messages, ``{nodes}`` stands for the target."""

    id: str
    title: Message
    explanation: Message
    button: Message
    undo_button: Message
    aim: Aim
    act: Callable[..., Act]  # of the topology and of each group of nodes
    watch: tuple[str, ...]  # what to look at, keys of _WATCH

    @property
    def freezes(self) -> bool:
        """Whether the incident only freezes whole nodes, and can be described as frozen and thawed."""
        return self.act is _freeze

    @property
    def to_watch(self) -> str:
        """What to look at, in words."""
        return ", ".join(str(_WATCH[key]) for key in self.watch)

    def question(self, before: Situation, *groups: Group) -> Question | None:
        """What does it do if it strikes these nodes in that situation?"""
        return before.as_predicted_from().ask(self.act(before.topology, *groups).fault)


def _freeze(_: Topology, nodes: Group) -> Act:
    return actions.Freeze(nodes)


def _on_node(act: Callable[[str], Act]) -> Callable[[Topology, Group], Act]:
    return lambda _, nodes: act(*nodes)


def _cut_from_etcd(topology: Topology, leader: Group) -> Act:
    return actions.Partition((leader, topology.etcd))


def _cut_from_replicas(topology: Topology, leader: Group) -> Act:
    return actions.Partition((leader, tuple(topology.replicas(*leader))))


def _cut_from_client(_: Topology, leader: Group) -> Act:
    return actions.Partition(((CLIENT,), leader))


def _partition(_: Topology, *groups: Group) -> Act:
    return actions.Partition(groups)


def _one_way_partition(_: Topology, *groups: Group) -> Act:
    return actions.Partition(groups, one_way=True)


_FREEZE = Message("Freeze {nodes}")
_THAW = Message("Thaw {nodes}")
_RESTORE_POWER = Message("Restore {nodes}")
_JOIN = Message("Join {nodes} again")
_KINDS = (
    Kind(
        "primary-frozen",
        Message("Freeze the primary"),
        Message("{nodes} stops between two instructions: its TCP sessions stay open and nobody answers."),
        _FREEZE, _THAW, "leader", _freeze, ("leader-key", "leader", "timeline", "client"),
    ),
    Kind(
        "primary-power-cut",
        Message("Power cut"),
        Message("The leader's node loses its power: {nodes}."),
        Message("Cut {nodes}"), _RESTORE_POWER,
        "leader", _on_node(actions.PowerCut), ("leader-key", "leader", "timeline", "client"),
    ),
    Kind(
        "postgres-crash",
        Message("PostgreSQL crash"),
        Message("SIGKILL of the postmaster on the leader, {nodes}."),
        Message("Crash {nodes}"), Message("Close"),
        "leader", _on_node(actions.CrashPostgres), ("members", "timeline", "client"),
    ),
    Kind(
        "primary-cut-from-etcd",
        Message("Cut off from etcd"),
        Message("The leader, {nodes}, no longer reaches etcd."),
        Message("Cut {nodes} off"), _JOIN,
        "leader", _cut_from_etcd, ("leader-key", "leader", "timeline", "client"),
    ),
    Kind(
        "dcs-lost",
        Message("Lose the whole DCS"),
        Message("{nodes} frozen: nobody can be leader."),
        Message("Freeze 3 nodes"), Message("Thaw etcd"),
        "etcd-all", _freeze, ("etcd", "members", "client"),
    ),
    Kind(
        "dcs-majority-lost",
        Message("Lose two etcd nodes"),
        Message("{nodes} frozen: one of three is not a quorum."),
        _FREEZE, _THAW, "etcd-majority", _freeze, ("etcd", "members", "client"),
    ),
    Kind(
        "etcd-node-lost",
        Message("Lose one etcd node"),
        Message("{nodes} frozen, two of three left: the quorum holds."),
        _FREEZE, _THAW, "etcd-follower", _freeze, ("etcd", "client"),
    ),
    Kind(
        "etcd-leader-lost",
        Message("Lose etcd's leader"),
        Message("{nodes}, etcd's own leader, frozen: etcd elects another."),
        _FREEZE, _THAW, "etcd-leader", _freeze, ("etcd", "client"),
    ),
    Kind(
        "replica-lag",
        Message("Lagging replica"),
        Message("{nodes} stops replaying; it still receives."),
        Message("Pause {nodes}"), Message("Resume {nodes}"),
        "replica", _on_node(actions.PauseReplay), ("lag",),
    ),
    Kind(
        "replica-slow-link",
        Message("Slow link"),
        Message("Traffic to {nodes} is limited to 256 kbit/s."),
        Message("Slow {nodes}"), Message("Full speed"),
        "replica", _on_node(actions.SlowLink), ("lag",),
    ),
    Kind(
        "replica-frozen",
        Message("Freeze a replica"),
        Message("{nodes} frozen; the leader continues."),
        _FREEZE, _THAW, "replica", _freeze, ("members", "lag", "client"),
    ),
    Kind(
        "replica-power-cut",
        Message("Power cut of a replica"),
        Message("{nodes} loses its power."),
        Message("Cut {nodes}"), _RESTORE_POWER,
        "replica", _on_node(actions.PowerCut), ("members", "client"),
    ),
    Kind(
        "patroni-crash",
        Message("Patroni crash"),
        Message("SIGKILL of Patroni on {nodes}: PostgreSQL continues without it and stays writable."),
        Message("Kill Patroni"), Message("Start it again"),
        "postgres", _on_node(actions.CrashPatroni), ("leader-key", "leader", "timeline", "client"),
    ),
    Kind(
        "patroni-frozen",
        Message("Patroni frozen"),
        Message("SIGSTOP of Patroni alone on {nodes}: after the ttl, two leaders."),
        Message("Stop Patroni"), Message("Let it go on"),
        "postgres", _on_node(actions.StopPatroni), ("leader-key", "leader", "timeline", "client"),
    ),
    Kind(
        "postgres-hung",
        Message("PostgreSQL hangs"),
        Message("SIGSTOP of all of PostgreSQL on {nodes}: its Patroni waits for an answer."),
        Message("Suspend PostgreSQL"), Message("Let it go on"),
        "leader", _on_node(actions.HangPostgres), ("leader-key", "leader", "timeline", "client"),
    ),
    Kind(
        "primary-cut-from-replicas",
        Message("Cut off from the replicas"),
        Message("{nodes} still holds the key; nobody streams from it."),
        Message("Cut {nodes} off"), _JOIN,
        "leader", _cut_from_replicas, ("lag", "members", "client"),
    ),
    Kind(
        "primary-cut-from-client",
        Message("Cut off from the client"),
        Message("The client no longer reaches {nodes}; the cluster sees nothing wrong."),
        Message("Cut {nodes} off"), _JOIN,
        "leader", _cut_from_client, ("client",),
    ),
    Kind(
        "primary-shutdown",
        Message("Clean shutdown"),
        Message("systemctl poweroff on {nodes}: the key is released."),
        Message("Power {nodes} off"), _RESTORE_POWER,
        "leader", _on_node(actions.Shutdown), ("leader-key", "leader", "timeline", "client"),
    ),
    Kind(
        "small-disk",
        Message("Small disk for the WAL"),
        Message("PostgreSQL on {nodes} is restarted, with only 320 MB for its WAL."),
        Message("Shrink the disk"), Message("Give the room back"),
        "leader", _on_node(actions.SmallDisk), ("members", "client"),
    ),
    Kind(
        "wal-writer",
        Message("WAL writer"),
        Message("A job on {nodes} writes a WAL file a second, without end."),
        Message("Start the job"), Message("Stop the job"),
        "leader", _on_node(actions.WriteWal), ("lag", "client"),
    ),
    Kind(
        "partition",
        Message("Network partition"),
        Message("{nodes}: the two sides no longer hear each other."),
        Message("Cut the network"), Message("Join it again"),
        "groups", _partition, ("leader-key", "leader", "etcd", "members", "client"),
    ),
    Kind(
        "one-way-partition",
        Message("One-way partition"),
        Message("{nodes}: what the first side sends no longer arrives on the second."),
        Message("Cut one way"), Message("Join it again"),
        "groups", _one_way_partition, ("leader-key", "leader", "etcd", "members", "client"),
    ),
)  # fmt: skip

CATALOGUE = MappingProxyType({kind.id: kind for kind in _KINDS})
"""Every incident by its id, in the order of the panel's cards."""

BY_HAND = "frozen-by-hand"
"""A node that a cell froze by a plain ``lxc-freeze``: it has no card, but is undone like the others."""


def kind_of(name: str) -> Kind:
    """The incident of that id. Raises :class:`UsageProblem` with the list."""
    try:
        return CATALOGUE[name]
    except KeyError:
        listed = ", ".join(CATALOGUE)
        raise UsageProblem(
            tr("There is no incident {name!r}. The incidents are: {listed}.", name=name, listed=listed)
            + did_you_mean(name, CATALOGUE)
        ) from None


def freezing(aim: Aim) -> Kind:
    """The incident that only freezes nodes with that aim. There is one for every aim except ``postgres``."""
    return next(kind for kind in CATALOGUE.values() if kind.aim == aim and kind.freezes)


def title_of(kind: str) -> str:
    """An incident's title in the trainee's language, also for those made by hand."""
    if kind in CATALOGUE:
        return str(CATALOGUE[kind].title)
    return tr("frozen by hand")


def label_of(incident: Incident) -> str:
    """The incident's title, and its nodes in brackets."""
    return f"{title_of(incident.kind)} ({incident.where})"
