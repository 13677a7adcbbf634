"""Converts the answers of Patroni's REST API to types, tolerating other versions and proxies.

A field of the wrong type counts as missing; only a document of the wrong kind raises a ``BadAnswerError``.

Fields: https://patroni.readthedocs.io/en/latest/rest_api.html
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from labhelpers.common.i18n import tr
from labhelpers.lab.cluster import Address, Cluster, Member
from labhelpers.lab.nodes.topology import POSTGRES_PORT


class BadAnswerError(ValueError):
    """The document is not an answer of Patroni to this request."""


@dataclass(frozen=True, slots=True)
class HistoryLine:
    """The end of one timeline, as ``GET /history`` lists it.

    Attributes:
        timeline: The timeline that ended.
        lsn: The WAL position, in bytes, at which the next timeline begins.
        reason: PostgreSQL's reason for the switch.
        at: The time of the switch in ISO 8601, or None if unknown.
        new_leader: The member that was promoted, or None if unknown.
    """

    timeline: int
    lsn: int
    reason: str
    at: str | None
    new_leader: str | None


def read_cluster(document: object, scope: str) -> Cluster:
    """Convert the answer to ``GET /cluster``.

    Args:
        scope: The cluster's name, used if the answer has none.

    Returns:
        The cluster, without members that have no name.

    Raises:
        BadAnswerError: The document is not a mapping.
    """
    if not isinstance(document, Mapping):
        raise _bad_answer("/cluster", document)
    entries = document.get("members")
    listed = [(_member(entry), entry) for entry in entries] if isinstance(entries, list) else []
    return Cluster(
        _text(document.get("scope")) or scope,
        tuple(member for member, _ in listed if member),
        paused=document.get("pause") is True,
        has_scheduled_switchover=bool(document.get("scheduled_switchover")),
        scheduled_restarts=tuple(member.name for member, entry in listed if member and entry.get("scheduled_restart")),
    )


def read_history(document: object) -> list[HistoryLine]:
    """Convert the answer to ``GET /history``.

    Returns:
        The readable lines, the oldest first.

    Raises:
        BadAnswerError: The document is not a list.
    """
    if not isinstance(document, list):
        raise _bad_answer("/history", document)
    lines = []
    for line in document:
        if not isinstance(line, list) or len(line) < 3:
            continue
        timeline, lsn = integer(line[0]), integer(line[1])
        if timeline is not None and lsn is not None:
            at, leader = (_text(line[place]) if len(line) > place else None for place in (3, 4))
            lines.append(HistoryLine(timeline, lsn, str(line[2]), at, leader))
    return lines


def read_config(document: object) -> dict[str, Any]:
    """Validate the answer to ``GET /config``.

    Returns:
        The document itself.

    Raises:
        BadAnswerError: The document is not a mapping.
    """
    if not isinstance(document, dict):
        raise _bad_answer("/config", document)
    return document


_STATUS_FIELD_TYPES: Mapping[str, type | tuple[type, ...]] = {
    "state": str, "role": str, "timeline": int, "xlog": dict, "replication_state": str, "postmaster_start_time": str,
    "pending_restart": bool, "pause": bool, "tags": dict, "replication": list, "database_system_identifier": str,
    "patroni": dict,
}  # fmt: skip


def read_status(document: object) -> dict[str, Any] | None:
    """Validate the answer to ``GET /patroni``.

    Returns:
        The document without fields of the wrong type, or None if it is not a mapping. The positions in ``xlog`` are
        integers, and the items of ``replication`` are mappings.
    """
    if not isinstance(document, dict):
        return None
    status = {name: value for name, value in document.items() if _has_its_type(name, value)}
    if "xlog" in status:
        status["xlog"] = {
            name: value
            for name, value in status["xlog"].items()
            if not name.endswith("location") or integer(value) is not None
        }
    if "replication" in status:
        status["replication"] = [sender for sender in status["replication"] if isinstance(sender, dict)]
    return status


def streamed_to(status: Mapping[str, Any]) -> list[str | None]:
    """List the replicas that stream from a node.

    Args:
        status: The node's status, from ``read_status``.

    Returns:
        The ``application_name`` of each replica; None for one without a name.
    """
    senders = status.get("replication", ())
    return [_text(sender.get("application_name")) for sender in senders if sender.get("state") == "streaming"]


def _has_its_type(name: str, value: object) -> bool:
    expected_type = _STATUS_FIELD_TYPES.get(name)
    if expected_type is int:
        return integer(value) is not None
    return expected_type is None or isinstance(value, expected_type)


def _member(entry: object) -> Member | None:
    """Return the member for one entry of the list, or None if the entry has no name."""
    if not isinstance(entry, Mapping) or not _text(entry.get("name")):
        return None
    tags, host = entry.get("tags"), _text(entry.get("host"))
    return Member(
        name=entry["name"],
        role=_text(entry.get("role")) or "",
        state=_text(entry.get("state")) or "",
        timeline=integer(entry.get("timeline")),
        lag_bytes=integer(entry.get("lag")),
        pending_restart=bool(entry.get("pending_restart", False)),
        tags=dict(tags) if isinstance(tags, Mapping) else {},
        restart_reasons=_restart_reasons(entry.get("pending_restart_reason")),
        api_address=_api_address(_text(entry.get("api_url")) or ""),
        postgres_address=Address(host, integer(entry.get("port")) or POSTGRES_PORT) if host else None,
        site=_text(entry.get("site")),
    )


def _api_address(url: str) -> Address | None:
    try:
        parts = urlsplit(url)
        port = parts.port or (443 if parts.scheme == "https" else 80)
    except ValueError:
        return Address(url, 0)  # which is no node's address
    return Address(parts.hostname, port) if parts.hostname else None


def _restart_reasons(changes: object) -> tuple[str, ...]:
    return tuple(
        f"{name}: {change.get('old_value', '?')} → {change.get('new_value', '?')}"
        for name, change in (changes.items() if isinstance(changes, Mapping) else ())
        if isinstance(change, Mapping)
    )


def integer(value: object) -> int | None:
    """Accept a JSON value only if it is an integer.

    Returns:
        The value, or None if it is of another type, including a boolean.
    """
    return value if isinstance(value, int) and not isinstance(value, bool) else None


def _text(value: object) -> str | None:
    return value if isinstance(value, str) else None


def _bad_answer(path: str, document: object) -> BadAnswerError:
    kind = type(document).__name__
    return BadAnswerError(tr("its answer to GET {path} is not Patroni's: a {kind}", path=path, kind=kind))
