"""Describes the lab's present state for the card of an unfinished task, such as "pg-3 is the leader"."""

from __future__ import annotations

import json
from functools import reduce

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.check_helpers import ReadFailedError
from labhelpers.course.toolkit.legacy import Observation, describe_leader
from labhelpers.course.toolkit.questions import LookupTask
from labhelpers.course.toolkit.rest_conditions import Lookup, api
from labhelpers.lab.lab import Lab
from labhelpers.simulation.allowlist import section


def listing(text: LazyText, nodes: str, source: str | Lookup) -> Observation:
    """Build the observation that lists values read from some nodes.

    Args:
        text: The clause, with the placeholder ``{values}``.
        nodes: The names of nodes or groups, separated by spaces. With several nodes, each one's values follow its name.
        source: A shell script that prints each value on a line, or a function that uses the lab's clients.

    Returns:
        A function that fills in the clause. It says "nothing found" for a node that has no value.
    """

    def values_on(lab: Lab, node: str) -> str:
        try:
            return ", ".join(LookupTask(node, source).answers(lab))
        except ReadFailedError as error:
            return tr("no answer: {reason}", reason=error.reason)
        except LabError:
            return tr("nothing found")

    def observe(lab: Lab) -> str:
        names = lab.topology.expand(nodes.split())
        if len(names) == 1:
            return text.translate(values=values_on(lab, names[0]))
        return text.translate(values=", ".join(f"{node} ({values_on(lab, node)})" for node in names))

    return observe


def current_leader(lab: Lab) -> str:
    """Say which member is the leader.

    Returns:
        A translated clause.
    """
    return describe_leader(lab.patroni.leader())


def dynamic_setting(*keys: str) -> Observation:
    """Build the observation of one value in the dynamic configuration.

    Args:
        *keys: The path to the value, such as ``"postgresql", "parameters", "work_mem"``.

    Returns:
        A function that says what the first member that answers has read from the DCS.
    """

    def observe(lab: Lab) -> str:
        name = ".".join(keys)
        config = next(filter(None, (api("config", dict)(lab, node) for node in lab.topology.postgres)), None)
        if config is None:
            return tr("no member returns the dynamic configuration")
        value = reduce(lambda section, key: section.get(key) if isinstance(section, dict) else None, keys, config)
        if value is None:  # the name is part of the task's answer
            return tr("the dynamic configuration does not have the necessary setting")
        return tr("the dynamic configuration has {name}: {value}", name=name, value=json.dumps(value))

    return observe


def misplaced_parameter(lab: Lab, *names: str) -> str | None:
    """Say that a PostgreSQL parameter is only in a section of the dynamic configuration where Patroni ignores it.

    Args:
        *names: The parameters to look for.

    Returns:
        A translated clause about the first such parameter, or None.
    """
    config = lab.patroni.config()
    for name in names:
        is_outside = any(name in section(config, *path) for path in ((), ("postgresql",), ("parameters",)))
        if is_outside and name not in section(config, "postgresql", "parameters"):
            return tr("Patroni ignores {name} outside postgresql.parameters (use -p, not -s)", name=name)
    return None


MEMBER_ROLES = listing(
    LazyText("the members' roles: {values}"), "postgres", api("patroni", lambda status: [status["role"]])
)
"""The role that each member reports for itself, which also works without the DCS or across two clusters."""
