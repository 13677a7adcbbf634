"""Measures what a trainee's actions cost a client during a challenge."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from labhelpers.common.errors import (
    BusyError,
)
from labhelpers.common.i18n import tr
from labhelpers.lab.lab import Lab
from labhelpers.recording.impact import Cost, cost_of
from labhelpers.recording.session import Session


class Meter:
    """Measures the cost of the trainee's actions to one client.

    Args:
        session: The recording with that client; None if nothing is measured.

    Attributes:
        until: The monotonic time in seconds after which nothing counts; None to count until now.
        has_seen_fault: False if the repair was made before the measurement began, as after ``--no-wait``.
    """

    def __init__(self, session: Session | None) -> None:
        self._session = session
        self.until: float | None = None
        self.has_seen_fault = False

    def cost(self) -> Cost:
        """Return the cost, after ending the recording. Without a recording of the repair, the cost is unknown."""
        if self._session is None or not self.has_seen_fault:
            return Cost(None, None)
        until = self.until or time.monotonic()
        self._session.stop()
        return cost_of(self._session, until)


@contextmanager
def metered(lab: Lab, can_write: bool, say: Callable[[str], None]) -> Iterator[Meter]:
    """Record a client during the block, unless the lab has no application or is already being recorded.

    Args:
        can_write: True if a client can write to the lab.
        say: Shows the message that another recording prevents the measurement.

    Yields:
        The meter, which has no recording if nothing is measured.
    """
    session = None
    if can_write:
        try:
            session = Session(lab, "challenge").start()
        except BusyError:
            say(
                tr(
                    "Another recording of this lab is in progress, so the outage and the lost commits caused by your "
                    "actions are not measured."
                )
            )
    try:
        yield Meter(session)
    finally:
        if session:
            session.stop()
