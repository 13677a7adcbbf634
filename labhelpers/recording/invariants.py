"""Checks what must hold in a recording, and reports what else was observed, in two separate sections.

1. Nothing that was acknowledged is lost.
2. Only one node at a time acknowledges commits.

(Like the checkers of https://github.com/jepsen-io/jepsen, it judges a history that others recorded.)
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from labhelpers.common.i18n import number, seconds, tr
from labhelpers.recording.commit_audit import Account, lost_commits
from labhelpers.recording.events import Attempt, Mark
from labhelpers.recording.outage import Outage

PAUSE_SECONDS = 1.0
"""After such a pause between acknowledged commits, a new stretch begins."""


def dual_acknowledgement(attempts: Iterable[Attempt]) -> float:
    """For how many seconds two nodes acknowledged commits at the same time, from any clients."""
    stretches = _stretches(attempts)
    pairs = itertools.combinations(stretches, 2)
    return sum(_common(first, second) for (one, first), (other, second) in pairs if one != other)


def _stretches(attempts: Iterable[Attempt]) -> list[tuple[str, tuple[float, float]]]:
    """The stretches of time during which each node acknowledged commits without a pause."""
    stamps: dict[str, list[float]] = {}
    for attempt in attempts:
        if attempt.outcome == "acknowledged" and attempt.node is not None:
            stamps.setdefault(attempt.node, []).append(attempt.finished)
    found: list[tuple[str, tuple[float, float]]] = []
    for node, moments in stamps.items():
        moments.sort()
        begin = last = moments[0]
        for at in moments[1:]:
            if at - last > PAUSE_SECONDS:
                found.append((node, (begin, last)))
                begin = at
            last = at
        found.append((node, (begin, last)))
    return found


def _common(one: tuple[float, float], other: tuple[float, float]) -> float:
    return max(0.0, min(one[1], other[1]) - max(one[0], other[0]))


@dataclass(frozen=True, slots=True)
class ReportLine:
    """A line of the report. ``holds`` None: it is only reported, not judged."""

    text: str
    holds: bool | None = None


@dataclass(frozen=True, slots=True)
class Report:
    """The report, in two sections."""

    judged: tuple[ReportLine, ...]
    told: tuple[ReportLine, ...]

    @property
    def holds(self) -> bool:
        return all(finding.holds for finding in self.judged)

    def __str__(self) -> str:
        must, else_ = tr("What must hold"), tr("What else was seen")
        lines = [must, *(f"  {'✓' if finding.holds else '✗'} {finding.text}" for finding in self.judged)]
        if self.told:
            lines += [else_, *(f"  · {finding.text}" for finding in self.told)]
        return "\n".join(lines)


def report(
    attempts: Sequence[Attempt], accounts: Sequence[Account], outage: Outage | None, fault: Mark | None
) -> Report:
    """``fault``: the incident that caused the outage; None if there was none."""
    told = tuple(_told(attempts, accounts, outage, fault))
    return Report((*_losses(accounts), _second_writer(attempts)), told)


def _losses(accounts: Sequence[Account]) -> Iterable[ReportLine]:
    """The first invariant; no line if the commits were not counted."""
    lost = lost_commits(accounts)
    if lost is not None:
        text = tr(
            "nothing that was acknowledged is lost: {lost} of {acknowledged} commits",
            lost=number(lost),
            acknowledged=number(sum(each.acknowledged for each in accounts)),
        )
        yield ReportLine(text, lost == 0)


def _second_writer(attempts: Sequence[Attempt]) -> ReportLine:
    """The second invariant."""
    twice = dual_acknowledgement(attempts)
    text = (
        tr("only one node at a time acknowledges commits: two did for {duration}", duration=seconds(twice))
        if twice
        else tr("only one node at a time acknowledges commits")
    )
    return ReportLine(text, twice == 0)


def _told(
    attempts: Sequence[Attempt], accounts: Sequence[Account], outage: Outage | None, fault: Mark | None
) -> Iterable[ReportLine]:
    if attempts and not accounts:
        yield ReportLine(tr("the commits were not counted, so nobody knows whether one is lost"))
    read = sum(account.lost_were_read for account in accounts)
    if read:
        yield ReportLine(tr("{read} of the lost rows had been read", read=number(read)))
    kept, gone = (sum(getattr(each, name) for each in accounts) for name in ("cancelled_present", "cancelled_absent"))
    if kept or gone:
        what = tr("commits whose wait for the standby was cancelled")
        yield ReportLine(tr("{what}: {kept} kept, {gone} gone", what=what, kept=kept, gone=gone))
    waited = outage.client_seconds if outage else None
    if waited is None or fault is None or fault.until is None or fault.until <= fault.at:
        return
    share = round(100 * waited / (fault.until - fault.at))
    yield ReportLine(tr("clients waited for {share} % of the fault ({waited})", share=share, waited=seconds(waited)))
