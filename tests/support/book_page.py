"""A page of the reading edition, opened in a browser."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from playwright.sync_api import Browser, Page, expect

from labhelpers.common.waiting import timeout_factor, wait_until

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


def assert_chart_fits_and_scrolls(page: Page) -> None:
    """Assert that the first chart lies within the screen's width, and that a swipe over it moves the page."""
    figure = page.locator("figure.chart").first
    figure.evaluate("figure => figure.scrollIntoView({block: 'center', behavior: 'instant'})")
    is_drawn = figure.locator(".drawn").evaluate("place => getComputedStyle(place).display !== 'none'")
    picture = figure.locator("svg.main-svg" if is_drawn else ".still svg").first
    expect(picture).to_be_visible(timeout=PATIENCE_MILLISECONDS * timeout_factor())
    box = picture.bounding_box()
    assert box and box["x"] + box["width"] <= page.evaluate("document.documentElement.clientWidth")
    before, touch = page.evaluate("scrollY"), page.context.new_cdp_session(page)
    x, y = box["x"] + box["width"] / 2, box["y"] + box["height"] / 2
    for kind, distance in (("touchStart", 0), *(("touchMove", step) for step in range(20, 140, 20))):
        touch.send("Input.dispatchTouchEvent", {"type": kind, "touchPoints": [{"x": x, "y": y + distance}]})
    touch.send("Input.dispatchTouchEvent", {"type": "touchEnd", "touchPoints": []})
    wait_until(lambda: page.evaluate("scrollY") < before - 50, goal="the page to scroll", timeout=10)
