"""Lists the configuration changes that ``status``, ``heal`` and the checks show below a problem."""

from __future__ import annotations

import time

from labhelpers.common.errors import printable
from labhelpers.common.i18n import tr
from labhelpers.common.output_buffer import shortened
from labhelpers.course.challenges.state import reminder
from labhelpers.course.checks import run_check
from labhelpers.course.toolkit.check_helpers import NODE_AWAY
from labhelpers.lab.configuration.baseline import LONGEST_CHANGE, changes_since, read_baseline, record_baseline
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.network import may_send
from labhelpers.lifecycle.status import lab_status

SHOWN_LINES = 6


def describe_changes(lab: Lab, *, run_checks: bool = True) -> list[str]:
    """Describe how the configuration differs from the last one that is known to have worked.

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
    since = time.strftime("%Y-%m-%d %H:%M", time.localtime(baseline.recorded_at))
    heading = tr("Changed since the last good state ({since}); a change is not necessarily the cause:", since=since)
    return _section(heading, changes) + failures


def _check_configuration(lab: Lab) -> list[str]:
    findings = (finding for name in ("03.config", "04.config") for finding in run_check(lab, name).findings)
    lines = [
        shortened(printable(f"{finding.summary} ({tr('expected:')} {finding.expected})"), LONGEST_CHANGE)
        for finding in findings
        if finding.key not in NODE_AWAY
    ]
    return _section(tr("The configuration differs from that of chapters 03 and 04:"), lines)


def _section(heading: str, lines: list[str]) -> list[str]:
    more = [tr("    … and {more} more", more=len(lines) - SHOWN_LINES)] if len(lines) > SHOWN_LINES else []
    return [heading, *(f"  {line}" for line in lines[:SHOWN_LINES]), *more] if lines else []


def note_passed_chapter(lab: Lab) -> None:
    """Record the baseline after a chapter's checks have passed, unless ``status`` finds a problem that they miss."""
    if any(lab.containers.state(node) != "running" for node in lab.topology.names) or reminder(lab):
        return
    baseline = read_baseline(lab)
    if baseline and not changes_since(lab, baseline)[0]:
        return
    status = lab_status(lab.topology)
    if status.cluster and not status.problems:
        record_baseline(lab)
