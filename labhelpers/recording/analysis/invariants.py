"""Checks the invariants of a recording, and reports other observations in a separate section.

1. Nothing that was acknowledged is lost.
2. Only one node at a time acknowledges commits.

(Like the checkers of https://github.com/jepsen-io/jepsen, it judges a history that others recorded.)
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from labhelpers.common.i18n import number, seconds, tr
from labhelpers.recording.analysis.audit import Account, duplicates_sentences, lost_commits
from labhelpers.recording.analysis.results import IncidentResult
from labhelpers.recording.analysis.split_brain import writers_of
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.records import Attempt, client_label


def dual_acknowledgement(attempts: Iterable[Attempt]) -> float:
    """Measure split brain: the seconds in which two nodes both acknowledged commits."""
    return sum(split.seconds for split in writers_of(attempts).split_brains(lanes=()))


@dataclass(frozen=True, slots=True)
class ReportLine:
    """A translated line of the report, and whether its invariant holds; None for an observation."""

    text: str
    holds: bool | None = None


@dataclass(frozen=True, slots=True)
class Report:
    """The report on a recording, in two sections.

    Attributes:
        judged: One line for each invariant that was checked.
        observations: Further facts, and what could not be checked.
        is_complete: Whether all commits were counted, no records are missing, and each incident reached each client.
    """

    judged: tuple[ReportLine, ...]
    observations: tuple[ReportLine, ...]
    is_complete: bool

    @property
    def holds(self) -> bool | None:
        """False if an invariant is broken, else None if something was not measured, else True."""
        if not all(finding.holds for finding in self.judged):
            return False
        return True if self.judged and self.is_complete else None

    def __str__(self) -> str:
        invariants_title, observations_title = tr("What must hold"), tr("Other observations")
        lines = [invariants_title, *(f"  {'✓' if finding.holds else '✗'} {finding.text}" for finding in self.judged)]
        if self.observations:
            lines += [observations_title, *(f"  · {finding.text}" for finding in self.observations)]
        return "\n".join(lines)


def report(results: Sequence[IncidentResult], accounts: Sequence[Account]) -> Report:
    """Check the invariants of a recording and collect further observations.

    An invariant that could be checked for only some clients names them, and an observation names the others.
    """
    rows = [row for result in results for row in result.clients]
    writers = [row for row in results[-1].clients if row.writes.commits]
    unknown = {row.client.client for row in rows if row.lost_commits is None}
    accounts = [account for account in accounts if account.lost or account.client not in unknown]
    uncounted = [row.client.client for row in writers if row.client.client not in {one.client for one in accounts}]
    located = [row.client.client for row in writers if any(commit.node for commit in row.writes.commits)]
    unlocated = [row.client.client for row in writers if row.client.client not in located]
    if uncounted or any(row.client.is_program for row in writers):
        judged = [_of([account.client], _losses([account])) for account in accounts]
    else:
        judged = [_losses(accounts)] if accounts else []
    overlap = sum(result.split_brain_seconds or 0.0 for result in results)
    is_damaged = any(result.split_brain_seconds is None for result in results)
    if located and (overlap or not is_damaged):
        judged.append(_of(located if unlocated else [], _second_writer(overlap)))
    unchecked = []
    if is_damaged:
        unchecked.append(ReportLine(tr("the recording is damaged, so it is unknown whether two nodes wrote at once")))
    if uncounted:
        line = ReportLine(tr("the commits were not counted, so it is unknown whether any were lost"))
        unchecked.append(_of(uncounted if accounts else [], line))
    is_complete = not unchecked and not any(row.outage and row.outage.is_out_of_reach for row in rows)
    if unlocated:
        unchecked.append(_of(unlocated, ReportLine(tr("it is unknown which node acknowledged the commits"))))
    observations = (*unchecked, *_observations(accounts, results[-1].outage), *_further_results(results))
    return Report(tuple(judged), observations, is_complete)


def _of(clients: Sequence[str], line: ReportLine) -> ReportLine:
    """Limit a statement to some clients; without any, it is about all."""
    names = ", ".join(map(client_label, clients))
    return ReportLine(tr("{node}: {message}", node=names, message=line.text), line.holds) if clients else line


def _losses(accounts: Sequence[Account]) -> ReportLine:
    """Check that no acknowledged commit is lost."""
    lost, total = lost_commits(accounts) or 0, sum(account.acknowledged for account in accounts)
    text = tr(
        "no acknowledged commit is lost ({lost} lost of {acknowledged})", lost=number(lost), acknowledged=number(total)
    )
    return ReportLine(text, lost == 0)


def _second_writer(overlap: float) -> ReportLine:
    """Check that only one node at a time acknowledges commits, given the seconds for which two did."""
    text = tr("only one node at a time acknowledges commits")
    if overlap:
        text = tr("only one node at a time acknowledges commits: two did for {duration}", duration=seconds(overlap))
    return ReportLine(text, overlap == 0)


def _further_results(results: Sequence[IncidentResult]) -> Iterator[ReportLine]:
    """Yield the time with two primaries, if commits do not show all of it, and the programs' latest outages."""
    if any(result.has_idle_primary for result in results):
        duration = seconds(sum(result.two_primaries_seconds or 0.0 for result in results))
        yield ReportLine(tr("two nodes were primaries for {duration}", duration=duration))
    for program in results[-1].programs:
        if program.outage is not None:
            yield from map(ReportLine, [program.outage.client_sentence(), *program.outage.recovery_sentences()])


def _observations(accounts: Sequence[Account], outage: Outage | None) -> Iterable[ReportLine]:
    for account in accounts:
        yield from (_of([account.client], ReportLine(text)) for text in duplicates_sentences(account.duplicates or 0))
    if read_count := sum(account.lost_were_read for account in accounts):
        yield ReportLine(tr("{read} of the lost rows had already been read by a client", read=number(read_count)))
    present = sum(account.cancelled_present for account in accounts)
    absent = sum(account.cancelled_absent for account in accounts)
    if present or absent:
        subject = tr("commits whose wait for the standby was cancelled")
        yield ReportLine(tr("{what}: {kept} kept, {gone} gone", what=subject, kept=present, gone=absent))
    if outage is not None and outage.client_seconds is not None:
        yield ReportLine(tr("clients waited for {time}", time=outage.waits_text))
