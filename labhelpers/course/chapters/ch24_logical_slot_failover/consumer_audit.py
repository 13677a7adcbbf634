"""Compares what a logical consumer has received with what a client has committed (chapter 24)."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.waiting import wait_until
from labhelpers.recording import experiment
from labhelpers.recording.impact import await_commit
from labhelpers.recording.session import Session

FILE = "/var/log/warehouse"
"""The consumer's output on the backup server. Format: https://www.postgresql.org/docs/current/test-decoding.html"""
CATCH_UP_TIMEOUT_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class Delivery:
    """Counts of a client's acknowledged commits, by how often the consumer received them.

    Attributes:
        committed: All acknowledged commits.
        missed: The commits that the consumer never received.
        twice: The commits that the consumer received more than once.
    """

    committed: int
    missed: int
    twice: int

    @classmethod
    def of(cls, committed: Collection[int], received: Counter[int]) -> Delivery:
        """Compare the acknowledged commits with the received ones.

        Args:
            committed: The sequence numbers of the acknowledged commits.
            received: How often the consumer received each sequence number.

        Returns:
            The counts. Received commits that were never acknowledged are ignored.
        """
        receipts = [received[number] for number in committed]
        return cls(len(receipts), receipts.count(0), sum(times > 1 for times in receipts))


def count(session: Session) -> Delivery:
    """Stop the recording once the consumer has caught up, and print how many commits it missed or received twice.

    Args:
        session: The recording, running or stopped. Only the commits of its first client are counted.

    Returns:
        The counts that were printed.

    Raises:
        WaitTimeoutError: The consumer does not catch up in time.
    """
    node, client = session.lab.nodes[session.lab.topology.backup[0]], session.clients[0].name

    def received() -> Counter[int]:
        return Counter(map(int, re.findall(rf"'{client}' sequence\[\w+\]:(\d+)", node.read(FILE))))

    def await_row(number: int) -> None:
        description = tr("the consumer to catch up")
        wait_until(
            lambda: max(received(), default=0) >= number, goal=description, timeout=CATCH_UP_TIMEOUT_SECONDS, every=1.0
        )

    if not session.stopped:
        await_row(await_commit(session).sequence)
    experiment.finish(session)
    committed = [
        attempt.sequence for attempt in session.recording.attempts_of(client) if attempt.outcome == "acknowledged"
    ]
    await_row(max(committed))
    delivery = Delivery.of(committed, received())
    message = LazyText("Commits: {committed}. Missed by the consumer: {missed}. Received twice: {twice}.")
    print(message.translate(committed=delivery.committed, missed=delivery.missed, twice=delivery.twice))
    return delivery
