"""The fixtures ``browser`` and ``page``. A failed test keeps a screenshot of that moment."""

from __future__ import annotations

import re
from collections.abc import Generator, Iterator

import pytest
from playwright.sync_api import Browser, Page, expect, sync_playwright

from tests.support.jupyterlab import PATIENCE_MILLISECONDS, SCREENSHOTS, JupyterLab, launch, page_of

PAGE = pytest.StashKey[Page]()
"""The page of a module's tests: also a fixture that fails has its picture taken."""

expect.set_options(timeout=PATIENCE_MILLISECONDS)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    module = item.getparent(pytest.Module)
    page = module.stash.get(PAGE, None) if module is not None else None
    if report.when != "teardown" and report.failed and page is not None:
        SCREENSHOTS.mkdir(parents=True, exist_ok=True)
        page = page.context.pages[-1]  # the test may have closed its first tab
        page.screenshot(path=SCREENSHOTS / f"{re.sub('[^a-z0-9-]+', '-', item.name.lower())}.png")
    return report


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    with sync_playwright() as playwright:
        browser = launch(playwright)
        yield browser
        browser.close()


@pytest.fixture(scope="module")
def page(browser: Browser, jupyterlab: JupyterLab, request: pytest.FixtureRequest) -> Iterator[Page]:
    """One page for the tests of a module, for JupyterLab takes its time to open; its kernels end with it."""
    with page_of(browser) as page:
        request.node.stash[PAGE] = page
        yield page
        del request.node.stash[PAGE]
    jupyterlab.close_kernels()
