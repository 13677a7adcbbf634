"""Tells the trainee which of the given settings Patroni replaces or ignores, and what that costs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.settings import TIMES, Settings, dynamic_configuration, unreadable_times
from labhelpers.course.toolkit.misplaced import misplacement

MODES = ("synchronous_mode", "synchronous_mode_strict", "failsafe_mode")
NODE_COUNT = "synchronous_node_count"


def describe_adjustments(config: Mapping[str, Any], replicas: int) -> list[str]:
    """Return a line for each setting that Patroni does not use as given.

    Args:
        config: The dynamic configuration.
        replicas: The number of replicas in the cluster.

    Raises:
        LabError: Patroni rejects the configuration, so that the settings in use are not known.
    """
    if unreadable := unreadable_times(config):
        message = tr(
            "Patroni can't read {settings}. It would take none of these settings, and only log “Exception when "
            "setting dynamic_configuration”. Correct them, then try again.",
            settings=", ".join(f"{name}: {value}" for name, value in unreadable.items()),
        )
        raise LabError(message)
    misplaced = (misplacement(config, name) for name in (*TIMES, *MODES, NODE_COUNT))
    return [*_times(config), *_modes(config, replicas), *(f"{clause}." for clause in misplaced if clause)]


def _times(config: Mapping[str, Any]) -> Iterator[str]:
    given = {name: int(config.get(name, default)) for name, default in TIMES.items()}
    used = dynamic_configuration(given) or given
    adjusted = [name for name in TIMES if used[name] != given[name]]
    for name in adjusted:
        yield f"{_instead(name, used[name], given[name])} {_price(name, used[name], given[name])}".rstrip()
    if adjusted:
        yield tr("Patroni has a minimum for each duration, and requires loop_wait + 2 × retry_timeout ≤ ttl.")


def _price(name: str, used: int, given: int) -> str:
    if name == "ttl":
        return tr("A failover waits up to {seconds} s for the lease to expire.", seconds=used)
    if used > given:
        return ""
    if name == "loop_wait":
        return tr("Every member queries etcd every {seconds} s, which increases etcd's load.", seconds=used)
    return tr("The leader may demote itself once etcd has not answered for {seconds} s.", seconds=used)


def _modes(config: Mapping[str, Any], replicas: int) -> Iterator[str]:
    from patroni.utils import parse_bool  # slow to import

    settings = Settings.from_config(config)
    used = settings.by_name
    for name in MODES:
        given = config.get(name)
        if given is not None and used[name] == "false" and parse_bool(given) is not False:
            yield _instead(name, used[name], given)
    count = min(settings.synchronous_nodes, replicas)
    if settings.synchronous != "off" and str(config.get(NODE_COUNT, count)) != str(count):
        yield _instead(NODE_COUNT, count, config[NODE_COUNT])


def _instead(name: str, used: object, given: object) -> str:
    return tr("{name} is {used} instead of {given}.", name=name, used=used, given=given)
