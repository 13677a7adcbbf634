"""Polls for a condition with a timeout, which is extended on slow machines.

Every wait has a timeout. When it expires, the error names the timeout and, if known, the last observed state.
"""

from __future__ import annotations

import math
import os
import time
from collections.abc import Callable
from contextlib import suppress
from typing import TypeVar

from labhelpers.common.errors import UsageError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.stalls import at_most, stall_factor, stalled_seconds

T = TypeVar("T")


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
    """Return the factor by which the timeouts of waits for a state are multiplied on a slow machine.

    Returns:
        The value of ``WORKSHOP_SLOWNESS``, else 1; more while a slow lab is being prepared (``stalls``).

    Raises:
        UsageError: ``WORKSHOP_SLOWNESS`` is not a positive number.
    """
    return _slowness() * stall_factor()


def _slowness() -> float:
    setting = os.environ.get("WORKSHOP_SLOWNESS") or "1"
    with suppress(ValueError):
        factor = float(setting)
        if math.isfinite(factor) and factor > 0:
            return factor
    raise UsageError(tr("WORKSHOP_SLOWNESS must be a positive number, such as 2, not {given!r}.", given=setting))


class Deadline:
    """A time limit in seconds, which stands still during stalls."""

    def __init__(self, seconds: float) -> None:
        now = time.monotonic()
        self._at, self._latest = now + seconds, now + at_most(seconds)
        self._read_at, self._stalled = now, stalled_seconds()

    def remaining(self) -> float:
        """Return the seconds that are left; none or less once the limit has passed."""
        now, stalled = time.monotonic(), stalled_seconds()
        # The counters begin again when all nodes restart, and stalls for both resources can overlap.
        self._at += min(max(stalled - self._stalled, 0), now - self._read_at)
        self._read_at, self._stalled = now, stalled
        return min(self._at, self._latest) - now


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
        timeout: Seconds to wait, which are multiplied by ``WORKSHOP_SLOWNESS``. See also ``stalls``.
        every: Seconds to sleep between two calls.
        last_state: Returns a description of the state, for the error message.

    Returns:
        The first true value that ``condition`` returned.

    Raises:
        WaitTimeoutError: The condition is still false after the timeout.
        UsageError: The timeout is not finite, or ``WORKSHOP_SLOWNESS`` is invalid.
    """
    scaled_timeout = bounded(timeout) * _slowness()
    deadline = Deadline(scaled_timeout)
    while True:
        if value := condition():
            return value
        remaining = deadline.remaining()
        if remaining <= 0:
            raise WaitTimeoutError(goal, scaled_timeout, last_state() if last_state else None)
        time.sleep(min(every * stall_factor(), remaining))  # polling takes from a slow lab what it lacks
