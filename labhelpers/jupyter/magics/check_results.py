"""Shows the result of checks: one line for success, or a card for each finding."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Sequence

from markupsafe import Markup

from labhelpers.common.i18n import tr
from labhelpers.course.toolkit.check import CheckResult
from labhelpers.course.toolkit.finding import Finding
from labhelpers.jupyter.widgets.display import BAD, GOOD, bar, card, details, markup, plain_bar

_NODE_IN_COMMAND = re.compile(r"(?<=^%%)(on|file \S+) (\S+)")
SHOWN_FINDINGS = 4
"""The number of findings that are shown for a check. Repairing the first often repairs the others."""


def merged(findings: Sequence[Finding]) -> list[Finding]:
    """Merge the same finding on several nodes into one that names them all, also in its command.

    Returns:
        One finding for each distinct problem, in the order of first occurrence.
    """
    groups: dict[tuple[str, str, str], list[Finding]] = {}
    for finding in findings:
        groups.setdefault((finding.key, finding.observed, finding.expected), []).append(finding)
    merged_findings = []
    for group in groups.values():
        nodes = " ".join(dict.fromkeys(finding.node for finding in group))
        first = group[0]
        command = first.command
        match = _NODE_IN_COMMAND.search(command)
        if match and match[2] == first.node:
            command = command[: match.start(2)] + nodes + command[match.end(2) :]
        merged_findings.append(dataclasses.replace(first, node=nodes, command=command))
    return merged_findings


def _so_far(done: int, total: int) -> str:
    return tr("{done} of {total} checks passed", done=done, total=total)


def progress_html(done: int, total: int) -> Markup:
    """Render the line that follows the results of ``%check``."""
    return markup(
        '<div style="padding:0 15px">{} <span style="{MUTED}">{}</span></div>', bar(done, total), _so_far(done, total)
    )


def progress_text(done: int, total: int) -> str:
    """Render the line that follows the results of ``%check``, as plain text."""
    return f"{plain_bar(done, total)} {_so_far(done, total)}"


def passed_html(result: CheckResult) -> Markup:
    """Render a check that has passed."""
    return card(markup('<span style="color:{GOOD};font-weight:600">✓</span> {}', result.check.title), GOOD)


def failed_html(result: CheckResult, hints: int) -> Markup:
    """Render a check that has failed.

    Args:
        hints: How many of each finding's hints are shown, from 0 to 3; the third is the command.
    """
    title = markup('<span style="color:{BAD};font-weight:600">✗</span> <b>{}</b>', result.check.title)
    findings = merged(result.findings)
    html = markup('<div style="margin:0 0 4px 0">{}</div>', title)
    html += Markup().join(finding_html(finding, hints) for finding in findings[:SHOWN_FINDINGS])
    if len(findings) > SHOWN_FINDINGS:
        text = tr("… and {more} more; begin with the first.", more=len(findings) - SHOWN_FINDINGS)
        html += markup('<div style="{MUTED}">{}</div>', text)
    return card(html, BAD)


def folded_hints_html(result: CheckResult) -> Markup:
    """Render all hints of a failed check in a folded section, for a trainee who has no cell for ``%hint``."""
    return details(tr("All hints"), hints_html(result.findings, 3))


def not_yet_html(result: CheckResult) -> Markup:
    """Render a check that fails after another has failed."""
    return card(markup('<span style="{MUTED}">✗ {}</span>', result.check.title))


def finding_html(finding: Finding, hints: int) -> Markup:
    """Render one finding.

    Args:
        hints: How many of its hints are shown, from 0 to 3; the third is the command.
    """
    rows = markup('<div><b style="{MONO}">{0.node}</b> {0.observed}</div>', finding)
    rows += markup('<div style="{MUTED};font-size:0.9em">{} {}</div>', tr("expected:"), finding.expected)
    if finding.hint and hints >= 1:
        rows += markup('<div style="margin-top:2px">→ {}</div>', finding.hint)
    if finding.remedy and hints >= 2:
        rows += markup("<div>→ {}</div>", finding.remedy)
    if finding.command and hints >= 3:
        rows += markup(
            '<pre style="margin:3px 0 0 0;padding:4px 8px;{MONO};background-color:rgba(128,128,128,0.12)">{}</pre>',
            finding.command.rstrip(),
        )
    return markup('<div style="padding:3px 0 5px 18px">{}</div>', rows)


def result_text(result: CheckResult, hints: int, *, brief: bool = False) -> str:
    """Render a check's result as plain text, for terminals and for readers without HTML.

    Args:
        hints: How many of each finding's hints are shown, from 0 to 3; the third is the command.
        brief: Leave out the findings.

    Returns:
        A line for the check, followed by its first findings.
    """
    mark = "✓" if result.passed else "✗"
    lines = [f"{mark} {result.check.title}"]
    if brief:
        return lines[0]
    for finding in merged(result.findings)[:SHOWN_FINDINGS]:
        lines.append(f"    {finding.summary}")
        lines.append(f"        {tr('expected:')} {finding.expected}")
        hint_texts = [finding.hint, finding.remedy][: min(hints, 2)]
        lines += [f"        → {hint}" for hint in hint_texts if hint]
        if finding.command and hints >= 3:
            lines += [f"          {line}" for line in finding.command.rstrip().splitlines()]
    hidden_count = len(merged(result.findings)) - SHOWN_FINDINGS
    if hidden_count > 0:
        lines.append(tr("    … and {more} more", more=hidden_count))
    return "\n".join(lines)


def report_of(result: CheckResult) -> dict[str, object]:
    """Summarise a check's result for the report of a batch.

    Returns:
        The check's name, title, verdict and findings, as JSON-compatible data.
    """
    return {
        "kind": "check",
        "name": result.check.name,
        "passed": result.passed,
        "title": str(result.check.title),
        "findings": [f"{finding.node}: {finding.observed}" for finding in result.findings],
    }


def hints_html(findings: Sequence[Finding], level: int) -> Markup:
    """Render the output of ``%hint``.

    Args:
        level: How many of each finding's hints are shown, from 1 to 3.
    """
    return card(Markup().join(finding_html(finding, level) for finding in merged(findings)[:SHOWN_FINDINGS]))
