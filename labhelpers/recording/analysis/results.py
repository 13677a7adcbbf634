"""Computes the results of a recording, for each incident and client. Tables, headlines and reports only format them.

Each lost commit counts for exactly one incident, and so does each second of a split brain. An unknown figure is None.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from math import inf
from operator import itemgetter

from labhelpers.recording.analysis.audit import Account
from labhelpers.recording.analysis.contradictions import impossible_commit
from labhelpers.recording.analysis.outage import demotions_between, failures_of, outage_in
from labhelpers.recording.analysis.pauses import Writes
from labhelpers.recording.analysis.split_brain import SAMPLED_SECONDS, SplitBrain, member_lanes, writers_of
from labhelpers.recording.analysis.timeline import Row, Timeline, last_holder, lasts
from labhelpers.recording.analysis.times import MARK_DELAY_SECONDS
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.records import PROGRAM, ROUND_TRIP, Attempt, ClientInfo, Mark, ProgramEnd
from labhelpers.recording.storage import AT, Recording


@dataclass(frozen=True, slots=True)
class ClientResult:
    """What one incident did to one client. The figures are named like their columns in ``results``.

    Attributes:
        outage: Its outage; None if there was no fault. The figures then are those of the whole recording.
        writes: What happened to it in the whole recording.
        program_end: The end of a program, if it came before the next row.
    """

    client: ClientInfo
    outage: Outage | None
    lost_commits: int | None
    writes: Writes
    program_end: ProgramEnd | None
    outages: int | None
    downtime_seconds: float | None
    failed_attempts: int | None


@dataclass(frozen=True, slots=True)
class IncidentResult:
    """The result of one row: an incident, and those that joined it.

    Attributes:
        row: Its period and its marks.
        outage: The outage of the recording's main client; None if there was no fault.
        clients: The result of each client.
        split_brain_seconds: The time in which two nodes both acknowledged commits.
        two_primaries_seconds: The time in which two nodes were primaries, which includes that.
        demotions: The number of times that a primary stopped being one.
        strengths: The strengths of the faults by their names, and the round trip of any distance, or of the sites.
    """

    row: Row
    outage: Outage | None
    clients: tuple[ClientResult, ...]
    split_brain_seconds: float | None
    two_primaries_seconds: float | None
    demotions: int | None
    strengths: Mapping[str, float | None]

    @property
    def lost_commits(self) -> int | None:
        """The known lost commits of all clients."""
        return total_lost(self.clients)

    @property
    def has_idle_primary(self) -> bool:
        """True if two nodes were primaries for clearly longer than both acknowledged commits."""
        return (self.two_primaries_seconds or 0.0) - (self.split_brain_seconds or 0.0) >= SAMPLED_SECONDS

    @property
    def built_in(self) -> list[ClientResult]:
        """The results of the built-in clients."""
        return [result for result in self.clients if not result.client.is_program]

    @property
    def programs(self) -> list[ClientResult]:
        """The results of the user's programs."""
        return [result for result in self.clients if result.client.is_program]


def total_lost(clients: Iterable[ClientResult]) -> int | None:
    """Add up the lost commits of those clients that were audited; None if none was."""
    counts = [client.lost_commits for client in clients if client.lost_commits is not None]
    return sum(counts) if counts else None


def results_of(recording: Recording, accounts: Sequence[Account] = ()) -> list[IncidentResult]:
    """Measure every row of a recording, in time linear in its size. A client without an audit has unknown losses."""
    accounts, timeline = credible(recording, accounts), Timeline(recording)
    starts = [row.begin if row.marks else recording.begin for row in timeline.rows]
    blame = _Blame(recording, accounts, starts)
    losses = {account.client: blame.losses(account) for account in accounts}
    writers = writers_of(recording.attempts)
    acknowledged = blame.seconds_of(writers.split_brains(lanes=()))
    primaries = blame.seconds_of(writers.split_brains(member_lanes(recording)))

    results, since = [], recording.begin
    for number, row in enumerate(timeline.rows):
        main_outage, clients = outage_in(timeline, row, recording.main_client), []
        for client in recording.clients:
            outage = main_outage if client is recording.main_client else outage_in(timeline, row, client)
            lost = losses[client.client][number] if client.client in losses else None
            clients.append(_client_result(timeline, client, outage, lost))
        until = min(row.end, main_outage.observed_until if main_outage else recording.end)
        is_damaged = recording.is_damaged(row.begin if number else recording.begin, until)
        writing, leading = (None, None) if is_damaged else (acknowledged[number], primaries[number])
        demotions = demotions_between(recording, row.begin, row.end)
        strengths = _strengths(recording, row.faults, since, until)
        results.append(IncidentResult(row, main_outage, tuple(clients), writing, leading, demotions, strengths))
        since = max(main_outage.fault_at, since) if main_outage else since
    return results


def _client_result(timeline: Timeline, client: ClientInfo, outage: Outage | None, lost: int | None) -> ClientResult:
    """Take a client's figures from its outage or, in a recording without a fault, from all its records."""
    recording, writes = timeline.recording, timeline.writes[client.client]
    if outage is not None:
        counts = outage.outages, outage.downtime_seconds, outage.failed_attempts
        return ClientResult(client, outage, lost, writes, outage.program_end, *counts)
    pauses, failures = writes.known_pauses, failures_of(recording, client, recording.begin, inf)
    count, total = (None, None) if pauses is None else (len(pauses), sum(pause.seconds for pause in pauses))
    failed = None if failures is None else len(failures)
    return ClientResult(client, None, lost, writes, recording.program_ends.get(client.client), count, total, failed)


def _strengths(recording: Recording, faults: Sequence[Mark], since: float, until: float) -> dict[str, float | None]:
    """Return the faults' strengths, and the round trip from the incident before to the undo; None if two apply."""
    strengths: dict[str, float | None] = {}
    for name, value in (item for fault in faults for item in fault.strength.items()):
        strengths[name] = value if strengths.get(name, value) == value else None
    if faults:
        since = faults[-1].at if ROUND_TRIP in faults[-1].strength else since
        until = min(until, faults[-1].until or until)
    distances = [mark for mark in recording.marks if ROUND_TRIP in mark.strength]
    changes = (at for mark in distances for at in (mark.at, mark.until) if at is not None)
    in_force = (mark.strength[ROUND_TRIP] for mark in distances if mark.at <= since and lasts(mark, since))
    has_changed = any(since < at < until - MARK_DELAY_SECONDS for at in changes)
    between_sites = {ms for _, _, ms in recording.sites.links} or {0.0}
    usual = between_sites.pop() if len(between_sites) == 1 else None
    return strengths | {ROUND_TRIP: None if has_changed else next(in_force, usual)}


def credible(recording: Recording, accounts: Sequence[Account]) -> list[Account]:
    """Leave out the audit of a program whose commits the nodes contradict. An earlier release may have stored one."""
    programs = (account.client for account in accounts if account.client.startswith(PROGRAM))
    contradicted = {name for name in programs if impossible_commit(recording, name, recording.begin, recording.end)}
    return [account for account in accounts if account.client not in contradicted]


def result_of(results: Sequence[IncidentResult], outage: Outage | None) -> IncidentResult:
    """Return the incident to which an outage belongs; the last one if the outage has no mark."""
    identity = outage.fault.id if outage and outage.fault else None
    return next((result for result in results if identity in {mark.id for mark in result.row.marks}), results[-1])


def lost_elsewhere(results: Sequence[IncidentResult], result: IncidentResult) -> int:
    """Return the number of commits, of any client, that are known to be lost by the incidents other than this one."""
    return sum(other.lost_commits or 0 for other in results if other is not result)


class _Blame:
    """Decides which incident lost a commit.

    A failover keeps a prefix of the WAL. So it has lost an earlier commit only if no commit in between has survived.
    Any other lost commit was acknowledged by a former leader, and belongs to the failover that had replaced it.
    The incidents are given by their ``starts``, in monotonic seconds.
    """

    def __init__(self, recording: Recording, accounts: Sequence[Account], starts: Sequence[float]) -> None:
        self._recording = recording
        self._starts = starts
        holders = [event for event in recording.keys if event.state == "held"]
        self._takeovers = [(new.at, old.holder) for old, new in pairwise(holders) if new.holder != old.holder]
        self._lost = {account.client: set(account.lost) for account in accounts}
        self._survivors = self._surviving(self._lost) if any(self._lost.values()) and len(starts) > 1 else []

    def _surviving(self, lost: Mapping[str, set[int]]) -> list[Attempt]:
        """Return the surviving commits by their start. A program's lines need not be in the WAL's order."""
        clients = [info.client for info in self._recording.clients if info.client in lost and not info.is_program]
        commits = (commit for client in clients for commit in self._recording.commits.get(client, ()))
        return sorted((commit for commit in commits if commit.sequence not in lost[commit.client]), key=AT)

    def losses(self, account: Account) -> list[int | None]:
        """Return the number of a client's lost commits for each incident."""
        recording, lost = self._recording, self._lost[account.client]
        commits = recording.commits.get(account.client, [])
        lost_commits = [commit for commit in commits if commit.sequence in lost] if lost else []
        if len(lost_commits) < len(lost) or (lost and recording.damage and len(self._starts) > 1):
            return [None] * len(self._starts)
        counts = Counter(map(self._incident_of_loss, lost_commits))
        # An audit of a running recording says nothing about later incidents.
        audited_until = commits[account.acknowledged].finished if account.acknowledged < len(commits) else float("inf")
        return [
            None
            if recording.is_damaged(start, end) or (start > audited_until and not counts[number])
            else counts[number]
            for number, (start, end) in enumerate(pairwise([*self._starts, recording.end]))
        ]

    def seconds_of(self, splits: Iterable[SplitBrain]) -> list[float]:
        """Return the duration of the split brains of each incident."""
        seconds = [0.0] * len(self._starts)
        for split in splits:
            seconds[self._incident_of_last_takeover(split.begin)] += split.seconds
        return seconds

    def _incident_of_loss(self, commit: Attempt) -> int:
        at = commit.finished
        key = last_holder(self._recording.keys, at)
        if commit.node and key and commit.node != key.holder:
            return self._incident_of_last_takeover(at, commit.node)
        position = bisect_right(self._survivors, at, key=AT)
        survivor_at = self._survivors[position].finished if position < len(self._survivors) else float("inf")
        position = bisect_right(self._takeovers, at, key=itemgetter(0))
        if position < len(self._takeovers) and self._takeovers[position][0] < survivor_at:
            return self._incident_at(self._takeovers[position][0])
        if self._incident_at(survivor_at) != self._incident_at(at):  # without a failover, as with an unflushed WAL
            return self._incident_at(at) + 1
        return self._incident_at(at) if commit.node else self._incident_of_last_takeover(at)

    def _incident_of_last_takeover(self, at: float, old_leader: str | None = None) -> int:
        """Return the number of the incident in which a leader was last replaced, or else of that at this time."""
        earlier = reversed(range(bisect_right(self._takeovers, at, key=itemgetter(0))))
        takeovers = (self._takeovers[position] for position in earlier)
        return self._incident_at(next((time for time, holder in takeovers if old_leader in (None, holder)), at))

    def _incident_at(self, at: float) -> int:
        return max(bisect_right(self._starts, at) - 1, 0)
