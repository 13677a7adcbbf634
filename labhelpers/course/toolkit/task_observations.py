"""Describes the lab's present state for the card of an unfinished task, such as "pg-3 is the leader"."""

from __future__ import annotations

import json
from functools import reduce

from labhelpers.common.i18n import tr
from labhelpers.course.toolkit.rest_conditions import api
from labhelpers.course.toolkit.transient_task_checks import Observation
from labhelpers.lab.lab import Lab


def current_leader(lab: Lab) -> str:
    """Say which member is the leader.

    Args:
        lab: The lab to inspect.

    Returns:
        A translated clause.
    """
    leader = lab.patroni.leader()
    return tr("{found} is the leader", found=leader) if leader else tr("there is no leader")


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
        if value is None:
            return tr("the dynamic configuration does not set {name}", name=name)
        return tr("the dynamic configuration has {name}: {value}", name=name, value=json.dumps(value))

    return observe
