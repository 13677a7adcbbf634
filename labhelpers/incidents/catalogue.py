"""The incidents that the lab offers, with their texts for the panel and the command line.

The target and the fault of each are declared in :mod:`labhelpers.simulation.incidents`. The outcome is
predicted from the fault and the cluster (:mod:`labhelpers.incidents.prediction`). An incident that the simulation does
not model declares its target and its action here instead (``LabOnly``), and has no prediction.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Literal

from labhelpers.common.errors import UsageError, did_you_mean
from labhelpers.common.i18n import LazyText, tr
from labhelpers.incidents.actions import Action, Partition, action_for
from labhelpers.incidents.actions.machines import SitePowerCut
from labhelpers.incidents.actions.network import Distance, LinkFlaps, PacketLoss
from labhelpers.incidents.actions.resources import SlowDisk, StarveCpu
from labhelpers.incidents.journal import DISTANCE, HEALING_STEP, Group, Incident
from labhelpers.incidents.lab_state import LabState
from labhelpers.incidents.prediction import SimQuery
from labhelpers.incidents.strength import CPU, FLAPS, FSYNC, LOSS, ROUND_TRIP, Strength
from labhelpers.lab.nodes.topology import Topology
from labhelpers.simulation.incidents import NAMED_INCIDENTS, TargetKind

type LabTarget = TargetKind | Literal["site", "sites", "nodes-or-leader", "nodes-or-etcd-followers"]
"""The simulation's targets, one site, those of a distance, and any nodes, with the default after ``nodes-or-``."""

_WATCH = {
    "leader-key": LazyText("the leader key"),
    "leader": LazyText("who is the leader"),
    "timeline": LazyText("the timeline"),
    "members": LazyText("the members' states"),
    "etcd": LazyText("etcd's members"),
    "lag": LazyText("the replicas' lag"),
    "client": LazyText("the client's writes"),
}


@dataclass(frozen=True, slots=True)
class LabOnly:
    """The definition of an incident that the simulation does not model.

    Attributes:
        target: The nodes that it affects.
        action: Returns its action. It is called with the node, or the tuple of nodes or of groups, and the strengths.
        strengths: Its parameters.
    """

    target: LabTarget
    action: Callable[..., Action]
    strengths: tuple[Strength, ...] = ()


@dataclass(frozen=True, slots=True)
class IncidentSpec:
    """One incident of the catalogue. In its texts, ``{nodes}`` stands for the target.

    Attributes:
        id: The name by which users inject it, such as ``primary-frozen``.
        title: Its title in the panel's menu and in messages.
        explanation: One sentence that says what it does.
        button: The label of the button that injects it.
        undo_button: The label of the button that undoes it.
        watch: The things worth watching, as keys of ``_WATCH``.
        lab_only: Its definition if the simulation has none; otherwise None.
    """

    id: str
    title: LazyText
    explanation: LazyText
    button: LazyText
    undo_button: LazyText
    watch: tuple[str, ...]
    lab_only: LabOnly | None = None

    @property
    def target(self) -> LabTarget:
        """The nodes that the incident affects."""
        return (self.lab_only or NAMED_INCIDENTS[self.id]).target

    @property
    def strengths(self) -> tuple[Strength, ...]:
        """The numbers that say how severe the incident is. Most incidents have none."""
        return self.lab_only.strengths if self.lab_only else ()

    def checked_strength(self, given: Mapping[str, object], spell: Callable[[str], str] = str) -> dict[str, float]:
        """Validate the strength that a user has given.

        Args:
            given: The value by its name, or nothing for the default.
            spell: Turns a strength's name into what the user types for it, for a message.

        Returns:
            The value by its name; empty for an incident without a strength.

        Raises:
            UsageError: The incident takes no such name, or the value is out of range.
        """
        own = {strength.name: strength for strength in self.strengths}
        for name in given:
            if not own:
                raise UsageError(tr("{kind} has no strength, so it takes no {name}.", kind=self.id, name=spell(name)))
            if name not in own:
                names = ", ".join(map(spell, own))
                raise UsageError(tr("{kind} takes {own}, not {name}.", kind=self.id, own=names, name=spell(name)))
        return {name: one.checked(given.get(name, one.default), spell(name)) for name, one in own.items()}

    @property
    def freezes(self) -> bool:
        """True if the incident only freezes whole nodes, and can be described as frozen and thawed."""
        return self.lab_only is None and NAMED_INCIDENTS[self.id].kind == "freeze"

    @property
    def is_left_to_patroni(self) -> bool:
        """True if the lab has nothing to undo, because Patroni repairs the damage."""
        return self.lab_only is None and NAMED_INCIDENTS[self.id].kind == "crash-postgres"

    @property
    def can_end_by_itself(self) -> bool:
        """True if the incident's end need not be a repair: the WAL writer also exits when PostgreSQL crashes."""
        return self.is_left_to_patroni or self.id == "wal-writer"

    @property
    def to_watch(self) -> str:
        """The things worth watching, as text in the user's language."""
        return ", ".join(str(_WATCH[key]) for key in self.watch)

    def action(self, topology: Topology, *groups: Group, **strength: float) -> Action:
        """Return the action that injects the incident.

        Args:
            *groups: The target nodes as one group, or the sides of a partition.
            **strength: As for ``checked_strength``.

        Returns:
            The action, not yet injected.
        """
        if self.lab_only and self.target in ("leader", "replica", "postgres", "etcd-follower", "etcd-leader"):
            return self.lab_only.action(*groups[0], **self.checked_strength(strength))
        if self.lab_only:
            targets = groups if self.target in ("sites", "groups") else groups[0]
            return self.lab_only.action(targets, **self.checked_strength(strength))
        fault = NAMED_INCIDENTS[self.id].fault(topology.postgres, topology.etcd, *groups)
        if self.target == "groups":
            return Partition(fault.groups, fault.one_way, divides_clients=bool(topology.sites))
        return action_for(fault)

    def question(self, before: LabState, *groups: Group) -> SimQuery | None:
        """Return the simulation query that predicts the effect of the incident.

        Args:
            before: The lab's state before the incident.
            *groups: The target nodes as one group, or the sides of a partition.

        Returns:
            The query, or None if the incident or that state cannot be simulated.
        """
        return before.question(self.action(before.topology, *groups).fault)


_FREEZE = LazyText("Freeze {nodes}")
_THAW = LazyText("Thaw {nodes}")
_RESTORE_POWER = LazyText("Power {nodes} on")
_JOIN = LazyText("Reconnect {nodes}")
_KINDS = (
    IncidentSpec(
        "primary-frozen",
        LazyText("Freeze the primary"),
        LazyText("{nodes} is frozen: its TCP connections stay open, but nothing answers."),
        _FREEZE, _THAW, ("leader-key", "leader", "timeline", "client"),
    ),
    IncidentSpec(
        "primary-power-cut",
        LazyText("Power cut"),
        LazyText("The leader's node loses its power: {nodes}."),
        LazyText("Cut the power of {nodes}"), _RESTORE_POWER,
        ("leader-key", "leader", "timeline", "client"),
    ),
    IncidentSpec(
        "postgres-crash",
        LazyText("PostgreSQL crash"),
        LazyText("SIGKILL of the postmaster on the leader, {nodes}."),
        LazyText("Crash PostgreSQL on {nodes}"), LazyText("End the crash incident"),
        ("members", "timeline", "client"),
    ),
    IncidentSpec(
        "primary-cut-from-etcd",
        LazyText("Cut off from etcd"),
        LazyText("The leader, {nodes}, no longer reaches etcd."),
        LazyText("Cut {nodes} off from etcd"), _JOIN,
        ("leader-key", "leader", "timeline", "client"),
    ),
    IncidentSpec(
        "dcs-lost",
        LazyText("Lose the whole DCS"),
        LazyText("{nodes} frozen: no member can hold the leader key."),
        LazyText("Freeze all etcd members"), LazyText("Thaw etcd"),
        ("etcd", "members", "client"),
    ),
    IncidentSpec(
        "dcs-majority-lost",
        LazyText("Lose two etcd nodes"),
        LazyText("{nodes} frozen: one of three is not a quorum."),
        _FREEZE, _THAW, ("etcd", "members", "client"),
    ),
    IncidentSpec(
        "etcd-node-lost",
        LazyText("Lose one etcd node"),
        LazyText("{nodes} frozen, two of three left: the quorum holds."),
        _FREEZE, _THAW, ("etcd", "client"),
    ),
    IncidentSpec(
        "etcd-leader-lost",
        LazyText("Lose etcd's leader"),
        LazyText("{nodes}, etcd's own leader, frozen: etcd elects another."),
        LazyText("Freeze etcd's leader, {nodes}"), _THAW, ("etcd", "client"),
    ),
    IncidentSpec(
        "replica-lag",
        LazyText("Lagging replica"),
        LazyText("{nodes} still receives WAL, but stops replaying it."),
        LazyText("Pause replay on {nodes}"), LazyText("Resume replay on {nodes}"),
        ("lag",),
    ),
    IncidentSpec(
        "replica-slow-link",
        LazyText("Slow link"),
        LazyText("Traffic to {nodes} is limited to 256 kbit/s."),
        LazyText("Slow the link to {nodes}"), LazyText("Restore the link to {nodes}"),
        ("lag",),
    ),
    IncidentSpec(
        "replica-frozen",
        LazyText("Freeze a replica"),
        LazyText("{nodes} frozen; the leader continues."),
        _FREEZE, _THAW, ("members", "lag", "client"),
    ),
    IncidentSpec(
        "replica-power-cut",
        LazyText("Power cut of a replica"),
        LazyText("{nodes} loses its power."),
        LazyText("Cut the power of {nodes}"), _RESTORE_POWER,
        ("members", "client"),
    ),
    IncidentSpec(
        "patroni-crash",
        LazyText("Patroni crash"),
        LazyText("SIGKILL of Patroni on {nodes}: PostgreSQL continues without it and stays writable."),
        LazyText("Kill Patroni"), LazyText("Start Patroni again"),
        ("leader-key", "leader", "timeline", "client"),
    ),
    IncidentSpec(
        "patroni-frozen",
        LazyText("Patroni frozen"),
        LazyText("SIGSTOP of Patroni alone on {nodes}: after the ttl, two nodes accept writes."),
        LazyText("Suspend Patroni"), LazyText("Resume Patroni"),
        ("leader-key", "leader", "timeline", "client"),
    ),
    IncidentSpec(
        "postgres-hung",
        LazyText("PostgreSQL hangs"),
        LazyText("SIGSTOP of all of PostgreSQL on {nodes}: its Patroni waits for an answer."),
        LazyText("Suspend PostgreSQL"), LazyText("Resume PostgreSQL"),
        ("leader-key", "leader", "timeline", "client"),
    ),
    IncidentSpec(
        "primary-cut-from-replicas",
        LazyText("Cut off from the replicas"),
        LazyText("{nodes} still holds the leader key; nobody streams from it."),
        LazyText("Cut {nodes} off"), _JOIN,
        ("lag", "members", "client"),
    ),
    IncidentSpec(
        "primary-cut-from-client",
        LazyText("Cut off from the client"),
        LazyText("The client no longer reaches {nodes}; the cluster sees nothing wrong."),
        LazyText("Cut {nodes} off"), _JOIN,
        ("client",),
    ),
    IncidentSpec(
        "primary-shutdown",
        LazyText("Clean shutdown"),
        LazyText("systemctl poweroff on {nodes}: the leader key is released."),
        LazyText("Power {nodes} off"), _RESTORE_POWER,
        ("leader-key", "leader", "timeline", "client"),
    ),
    IncidentSpec(
        "small-disk",
        LazyText("Small disk for the WAL"),
        LazyText("PostgreSQL on {nodes} is restarted, with only 320 MB for its WAL."),
        LazyText("Shrink the disk"), LazyText("Restore the disk"),
        ("members", "client"),
    ),
    IncidentSpec(
        "wal-writer",
        LazyText("WAL writer"),
        LazyText("A job on {nodes} writes a WAL file a second, until it is stopped."),
        LazyText("Start the WAL writer"), LazyText("Stop the WAL writer"),
        ("lag", "client"),
    ),
    IncidentSpec(
        "partition",
        LazyText("Network partition"),
        LazyText("{nodes}: the sides can no longer reach each other."),
        LazyText("Partition the network"), LazyText("Restore the network"),
        ("leader-key", "leader", "etcd", "members", "client"),
    ),
    IncidentSpec(
        "one-way-partition",
        LazyText("One-way partition"),
        LazyText("{nodes}: what a side sends no longer arrives on the sides after it."),
        LazyText("Block one direction"), LazyText("Restore the network"),
        ("leader-key", "leader", "etcd", "members", "client"),
    ),
    IncidentSpec(
        "link-flaps",
        LazyText("Flapping link"),
        LazyText("{nodes}: the link between the sides fails and comes back, several times."),
        LazyText("Let the link flap"), LazyText("Restore the network"),
        ("leader-key", "leader", "lag", "client"),
        LabOnly("groups", LinkFlaps, FLAPS),
    ),
    IncidentSpec(
        "site-power-cut",
        LazyText("Power cut of a site"),
        LazyText("A site loses its power, with its clients: {nodes}."),
        LazyText("Cut the power of {nodes}"), _RESTORE_POWER,
        ("leader-key", "leader", "etcd", "timeline", "client"),
        LabOnly("site", SitePowerCut),
    ),
    IncidentSpec(
        DISTANCE,
        LazyText("Distance"),
        LazyText("{nodes}: packets between these sites are delayed. A client in no site stays near all."),
        LazyText("Move the sites apart"), LazyText("Remove the distance"),
        ("lag", "client"),
        LabOnly("sites", Distance, (ROUND_TRIP,)),
    ),
    IncidentSpec(
        "packet-loss",
        LazyText("Packet loss"),
        LazyText("Packets between {nodes} and the other nodes are lost at random. A client in no site loses none."),
        LazyText("Drop packets of {nodes}"), LazyText("Stop dropping packets"),
        ("leader-key", "leader", "lag", "client"),
        LabOnly("nodes-or-leader", PacketLoss, (LOSS,)),
    ),
    IncidentSpec(
        "slow-disk",
        LazyText("Slow disk"),
        LazyText("Each fsync of etcd, PostgreSQL and pgBackRest on {nodes} is delayed."),
        LazyText("Slow the disk of {nodes}"), LazyText("Restore the disk of {nodes}"),
        ("leader-key", "leader", "etcd", "client"),
        LabOnly("nodes-or-etcd-followers", SlowDisk, (FSYNC,)),
    ),
    IncidentSpec(
        "cpu-starved",
        LazyText("CPU starvation"),
        LazyText("All processes of {nodes} share a fraction of one core."),
        LazyText("Limit the CPU of {nodes}"), LazyText("Restore the CPU of {nodes}"),
        ("leader-key", "leader", "timeline", "client"),
        LabOnly("nodes-or-leader", StarveCpu, (CPU,)),
    ),
)  # fmt: skip

CATALOGUE = MappingProxyType({kind.id: kind for kind in _KINDS})
"""Every incident by its id, in the order of the panel's menu."""

STRENGTHS = tuple(kind.strengths[0].name for kind in _KINDS if len(kind.strengths) == 1)
"""The strengths that describe an incident alone. Each is a column of the results, and a parameter of a batch."""

BY_HAND = "frozen-by-hand"
"""A node that a cell froze by a plain ``lxc-freeze``: it is not in the menu, but is undone like the others."""


def kind_of(name: str) -> IncidentSpec:
    """Look an incident up in the catalogue.

    Args:
        name: The incident's id, such as ``primary-frozen``.

    Returns:
        The catalogue's entry.

    Raises:
        UsageError: There is no such incident. The message lists the existing ones.
    """
    if name == "switchover":
        message = tr(
            "A switchover is a planned operation, not an incident. Run patronictl switchover on a PostgreSQL node, or "
            'in a recording: session.mark("switchover"), then lab.patroni.switchover("pg-2").'
        )
        raise UsageError(message)
    if name not in CATALOGUE:
        message = tr(
            "There is no incident {name!r}. The incidents are: {listed}.", name=name, listed=", ".join(CATALOGUE)
        )
        raise UsageError(message + did_you_mean(name, CATALOGUE))
    return CATALOGUE[name]


def freezing(target: TargetKind) -> IncidentSpec:
    """Return the incident that only freezes a kind of target.

    Args:
        target: Any kind of target except ``postgres`` and ``groups``.

    Returns:
        The first such entry of the catalogue.
    """
    return next(kind for kind in CATALOGUE.values() if kind.target == target and kind.freezes)


def title_of(kind: str) -> str:
    """Return an incident's title in the user's language.

    Args:
        kind: An id of the catalogue, ``BY_HAND`` or ``HEALING_STEP``.
    """
    if kind == HEALING_STEP:
        return tr("Isolation from etcd, as a step of healing")
    return str(CATALOGUE[kind].title) if kind in CATALOGUE else tr("frozen by hand")


def label_of(incident: Incident) -> str:
    """Return the label of a running incident for messages."""
    return f"{title_of(incident.kind)} ({incident.summary})"
