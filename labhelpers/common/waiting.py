"""Waits for conditions, stretches limits on slow machines, and records how long was waited.

Every wait has a limit. If it is reached, the error names the limit and what was seen last. If ``WORKSHOP_WAITS`` names
a file, this process appends its waits to it, so that a batch can tell the lab's time from its own.
"""

from __future__ import annotations

import math
import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TypeVar

from labhelpers.common.errors import UsageError, WaitTimeoutError
from labhelpers.common.i18n import tr

T = TypeVar("T")

WAITS = "WORKSHOP_WAITS"
"""The variable that names the file of the waits. Each line is ``BEGIN END`` in monotonic seconds, which all processes
share."""


class _Account:
    """Records when at least one thread of this process waits. Waits in parallel count as one."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._waiting = 0
        self._began = 0.0

    def enter(self) -> None:
        with self._lock:
            if self._waiting == 0:
                self._began = time.monotonic()
            self._waiting += 1

    def leave(self) -> None:
        with self._lock:
            self._waiting -= 1
            path = os.environ.get(WAITS)
            if self._waiting or not path:
                return
            line = f"{self._began:.6f} {time.monotonic():.6f}\n".encode()
        # The batch may be over, and its file gone, while a process that it started lives on (a lab's automatic undo).
        with suppress(OSError), open(path, "r+b", buffering=0, opener=_appending) as file:
            file.write(line)  # one write in append mode: lines of several processes never mix


def _appending(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_APPEND | os.O_CLOEXEC)


_account = _Account()


@contextmanager
def physical_wait() -> Iterator[None]:
    """Count the time of this block as a wait for the lab or for a command. Also a decorator: ``@physical_wait()``."""
    _account.enter()
    try:
        yield
    finally:
        _account.leave()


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


@physical_wait()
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
