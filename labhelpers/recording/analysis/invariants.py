"""Checks the invariants of a recording, and reports other observations in a separate section.

1. Nothing that was acknowledged is lost.
2. Only one node at a time acknowledges commits.

(Like the checkers of https://github.com/jepsen-io/jepsen, it judges a history that others recorded.)
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from labhelpers.common.i18n import number, seconds, tr
from labhelpers.recording.analysis.audit import Account, lost_commits
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.records import Attempt

PAUSE_SECONDS = 1.0
"""A longer pause between a node's acknowledged commits starts a new period of writing."""


def dual_acknowledgement(attempts: Iterable[Attempt]) -> float:
    """Measure split brain: the time in which two nodes both acknowledged commits.

    Returns:
        The total overlap, in seconds.
    """
    return sum(end - begin for begin, end in dual_periods(attempts))


def dual_periods(attempts: Iterable[Attempt]) -> Iterator[tuple[float, float]]:
    """Yield the start and the end of each period in which two nodes both acknowledged commits."""
    ends: dict[str, float] = {}
    for node, begin, end in sorted(_periods(attempts), key=lambda period: period[1]):
        yield from ((begin, min(end, other_end)) for other_end in ends.values() if other_end > begin)
        ends[node] = end


def _periods(attempts: Iterable[Attempt]) -> Iterable[tuple[str, float, float]]:
    """Yield the node, start and end of each period in which a node acknowledged commits without a pause."""
    stamps: dict[str, list[float]] = {}
    for attempt in attempts:
        if attempt.outcome == "acknowledged" and attempt.node is not None:
            stamps.setdefault(attempt.node, []).append(attempt.finished)

    for node, moments in stamps.items():
        moments.sort()
        begin = last = moments[0]
        for at in moments[1:]:
            if at - last > PAUSE_SECONDS:
                yield node, begin, last
                begin = at
            last = at
        yield node, begin, last


@dataclass(frozen=True, slots=True)
class ReportLine:
    """A line of the report.

    Attributes:
        text: The translated statement.
        holds: Whether the invariant holds; None for an observation that is not judged.
    """

    text: str
    holds: bool | None = None


@dataclass(frozen=True, slots=True)
class Report:
    """The report on a recording, in two sections.

    Attributes:
        judged: One line for each invariant that was checked.
        observations: Further facts, which do not affect ``holds``.
    """

    judged: tuple[ReportLine, ...]
    observations: tuple[ReportLine, ...]

    @property
    def holds(self) -> bool:
        """True if every checked invariant holds."""
        return all(finding.holds for finding in self.judged)

    def __str__(self) -> str:
        invariants_title, observations_title = tr("What must hold"), tr("Other observations")
        lines = [invariants_title, *(f"  {'✓' if finding.holds else '✗'} {finding.text}" for finding in self.judged)]
        if self.observations:
            lines += [observations_title, *(f"  · {finding.text}" for finding in self.observations)]
        return "\n".join(lines)


def report(attempts: Sequence[Attempt], accounts: Sequence[Account], outage: Outage | None) -> Report:
    """Check the invariants of a recording and collect further observations.

    Args:
        accounts: The commit audit of each client; empty if the commits were not counted.
        outage: The measured outage, if any.
    """
    observations = tuple(_observations(attempts, accounts, outage))
    return Report((*_losses(accounts), _second_writer(attempts)), observations)


def _losses(accounts: Sequence[Account]) -> Iterable[ReportLine]:
    """Check that no acknowledged commit is lost; yield nothing if the commits were not counted."""
    lost = lost_commits(accounts)
    if lost is not None:
        total = number(sum(account.acknowledged for account in accounts))
        text = tr(
            "no acknowledged commit is lost ({lost} lost of {acknowledged})",
            lost=number(lost),
            acknowledged=total,
        )
        yield ReportLine(text, lost == 0)


def _second_writer(attempts: Sequence[Attempt]) -> ReportLine:
    """Check that only one node at a time acknowledges commits."""
    overlap = dual_acknowledgement(attempts)
    text = tr("only one node at a time acknowledges commits")
    if overlap:
        text = tr("only one node at a time acknowledges commits: two did for {duration}", duration=seconds(overlap))
    return ReportLine(text, overlap == 0)


def _observations(
    attempts: Sequence[Attempt], accounts: Sequence[Account], outage: Outage | None
) -> Iterable[ReportLine]:
    if attempts and not accounts:
        yield ReportLine(tr("the commits were not counted, so it is unknown whether any were lost"))
    if read_count := sum(account.lost_were_read for account in accounts):
        yield ReportLine(tr("{read} of the lost rows had already been read by a client", read=number(read_count)))
    present = sum(account.cancelled_present for account in accounts)
    absent = sum(account.cancelled_absent for account in accounts)
    if present or absent:
        subject = tr("commits whose wait for the standby was cancelled")
        yield ReportLine(tr("{what}: {kept} kept, {gone} gone", what=subject, kept=present, gone=absent))
    if outage is not None and outage.client_seconds is not None:
        yield ReportLine(tr("clients waited for {time}", time=seconds(outage.client_seconds)))
