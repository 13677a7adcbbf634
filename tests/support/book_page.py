"""A page of the reading edition, opened in a browser."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from playwright.sync_api import Browser, Page

from labhelpers.common.waiting import timeout_factor

PATIENCE_MILLISECONDS = 30_000
PHONE = {"width": 390, "height": 800}
WIDE = {"width": 1360, "height": 900}


@contextmanager
def reading(browser: Browser, address: str, **options: Any) -> Iterator[Page]:
    """A page of the book; a request for anything but a file, or an error in a script, fails the test."""
    context = browser.new_context(**{"viewport": WIDE, "color_scheme": "light", **options})
    page = context.new_page()
    page.set_default_timeout(PATIENCE_MILLISECONDS * timeout_factor())
    wrong: list[str] = []
    page.on("pageerror", lambda error: wrong.append(str(error)))
    page.on("request", lambda asked: None if asked.url.startswith(("file:", "data:")) else wrong.append(asked.url))
    page.goto(address)
    yield page
    context.close()
    assert wrong == []
