"""Finds the member whose Patroni must start first in a cluster without a leader.

**Invariant.** No member may take the leader key while another one has commits that it lacks. Patroni's leader race
ensures that only among the members that answer: it knows neither a stopped member's data nor a primary that was
started by hand. So the members are compared by their files: by timeline first, because a member that has diverged on
an older timeline can have the higher position.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence

from labhelpers.common.errors import EtcdUnreachableError
from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.cluster import LEADER_ROLES
from labhelpers.lab.diagnosis.divergence import leader_history
from labhelpers.lab.diagnosis.node_reports import Runs, reports
from labhelpers.lab.diagnosis.wal_ends import WalEnd, WalEnds
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import Topology


def needs_start_order(lab: Lab, nodes: Runs, *, is_partitioned: bool = False) -> bool:
    """Return whether nobody leads, and the order in which the members come back would decide who does.

    It would not if only one member is missing, because the others are in the race already, or if all members will
    answer at once, as after a thaw.
    """
    topology, states = lab.topology, lab.containers.states()
    silent = []
    for node in topology.postgres:
        status = lab.patroni.node_status(node) if states.get(node) == "running" else {}
        if status is None:
            silent.append(node)
        elif runs_as_leader(status) and not lab.patroni.runs_another(node):
            return False
    node_reports = reports(nodes, silent, topology) if silent else {}
    down = [node for node in silent if node not in node_reports or node_reports[node].is_member]
    down += [node for node in topology.postgres if states.get(node) == "stopped"]
    if not down:
        return False
    with suppress_and_log(EtcdUnreachableError):  # then no member is in the race yet
        key = lab.etcd.leader_key()
        if key and key.holder in node_reports and node_reports[key.holder].patroni_runs:
            return False
        return is_partitioned or len(down) > 1 or any(states.get(node) == "frozen" for node in topology.postgres)
    return True


def runs_as_leader(status: Mapping[str, object]) -> bool:
    """Return whether a member's answer to ``GET /patroni`` is that of a running primary or standby leader."""
    return status.get("role") in LEADER_ROLES and status.get("state") == "running"


def sync_members(sync_key: str | None) -> list[str]:
    """Return the leader and then the standbys that Patroni's ``/sync`` key names; none if no such mode is active."""
    try:
        sync = json.loads(sync_key or "")
    except ValueError:
        return []
    if not isinstance(sync, Mapping) or not isinstance(sync.get("leader"), str):
        return []
    standby = sync.get("sync_standby")
    return [sync["leader"], *(standby.split(",") if isinstance(standby, str) and standby else ())]


def read_sync_members(lab: Lab) -> list[str]:
    """Return ``sync_members`` of the present key; none if etcd does not tell, so that only the data decides."""
    with suppress_and_log(EtcdUnreachableError):
        return sync_members(lab.etcd.get(lab.etcd.patroni_key("sync")))
    return []


def newest(ends: WalEnds) -> list[str]:
    """Return the members that have the newest data; none if that of any member is unknown."""
    ranks = {node: end.rank for node, end in ends.items() if end}
    return [node for node in ranks if ranks[node] == max(ranks.values())] if len(ranks) == len(ends) else []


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


def diverged_from(leader: str, ends: WalEnds, nodes: Runs, topology: Topology) -> list[str]:
    """Return the members that had WAL which the new leader lacked when ``ends`` was read, or may have had."""
    own = ends[leader]
    assert own is not None
    is_forked = any(end and end.timeline != own.timeline for end in ends.values())
    history = leader_history(nodes, leader, own.timeline, topology) if is_forked else ()
    forks = {line.timeline: line.lsn for line in history}

    def has_diverged(end: WalEnd) -> bool:
        if end.timeline == own.timeline:  # two primaries can have begun timelines with the same number
            # A replica that was read after a primary that writes has a later position, but no other WAL.
            is_ahead = end.position > own.position and not own.accepts_writes
            return is_ahead or (end.is_primary and end.rank != own.rank)
        return end.accepts_writes or end.position > forks.get(end.timeline, 0)

    return [node for node, end in ends.items() if end is None or has_diverged(end)]
