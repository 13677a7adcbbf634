"""Postpones SIGINT, SIGHUP and SIGTERM, so that they do not interrupt an action or its inverse.

Blocked signals are inherited, so the commands of an action are not interrupted either: an interrupted ``lxc-freeze``
leaves a node that is neither frozen nor running (observed in tests).

A mask belongs to one thread. In a notebook, the kernel's other threads still receive the signals, and Python runs their
handlers in the main thread. So in the main thread the handlers are also replaced until the block ends.
"""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager

_BLOCKED_SIGNALS = (signal.SIGINT, signal.SIGHUP, signal.SIGTERM)


@contextmanager
def signals_blocked() -> Iterator[None]:
    """Block SIGINT, SIGHUP and SIGTERM in this thread and its children until the ``with`` block ends.

    The delay is bounded, because every action has a timeout.
    """
    old_mask = signal.pthread_sigmask(signal.SIG_BLOCK, _BLOCKED_SIGNALS)
    with ExitStack() as cleanup:  # it does the rest even if a signal arrives in between
        cleanup.callback(signal.pthread_sigmask, signal.SIG_SETMASK, old_mask)
        if threading.current_thread() is threading.main_thread():
            _postpone_handlers(cleanup)
        yield


def _postpone_handlers(cleanup: ExitStack) -> None:
    """Record the signals that other threads receive.

    ``cleanup`` restores the handlers, then sends the signals to this thread, which still blocks them.
    """
    received: set[int] = set()
    cleanup.callback(_raise_all, received)
    for number in _BLOCKED_SIGNALS:
        handler = signal.getsignal(number)
        if handler is not None:  # None: not installed by Python, which could not restore it
            cleanup.callback(signal.signal, number, handler)
            signal.signal(number, lambda number, _: received.add(number))


def _raise_all(numbers: Iterable[int]) -> None:
    for number in numbers:
        signal.raise_signal(number)
