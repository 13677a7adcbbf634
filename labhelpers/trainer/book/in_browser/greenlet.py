"""As much of ``greenlet`` as the simulation uses. Each gets its stack from WebAssembly's JavaScript Promise
Integration (https://pyodide.org/en/stable/usage/api/python-api/ffi.html#pyodide.ffi.run_sync)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from pyodide.code import run_js
from pyodide.ffi import create_proxy, run_sync

_on_new_stack = run_js("(work) => { work.callPromising().finally(() => work.destroy()); }")
_promise = run_js("() => Promise.withResolvers()")


class GreenletExit(BaseException):
    """Ends a greenlet quietly."""


class greenlet:  # noqa: N801 - the name is the library's
    """Runs until it switches to another. When it ends, its ``parent`` goes on."""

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
        global _current
        caller, woken = _current, _promise()
        caller._wake, _current = woken.resolve, self
        if self._started:
            self._wake(None)
        else:
            self._started = True
            _on_new_stack(create_proxy(self._main))
        run_sync(woken.promise)
        error, caller._error = caller._error, None
        if error:
            raise error

    def throw(self, error: type[BaseException]) -> None:
        self._error = error()
        self.switch()

    def _main(self) -> None:
        global _current
        try:
            self._target()
        finally:
            self.dead, _current = True, self.parent
            self.parent._wake(None)


_current = greenlet()


def getcurrent() -> greenlet:
    return _current
