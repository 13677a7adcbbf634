"""Lets slow code say what it is doing, for a notebook to show while one of its steps runs."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from labhelpers.common.i18n import LazyText

_listener: Callable[[str], None] | None = None


def listen(listener: Callable[[str], None] | None) -> None:
    """Pass the description of each activity to this function, and "" at its end. None ends that."""
    global _listener
    _listener = listener


@contextmanager
def activity(description: LazyText) -> Iterator[None]:
    """Describe a block or a function while it runs, unless it is a part of another activity or runs in a thread."""
    listener = _listener
    if listener is None or threading.current_thread() is not threading.main_thread():
        yield
        return
    listen(None)
    try:
        listener(str(description))
        yield
    finally:
        listen(listener)
        listener("")
