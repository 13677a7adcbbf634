"""Inspects the lab's present state: what works, and whether anybody has changed the lab since the last ``goto`` or
``snapshot``.

Untouched nodes still write logs and heartbeats. So only the files are compared that a node does not change by itself,
together with the database's next transaction, the members' timelines, and all keys in etcd except Patroni's heartbeats.
Anything unreadable counts as changed, so that a state is saved too often rather than lost. The same applies to a
database without Patroni and to an etcd that does not answer, whose contents are not examined.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from labhelpers.common.errors import EtcdUnreachableError, LabError
from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.cluster_state import health
from labhelpers.lifecycle.snapshots.compatibility import present_layers
from labhelpers.lifecycle.snapshots.disks import DiskError, call
from labhelpers.lifecycle.snapshots.generations import is_from_earlier_version
from labhelpers.lifecycle.snapshots.records import FRESH, Expected, read_position, read_snapshots

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

HEARTBEATS = ("/leader", "/status", "/optime/leader")
OWN_FILES = frozenset(
    ("etc/hostname", "etc/hosts", "etc/resolv.conf", "etc/machine-id", "root/.ssh/authorized_keys",
     "etc/ssh/ssh_host_ed25519_key", "etc/ssh/ssh_host_ed25519_key.pub")
)  # fmt: skip
"""The node's own files, which even a fresh node has written."""


def is_unchanged(lab: Lab) -> bool:
    """Whether the lab is unchanged since the last ``goto`` or ``snapshot``, or since it was built."""
    where = read_position(lab.paths)
    if where is None:
        return set(lab.containers.states().values()) == {"running"} and is_fresh(lab)
    return where.settled and where.fingerprint is not None and fingerprint(lab) == where.fingerprint


def is_kept(lab: Lab) -> bool:
    """Whether the present state is already saved: the lab is unchanged, and its save still exists."""
    where = read_position(lab.paths)
    return (
        where is None or where.save == FRESH or any(save.id == where.save for save in read_snapshots(lab.paths))
    ) and is_unchanged(lab)


def fingerprint(lab: Lab) -> str | None:
    """The lab's fingerprint; None if something can't be read, as after an incident."""
    if set(lab.containers.states().values()) != {"running"}:
        return None
    try:
        with ThreadPoolExecutor(max_workers=1) as pool:
            scanning = pool.submit(call, lab.paths, "scan", {"nodes": list(lab.topology.names)})
            expected = expectations(lab)
            etcd = _etcd_digest(lab) if expected.etcd else None
            database = _database(lab) if expected.replicas is not None else None
            files = scanning.result()
        if has_unreadable_data(files, expected):
            return None
        seen = {
            "files": {node: found["digest"] for node, found in files.items()},
            "expected": asdict(expected),
            "etcd": etcd,
            "database": database,
        }
    except (LabError, DiskError):
        return None
    return hashlib.sha256(json.dumps(seen, sort_keys=True).encode()).hexdigest()


def has_unreadable_data(files: Mapping[str, Mapping[str, Any]], expected: Expected) -> bool:
    """Whether a node has data of a service that can't be asked about it: a PostgreSQL without Patroni, or a stopped
    etcd."""
    silent = {"postgresql": expected.replicas is None, "etcd": not expected.etcd}
    return any(silent[service] for found in files.values() for service in found["data"])


def is_fresh(lab: Lab) -> bool:
    """Whether nobody has changed any node since the lab was built."""
    if is_from_earlier_version(lab.paths.root) or present_layers(lab):
        return False
    try:
        found = call(lab.paths, "scan", {"nodes": list(lab.topology.names)})
    except DiskError:
        return False
    hosts = lab.paths.root / "hosts"
    return all(
        OWN_FILES.issuperset(seen["names"]) and seen["hosts"] == hosts.read_text(encoding="utf-8", errors="replace")
        for seen in found.values()
    )


def expectations(lab: Lab) -> Expected:
    """What works now, and is expected to work after a return to this state."""
    running = lab.containers.states()
    etcd = all(running[node] == "running" for node in lab.topology.etcd) and lab.etcd.has_quorum()
    replicas = first = None
    if etcd:
        try:
            cluster = lab.patroni.cluster()
        except LabError:
            cluster = None
        found = health(cluster, ()) if cluster else None
        if found and found.leader:
            first, replicas = found.leader.node, len(found.streaming)
    return Expected(etcd, replicas, first)


def _etcd_digest(lab: Lab) -> str:
    told: dict[str, dict[str, str]] = {}
    for node in lab.topology.etcd:
        with suppress_and_log(EtcdUnreachableError):
            told[node] = lab.etcd.contents(node)
    if not told:
        raise DiskError("etcd does not answer")
    return digest_of(told)


def digest_of(told: Mapping[str, Mapping[str, str]]) -> str:
    """A digest of the keys from each node. The nodes of one cluster return the same keys, whichever of them answer;
    separate ones may differ."""
    kept = {
        node: {
            key: value
            for key, value in keys.items()
            if not (key.startswith("/postgresql-common/") and (key.endswith(HEARTBEATS) or "/members/" in key))
        }
        for node, keys in told.items()
    }
    first = next(iter(kept.values()))
    same = all(keys == first for keys in kept.values())
    return hashlib.sha256(json.dumps(first if same else kept, sort_keys=True).encode()).hexdigest()


def _database(lab: Lab) -> list[Any]:
    """The leader, its next transaction, and each member's role and timeline."""
    cluster = lab.patroni.cluster()
    leader = cluster.leader
    if leader is None:
        raise DiskError("no leader")
    asked = 'psql -XAtc "select pg_snapshot_xmax(pg_current_snapshot())"'
    following = lab.nodes[leader.node].run(asked, user="postgres", timeout=10).stdout.strip()
    return [
        following,
        [(m.name, m.role, m.timeline, m.pending_restart) for m in cluster.members],
        cluster.paused,
    ]
