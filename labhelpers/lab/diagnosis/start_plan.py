"""Decides from what was read on the members whom to start in which order. Nothing here reads or changes a node.

**Invariant.** No member may take the leader key while another one has commits that it lacks. Patroni's leader race
ensures that only among the members that answer: it knows neither a stopped member's data nor a primary that was
started by hand. So the members are compared by their files: by timeline first, because a member that has diverged on
an older timeline can have the higher position.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from labhelpers.common.i18n import tr
from labhelpers.lab.diagnosis.problem import joined
from labhelpers.lab.diagnosis.wal_ends import CUT, WalEnd, WalEnds


@dataclass(frozen=True, slots=True)
class StartFacts:
    """What is known of a cluster without a leader.

    Attributes:
        ends: The end of the WAL of each member that has data.
        members: The nodes on which Patroni may be started.
        restoring: The nodes whose files show a point-in-time recovery that may be unfinished.
        former_leader: The leader when a snapshot of exactly this data was taken, if no node has run since.
        sync: The leader and then the standbys of the ``/sync`` key.
        has_quorum: Whether etcd has one.
    """

    ends: WalEnds
    members: Sequence[str]
    restoring: Collection[str] = ()
    former_leader: str | None = None
    sync: Sequence[str] = ()
    has_quorum: bool = True


@dataclass(frozen=True, slots=True)
class Race:
    """One leader race.

    Attributes:
        candidates: The members of which one shall win.
        voters: The members whose votes they may need. These start once they can see that a candidate is ahead.
    """

    candidates: Sequence[str]
    voters: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class StartPlan:
    """The order of starting.

    Attributes:
        races: The races to try in turn. If there are any, nothing else starts before one of them is won.
        members: The members to start then.
        diverged: Those of them whose data must be copied first, because Patroni would rewind or remove it.
        refusal: The reason why no order is safe; nothing is started then.
    """

    races: Sequence[Race] = ()
    members: Sequence[str] = ()
    diverged: Sequence[str] = ()
    refusal: str = ""


def plan_start(facts: StartFacts) -> StartPlan:
    """Return the order in which the members start without losing a commit, or a refusal.

    The data decides. The former leader only breaks a tie, and shows that the cluster was not waiting for a recovery.
    """
    former = facts.former_leader
    if facts.restoring and not former:
        return StartPlan()  # only the operator can continue
    apart = set(facts.restoring) - {former}  # restored beside a running cluster
    ends = {node: end for node, end in facts.ends.items() if node not in apart}
    members = [node for node in facts.members if node not in apart]
    if not ends or not members:
        return StartPlan(members=members)

    recovered = [node for node in facts.restoring if ends.get(node) not in (None, CUT)]
    first = recovered or first_to_start(ends, facts.sync)
    if not first:
        unknown = [node for node, end in ends.items() if end is None] or list(ends)
        return StartPlan(refusal=tr("the data of {nodes} can't be read", nodes=joined(unknown)))
    if not facts.has_quorum:
        are_equal = len(first) == len(ends)
        return StartPlan(members=members) if are_equal else StartPlan(refusal=tr("etcd has no quorum"))
    if not (candidates := [node for node in first if node in members]):
        reason = tr("Patroni is disabled or was stopped on {nodes}, with the newest data", nodes=joined(first))
        return StartPlan(refusal=reason)

    diverged = [node for node in members if any(node in diverged_from(leader, ends) for leader in candidates)]
    # The primary is tried first, because it alone has the rows of unlogged tables.
    primaries = [node for node in candidates if node == former or ((end := ends[node]) and end.is_primary)]
    voters = [node for node in facts.sync if node in members and node in ends and node not in diverged]
    races = [
        # In quorum mode, only the leader of /sync wins without votes.
        Race(group, [node for node in voters if node not in group and facts.sync[0] not in group])
        for group in (primaries, [node for node in candidates if node not in primaries])
        if group
    ]
    return StartPlan(races, members, diverged)


def newest(ends: WalEnds) -> list[str]:
    """Return the members that have the newest data; none if that of any member is unknown."""
    ranks = {node: end.rank for node, end in ends.items() if end and end != CUT}
    return [] if None in ends.values() else [node for node in ranks if ranks[node] == max(ranks.values())]


def first_to_start(ends: WalEnds, sync: Sequence[str]) -> list[str]:
    """Return the members of which one must lead.

    These are the newest, unless a primary's data is gone in synchronous or quorum mode. Patroni then promotes a member
    of ``sync``, and no other member's additional WAL was acknowledged.
    """
    first = newest(ends)
    latest = [end for node in first if (end := ends[node])]
    if not latest or any(end.is_primary for end in latest):
        return first
    return (
        newest({node: end for node in sync if (end := ends.get(node)) and end.timeline == latest[0].timeline}) or first
    )


def diverged_from(leader: str, ends: WalEnds) -> list[str]:
    """Return the members that had WAL which the new leader lacked when ``ends`` was read, or may have had."""
    own = ends[leader]
    assert own is not None

    def has_diverged(end: WalEnd) -> bool:
        if end.timeline == own.timeline:  # two primaries can have begun timelines with the same number
            # A replica that was read after a primary that writes has a later position, but no other WAL.
            is_ahead = end.position > own.position and not own.accepts_writes
            return is_ahead or (end.is_primary and end.rank != own.rank)
        return end.accepts_writes or end.position > own.forks.get(end.timeline, 0)

    return [node for node, end in ends.items() if end is None or end == CUT or has_diverged(end)]
