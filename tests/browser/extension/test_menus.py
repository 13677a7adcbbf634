"""JupyterLab's own menus follow the course's language."""

from __future__ import annotations

import pytest
from playwright.sync_api import Browser, expect

from tests.support.jupyterlab import JupyterLab, page_of


@pytest.mark.parametrize(("locale", "menu"), [("fr-FR", "Fichier"), ("en-GB", "File")])
def test_menus_have_the_language_of_the_course(
    browser: Browser, jupyterlab: JupyterLab, locale: str, menu: str
) -> None:
    with page_of(browser, locale=locale) as page:
        page.goto(jupyterlab.url("workshop"))
        expect(page.get_by_role("menuitem", name=menu, exact=True)).to_be_visible()
