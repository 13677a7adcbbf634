"""A task that is done outside its cell, as in the terminal or with the panel's button."""

from __future__ import annotations

from playwright.sync_api import Page, expect

from tests.support.jupyterlab import JupyterLab, open_notebook
from tests.support.small_chapter import NAME, SETUP, code, install_chapter, prose, task
from tests.support.trainee import Trainee


def test_cell_of_a_done_task_no_longer_asks_to_be_run(page: Page, jupyterlab: JupyterLab) -> None:
    notebook = install_chapter(jupyterlab, prose("# Small"), code(SETUP), task("first"), task("second"))
    notes = notebook.with_name("notes")
    open_notebook(page, jupyterlab, f"en/{NAME}.ipynb")
    trainee = Trainee(page)
    card, request = trainee.task(1), trainee.notebook.get_by_text("Type in the cell")
    expect(request).to_be_visible()
    notes.write_text("first")
    expect(card.get_by_role("button", name="Continue")).to_be_visible()
    expect(request).to_be_hidden()
