"""Detects whether a lab has changed since the last ``goto`` or ``snapshot``, and which of its services work.

Untouched nodes still write logs and heartbeats. So only the files are compared that a node does not change by itself,
together with the database's next transaction, the members' timelines, and all keys in etcd except Patroni's heartbeats.
Anything unreadable counts as changed, so that a state is saved too often rather than lost. The same applies to a
database without Patroni and to an etcd that does not answer, whose contents are not examined. The test commits of
``status``, ``check`` and ``heal`` are not a change.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from typing import Any

from labhelpers.common.errors import EtcdUnreachableError, LabError
from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.clients.commit_probe import SERVER_START, next_xid_without_test_commits
from labhelpers.lab.cluster import health
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.snapshots.compatibility import present_layers
from labhelpers.lifecycle.snapshots.disks import DiskError, call
from labhelpers.lifecycle.snapshots.disks.builder import AUTHORIZED, HOST_KEY
from labhelpers.lifecycle.snapshots.records import FRESH, Expected, read_position, read_snapshots

HEARTBEATS = ("/leader", "/status", "/optime/leader")
OWN_FILES = {"etc/hostname", "etc/hosts", "etc/resolv.conf", "etc/machine-id", AUTHORIZED, HOST_KEY, f"{HOST_KEY}.pub"}
"""The node's own files, which even a fresh node has written."""


def is_unchanged(lab: Lab) -> bool:
    """Return whether the lab is unchanged since the last ``goto`` or ``snapshot``, or since it was built.

    Returns:
        False also if this cannot be determined.
    """
    position = read_position(lab.paths)
    if position is None:
        return set(lab.containers.states().values()) == {"running"} and is_fresh(lab)
    return position.settled and position.fingerprint is not None and fingerprint(lab) == position.fingerprint


def is_kept(lab: Lab) -> bool:
    """Return whether a snapshot already has the lab's present state.

    Returns:
        True if the lab is unchanged, and the snapshot that it is at still exists.
    """
    position = read_position(lab.paths)
    if position and position.snapshot_id not in (FRESH, *(snapshot.id for snapshot in read_snapshots(lab.paths))):
        return False
    return is_unchanged(lab)


def fingerprint(lab: Lab) -> str | None:
    """Return a digest of the lab's state that stays the same while nobody changes the lab.

    Returns:
        The digest; None if something can't be read, as after an incident.
    """
    if set(lab.containers.states().values()) != {"running"}:
        return None
    try:
        with ThreadPoolExecutor(max_workers=1) as pool:
            scan_future = pool.submit(call, lab.paths, "scan", {"nodes": list(lab.topology.names)})
            expected = expectations(lab)
            etcd = _etcd_digest(lab) if expected.etcd else None
            database = _database(lab) if expected.replicas is not None else None
            files = scan_future.result()
    except LabError:
        return None
    if has_unreadable_data(files, expected):
        return None
    digests = {node: scan["digest"] for node, scan in files.items()}
    facts = {"files": digests, "expected": asdict(expected), "etcd": etcd, "database": database}
    if sites := lab.topology.sites:  # a lab without sites keeps the fingerprint that an earlier release stored
        facts["sites"] = asdict(sites)
    return hashlib.sha256(json.dumps(facts, sort_keys=True).encode()).hexdigest()


def has_unreadable_data(files: Mapping[str, Mapping[str, Any]], expected: Expected) -> bool:
    """Return whether a node has data of a service that can't be asked about it.

    Args:
        files: The result of ``disks.survey.scan``, by node.
        expected: The services that work now.

    Returns:
        True for data of a PostgreSQL without Patroni, or of a stopped etcd.
    """
    is_unavailable = {"postgresql": expected.replicas is None, "etcd": not expected.etcd}
    return any(is_unavailable[service] for scan in files.values() for service in scan["data"])


def is_fresh(lab: Lab) -> bool:
    """Return whether nobody has changed any node since the lab was built.

    Returns:
        False also if the disks cannot be scanned.
    """
    if present_layers(lab) or lab.topology.sites:
        return False
    try:
        scans = call(lab.paths, "scan", {"nodes": list(lab.topology.names)})
    except DiskError:
        return False
    hosts = (lab.paths.root / "hosts").read_text(encoding="utf-8", errors="replace")
    return all(OWN_FILES.issuperset(scan["names"]) and scan["hosts"] == hosts for scan in scans.values())


def expectations(lab: Lab) -> Expected:
    """Return the services that work now, and are expected to work after a return to this state."""
    states = lab.containers.states()
    etcd = all(states[node] == "running" for node in lab.topology.etcd) and lab.etcd.has_quorum()
    if etcd:
        with suppress_and_log(LabError):
            cluster_health = health(lab.patroni.cluster(), ())
            if cluster_health.leader:
                return Expected(etcd, len(cluster_health.streaming), cluster_health.leader.node)
    return Expected(etcd)


def _etcd_digest(lab: Lab) -> str:
    keys_by_node: dict[str, dict[str, str]] = {}
    for node in lab.topology.etcd:
        with suppress_and_log(EtcdUnreachableError):
            keys_by_node[node] = lab.etcd.contents(node)
    if not keys_by_node:
        raise DiskError("etcd does not answer")
    return digest_of(keys_by_node)


def digest_of(keys_by_node: Mapping[str, Mapping[str, str]]) -> str:
    """Return a digest of etcd's contents, without Patroni's heartbeats and member keys.

    The nodes of one cluster return the same keys, so the digest does not depend on which of them answer. Nodes of
    separate clusters may differ.

    Args:
        keys_by_node: The keys and values that each etcd node returned; at least one node.

    Returns:
        The SHA-256 in hexadecimal.
    """
    stable_keys = {
        node: {key: value for key, value in keys.items() if not _is_heartbeat(key)}
        for node, keys in keys_by_node.items()
    }
    first = next(iter(stable_keys.values()))
    are_equal = all(keys == first for keys in stable_keys.values())
    return hashlib.sha256(json.dumps(first if are_equal else stable_keys, sort_keys=True).encode()).hexdigest()


def _is_heartbeat(key: str) -> bool:
    return key.startswith("/postgresql-common/") and (key.endswith(HEARTBEATS) or "/members/" in key)


def _database(lab: Lab) -> list[Any]:
    """Return the leader's next transaction id, each member's role and timeline, and whether Patroni is paused."""
    cluster = lab.patroni.cluster()
    leader = cluster.leader
    if leader is None:
        raise DiskError("no leader")
    command = f'psql -XAtc "select {SERVER_START}, pg_snapshot_xmax(pg_current_snapshot())"'
    output = lab.nodes[leader.node].run(command, user="postgres", timeout=10).stdout
    server_start, _, xmax = output.strip().partition("|")
    next_xid = str(next_xid_without_test_commits(lab.topology, server_start, int(xmax)))
    members = [(member.name, member.role, member.timeline, member.pending_restart) for member in cluster.members]
    return [next_xid, members, cluster.paused]
