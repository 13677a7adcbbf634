"""The dialog "File Changed" appears for somebody else's change, and not for a slow save."""

from __future__ import annotations

import pytest
from playwright.sync_api import Page

from tests.support.jupyterlab import NOTEBOOK, JupyterLab, await_in_page, open_notebook, save

SLOW_SAVE = """() => {
    const {content} = NOTEBOOK, {contents} = window.jupyterapp.serviceManager;
    const cell = content.widgets[0].model.sharedModel;
    const {save} = contents;
    contents.save = async (...request) => {
        contents.save = save;
        const reply = await contents.save(...request);
        cell.setSource('changed during the save');
        await new Promise(resolve => setTimeout(resolve, 8000));
        window.hasReplied = true;
        return reply;
    };
    cell.setSource('changed');
}""".replace("NOTEBOOK", NOTEBOOK)
"""Edits the notebook, and delays the reply to its autosave until after the next one is due, as a busy machine does."""


@pytest.fixture(scope="module", autouse=True)
def notebook(page: Page, jupyterlab: JupyterLab) -> None:
    open_notebook(page, jupyterlab, jupyterlab.write_notebook("saved", "1"))


def test_a_slow_autosave_opens_no_dialog_and_loses_nothing(page: Page, jupyterlab: JupyterLab) -> None:
    save(page)
    page.evaluate(SLOW_SAVE)
    await_in_page(page, f"window.hasReplied && !({NOTEBOOK}).model.dirty")
    assert page.locator(".jp-Dialog").all_inner_texts() == []
    assert "changed during the save" in (jupyterlab.notebooks / "own/saved.ipynb").read_text()


def test_a_change_by_another_program_still_opens_the_dialog(page: Page, jupyterlab: JupyterLab) -> None:
    jupyterlab.write_notebook("saved", "2")
    with pytest.raises(AssertionError, match="File Changed"):
        save(page)
