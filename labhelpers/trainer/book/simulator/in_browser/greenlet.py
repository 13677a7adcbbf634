"""A replacement for the part of ``greenlet`` that the simulation uses, for Pyodide.

Each greenlet gets its stack from WebAssembly's JavaScript Promise Integration
(https://pyodide.org/en/stable/usage/api/python-api/ffi.html#pyodide.ffi.run_sync).
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from pyodide.code import run_js
from pyodide.ffi import create_proxy, run_sync

_on_new_stack = run_js("(work) => { work.callPromising().finally(() => work.destroy()); }")
_promise = run_js("() => Promise.withResolvers()")


class GreenletExit(BaseException):
    """The exception that ends a greenlet quietly."""


class greenlet:  # noqa: N801 - the name is the library's
    """A coroutine that runs until it switches to another. When it ends, its parent continues.

    Args:
        run: The function to run at the first switch; None for the main greenlet.
        parent: The greenlet that continues when ``run`` returns.
    """

    # The real one keeps these outside of its __dict__, which the simulation clears.
    __slots__ = ("_error", "_started", "_target", "_wake", "dead", "parent")

    def __init__(self, run: Any = None, parent: Any = None) -> None:
        self._target, self.parent = run, parent
        self._started, self.dead = run is None, False
        self._wake: Callable[[None], None]
        self._error: BaseException | None = None

    def __bool__(self) -> bool:
        return self._started and not self.dead

    def switch(self) -> None:
        """Start or resume this greenlet, and suspend the caller until control returns to it."""
        global _current
        caller, wakeup = _current, _promise()
        caller._wake, _current = wakeup.resolve, self
        if self._started:
            self._wake(None)
        else:
            self._started = True
            _on_new_stack(create_proxy(self._main))
        run_sync(wakeup.promise)
        error, caller._error = caller._error, None
        if error:
            raise error

    def throw(self, error: type[BaseException]) -> None:
        """Resume this greenlet with an exception.

        Args:
            error: The class of the exception that is raised in it.
        """
        self._error = error()
        self.switch()

    def _main(self) -> None:
        global _current
        try:
            with suppress(GreenletExit):
                self._target()
        finally:
            self.dead, _current = True, self.parent
            self.parent._wake(None)


_current = greenlet()


def getcurrent() -> greenlet:
    """Return the running greenlet."""
    return _current
