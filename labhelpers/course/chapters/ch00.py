"""Checks of chapter 00: the nodes run and answer."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import all_running, run_probes
from labhelpers.course.checks.registry import check

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LEAVES_NO_TRACE = True


@check("00.nodes", title=LazyText("The nodes run and answer"))
def nodes(lab: Lab) -> Iterator[Finding]:
    stopped = list(all_running(lab, lab.topology.names))
    yield from stopped
    down = {finding.node for finding in stopped}
    _, silent = run_probes(lab, [name for name in lab.topology.names if name not in down], {"up": "true"})
    yield from silent
