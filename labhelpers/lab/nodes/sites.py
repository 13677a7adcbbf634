"""Defines ``Sites``: in which site each node is, and how far the sites are apart."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from labhelpers.common.i18n import short_decimal, tr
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

    @property
    def are_apart(self) -> bool:
        """True if a link has a round trip above zero."""
        return any(milliseconds for _, _, milliseconds in self.links)

    def site_of(self, node: str) -> str | None:
        """Return the name of a node's site, or None if it is in none."""
        return next((site for site, nodes in self.nodes.items() if node in nodes), None)

    def within(self, nodes: Collection[str]) -> tuple[str, ...]:
        """Return the names of the sites that have all their nodes among these."""
        return tuple(site for site, own in self.nodes.items() if set(own) <= set(nodes))

    def round_trip_ms(self, site: str | None, other: str | None) -> float:
        """Return the round trip between two sites in milliseconds; 0 within a site, and for None."""
        return next((ms for one, two, ms in self.links if {one, two} == {site, other}), 0.0)

    def names_of(self, groups: Sequence[Collection[str]]) -> tuple[str, ...]:
        """Return the site of each group of nodes; nothing unless each group is exactly one site."""
        names = tuple(site for group in groups for site, own in self.nodes.items() if set(own) == set(group))
        return names if len(names) == len(groups) else ()

    def round_trips_text(self) -> str:
        """Return a sentence with the round trip of each link, in the user's language."""
        links = (f"{site}\N{EN DASH}{other} {short_decimal(ms)} ms" for site, other, ms in self.links)
        return tr("Round trips between the sites: {links}.", links=", ".join(links))


def read_sites(lab: str) -> Sites:
    """Return a lab's sites. A damaged file is reported and set aside, which leaves the lab without sites."""
    return try_read(LabPaths(lab).sites, Sites) or Sites()
