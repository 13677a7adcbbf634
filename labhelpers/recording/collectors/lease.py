"""Asks etcd for the time that is left on the leader key's lease, as ``etcdctl lease timetolive`` does.

A renewal does not change the key, so the watch in ``leader_key.py`` never hears of it.
"""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from typing import Any

from labhelpers.lab.clients.etcd import decode, encode, patroni_key
from labhelpers.recording.records import LeaseSample

LONGEST_LEASE_SECONDS = 9_000_000_000
"""etcd's ``MaxLeaseTTL``. A member that has just lost the Raft leadership reports more, which means "unknown"."""


async def read_lease(post: Callable[[str, dict[str, str]], Awaitable[dict[str, Any]]], scope: str) -> LeaseSample:
    """Read the leader key, which etcd serves only with a quorum, and then its lease.

    Args:
        post: Sends a JSON document to a path on one etcd member, and returns the response.

    Returns:
        The sample; an empty one if there is no leader key, or it has no lease.

    Raises:
        ValueError: etcd answered with an error.
    """
    keys = _checked(await post("v3/kv/range", {"key": encode(patroni_key(scope, "leader"))})).get("kvs")
    if keys and "lease" in keys[0]:
        lease = _checked(await post("v3/lease/timetolive", {"ID": keys[0]["lease"]}))
        remaining = int(lease.get("TTL", 0))  # the gateway omits a field that is 0
        if "grantedTTL" in lease and remaining <= LONGEST_LEASE_SECONDS:
            holder = decode(keys[0].get("value", ""))
            return LeaseSample(time.monotonic(), holder, max(remaining, 0), int(lease["grantedTTL"]))
    return LeaseSample(time.monotonic())


def _checked(response: dict[str, Any]) -> dict[str, Any]:
    if "header" not in response:
        raise ValueError(response.get("message"))
    return response
