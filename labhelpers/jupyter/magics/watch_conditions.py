"""The conditions that ``%watch --until`` can wait for, and the reasons why one cannot come true.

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
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from labhelpers import incidents
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import plural, state_text, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.cluster import WRITABLE_ROLES, Cluster, health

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
        command_failed: True if the last run of the watched command failed.

    Returns:
        The observation. An error is recorded in it, not raised.
    """
    try:
        return Observation(lab.patroni.cluster(), "", command_failed, lab)
    except LabError as error:
        return Observation(None, str(error), command_failed, lab)


def leads(observation: Observation) -> str | None:
    """Return the leader that accepts writes.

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


@dataclass(frozen=True, slots=True)
class Condition:
    """One condition of ``--until``.

    Attributes:
        description: What is awaited, as a translated clause such as "pg-2 is the leader".
        holds: Returns whether the condition holds for an observation.
        needed_nodes: The nodes that must be running for it to hold.
        needs_event: True if a healthy cluster gets there only through an incident or a command.
    """

    description: str
    holds: Callable[[Observation], bool]
    needed_nodes: tuple[str, ...] = ()
    needs_event: bool = False


def parse_conditions(text: str, nodes: tuple[str, ...]) -> list[Condition]:
    """Parse the value of ``--until``.

    Args:
        text: One condition, or several with commas between them.

    Returns:
        The conditions, which must all hold at once.

    Raises:
        UsageError: A part is not a condition, or names an unknown node.
    """
    return [_parse_condition(part.strip(), nodes) for part in text.split(",")]


def _parse_condition(text: str, nodes: tuple[str, ...]) -> Condition:
    match = _FORM.fullmatch(text)
    name, sign, value = (match["name"], match["sign"], match["value"]) if match else (text, None, None)
    if name in ("leader", "member-gone") and value is not None and value not in nodes:
        raise UsageError(
            tr("--until {text}: there is no {value} among {known}.", text=text, value=value, known=", ".join(nodes))
        )
    match name, sign, value:
        case "leader", None, _:
            return Condition(tr("the cluster has a leader"), lambda poll: leads(poll) is not None)
        case "leader", "=", str(node):
            description = tr("{found} is the leader", found=node)
            return Condition(description, lambda poll: leads(poll) == node, (node,), needs_event=True)
        case "leader", "!=", str(node):
            description = tr("a node other than {node} is the leader", node=node)
            return Condition(description, lambda poll: leads(poll) not in (None, node), needs_event=True)
        case "no-leader", None, _:
            return Condition(tr("there is no leader"), nobody_leads, needs_event=True)
        case "member-gone", "=", str(node):
            description = tr("{node} is no longer listed", node=node)
            return Condition(description, lambda poll: _is_unlisted(poll, node), needs_event=True)
        case "streaming", "=", str(count) if count.isdigit():
            description = plural("{count} replica is streaming", "{count} replicas are streaming", int(count))
            return Condition(description, lambda poll: _count_streaming(poll) >= int(count))
        case "healthy", None, _:
            return Condition(tr("the cluster is healthy"), _is_healthy, nodes)
        case "failed", None, _:
            return Condition(tr("the command fails"), lambda poll: poll.command_failed)
    raise UsageError(
        tr(
            "--until {text}: this is not a condition. The conditions are: leader, leader=NODE, leader!=NODE, "
            "healthy, streaming=N, no-leader, member-gone=NODE, failed.",
            text=text,
        )
    )


def _is_unlisted(observation: Observation, node: str) -> bool:
    return observation.cluster is not None and observation.cluster.on(node) is None


def _count_streaming(observation: Observation) -> int:
    return len(health(observation.cluster, ()).streaming) if observation.cluster else 0


def _is_healthy(observation: Observation) -> bool:
    return bool(observation.cluster and observation.lab.patroni.is_healthy(observation.cluster))


def describe_awaited(conditions: Sequence[Condition], observation: Observation) -> str:
    """Return sentences about the members that the conditions still lack, and about the cluster."""
    last_state = tr("Last seen: {state}.", state=observation.cluster or observation.reason)
    needed = dict.fromkeys(node for condition in conditions for node in condition.needed_nodes)
    if not (cluster := observation.cluster) or not (nodes := health(cluster, needed).unhealthy_nodes):
        return last_state
    states = (state_text(member.state) if (member := cluster.on(node)) else tr("not a member") for node in nodes)
    members = ", ".join(f"{node} ({state})" for node, state in zip(nodes, states, strict=True))
    return f"{tr('Still waiting for {members}.', members=members)} {last_state}"


def find_obstacle(conditions: Sequence[Condition], observation: Observation, since: float) -> str | None:
    """Return why waiting cannot make the conditions true, if that is evident.

    Args:
        since: The beginning of the wait, in seconds since the epoch.

    Returns:
        Translated sentences with the cause and what to do; None if the conditions may still come true.
    """
    lab = observation.lab
    for node in dict.fromkeys(node for condition in conditions for node in condition.needed_nodes):
        state = lab.containers.state(node)
        if state == "frozen":
            return tr("{node} is frozen. Thaw it, then try again.", node=node)
        if state == "stopped":
            return tr("{node} is powered off. Start it, then try again.", node=node)
    if any(condition.needs_event for condition in conditions) and (leader := _undisturbed_leader(observation, since)):
        return tr(
            "The cluster is healthy, {leader} is its leader, and no incident or switchover is in progress. Do the "
            "step above first, then try again.",
            leader=leader,
        )
    return None


def _undisturbed_leader(observation: Observation, since: float) -> str | None:
    """Return the leader of a healthy cluster in which nothing is about to change.

    A leader that has just lost the DCS still looks healthy, so it must have reached the DCS during the wait.
    """
    lab, cluster = observation.lab, observation.cluster
    if cluster is None or cluster.leader is None or cluster.has_scheduled_switchover or incidents.active(lab):
        return None
    if not _is_healthy(observation):  # last, because it asks every member
        return None
    status = lab.patroni.node_status(cluster.leader.node) or {}
    return cluster.leader.node if status.get("dcs_last_seen", 0) > since else None
