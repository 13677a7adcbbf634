"""Builds task conditions and expected answers that query Patroni's REST API.

They use the lab's client, never ``curl``, so that they also work with TLS, authentication or another port.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from labhelpers.common.errors import PatroniUnreachableError, ServiceUnreachableError
from labhelpers.common.logs import suppress_and_log
from labhelpers.course.toolkit.check_helpers import ReadFailedError
from labhelpers.lab.lab import Lab

Condition = Callable[[Lab, str], object]
"""A function whose result is true if something holds on the named node."""
Lookup = Callable[[Lab, str], Iterable[object] | None]
"""A function that asks the named node for the right answers to a question."""

SHOP = "$version-shop"
"""The second cluster of chapters 18 and 19, for ``Topology.fill``."""

_NO_VALUE = (ValueError, LookupError, TypeError, AttributeError)
"""The errors that mean: the answer is not JSON, lacks the value, or has it with another type."""


@dataclass(frozen=True, slots=True)
class _ApiValue:
    path: str
    extract: Callable[[Any], Any]

    def __call__(self, lab: Lab, node: str) -> Any:
        with suppress_and_log(PatroniUnreachableError):
            return self.request(lab, node)
        return None

    def request(self, lab: Lab, node: str) -> Any:
        if self.path in ("config", "history"):
            lab.patroni.get(node, "cluster")  # makes Patroni read the DCS; these two come from its last reading
        with suppress_and_log(*_NO_VALUE):
            return self.extract(json.loads(lab.patroni.get(node, self.path)))
        return None


def evaluate(source: Callable[[Lab, str], Any], lab: Lab, node: str) -> Any:
    """Return the result of a condition or a lookup, without taking a failed request for an empty answer.

    Args:
        source: The condition or the lookup.
        node: The node to ask.

    Raises:
        ReadFailedError: The request failed. A health check's status 503 is an answer, and gives None.
    """
    try:
        return source.request(lab, node) if isinstance(source, _ApiValue) else source(lab, node)
    except ServiceUnreachableError as error:
        if isinstance(error, PatroniUnreachableError) and error.status == HTTPStatus.SERVICE_UNAVAILABLE:
            return None
        raise ReadFailedError(node, error.reason) from error


def api(path: str, extract: Callable[[Any], Any] = lambda document: True) -> Callable[[Lab, str], Any]:
    """Build a function that reads a value from a node's REST API.

    Args:
        path: The endpoint without a leading slash, such as ``config``.
        extract: Takes the value from the decoded JSON. By default, any successful answer gives True.

    Returns:
        A condition or a lookup. Its result is None if the request fails or the answer lacks the value.
    """
    return _ApiValue(path, extract)


def members_with(role: str, field: str = "name") -> Callable[[Lab, str], list[Any] | None]:
    """Build the lookup of the members that have a role.

    Args:
        role: The role as ``GET /cluster`` names it, such as ``sync_standby``.
        field: The field to read from each of these members.

    Returns:
        A function that returns the field's values.
    """
    return api("cluster", lambda cluster: [member[field] for member in cluster["members"] if member["role"] == role])


def in_shop(condition: Condition, instance: str = SHOP) -> Condition:
    """Apply a condition to the second cluster of chapters 18 and 19, whose PostgreSQL listens on port 5433.

    Args:
        condition: The condition, which then addresses that cluster's Patroni.
        instance: The cluster's name, for ``Topology.fill``.

    Returns:
        A condition that is false if the Patroni that answers runs another cluster.
    """

    def holds(lab: Lab, node: str) -> object:
        scope = lab.topology.fill(instance)
        runs_shop = api("patroni", lambda status: status["patroni"]["scope"] == scope)
        shop = lab.for_instance(scope, 5433)
        return runs_shop(shop, node) and condition(shop, node)

    return holds


def primary_among(*nodes: str) -> Condition:
    """Build the condition that one of several nodes answers ``GET /primary`` with success.

    Args:
        *nodes: The names of the PostgreSQL nodes to ask.

    Returns:
        A condition that ignores the node for which it is evaluated.
    """
    return lambda lab, _: any(api("primary")(lab, node) for node in nodes)


LEADS = api("primary", lambda status: status["role"] == "primary" and status["state"] == "running")
STREAMS = api("patroni", lambda status: status["replication_state"] == "streaming")
THREE_MEMBERS = api("cluster", lambda cluster: len(cluster["members"]) == 3)


def leads_or_streams(lab: Lab, node: str) -> object:
    """Return a true value if a member is the running primary or a streaming replica.

    Args:
        node: The member's node.
    """
    return LEADS(lab, node) or STREAMS(lab, node)
