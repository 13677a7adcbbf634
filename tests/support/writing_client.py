"""A client that commits numbered rows, and remembers which were acknowledged.

It shares no code with the course's recordings, whose results the runbooks must not depend on.
"""

from __future__ import annotations

import itertools
import threading
import time
from typing import Self

import psycopg

from labhelpers.common.waiting import wait_until

TABLE = "runbook_rows"
PAUSE_SECONDS = 0.05


class WritingClient:
    """Writes to whichever node of ``conninfo`` accepts it, from the start of a ``with`` block to its end.

    Attributes:
        acknowledged: For the number of each acknowledged row, the time of the acknowledgement (``time.time()``).
    """

    def __init__(self, conninfo: str, first_number: int = 1) -> None:
        self.acknowledged: dict[int, float] = {}
        self._conninfo, self._first_number = conninfo, first_number
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._write, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        self.wait_for_commits()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        self._thread.join(timeout=10)  # after a failure, a commit may wait for a synchronous standby for ever

    def _write(self) -> None:
        numbers = itertools.count(self._first_number)
        while not self._stopping.wait(PAUSE_SECONDS):
            try:
                with psycopg.connect(self._conninfo, autocommit=True) as connection:
                    while not self._stopping.wait(PAUSE_SECONDS):
                        number = next(numbers)
                        connection.execute(f"insert into {TABLE} values (%s)", [number])
                        self.acknowledged[number] = time.time()
            except (psycopg.OperationalError, psycopg.errors.ReadOnlySqlTransaction):
                continue  # an outage, which shows as a gap between two acknowledgements

    def wait_for_commits(self, count: int = 5) -> None:
        """Wait until this many more commits have been acknowledged."""
        total = len(self.acknowledged) + count
        wait_until(lambda: len(self.acknowledged) >= total, goal="the client's commits", timeout=60)

    def lost(self) -> set[int]:
        """Return the numbers of the acknowledged rows that the primary does not have."""
        self.wait_for_commits()
        numbers = set(self.acknowledged.copy())
        with psycopg.connect(self._conninfo) as connection:
            return numbers - {number for (number,) in connection.execute(f"select id from {TABLE}")}

    def longest_wait_seconds(self, since: float) -> float:
        """Return the longest time between two acknowledgements, of which the second came after ``since``."""
        times = self.acknowledged.copy().values()
        return max(later - earlier for earlier, later in itertools.pairwise(times) if later > since)
