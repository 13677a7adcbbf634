"""Figures and tables can be read: after JupyterLab's sanitiser, and in its dark theme."""

from __future__ import annotations

import nbformat
import papermill
from playwright.sync_api import Page, expect

from tests.support.jupyterlab import SCREENSHOTS, JupyterLab, dark, open_notebook, ran, run_cell
from tests.support.legibility import assert_legible

STYLED = """import pandas
table = pandas.DataFrame({"ttl": [20, 30, 60], "outage": [21, 33, 58]})
table.style.highlight_max().highlight_min(props="color: darkblue").set_caption("Outages")"""


def test_untrusted_output_of_papermill_shows_its_figure_in_another_folder(page: Page, jupyterlab: JupyterLab) -> None:
    notebook = nbformat.read(jupyterlab.notebooks / "en/05_switchover.ipynb", as_version=4)
    prose = next(cell for cell in notebook.cells if "renews the lease of the leader key" in cell.source)
    notebook.cells = [prose, nbformat.v4.new_code_cell("%%html\n<b>Nobody has signed this output.</b>")]
    folder = jupyterlab.notebooks / "far/away"
    folder.mkdir(parents=True)
    nbformat.write(notebook, folder / "input.ipynb")
    papermill.execute_notebook(folder / "input.ipynb", folder / "output.ipynb", progress_bar=False)

    open_notebook(page, jupyterlab, "far/away/output.ipynb")
    figure = page.get_by_role("img", name="renews the lease of the leader key")
    expect(figure).to_be_visible()
    expect(figure).to_have_js_property("naturalWidth", 640)


def test_table_that_pandas_has_styled_is_legible_in_the_dark_theme(page: Page, jupyterlab: JupyterLab) -> None:
    open_notebook(page, jupyterlab, jupyterlab.write_notebook("styled", STYLED))
    ran(cell := run_cell(page, STYLED))
    with dark(page):
        cell.get_by_text("33", exact=True).last.hover()
        page.screenshot(path=SCREENSHOTS / "styled-table-dark.png")
        assert_legible(cell.locator("table"))
