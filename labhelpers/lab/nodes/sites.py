"""Defines ``Sites``: in which site each node is, and how far the sites are apart."""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass, field

from labhelpers.common.paths import LabPaths
from labhelpers.common.state_files import try_read

SITE_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_-]{0,19}")


@dataclass(frozen=True, slots=True)
class Sites:
    """The sites of a lab; false if it has none. A node in no site is near all of them.

    Attributes:
        nodes: The nodes of each site, by the site's name.
        links: Each pair of sites, with its round trip in milliseconds.
    """

    nodes: dict[str, tuple[str, ...]] = field(default_factory=dict)
    links: tuple[tuple[str, str, float], ...] = ()

    def __bool__(self) -> bool:
        return bool(self.nodes)

    def site_of(self, node: str) -> str | None:
        """Return the name of a node's site, or None if it is in none."""
        return next((site for site, nodes in self.nodes.items() if node in nodes), None)

    def within(self, nodes: Collection[str]) -> tuple[str, ...]:
        """Return the names of the sites that have all their nodes among these."""
        return tuple(site for site, own in self.nodes.items() if set(own) <= set(nodes))

    def round_trip_ms(self, site: str | None, other: str | None) -> float:
        """Return the round trip between two sites in milliseconds; 0 within a site, and for None."""
        return next((ms for one, two, ms in self.links if {one, two} == {site, other}), 0.0)


def read_sites(lab: str) -> Sites:
    """Return a lab's sites. A damaged file is reported and set aside, which leaves the lab without sites."""
    return try_read(LabPaths(lab).sites, Sites) or Sites()
