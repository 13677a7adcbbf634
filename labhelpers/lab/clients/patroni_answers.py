"""Converts the answers of Patroni's REST API to types, tolerating other versions and proxies.

A field of the wrong type counts as missing; only a document of the wrong kind is a :class:`BadAnswerError`.

Fields: https://patroni.readthedocs.io/en/latest/rest_api.html
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any

from labhelpers.common.i18n import tr
from labhelpers.lab.cluster_state import Cluster, Member


class BadAnswerError(ValueError):
    """The document is not an answer of Patroni to this request."""


@dataclass(frozen=True, slots=True)
class HistoryLine:
    """The end of a timeline: the position where the next one begins, the reason, the time (ISO 8601) and the new
    leader."""

    timeline: int
    lsn: int
    reason: str
    at: str | None
    new_leader: str | None


def read_cluster(document: object, scope: str, nodes: Mapping[str, str] = MappingProxyType({})) -> Cluster:
    """The answer to ``GET /cluster``; ``scope`` is used if it names none. ``nodes``: their names by address.

    Raises :class:`BadAnswerError`.
    """
    if not isinstance(document, Mapping):
        raise _not("/cluster", document)
    listed = document.get("members")
    members = (_member(each, nodes) for each in listed) if isinstance(listed, list) else ()
    named = _text(document.get("scope"))
    return Cluster(named or scope, tuple(each for each in members if each), document.get("pause") is True)


def read_history(document: object) -> list[HistoryLine]:
    """The answer to ``GET /history``: its readable lines, the oldest first. Raises :class:`BadAnswerError`."""
    if not isinstance(document, list):
        raise _not("/history", document)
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
    """The answer to ``GET /config``. Raises :class:`BadAnswerError`."""
    if not isinstance(document, dict):
        raise _not("/config", document)
    return document


_OF_A_NODE: Mapping[str, type | tuple[type, ...]] = {
    "state": str, "role": str, "timeline": int, "xlog": dict, "replication_state": str, "postmaster_start_time": str,
    "pending_restart": bool, "pause": bool, "tags": dict, "replication": list, "database_system_identifier": str,
    "patroni": dict,
}  # fmt: skip


def read_status(document: object) -> dict[str, Any] | None:
    """The answer to ``GET /patroni``: the fields with their type; None if it is another kind of document.

    A field of a wrong type is left out. In ``xlog`` positions are whole numbers; in ``replication`` each is a mapping.
    """
    if not isinstance(document, dict):
        return None
    kept = {name: value for name, value in document.items() if _has_its_type(name, value)}
    if "xlog" in kept:
        kept["xlog"] = {
            name: value
            for name, value in kept["xlog"].items()
            if not name.endswith("location") or integer(value) is not None
        }
    if "replication" in kept:
        kept["replication"] = [each for each in kept["replication"] if isinstance(each, dict)]
    return kept


def streamed_to(status: Mapping[str, Any]) -> list[str | None]:
    """The name of each replica that streams from the node with this status (:func:`read_status`)."""
    senders = status.get("replication", ())
    return [_text(each.get("application_name")) for each in senders if each.get("state") == "streaming"]


def _has_its_type(name: str, value: object) -> bool:
    wanted = _OF_A_NODE.get(name)
    if wanted is int:
        return integer(value) is not None
    return wanted is None or isinstance(value, wanted)


def _member(written: object, nodes: Mapping[str, str]) -> Member | None:
    """A member; None if it has no name."""
    if not isinstance(written, Mapping) or not _text(written.get("name")):
        return None
    tags = written.get("tags")
    return Member(
        name=written["name"], role=_text(written.get("role")) or "", state=_text(written.get("state")) or "",
        timeline=integer(written.get("timeline")), lag_bytes=integer(written.get("lag")),
        node=nodes.get(_text(written.get("host")) or "", ""),
        pending_restart=bool(written.get("pending_restart", False)),
        tags=dict(tags) if isinstance(tags, Mapping) else {},
    )  # fmt: skip


def integer(value: object) -> int | None:
    return value if isinstance(value, int) and not isinstance(value, bool) else None


def _text(value: object) -> str | None:
    return value if isinstance(value, str) else None


def _not(path: str, document: object) -> BadAnswerError:
    kind = type(document).__name__
    return BadAnswerError(tr("its answer to GET {path} is not Patroni's: a {kind}", path=path, kind=kind))
