"""Measures the outage that the trainee's actions cause, with a client that writes as in the course."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from labhelpers.observe.cost import Cost, cost_of
from labhelpers.observe.session import Session, start
from labhelpers.support.errors import Busy
from labhelpers.support.i18n import tr

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab


class Meter:
    """A recording with one client. Nothing after ``until`` counts (monotonic seconds)."""

    def __init__(self, session: Session | None) -> None:
        self._session = session
        self.until: float | None = None

    def cost(self) -> Cost:
        """End the recording and return the cost; unknown without a recording."""
        if self._session is None:
            return Cost(None, None)
        until = self.until or time.monotonic()
        self._session.stop()
        return cost_of(self._session, until)


@contextmanager
def metered(lab: Lab, application: bool, say: Callable[[str], None]) -> Iterator[Meter]:
    """Measure during this block, if the lab has an ``application`` and no other recording."""
    session = None
    if application:
        try:
            session = start(lab, "challenge")
        except Busy:
            say(tr("Another recording of this lab is under way, so the cost of your actions is not measured."))
    try:
        yield Meter(session)
    finally:
        if session:
            session.stop()
