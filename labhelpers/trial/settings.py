"""Turns the settings that the reader has kept from a user's files into settings that are safe on the lab's nodes."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from typing import Any

from labhelpers.common.patroni.allowlist import flattened
from labhelpers.simulation.sources.keys import DYNAMIC
from labhelpers.simulation.spec.cluster import ClusterSpec

CAPS = {
    "max_connections": 200, "max_wal_senders": 20, "max_replication_slots": 20, "max_worker_processes": 16,
    "max_prepared_transactions": 100, "max_locks_per_transaction": 256, "wal_keep_segments": 32, "wal_keep_size": 512,
    "max_slot_wal_keep_size": 1024,
}  # fmt: skip
"""The highest values of what sizes memory, disk or processes. Sizes are in megabytes."""
_NUMBER_OR_KEYWORD = re.compile(r"-?\d{1,18}(\.\d{1,9})? ?[a-zA-Z]{0,3}|[a-zA-Z_-]{1,20}")
_NAMES_ONLY = ("name", "site", "scope", "namespace")


def for_lab(config: Mapping[str, Any], nodes: Mapping[str, str]) -> dict[str, Any]:
    """Return the allowed part of a dynamic or local configuration with its caps, and with the lab's names.

    Args:
        nodes: The lab's node of each member.
    """
    values = {
        key: for_lab(value, nodes) if isinstance(value, Mapping) else _value(key, value, nodes)
        for key, value in config.items()
        if key not in ("pause", "site")
    }
    return {key: value for key, value in values.items() if value is not None}


def _value(key: str, value: Any, nodes: Mapping[str, str]) -> Any:
    if key == "replicatefrom":
        return nodes.get(str(value))
    if key == "synchronous_standby_names":
        return _standby_names(str(value or ""), nodes)
    if not _NUMBER_OR_KEYWORD.fullmatch(str(value)):
        return None
    if key not in CAPS:
        return value
    from patroni.utils import parse_int

    with suppress(ValueError, OverflowError):
        if (number := parse_int(value, "MB" if key.endswith("_size") else None)) is not None:
            return value if number <= CAPS[key] else CAPS[key]
    return None


def _standby_names(text: str, nodes: Mapping[str, str]) -> str | None:
    """Write the list anew. A name that is no member's still stands for a standby that never connects."""
    from patroni.postgresql.sync import parse_sync_standby_names

    standbys, known = parse_sync_standby_names(text), {name.lower(): node for name, node in nodes.items()}
    names = [
        name if name == "*" else f'"{known.get(name.lower(), f"absent{number}")}"'
        for number, name in enumerate(standbys.members)
    ]
    method = "ANY" if standbys.sync_type == "quorum" else "FIRST"
    return f"{method} {standbys.num} ({', '.join(names)})" if names else None


def capped(config: Mapping[str, Any]) -> Iterator[str]:
    """Yield each parameter that ``for_lab`` lowers, such as ``max_connections 2000 → 200``."""
    for path, value in flattened(config).items():
        key = path.rpartition(".")[2]
        if key in CAPS and _value(key, value, {}) not in (value, None):
            yield f"{key} {value} → {CAPS[key]}{'MB' if key.endswith('_size') else ''}"


def left_out(spec: ClusterSpec, applied: Collection[Mapping[str, Any]]) -> list[str]:
    """Return the keys that work in the user's cluster and not on the lab. A whole section is named once.

    Args:
        applied: The dynamic and the local configurations that the lab gets.
    """
    kept = {*_NAMES_ONLY, *(path for config in applied for path in flattened(config))}
    sections = {path.partition(".")[0] for path in kept} | {"postgresql", "bootstrap", "tags"}
    paths = (report.path.removeprefix(DYNAMIC) for report in spec.keys if report.status != "ignored")
    names = (
        path.removeprefix("postgresql.").removeprefix("parameters.") if top in sections else top
        for path in paths
        if path not in kept and (top := path.partition(".")[0])
    )
    return sorted(set(names))
