"""JupyterLab's own menus follow the course's language, and have no links that the course does not need."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import Browser, expect

from tests.support.jupyterlab import SCREENSHOTS, JupyterLab, await_kernel, opened, page_of


@pytest.mark.parametrize(("locale", "menu"), [("fr-FR", "Fichier"), ("en-GB", "File")])
def test_menus_have_the_language_of_the_course(
    browser: Browser, jupyterlab: JupyterLab, locale: str, menu: str
) -> None:
    with page_of(browser, locale=locale) as page:
        page.goto(jupyterlab.url("workshop"))
        expect(page.get_by_role("menuitem", name=menu, exact=True)).to_be_visible()
        opened(page)
        await_kernel(page)  # it would add links of its own
        page.get_by_role("menuitem", name=re.compile("^(Aide|Help)$")).click()
        entries = page.locator(".lm-Menu [data-command]:visible")
        expect(entries.first).to_be_visible()
        page.screenshot(path=SCREENSHOTS / f"help-{locale}.png")
        commands = entries.evaluate_all("entries => entries.map(entry => entry.dataset.command)")
        assert [name for name in commands if re.search("help:open|forum|Reference", name)] == []
