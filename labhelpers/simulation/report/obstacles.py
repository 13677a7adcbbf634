"""Finds the settings of a cluster that can keep a member from being promoted."""

from __future__ import annotations

from collections.abc import Iterator

from labhelpers.common.patroni.allowlist import section
from labhelpers.common.patroni.settings import is_on, may_be_synchronous, may_lead, streams, watchdog_mode
from labhelpers.simulation.model import SimulatedCluster


def obstacles(cluster: SimulatedCluster, synchronous: bool) -> Iterator[str]:
    """Yield their names, once for each member that has them. Patroni itself says what a tag's value means."""
    if is_on(cluster.settings.get("pause")):
        yield "pause"
    if synchronous and "synchronous_cross_site" in cluster.settings:
        yield "synchronous_cross_site"
    for member, settings in cluster.members.items():
        if member not in cluster.watchdogs and watchdog_mode(section(settings, "watchdog")) == "required":
            yield "watchdog.mode"
        for name, value in section(settings, "tags").items():
            tag = {name: value}
            # A cascading replica is never a synchronous standby, and falls behind if its source is lost.
            is_indirect = not streams(tag) or (name == "replicatefrom" and value)
            if is_indirect or not may_lead(tag) or (synchronous and not may_be_synchronous(tag)):
                yield f"tags.{name}"
