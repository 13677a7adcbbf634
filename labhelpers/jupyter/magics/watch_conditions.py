"""The conditions that ``%watch --until`` can wait for.

Patroni and etcd are queried directly; the output of the watched command is not used.

    leader            there is a running leader
    leader=pg-2       this node is the leader
    leader!=pg-1      another node is the leader
    healthy           a leader, and every other member streams on its timeline and confirms that itself
    streaming=2       at least this many replicas stream
    no-leader         nobody holds the leader key, and nobody accepts writes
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
class Observation:
    """The state of the cluster at one poll.

    Attributes:
        cluster: Patroni's view of the cluster, or None if Patroni did not answer.
        reason: Why Patroni did not answer; empty if it did.
        command_failed: True if the watched command failed.
        lab: The lab, for conditions that need further queries.
    """

    cluster: Cluster | None
    reason: str
    command_failed: bool
    lab: Any


def observe(lab: Any, *, command_failed: bool) -> Observation:
    """Poll Patroni once.

    Args:
        lab: The lab whose cluster is polled.
        command_failed: True if the last run of the watched command failed.

    Returns:
        The observation. An error is recorded in it, not raised.
    """
    try:
        return Observation(lab.patroni.cluster(), "", command_failed, lab)
    except LabError as error:
        return Observation(None, str(error), command_failed, lab)


Condition = Callable[[Observation], bool]


def leads(observation: Observation) -> str | None:
    """Return the leader that accepts writes.

    Args:
        observation: The latest poll.

    Returns:
        The leader's name, or None if there is no running leader.
    """
    return observation.lab.patroni.running_leader(observation.cluster) if observation.cluster else None


def nobody_leads(observation: Observation) -> bool:
    """Return whether the cluster has no leader, according to both etcd and the members.

    Both are queried: a frozen leader accepts no writes although its leader key still exists, and without etcd a leader
    continues until its lease expires.

    Args:
        observation: The latest poll; only its lab is used.

    Returns:
        True if etcd has no leader key (or does not answer), and no member that answers accepts writes.
    """
    with suppress_and_log(LabError):  # without etcd, the members decide
        if observation.lab.etcd.leader_key() is not None:
            return False
    for name in observation.lab.topology.postgres:
        status = observation.lab.patroni.node_status(name, timeout=1)
        if status and status.get("role") in WRITABLE_ROLES:
            return False
    return True


def _parse_condition(text: str, nodes: tuple[str, ...]) -> Condition:
    match = _FORM.fullmatch(text)
    name, sign, value = (match["name"], match["sign"], match["value"]) if match else (text, None, None)
    if name in ("leader", "member-gone") and value is not None and value not in nodes:
        raise UsageError(
            tr("--until {text}: there is no {value} among {known}.", text=text, value=value, known=", ".join(nodes))
        )
    if name == "leader" and sign == "=":
        return lambda observation: leads(observation) == value
    if name == "leader" and sign == "!=":
        return lambda observation: leads(observation) not in (None, value)
    if name == "member-gone" and sign == "=":
        return lambda observation: observation.cluster is not None and observation.cluster.on(value or "") is None
    if name == "streaming" and sign == "=" and value and value.isdigit():
        return lambda observation: (
            len(health(observation.cluster, ()).streaming if observation.cluster else ()) >= int(value)
        )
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
    "leader": lambda observation: leads(observation) is not None,
    "healthy": lambda observation: bool(
        observation.cluster and observation.lab.patroni.is_healthy(observation.cluster)
    ),
    "no-leader": nobody_leads,
    "failed": lambda observation: observation.command_failed,
}


def condition(text: str, nodes: tuple[str, ...]) -> Condition:
    """Parse the value of ``--until``.

    Args:
        text: One condition, or several with commas between them.
        nodes: The names of the PostgreSQL nodes.

    Returns:
        A function that tells whether all the conditions hold for an observation.

    Raises:
        UsageError: A part is not a condition, or names an unknown node.
    """
    parts = [_parse_condition(part.strip(), nodes) for part in text.split(",")]
    return lambda observation: all(part(observation) for part in parts)
