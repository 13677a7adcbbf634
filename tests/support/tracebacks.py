"""A plugin that fails every test in whose browser a kernel shows a Python traceback, unless the test expects it.

The kernels' messages are watched and not the page, because JupyterLab draws only the cells that are in view.
"""

from __future__ import annotations

import re
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from playwright.sync_api import BrowserContext, Page

WATCH_KERNELS = r"""window.WebSocket = class extends WebSocket {
    constructor(...parameters) {
        super(...parameters);
        if (!this.url.includes('/api/kernels/')) return;
        this.addEventListener('message', ({data}) => {
            const text = typeof data === 'string' ? data : new TextDecoder().decode(data);
            const start = text.indexOf('Traceback (most recent call last)');
            if (start >= 0 && text.includes('iopub')) window.reportTraceback(text.slice(start));
        });
    }
}"""
HARMLESS = ("/usr/lib/python3/dist-packages/", "KeyboardInterrupt")
"""The signs of Patroni's own traceback, in a log that a cell has read on a node, and of the interrupt with which
Jupyter begins to shut a busy kernel down."""
COLOUR = re.compile(r"\\u001b\[[\d;]*m")

_tracebacks: list[str] = []


def watch(context: BrowserContext) -> None:
    """Collect the tracebacks that kernels send to the pages of a browser context."""

    def report(text: str) -> None:
        if not any(sign in text for sign in HARMLESS):
            _tracebacks.append(COLOUR.sub("", text).replace("\\n", "\n"))

    context.expose_function("reportTraceback", report)
    context.add_init_script(WATCH_KERNELS)


@contextmanager
def expected_traceback(page: Page, text: str) -> Iterator[None]:
    """Assert that the block shows a traceback which contains the text, and let the test pass with it."""
    yield
    page.evaluate("null")  # Playwright delivers the reports only during a call
    assert any(text in traceback for traceback in _tracebacks), f"no traceback with {text!r}"
    _tracebacks[:] = [traceback for traceback in _tracebacks if text not in traceback]


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup() -> None:
    _tracebacks.clear()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Generator[None]:
    yield
    if _tracebacks:
        pytest.fail(f"An output shows a traceback:\n{_tracebacks[0][-3000:]}", pytrace=False)
