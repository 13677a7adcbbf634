"""Compares what a logical consumer has received with what a client has committed (chapter 24)."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass
from typing import TYPE_CHECKING

from labhelpers.common.i18n import tr
from labhelpers.common.waiting import wait_until
from labhelpers.recording import experiment
from labhelpers.recording.impact import await_commit

if TYPE_CHECKING:
    from labhelpers.recording.session import Session

FILE = "/var/log/warehouse"
"""On the backup server, in the format of https://www.postgresql.org/docs/17/test-decoding.html."""
ARRIVES_WITHIN_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class Delivery:
    """Numbers of acknowledged commits."""

    committed: int
    missed: int
    twice: int

    @classmethod
    def of(cls, committed: Collection[int], received: Counter[int]) -> Delivery:
        times = [received[number] for number in committed]
        return cls(len(times), times.count(0), sum(each > 1 for each in times))


def count(session: Session) -> Delivery:
    """End the recording once the consumer has caught up, and print what it has received. Raises
    ``WaitTimeoutError``."""
    node, client = session.lab.nodes[session.lab.topology.backup[0]], session.clients[0].name

    def received() -> Counter[int]:
        return Counter(map(int, re.findall(rf"'{client}' sequence\[\w+\]:(\d+)", node.read(FILE))))

    def await_row(number: int) -> None:
        what = tr("the consumer to catch up")
        wait_until(lambda: max(received(), default=0) >= number, what=what, timeout=ARRIVES_WITHIN_SECONDS, every=1.0)

    if not session.stopped:
        await_row(await_commit(session).sequence)
    experiment.finish(session)
    committed = [each.sequence for each in session.recording.attempts_of(client) if each.outcome == "acknowledged"]
    await_row(max(committed))
    found = Delivery.of(committed, received())
    print(
        tr("Commits: {committed}. Missed by the consumer: {missed}. Received twice: {twice}.",
           committed=found.committed, missed=found.missed, twice=found.twice)
    )  # fmt: skip
    return found
