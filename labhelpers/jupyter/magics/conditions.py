"""The conditions that ``%watch --until`` can wait for. Patroni and etcd are asked directly; the shown text is not used.

    leader            there is a running leader
    leader=pg-2       this node is the leader
    leader!=pg-1      another node is the leader
    healthy           a leader, and every other database streams on its timeline, also by its own account
    streaming=2       so many replicas stream
    no-leader         nobody holds the key, and nobody accepts writes
    member-gone=pg-1  Patroni no longer lists it
    failed            the watched command fails

Several, with a comma between them, must hold at once.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.cluster_state import WRITABLE_ROLES, Cluster, health

_FORM = re.compile(r"(?P<name>[a-z-]+?)(?:(?P<sign>!?=)(?P<value>[\w-]+))?")


@dataclass(frozen=True, slots=True)
class Seen:
    """One look at the cluster. ``cluster`` is None where Patroni did not answer; ``reason`` then says why."""

    cluster: Cluster | None
    reason: str
    command_failed: bool
    lab: Any


def look(lab: Any, *, command_failed: bool) -> Seen:
    try:
        return Seen(lab.patroni.cluster(), "", command_failed, lab)
    except LabError as error:
        return Seen(None, str(error), command_failed, lab)


def describe(seen: Seen) -> str:
    """The cluster in one line, for the error of a wait in vain."""
    return str(seen.cluster or seen.reason)


Condition = Callable[[Seen], bool]


def leads(seen: Seen) -> str | None:
    """The leader that accepts writes."""
    return seen.lab.patroni.running_leader(seen.cluster) if seen.cluster else None


def streaming(seen: Seen) -> int:
    """The replicas that stream on the leader's timeline."""
    return len(health(seen.cluster, ()).streaming) if seen.cluster else 0


def is_healthy(seen: Seen) -> bool:
    """Everybody whose Patroni runs this cluster leads or streams."""
    return seen.cluster is not None and bool(seen.lab.patroni.is_healthy(seen.cluster))


def nobody_leads(seen: Seen) -> bool:
    """Whether there is no key in etcd (or no etcd to ask), and no answering database accepts writes.

    Both are asked: a frozen leader accepts no writes although its key still exists, and without etcd a leader continues
    until its lease ends.
    """
    with suppress_and_log(LabError):  # without etcd, the members decide
        if seen.lab.etcd.leader_key() is not None:
            return False
    for name in seen.lab.topology.postgres:
        status = seen.lab.patroni.node_status(name, timeout=1)
        if status and status.get("role") in WRITABLE_ROLES:
            return False
    return True


def _one(text: str, known: tuple[str, ...]) -> Condition:
    match = _FORM.fullmatch(text)
    name, sign, value = (match["name"], match["sign"], match["value"]) if match else (text, None, None)
    if name in ("leader", "member-gone") and value is not None and value not in known:
        raise UsageError(
            tr("--until {text}: there is no {value} among {known}.", text=text, value=value, known=", ".join(known))
        )
    if name == "leader" and sign == "=":
        return lambda seen: leads(seen) == value
    if name == "leader" and sign == "!=":
        return lambda seen: leads(seen) not in (None, value)
    if name == "member-gone" and sign == "=":
        return lambda seen: seen.cluster is not None and seen.cluster.on(value or "") is None
    if name == "streaming" and sign == "=" and value and value.isdigit():
        return lambda seen: streaming(seen) >= int(value)
    if sign is None and name in _PLAIN:
        return _PLAIN[name]
    raise UsageError(
        tr(
            "--until {text}: this is not a condition. The conditions are: leader, leader=NODE, leader!=NODE, "
            "healthy, streaming=N, no-leader, member-gone=NODE, failed.",
            text=text,
        )
    )


_PLAIN: dict[str, Condition] = {
    "leader": lambda seen: leads(seen) is not None,
    "healthy": is_healthy,
    "no-leader": nobody_leads,
    "failed": lambda seen: seen.command_failed,
}


def condition(text: str, known: tuple[str, ...]) -> Condition:
    """The condition that ``text`` names; ``known`` are the database nodes. Raises :class:`UsageError`."""
    parts = [_one(part.strip(), known) for part in text.split(",")]
    return lambda seen: all(part(seen) for part in parts)
