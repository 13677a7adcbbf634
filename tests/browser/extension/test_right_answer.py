"""What follows the right answer to a task's question, in a small chapter that needs no lab."""

from __future__ import annotations

from playwright.sync_api import Page, expect

from tests.support.jupyterlab import JupyterLab, open_notebook
from tests.support.small_chapter import NAME, SETUP, code, install_chapter
from tests.support.trainee import Trainee


def test_solution_does_not_repeat_the_trainees_output(page: Page, jupyterlab: JupyterLab) -> None:
    solution = "%%solution task.product\n%%host\necho product $((6 * 7))"
    cells = code("%task task.product", "hide-input"), code("pass", "exercise"), code(solution, "solution")
    install_chapter(jupyterlab, code(SETUP), *cells)
    open_notebook(page, jupyterlab, f"en/{NAME}.ipynb")
    trainee = Trainee(page)
    card, outputs = trainee.task(1), trainee.notebook.get_by_text("product 42").locator("visible=true")
    trainee.type(card, "print('product', 6 * 7)")
    trainee.answer(card, "42")
    trainee.finish(card)
    expect(outputs).to_have_count(1)
    trainee.notebook.get_by_text("The solution, and its output").click()
    expect(outputs).to_have_count(2)
