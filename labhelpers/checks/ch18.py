"""Chapter 18: the course's cluster has not suffered from its neighbour."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from labhelpers.checks.ch04_cluster import cluster_findings
from labhelpers.checks.registry import Finding, check
from labhelpers.support.i18n import Message

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LEAVES_NO_TRACE = True


@check("18.cluster", title=Message("A leader and two streaming replicas"))
def cluster(lab: Lab) -> Iterator[Finding]:
    yield from cluster_findings(lab)
