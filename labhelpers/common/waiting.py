"""Waits for conditions, and stretches limits on slow machines.

Every wait has a limit. If it is reached, the error names the limit and what was seen last.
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

T = TypeVar("T")


def bounded(seconds: float) -> float:
    """Return the seconds. Raises :class:`UsageError` if they are not a usable limit."""
    if not math.isfinite(seconds):
        raise UsageError(tr("A wait needs a limit: a finite number of seconds, not {seconds}.", seconds=seconds))
    return seconds


def timeout_factor() -> float:
    """The factor by which the limits of waits for a state are stretched: ``WORKSHOP_SLOWNESS``, else 1.

    Raises :class:`UsageError` where it is no positive number.
    """
    given = os.environ.get("WORKSHOP_SLOWNESS") or "1"
    with suppress(ValueError):
        factor = float(given)
        if math.isfinite(factor) and factor > 0:
            return factor
    raise UsageError(tr("WORKSHOP_SLOWNESS is a positive number, such as 2, not {given!r}.", given=given))


def wait_until(
    condition: Callable[[], T | None],
    *,
    what: str,
    timeout: float,
    every: float = 0.2,
    seen: Callable[[], str] | None = None,
) -> T:
    """Call ``condition`` every ``every`` seconds until it is true, and return what it returned.

    ``seen`` describes the last state, for the error. Raises :class:`WaitTimeoutError` after ``timeout`` seconds
    (times :func:`timeout_factor`); what ``condition`` raises passes through.
    """
    bound = bounded(timeout) * timeout_factor()
    deadline = time.monotonic() + bound
    while True:
        value = condition()
        if value:
            return value
        remaining = deadline - time.monotonic()
        if remaining <= 0:
            raise WaitTimeoutError(what, bound, seen() if seen else repr(value))
        time.sleep(min(every, remaining))
