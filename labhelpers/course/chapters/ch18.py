"""Chapter 18: the course's cluster has not suffered from its neighbour."""

from __future__ import annotations

from labhelpers.course.checks.registry import alias_check

LEAVES_NO_TRACE = True

alias_check("18.cluster", of="04.cluster")
