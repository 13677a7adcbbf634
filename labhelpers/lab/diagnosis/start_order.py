"""Finds out whether the order of starting matters now, and whom Patroni's ``/sync`` key names."""

from __future__ import annotations

import json
from collections.abc import Mapping

from labhelpers.common.errors import EtcdUnreachableError
from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.cluster import LEADER_ROLES
from labhelpers.lab.diagnosis.node_reports import Runs, reports
from labhelpers.lab.lab import Lab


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
