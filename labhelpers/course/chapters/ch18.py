"""Chapter 18: the course's cluster has not suffered from its neighbour."""

from __future__ import annotations

from labhelpers.course.checks.registry import repeat

LEAVES_NO_TRACE = True

repeat("18.cluster", of="04.cluster")
