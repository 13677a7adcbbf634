"""What is simulated, as plain data: a cluster, the state that it is in, and what happens to it.

>>> cluster = SimulatedCluster({"pg-1": {}, "pg-2": {}, "pg-3": {"tags": {"nofailover": True}}}, settings={"ttl": 20})
>>> frozen = Fault("freeze", ("pg-1",), at=-12)  # 12 seconds ago
>>> cut = Fault("partition", groups=(("pg-2",), ("e1", "e2", "e3")), until=60)  # now, and healed a minute later

Seconds count from now: what has happened before is negative.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import combinations, product
from typing import Any, Literal, TypeAlias, get_args

from labhelpers.common.errors import LabError, UnknownNodeError, UsageError
from labhelpers.common.i18n import tr

RUNS = 16
"""So many runs make a forecast."""
MOST_NODES = 9
"""Of each kind. etcd recommends no more than seven (https://etcd.io/docs/v3.5/faq/)."""
CLIENT = "client"
"""In a partition, the machine of the clients."""
COMMIT_EVERY_SECONDS = 0.25
"""Seconds between two commits of a simulated client. Each member has one client."""
SLOW_BYTES_PER_SECOND = 32_000
"""256 kbit/s, as on the lab's slow link."""

Kind: TypeAlias = Literal[
    "freeze", "power-cut", "shutdown", "crash-postgres", "hang-postgres", "crash-patroni", "stop-patroni",
    "pause-replay", "slow-link", "write-wal", "small-disk", "copy", "partition",
    "switchover", "restart-patroni", "empty-etcd",
]  # fmt: skip
"""What can happen. Most are named as the incidents' acts (:mod:`labhelpers.incidents.actions`).

freeze           the machine stops between two instructions, and keeps its connections
power-cut        the machine loses its power
shutdown         ``systemctl poweroff``
crash-postgres   SIGKILL of the postmaster; its Patroni starts it again
hang-postgres    PostgreSQL no longer answers, and does not end
crash-patroni    SIGKILL of Patroni, which nobody starts again before ``until``
stop-patroni     SIGSTOP of Patroni
pause-replay     a replica receives WAL and does not replay it
slow-link        a replica receives only 256 kbit/s
write-wal        16 MB of WAL a second
small-disk       PostgreSQL is stopped cleanly behind Patroni's back, and may start again some seconds later
copy             a replica's data is thrown away and copied (``patronictl reinit``), which takes as long as the fault
partition        ``groups`` no longer hear each other; ``one_way``: what a group sends does not reach those after it
switchover       ``patronictl switchover`` to that member
restart-patroni  ``systemctl restart patroni``
empty-etcd       etcd is founded again without its data, at the same addresses; it names no node
"""


class NotSimulatedError(LabError):
    """What the simulation leaves out: it says so, and does not guess."""


class ImpossibleStateError(LabError):
    """No simulated cluster comes into the state that was given."""


@dataclass(frozen=True, slots=True)
class SimulatedCluster:
    """``members``: by name, what stands in each member's own configuration. ``settings``: the dynamic configuration in
    the DCS, as it is: Patroni casts and corrects it itself.

    A name that is both a member's and an etcd node's is one machine. Raises :class:`UsageError` and
    :class:`NotSimulatedError`.
    """

    members: Mapping[str, Mapping[str, Any]]
    etcd: tuple[str, ...] = ("e1", "e2", "e3")
    settings: Mapping[str, Any] = field(default_factory=dict)
    watchdogs: frozenset[str] = frozenset()
    """The members whose machine has a watchdog device."""
    etcd_has_two_names: bool = False
    """Whether etcd's nodes call themselves otherwise than Patroni's configuration does, such as by their addresses:
    Patroni then tries each twice before it gives up."""
    lets_members_in: bool = True
    """Whether members can log in at each other's PostgreSQL, as Patroni does before a rewind."""

    def __post_init__(self) -> None:
        for names in (tuple(self.members), self.etcd):
            different = {name.lower() for name in names} - {"", CLIENT}
            if not 0 < len(names) <= MOST_NODES or len(different) < len(names):
                raise UsageError(
                    tr(
                        "A simulation needs 1 to {most} members and 1 to {most} etcd nodes, each with a name of its "
                        "own. Given: {names}.",
                        most=MOST_NODES, names=", ".join(names) or "—",
                    )
                )  # fmt: skip
        if self.settings.get("standby_cluster"):
            raise NotSimulatedError(tr("A standby cluster is not simulated: take standby_cluster out of the settings."))

    @property
    def machines(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys((*self.members, *self.etcd)))


@dataclass(frozen=True, slots=True)
class InitialState:
    """The state now, as far as it is known. What is wrong is not here: those are faults with a time before now."""

    leader: str | None
    """Who holds the leader key; None: nobody does."""
    timeline: int = 1
    synchronous: tuple[str, ...] = ()
    """The synchronous standbys; empty: Patroni chooses them, if it is to."""
    lag_bytes: Mapping[str, int] = field(default_factory=dict)
    """How far replicas stay behind the leader."""
    stuck: Mapping[str, int] = field(default_factory=dict)
    """Replicas that have diverged and can't be rewound, with their timeline."""
    led_before: str = ""
    """Who held the key before the faults that are already there, if it was another member."""
    etcd_leader: str = ""

    @property
    def began_with(self) -> str | None:
        return self.led_before or self.leader


@dataclass(frozen=True, slots=True)
class Fault:
    """Something that happens to ``nodes`` at a time, and is undone at another (None: not at all).

    Raises :class:`UsageError` for an unknown kind.
    """

    kind: Kind
    nodes: tuple[str, ...] = ()
    groups: tuple[tuple[str, ...], ...] = ()
    one_way: bool = False
    at: float = 0.0
    until: float | None = None

    def __post_init__(self) -> None:
        if self.kind not in get_args(Kind):
            raise UsageError(
                tr("There is no fault {kind!r}. They are: {kinds}.", kind=self.kind, kinds=", ".join(get_args(Kind)))
            )

    @property
    def struck(self) -> tuple[str, ...]:
        """All that it names."""
        return (*self.nodes, *(node for group in self.groups for node in group))

    @property
    def cuts(self) -> frozenset[tuple[str, str]]:
        """The pairs (from, to) between which nothing arrives."""
        ways = {way for one, other in combinations(self.groups, 2) for way in product(one, other)}
        return frozenset(ways if self.one_way else ways | {(other, one) for one, other in ways})


def refuse_unknown(cluster: SimulatedCluster, situation: InitialState, faults: Sequence[Fault]) -> None:
    """Raise :class:`UnknownNodeError` for a name that the cluster does not have, and :class:`NotSimulatedError`."""
    named = [name for fault in faults for name in fault.struck]
    _refuse_others(named, (*cluster.machines, CLIENT))
    only_members = [name for fault in faults if fault.kind not in _FOR_ANY_NODE for name in fault.nodes]
    told = [situation.leader, situation.began_with, *situation.synchronous, *situation.lag_bytes, *situation.stuck]
    _refuse_others((*only_members, *(name for name in told if name)), cluster.members)
    for small in (fault for fault in faults if fault.kind == "small-disk"):
        if any(fault.kind == "write-wal" and set(fault.nodes) & set(small.nodes) for fault in faults):
            raise NotSimulatedError(
                tr(
                    "The simulation does not know when a full disk stops PostgreSQL on {node}.",
                    node=", ".join(small.nodes),
                )
            )


_FOR_ANY_NODE = ("freeze", "power-cut", "shutdown", "partition")


def _refuse_others(names: Iterable[str], known: Iterable[str]) -> None:
    known = tuple(known)
    for name in names:
        if name not in known:
            raise UnknownNodeError(name, known)
