"""Time limits, and polling for a condition within one.

Callers pass plain seconds, and only this module extends them: by ``WORKSHOP_SLOWNESS``, and by the lab's ``pressure``.
The function that waits uses a ``Deadline``, or ``extended`` if it must hand a fixed limit to a socket or a server.
"""

from __future__ import annotations

import math
import os
import time
from collections.abc import Callable
from contextlib import suppress
from typing import TypeVar

from labhelpers.common import pressure
from labhelpers.common.errors import UsageError, WaitTimeoutError
from labhelpers.common.i18n import tr

T = TypeVar("T")

LARGEST_FACTOR = 30
"""No limit grows by more, because a process that loops for ever waits for the processor too."""


def bounded(seconds: float) -> float:
    """Check that a timeout is finite.

    Args:
        seconds: The timeout.

    Returns:
        The timeout, unchanged.

    Raises:
        UsageError: The timeout is infinite or NaN.
    """
    if not math.isfinite(seconds):
        raise UsageError(tr("A timeout must be a finite number of seconds, not {seconds}.", seconds=seconds))
    return seconds


def timeout_factor() -> float:
    """Return the factor for a limit that can't be moved once it is set. Scripts on the nodes get it as ``TIME_FACTOR``.

    Returns:
        The value of ``WORKSHOP_SLOWNESS``, else 1; more while a lab under pressure is being prepared.

    Raises:
        UsageError: ``WORKSHOP_SLOWNESS`` is not a positive number.
    """
    return round(_slowness() / max(1 - pressure.recent_share(), _slowness() / LARGEST_FACTOR), 3)


def extended(seconds: float) -> float:
    """Return a limit times ``timeout_factor``."""
    return seconds * timeout_factor()


def at_most(seconds: float) -> float:
    """Return the longest that a ``Deadline`` of so many seconds can last."""
    return seconds * (LARGEST_FACTOR if pressure.is_allowed_for() else _slowness())


def sampling_factor() -> float:
    """Return the factor for a sampler's intervals and limits: half of ``WORKSHOP_SLOWNESS``, and at least 1.

    At the full rate, its requests alone would starve a lab whose machine is several times as slow.
    """
    return max(_slowness() / 2, 1)


def _slowness() -> float:
    setting = os.environ.get("WORKSHOP_SLOWNESS") or "1"
    with suppress(ValueError):
        factor = float(setting)
        if math.isfinite(factor) and factor > 0:
            return min(factor, LARGEST_FACTOR)
    raise UsageError(tr("WORKSHOP_SLOWNESS must be a positive number, such as 2, not {given!r}.", given=setting))


class Deadline:
    """A time limit of ``seconds`` times ``WORKSHOP_SLOWNESS``, which does not count the lab's pressure."""

    def __init__(self, seconds: float) -> None:
        self._seconds = bounded(seconds) * _slowness()
        self._began = self._read_at = time.monotonic()
        self._at, self._latest = self._began + self._seconds, self._began + at_most(seconds)
        self._pressure = pressure.total_seconds()

    def remaining(self) -> float:
        """Return the seconds that are left; none or less once the limit has passed."""
        now, total = time.monotonic(), pressure.total_seconds()
        # The counters begin again when all nodes restart, and waits for both resources can overlap.
        self._at += min(max(total - self._pressure, 0), now - self._read_at)
        self._read_at, self._pressure = now, total
        return min(self._at, self._latest) - now

    def has_passed(self) -> bool:
        """Return whether the time is up."""
        return self.remaining() <= 0

    def waited_seconds(self) -> float:
        """Return how long the wait has lasted once the time is up, to a second, for a message."""
        return max(self._seconds, math.floor(time.monotonic() - self._began))


def wait_until(
    condition: Callable[[], T | None],
    *,
    goal: str,
    timeout: float,
    every: float = 0.2,
    last_state: Callable[[], str] | None = None,
) -> T:
    """Call a function repeatedly until it returns a true value.

    Args:
        condition: The function to poll. Its exceptions propagate.
        goal: The awaited condition as a noun phrase, for the error message.
        timeout: Seconds to wait, which are extended on a slow machine.
        every: Seconds to sleep between two calls.
        last_state: Returns a description of the state, for the error message.

    Returns:
        The first true value that ``condition`` returned.

    Raises:
        WaitTimeoutError: The condition is still false after the timeout.
        UsageError: The timeout is not finite, or ``WORKSHOP_SLOWNESS`` is invalid.
    """
    deadline = Deadline(timeout)
    while True:
        if value := condition():
            return value
        remaining = deadline.remaining()
        if remaining <= 0:
            raise WaitTimeoutError(goal, deadline.waited_seconds(), last_state() if last_state else None)
        # Polling takes from a lab under pressure what it lacks.
        time.sleep(min(every * timeout_factor() / _slowness(), remaining))
