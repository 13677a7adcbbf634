"""The experiment behind the partition explorer: a partition's sides, its duration, and its outcome."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import plural, tr
from labhelpers.common.waiting import extended, wait_until
from labhelpers.incidents.journal import Group
from labhelpers.incidents.lab_state import LabState
from labhelpers.incidents.prediction import Prediction, Timing
from labhelpers.lab.cluster import Cluster
from labhelpers.lab.nodes.topology import Topology
from labhelpers.recording.analysis.audit import lost_commits
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.storage import Recording

if TYPE_CHECKING:
    from labhelpers.recording.session import Session

CLIENTS, REST = "clients", "rest"
SLACK_SECONDS = 30.0
PAUSE_SECONDS = 3.0
"""Seconds without a commit from which a client counts as blocked; a busy machine alone can cause a shorter pause."""
NOTHING = "—"

type Leadership = Literal["same", "another", "nobody"]


@dataclass(frozen=True, slots=True)
class PartitionOutcome:
    """The state of the cluster during a network partition.

    Attributes:
        leadership: Who is leader, compared with the time before the partition.
        is_writable: True if clients can write.
    """

    leadership: Leadership
    is_writable: bool

    def __str__(self) -> str:
        leader = {"same": tr("same leader"), "another": tr("another leader"), "nobody": tr("no leader")}
        writes = tr("clients can write") if self.is_writable else tr("clients can't write")
        return f"{leader[self.leadership]}, {writes}"

    @classmethod
    def predicted(cls, prediction: Prediction, leader: str) -> PartitionOutcome | None:
        """Return the outcome that a prediction describes.

        Args:
            prediction: The simulator's prediction for the partition.
            leader: The leader before the partition.

        Returns:
            The outcome, or None if it can't be predicted.
        """
        if prediction.mechanism == "unknown":
            return None
        later_leaders = prediction.leaders
        leadership: Leadership = "same" if leader in later_leaders else "another" if later_leaders else "nobody"
        return cls(leadership, prediction.mechanism not in ("read-only", "until-healed"))

    @classmethod
    def measured(cls, outage: Outage, recording: Recording) -> PartitionOutcome:
        """Return the outcome at the present end of a recording.

        The clients and the PostgreSQL nodes tell who accepts writes; the leader key is not used.

        Args:
            outage: The outage that was measured for the partition.
            recording: The recording, with the samples of the members.

        Returns:
            The outcome.
        """
        latest = {sample.member: sample for sample in recording.samples}
        writable = {member for member, sample in latest.items() if sample.in_recovery is False}
        leadership: Leadership = "same" if outage.is_over or outage.old_leader in writable else "nobody"
        return cls("another" if outage.failed_over else leadership, outage.is_over)


@dataclass(frozen=True, slots=True)
class PartitionRun:
    """A network partition that was injected and healed, with its recording.

    Attributes:
        where: The sides, described by roles.
        setting: The replication mode, as a translated word.
        predicted: The predicted outcome, or None if it could not be predicted.
        measured: The outcome at the end of the partition.
        session: The session that recorded the partition.
    """

    where: str
    setting: str
    predicted: PartitionOutcome | None
    measured: PartitionOutcome
    session: Session

    @property
    def another_leader(self) -> bool:
        """True if another node became leader during the partition."""
        return self.measured.leadership == "another"

    @property
    def is_writable(self) -> bool:
        """True if clients could write at the end of the partition."""
        return self.measured.is_writable

    @property
    def lost(self) -> int | None:
        """The number of acknowledged commits that are missing on the leader; None if they were not counted."""
        return lost_commits(self.session.accounts)

    def row(self) -> dict[str, str]:
        """Return this partition's row of the explorer's table, by translated column title."""
        outage = self.session.outage()
        leader = {"same": tr("the same"), "another": tr("another"), "nobody": tr("nobody")}
        return {
            tr("partition"): self.where,
            tr("replication"): self.setting,
            "leader": leader[self.measured.leadership],
            tr("clients can write"): tr("yes") if self.is_writable else tr("no"),
            tr("as predicted"): NOTHING if self.predicted is None else "✓" if self.predicted == self.measured else "✗",
            tr("no commit for"): (outage.waited_words if outage else None) or NOTHING,
            tr("commits lost"): NOTHING if self.lost is None else str(self.lost),
        }


def sides_of(topology: Topology, cluster: Cluster, *sides: str) -> tuple[Group, ...]:
    """Return the nodes on each side of a partition.

    Args:
        topology: The lab's nodes and groups.
        cluster: The cluster's present state, which gives the roles.
        *sides: For each side, nodes, groups and roles with commas between them. The roles are ``leader``, ``replicas``,
            ``replica`` (the synchronous standby if there is one) and ``rest`` (all other nodes).

    Returns:
        One group of node names for each side.

    Raises:
        UnknownNodeError: A word is no node, group or role.
        LabError: The cluster has no leader, or no replica.
    """
    if cluster.leader is None or not cluster.replicas:
        raise LabError(
            tr(
                "The cluster needs a leader and a replica for this, and is now: {cluster}. Wait, or heal the lab.",
                cluster=cluster,
            )
        )
    replicas = sorted(cluster.replicas, key=lambda member: not member.is_synchronous)
    roles = {
        "leader": [cluster.leader.node],
        "replica": [replicas[0].node],
        "replicas": [member.node for member in replicas],
        REST: [],
    }
    groups = [topology.expand(node for word in side.split(",") for node in roles.get(word, [word])) for side in sides]
    assigned_nodes = {node for group in groups for node in group}
    rest = [node for node in topology.names if node not in assigned_nodes]
    return tuple(tuple(rest if side == REST else group) for side, group in zip(sides, groups, strict=True))


def in_roles(topology: Topology, leader: str | None, groups: Sequence[Group], *, one_way: bool = False) -> str:
    """Describe the sides by roles, so that the description holds whichever node is leader.

    The backup server is named only where it is alone.

    Args:
        topology: The lab's nodes.
        leader: The present leader, if there is one.
        groups: The nodes on each side.
        one_way: Separate the sides with an arrow instead of a bar.

    Returns:
        A text such as ``leader + 1 replica | 1 replica + etcd``.
    """

    def words(group: Group) -> str:
        replicas = sum(node in topology.postgres and node != leader for node in group)
        etcd_members = [node for node in group if node in topology.etcd]
        others = [node for node in group if node not in (*topology.postgres, *topology.etcd)]
        parts = [tr("leader")] if leader in group else []
        if replicas:
            parts.append(plural("{count} replica", "{count} replicas", replicas))
        parts += ["etcd"] if len(etcd_members) == len(topology.etcd) else etcd_members
        return "\u00a0+\u00a0".join(parts or others)  # a table breaks the line at " + ", between two faults

    return (" → " if one_way else " | ").join(words(group) for group in groups)


def watch_seconds(prediction: Prediction, timing: Timing) -> float:
    """Return how long a partition must last until its effect is certain.

    A leader that is predicted to stay must outlast the time in which it could demote itself. In the other cases,
    another member could take over until the lease has expired.

    Args:
        prediction: The prediction for the partition.
        timing: Patroni's timing settings.

    Returns:
        The duration in seconds.
    """
    leader_stays = prediction.leaders == (prediction.old_leader,)
    latest = max(alternative.high_seconds for alternative in (prediction, *prediction.otherwise))
    latest += extended(PAUSE_SECONDS)
    return max(timing.given_up_seconds if leader_stays else timing.taken_over_seconds, latest)


def incident_for(lab_state: LabState, sides: Sequence[str], *, one_way: bool) -> tuple[str, tuple[Group, ...]]:
    """Return the catalogue's incident for these sides, and its groups: none if the incident finds the leader itself."""
    if CLIENTS in sides:
        if set(sides) != {CLIENTS, "leader"} or one_way:
            raise UsageError(tr('Clients can only be cut off from the leader: run("leader", "clients").'))
        return "primary-cut-from-client", ()
    cluster = lab_state.cluster or Cluster(lab_state.topology.scope)
    return "one-way-partition" if one_way else "partition", sides_of(lab_state.topology, cluster, *sides)


def replication_mode(lab_state: LabState) -> str:
    """Return the mode as a translated word."""
    return tr("asynchronous") if lab_state.settings.synchronous == "off" else tr("synchronous")


def is_certain(outage: Outage, watch_for_seconds: float) -> bool:
    """Return whether the effect of a partition can no longer change.

    Args:
        outage: The outage as measured so far.
        watch_for_seconds: How long the partition must last at least; see ``watch_seconds``.

    Returns:
        True if clients write to another leader, or if the partition has lasted long enough and the client has not just
        begun to wait.
    """
    if outage.failed_over and outage.is_over:
        return True
    waits_since = None if outage.is_over else outage.last_commit_at
    is_pausing = waits_since is not None and outage.observed_until - waits_since < PAUSE_SECONDS
    return outage.observed_until - outage.fault_at > watch_for_seconds and not is_pausing


def wait_for_effect(session: Session, prediction: Prediction) -> Outage:
    """Wait until clients write to another leader, or until that can no longer happen. Raises ``WaitTimeoutError``."""
    watch_for_seconds = watch_seconds(prediction, session.settings.timing)

    def effect() -> Outage | None:
        session.check()
        outage = measure_outage(session.recording, prediction=prediction)
        return outage if outage is not None and is_certain(outage, watch_for_seconds) else None

    return wait_until(
        effect, goal=tr("the effect of the network partition"), timeout=watch_for_seconds + SLACK_SECONDS, every=0.5
    )
