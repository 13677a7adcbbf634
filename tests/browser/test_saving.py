"""The tests' own saving of a notebook: nothing gets in its way, and it does not wait without end."""

from __future__ import annotations

import pytest
from playwright.sync_api import Page

from tests.support.jupyterlab import JupyterLab, await_in_page, open_notebook, save

pytestmark = [pytest.mark.browser, pytest.mark.live]


@pytest.fixture(scope="module", autouse=True)
def notebook(page: Page, jupyterlab: JupyterLab) -> None:
    open_notebook(page, jupyterlab, jupyterlab.write_notebook("saved", "1"))


def test_jupyterlab_does_not_save_by_itself(page: Page) -> None:
    await_in_page(page, "!window.jupyterapp.commands.isToggled('docmanager:toggle-autosave')")


def test_save_that_meets_a_dialog_fails_and_names_it(page: Page, jupyterlab: JupyterLab) -> None:
    jupyterlab.write_notebook("saved", "2")
    with pytest.raises(AssertionError, match="File Changed"):
        save(page)
