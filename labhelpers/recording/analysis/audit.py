"""Audits every commit by comparing the client's log with the rows of its table.

The invariant: a client numbers its commits, and each number ends as acknowledged, unknown or refused, and as only one
of these. A commit is *lost* if it was acknowledged and is not on the leader afterwards. One that was sent and never
answered is *unknown*, whatever the table shows, because nothing was promised. (Replication modes and what each can
lose: https://patroni.readthedocs.io/en/latest/replication_modes.html)
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import number, plural, tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.recording.records import TABLE, Attempt, Reading, client_label
from labhelpers.recording.storage import Recording

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

Rows = Mapping[str, Collection[int]]  # client -> sequences


@dataclass(frozen=True, slots=True)
class Account:
    """The audit of one client's commits.

    Attributes:
        client: The client's name.
        counted_on: The node whose table was compared with the client's log.
        acknowledged: The number of acknowledged commits.
        lost: The sequence numbers of the acknowledged commits that are not in the table.
        unknown_present: The number of commits that were sent, never answered, and are in the table.
        unknown_absent: The number of commits that were sent, never answered, and are not in the table.
        refused_attempts: The number of attempts that certainly committed nothing.
        lost_acknowledged_by: The number of lost commits, by the node that acknowledged them.
        lost_still_on: The number of lost commits, by each diverged node that still has them.
        lost_within_seconds: The time from the first lost commit to the last one.
        cancelled_present: The number of commits whose wait for the standby was cancelled and that are in the table.
        cancelled_absent: The number of such commits that are not in the table.
        lost_were_read: The number of lost rows that had been read before.
        duplicates: The number of a program's keys that are stored more than once.
    """

    client: str
    counted_on: str
    acknowledged: int
    lost: tuple[int, ...]
    unknown_present: int
    unknown_absent: int
    refused_attempts: int
    lost_acknowledged_by: Mapping[str, int] = field(default_factory=dict)
    lost_still_on: Mapping[str, int] = field(default_factory=dict)
    lost_within_seconds: float = 0.0
    cancelled_present: int = 0
    cancelled_absent: int = 0
    lost_were_read: int = 0
    duplicates: int | None = None

    @property
    def unknown(self) -> int:
        """The number of commits that were sent and never answered."""
        return self.unknown_present + self.unknown_absent

    def sentence(self) -> str:
        """Return the lost and duplicate commits as a translated text, which stays true for an archived audit."""
        total = number(self.acknowledged)
        text = tr("no commit lost, out of {total} acknowledged", total=total)
        if self.lost:
            text = plural(
                "{count} commit LOST, out of {total} acknowledged (written on {nodes}, not found on {leader})",
                "{count} commits LOST, out of {total} acknowledged (written on {nodes}, not found on {leader})",
                len(self.lost),
                total=total,
                nodes=", ".join(self.lost_acknowledged_by).replace("?", tr("an unidentified node")),
                leader=self.counted_on,
            )
        sentence = tr("Client {client}: {audit}.", client=client_label(self.client), audit=text)
        return " ".join([sentence, *duplicates_sentences(self.duplicates or 0)])


def duplicates_sentences(count: int) -> list[str]:
    """Give the number of keys that are stored more than once, if there are any."""
    sentence = plural(
        "{count} key is stored more than once: a retry has written it twice.",
        "{count} keys are stored more than once: retries have written them twice.",
        count,
    )
    return [sentence] if count else []


def lost_commits(accounts: Collection[Account]) -> int | None:
    """Count the lost acknowledged commits of all clients; None if they were not counted."""
    return sum(len(account.lost) for account in accounts) if accounts else None


def account_for(
    client: str,
    attempts: Iterable[Attempt],
    rows: Mapping[str, Rows],
    counted_on: str,
    readings: Iterable[Reading] = (),
) -> Account:
    """Audit the commits of one client. The attempts and the readings of others are ignored.

    Args:
        rows: The sequence numbers in the table, by node and then by client.
        counted_on: The node in ``rows`` that decides whether a commit is lost, normally the leader.
    """
    present = set(rows[counted_on].get(client, ()))
    by_outcome: dict[str, list[Attempt]] = defaultdict(list)
    for attempt in attempts:
        if attempt.client == client:
            by_outcome[attempt.outcome].append(attempt)
    acknowledged = {attempt.sequence: attempt for attempt in by_outcome["acknowledged"]}
    unknown = {attempt.sequence for attempt in by_outcome["unknown"]} - acknowledged.keys()
    cancelled = {attempt.sequence for attempt in by_outcome["cancelled"]}
    lost = tuple(sorted(acknowledged.keys() - present))
    lost_at = [acknowledged[sequence].finished for sequence in lost]
    read_sequences = {reading.sequence for reading in readings if reading.client == client}
    other_rows = {node: set(node_rows.get(client, ())) for node, node_rows in rows.items() if node != counted_on}
    lost_still_on = {node: count for node, sequences in other_rows.items() if (count := len(sequences & set(lost)))}
    return Account(
        client=client,
        counted_on=counted_on,
        acknowledged=len(acknowledged),
        lost=lost,
        unknown_present=len(unknown & present),
        unknown_absent=len(unknown - present),
        refused_attempts=len(by_outcome["refused"]),
        lost_acknowledged_by=dict(Counter(acknowledged[sequence].node or "?" for sequence in lost)),
        lost_still_on=lost_still_on,
        lost_within_seconds=max(lost_at) - min(lost_at) if lost_at else 0.0,
        cancelled_present=len(cancelled & present),
        cancelled_absent=len(cancelled - present),
        lost_were_read=len(read_sequences & set(lost)),
    )


def read_rows(lab: Lab, nodes: Iterable[str], clients: Collection[str]) -> dict[str, dict[str, set[int]]]:
    """Read the sequence numbers by node and client. A node that does not answer is left out, not counted as empty."""
    from psycopg import sql

    names = ", ".join(sql.quote(client) for client in clients)
    query = f"select client, sequence from {TABLE} where client in ({names})"
    rows_by_node: dict[str, dict[str, set[int]]] = {}
    for node in nodes:
        try:
            _, rows = lab.postgres.query(node, query)
        except LabError:
            continue
        node_rows: dict[str, set[int]] = {}
        for client, sequence in rows:
            node_rows.setdefault(str(client), set()).add(int(sequence))
        rows_by_node[node] = node_rows
    return rows_by_node


def account_on(
    lab: Lab, recording: Recording, clients: Collection[str], nodes: Iterable[str], leader: str | None
) -> list[Account]:
    """Read the table on the leader and on other nodes, and audit the commits of every client.

    Args:
        nodes: Further nodes on which to look for lost commits.
        leader: The node that decides whether a commit is lost; None for the current leader.

    Raises:
        LabError: There is no leader, or it does not answer.
    """
    leader = leader or lab.patroni.leader()
    if leader is None:
        raise _not_countable(tr("there is no leader"), lab.name)
    rows = read_rows(lab, dict.fromkeys([leader, *nodes]), clients)
    if leader not in rows:
        raise _not_countable(tr("{leader} does not answer", leader=leader), lab.name)
    return [account_for(client, recording.attempts, rows, leader, recording.readings) for client in clients]


def _not_countable(reason: str, lab: str | None = None) -> LabError:
    status = command_hint("status", lab)
    message = tr(
        "The commits cannot be counted: {reason}. Wait for a leader, then count again ({status}).",
        reason=reason,
        status=status,
    )
    return LabError(message)
