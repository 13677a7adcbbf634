"""Lists the configuration changes that ``status``, ``heal`` and the checks show below a problem."""

from __future__ import annotations

from collections.abc import Sequence

from labhelpers.common.errors import printable
from labhelpers.common.i18n import time_of_day, tr
from labhelpers.common.output_buffer import shortened
from labhelpers.course.challenges.state import reminder
from labhelpers.course.checks import run_check
from labhelpers.course.toolkit.check_helpers import NODE_AWAY
from labhelpers.lab.configuration.baseline import LONGEST_CHANGE, changes_since, read_baseline
from labhelpers.lab.configuration.files import TIMEOUT_SECONDS
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.network import may_send

SHOWN_LINES = 6


def describe_changes(lab: Lab, *, run_checks: bool = True) -> list[str]:
    """Describe how the configuration differs from the last one with which the nodes have started.

    Args:
        run_checks: Whether to run the configuration checks of chapters 03 and 04 if the lab has no baseline.

    Returns:
        A heading and a few lines. Nothing if there is no difference, or during a challenge or a shift.
    """
    if not may_send(lab.topology) or reminder(lab):
        return []
    baseline = read_baseline(lab)
    if baseline is None:
        return _check_configuration(lab) if run_checks else []
    changes, failures = changes_since(lab, baseline)
    since = time_of_day(baseline.recorded_at, with_date=True)
    heading = tr("Changed since the last good state ({since}); a change is not necessarily the cause:", since=since)
    return _section(heading, changes) + failures


def _check_configuration(lab: Lab) -> list[str]:
    checks = (("03.config", lab.topology.etcd, "etcd"), ("04.config", lab.topology.postgres, "patroni"))
    names = [name for name, nodes, program in checks if _is_installed(lab, nodes, program)]
    findings = (finding for name in names for finding in run_check(lab, name).findings)
    lines = [
        shortened(printable(f"{finding.summary} ({tr('expected:')} {finding.expected})"), LONGEST_CHANGE)
        for finding in findings
        if finding.key not in NODE_AWAY
    ]
    return _section(tr("The configuration differs from that of chapters 03 and 04:"), lines)


def _is_installed(lab: Lab, nodes: Sequence[str], program: str) -> bool:
    return any(result.ok for result in lab.nodes.try_run(nodes, f"command -v {program}", timeout=TIMEOUT_SECONDS))


def _section(heading: str, lines: list[str]) -> list[str]:
    more = [tr("    … and {more} more", more=len(lines) - SHOWN_LINES)] if len(lines) > SHOWN_LINES else []
    return [heading, *(f"  {line}" for line in lines[:SHOWN_LINES]), *more] if lines else []
