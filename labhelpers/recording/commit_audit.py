"""Finds out what happened to every commit, by comparing the client's log with the table's rows.

The invariant: each number that a client used ends as acknowledged, unknown or refused, and as only one of these. A
commit is *lost* if it was acknowledged and is not on the leader afterwards. One that was sent and never answered is
*unknown*, whatever the table shows, because nothing was promised. (Replication modes and what each can lose:
https://patroni.readthedocs.io/en/latest/replication_modes.html)
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import number, plural, seconds, tr
from labhelpers.recording.events import TABLE, Attempt, Reading
from labhelpers.recording.history import Recording

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

Rows = Mapping[str, Collection[int]]  # client -> sequences


@dataclass(frozen=True, slots=True)
class Account:
    """The account of one client's commits, read on ``counted_on``."""

    client: str
    counted_on: str
    acknowledged: int
    lost: tuple[int, ...]
    unknown_present: int  # sent, never answered, and in the table
    unknown_absent: int  # sent, never answered, and not in the table
    refused_attempts: int
    lost_acknowledged_by: Mapping[str, int] = field(default_factory=dict)
    lost_still_on: Mapping[str, int] = field(default_factory=dict)  # diverged nodes that still have them
    lost_within_seconds: float = 0.0  # from the first lost commit to the last one
    cancelled_present: int = 0  # the wait for the standby was cancelled: kept
    cancelled_absent: int = 0  # the same, and gone
    lost_were_read: int = 0  # lost rows that had been read before

    @property
    def unknown(self) -> int:
        return self.unknown_present + self.unknown_absent

    def sentence(self) -> str:
        """The account in words."""
        acknowledged, lost = number(self.acknowledged), len(self.lost)
        if not lost:
            found = tr(
                "{acknowledged} acknowledged commits, all of them on {counted_on}: none lost",
                acknowledged=acknowledged,
                counted_on=self.counted_on,
            )
        else:
            by = ", ".join(self.lost_acknowledged_by)
            found = tr(
                "{acknowledged} acknowledged commits, {lost} of them LOST: acknowledged by {by}, not on {counted_on}",
                acknowledged=acknowledged,
                lost=number(lost),
                by=by,
                counted_on=self.counted_on,
            )
            if self.lost_within_seconds:
                took, pace = seconds(self.lost_within_seconds), round(lost / self.lost_within_seconds)
                found += tr(" ({took} at {pace} commits a second)", took=took, pace=number(pace))
            if self.lost_were_read:
                read = number(self.lost_were_read)
                found += tr("; {read} of them had been read", read=read)
            if self.lost_still_on:
                where = ", ".join(f"{node} ({number(count)})" for node, count in self.lost_still_on.items())
                found += tr("; still shown by {where}, which has forked", where=where)
        rest = []
        if self.unknown:
            rest.append(
                plural(
                    "{unknown} unknown ({count} of them there)",
                    "{unknown} unknown ({count} of them there)",
                    self.unknown_present,
                    unknown=number(self.unknown),
                )
            )
        if self.cancelled_present or self.cancelled_absent:
            kept, gone = number(self.cancelled_present), number(self.cancelled_absent)
            rest.append(tr("synchronous waits cancelled: {kept} kept, {gone} gone", kept=kept, gone=gone))
        if self.refused_attempts:
            rest.append(plural("{count} attempt refused", "{count} attempts refused", self.refused_attempts))
        return found + (tr("; ") + ", ".join(rest) if rest else "") + "."


def lost_commits(accounts: Collection[Account]) -> int | None:
    """How many acknowledged commits were lost, over all clients; None if the commits were not counted."""
    return sum(len(account.lost) for account in accounts) if accounts else None


def account_for(
    client: str,
    attempts: Iterable[Attempt],
    rows: Mapping[str, Rows],
    counted_on: str,
    readings: Iterable[Reading] = (),
) -> Account:
    """The account of one client, from its attempts, the rows of each node, and what readers saw meanwhile."""
    present = set(rows[counted_on].get(client, ()))
    acknowledged: dict[int, str] = {}
    finished: dict[int, float] = {}
    unknown: set[int] = set()
    cancelled: set[int] = set()
    refused = 0
    for attempt in attempts:
        if attempt.client != client:
            continue
        if attempt.outcome == "acknowledged":
            acknowledged[attempt.sequence] = attempt.node or "?"
            finished[attempt.sequence] = attempt.finished
        elif attempt.outcome == "cancelled":
            cancelled.add(attempt.sequence)
        elif attempt.outcome == "unknown":
            unknown.add(attempt.sequence)
        else:
            refused += 1
    unknown -= acknowledged.keys()
    lost = tuple(sorted(acknowledged.keys() - present))
    lost_at = [finished[sequence] for sequence in lost]
    were_read = {reading.sequence for reading in readings if reading.client == client}
    still = {
        node: count
        for node, its in rows.items()
        if node != counted_on and (count := len(set(lost) & set(its.get(client, ()))))
    }
    return Account(
        client=client,
        counted_on=counted_on,
        acknowledged=len(acknowledged),
        lost=lost,
        unknown_present=len(unknown & present),
        unknown_absent=len(unknown - present),
        refused_attempts=refused,
        lost_acknowledged_by=dict(Counter(acknowledged[sequence] for sequence in lost)),
        lost_still_on=still,
        lost_within_seconds=max(lost_at) - min(lost_at) if lost_at else 0.0,
        cancelled_present=len(cancelled & present),
        cancelled_absent=len(cancelled - present),
        lost_were_read=len(were_read & set(lost)),
    )


def read_rows(lab: Lab, nodes: Iterable[str], clients: Collection[str]) -> dict[str, dict[str, set[int]]]:
    """The rows of these clients on each node that answers; other nodes are left out, not counted as empty."""
    names = ", ".join("'" + client.replace("'", "''") + "'" for client in clients)
    query = f"select client, sequence from {TABLE} where client in ({names})"
    found: dict[str, dict[str, set[int]]] = {}
    for node in nodes:
        try:
            _, rows = lab.postgres.query(node, query)
        except LabError:
            continue
        its: dict[str, set[int]] = {}
        for client, sequence in rows:
            its.setdefault(str(client), set()).add(int(sequence))
        found[node] = its
    return found


def account_on(
    lab: Lab, recording: Recording, clients: Collection[str], nodes: Iterable[str], leader: str | None
) -> list[Account]:
    """Read the table on the leader (the present one, unless given) and on ``nodes``, and account for every client.

    Raises :class:`LabError` if there is no leader, or it does not answer.
    """
    leader = leader or lab.patroni.leader()
    if leader is None:
        raise _not_countable(tr("there is no leader"), lab.name)
    asked = list(dict.fromkeys([leader, *nodes]))
    rows = read_rows(lab, asked, clients)
    if leader not in rows:
        raise _not_countable(tr("{leader} does not answer", leader=leader), lab.name)
    return [account_for(client, recording.attempts, rows, leader, recording.readings) for client in clients]


def _not_countable(reason: str, lab: str | None = None) -> LabError:
    status = command_hint("status", lab)
    return LabError(
        tr(
            "The commits cannot be counted: {reason}. Wait for a leader, then count again ({status}).",
            reason=reason,
            status=status,
        )
    )
