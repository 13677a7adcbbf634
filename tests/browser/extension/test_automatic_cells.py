"""Automatic cells, in a small chapter that needs no lab. Its cells note in a file that they have run.

The tests are the steps of one session, and run in order.
"""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
from bs4 import BeautifulSoup
from playwright.sync_api import Page, expect

from labhelpers.common.waiting import wait_until
from tests.support.jupyterlab import JupyterLab, command, open_notebook, open_terminal, save, standing_still
from tests.support.small_chapter import NAME, SETUP, code, install_chapter, notes, prose, task
from tests.support.tracebacks import expected_traceback
from tests.support.trainee import Trainee

RECOVERY = """from labhelpers.common.activity import activity
with activity("Recovering"): wait_for('recovered')
assert not os.path.exists('broken'); print('It has recovered')"""
SOURCE = [
    prose("# Small"),
    code(SETUP),
    prose("## The primer"),
    code("%%predict count\nquestion: How many?\nanswers:\n  - only one: 1\n  - a pair: 2", "predict"),
    prose("## There are two"),
    code("before = 1; note('before')", "hide-input"),
    task("first"),
    prose("## The incident"),
    code("note('incident'); wait_for('injected')", "hide-input", "Break it"),
    code(RECOVERY, "hide-input"),
    code("note('command')"),
    prose("## The result"),
    code("print(before)", "hide-input"),
    code("%outcome count 2"),
    task("second"),
    code("note('healed')", "hide-input", "Heal it"),
    code("note('last')"),
    code("note('extra')", "hide-input", "Do more"),
]


@pytest.fixture(scope="module")
def folder(jupyterlab: JupyterLab) -> Path:
    """The kernel's directory, in a copy of the course in which the small chapter replaces chapter 90."""
    notebook = install_chapter(jupyterlab, *SOURCE)
    shutil.copy(notebook, notebook.with_stem("as-generated"))
    return notebook.parent


@pytest.fixture(scope="module")
def trainee(page: Page, jupyterlab: JupyterLab, folder: Path) -> Trainee:
    page.set_viewport_size({"width": 1000, "height": 600})
    open_notebook(page, jupyterlab, f"en/{NAME}.ipynb")
    return Trainee(page)


def test_opening_a_chapter_runs_to_the_first_question_without_scrolling_or_saving(
    trainee: Trainee, folder: Path
) -> None:
    expect(trainee.cells("open")).to_contain_text("How many?")
    expect(trainee.notebook.locator("h1")).to_be_in_viewport()
    expect(trainee.notebook.locator("h2", has_text="There are two")).to_be_hidden()
    trainee.assert_no_grey_line()
    assert notes(folder) == "setup"
    trainee.page.get_by_label("Show all cells").check()
    expect(trainee.notebook.locator(".cm-editor", has_text="solved second")).to_be_visible()
    trainee.page.get_by_label("Show all cells").uncheck()
    save(trainee.page)
    assert (folder / f"{NAME}.ipynb").read_text() == (folder / "as-generated.ipynb").read_text()


def test_an_answer_shows_the_next_paragraph_and_runs_to_the_task(trainee: Trainee, folder: Path) -> None:
    trainee.predict("a pair")
    expect(trainee.cells("open")).to_contain_text("Task 1")
    expect(trainee.notebook.get_by_text("Type in the cell, then press Shift+Enter")).to_have_count(1)
    expect(trainee.notebook.get_by_role("heading", name="There are two")).to_be_in_viewport()
    assert notes(folder) == "setup before"


def test_shift_enter_neither_solves_nor_skips_a_task(trainee: Trainee, folder: Path) -> None:
    for _ in range(5):
        trainee.page.keyboard.press("Shift+Enter")
    card = trainee.task(1)
    expect(trainee.notebook.locator(".jp-Cell.jp-mod-active .jp-InputPrompt")).not_to_contain_text("*")
    expect(card.get_by_role("button", name="Continue")).to_be_hidden()
    with expected_traceback(trainee.page, "ZeroDivisionError"):
        expect(trainee.type(card, "1 / 0")).to_contain_text("ZeroDivisionError")
    expect(trainee.notebook.get_by_text("Type in the cell")).to_have_count(0)
    expect(trainee.type(card, "print(*range(15), sep='\\n')")).to_be_in_viewport(ratio=1)
    assert notes(folder) == "setup before"


def test_terminal_does_not_open_over_the_task(trainee: Trainee) -> None:
    card = trainee.task(1)
    standing_still(card.bounding_box)
    card.evaluate("card => card.scrollIntoView({block: 'end'})")
    open_terminal(trainee.page)
    expect(card).to_be_in_viewport(ratio=0.9)
    trainee.page.get_by_role("button", name="Terminal", exact=True).click()
    expect(trainee.page.locator(".jp-Terminal")).to_have_count(0)


def test_verdict_is_below_a_long_output_and_continue_shows_the_next_step(trainee: Trainee, folder: Path) -> None:
    card, heading = trainee.task(1), trainee.notebook.locator("h2", has_text="The incident")
    output = trainee.type(card, "note('first'); print(*range(90), sep='\\n')")
    expect(card).to_contain_text("✓ Task 1")
    expect(heading).to_be_hidden()
    standing_still(card.bounding_box)
    output.evaluate("output => { output.style.scrollMargin = '150px'; output.scrollIntoView({block: 'end'}) }")
    expect(card).to_be_in_viewport(ratio=0.9)
    trainee.finish(card)
    expect(heading).to_be_in_viewport(ratio=1)
    expect(card).to_be_in_viewport()
    trainee.stop("due", "Break it")
    expect(trainee.notebook.locator("h2", has_text="The result")).to_be_hidden()
    assert notes(folder) == "setup before first"


def test_reload_during_a_button_action_does_not_repeat_the_action(trainee: Trainee, folder: Path) -> None:
    trainee.page.get_by_role("button", name="Break it").dblclick()
    wait_until(lambda: "incident" in notes(folder), goal="the button's cell", timeout=30)
    trainee.page.reload()
    expect(trainee.cells("running")).to_contain_text("Break it …")
    (folder / "injected").touch()
    expect(trainee.notebook.get_by_text("Recovering …")).to_be_visible()
    assert notes(folder) == "setup before first incident"


def test_failed_hidden_cell_can_be_retried(trainee: Trainee, folder: Path) -> None:
    for name in ("broken", "recovered"):
        (folder / name).touch()
    with expected_traceback(trainee.page, "AssertionError"):
        cell = trainee.stop("failed", "AssertionError")
    (folder / "broken").unlink()
    trainee.finish(cell, "Try again")
    expect(cell.locator(".jp-OutputArea")).to_have_text("It has recovered")


def test_new_kernel_reruns_only_the_setup_and_prediction_cells(trainee: Trainee, folder: Path) -> None:
    trainee.restart_kernel()
    trainee.stop("due", "note('command')").locator(".cm-content").click()
    expect(trainee.notebook.locator("h2", has_text="The result")).to_be_hidden()
    trainee.page.keyboard.press("Shift+Enter")
    expect(trainee.notebook.locator(".jp-Cell.jp-mod-active")).to_contain_text("The result")
    trainee.task(2)
    expect(trainee.notebook).to_contain_text("This step needs the result of an earlier step")
    expect(trainee.notebook).to_contain_text("✓ as predicted")
    expect(trainee.notebook).to_contain_text("✓ Task 1")
    assert notes(folder) == "setup before first incident setup command"


def test_rerunning_an_earlier_cell_does_not_run_later_cells(trainee: Trainee, folder: Path) -> None:
    trainee.notebook.locator(".cm-content", has_text="note('command')").click()
    trainee.page.keyboard.press("Shift+Enter")
    wait_until(lambda: notes(folder).endswith("command command"), goal="the cell", timeout=30)
    trainee.task(2)


def test_reopened_tab_restores_position_and_hints(trainee: Trainee) -> None:
    card = trainee.task(2)
    card.get_by_role("button", name="Hint 1").click()
    expect(card).to_contain_text("Use note().")
    standing_still(card.bounding_box)
    trainee.reopen_tab()
    expect(trainee.cells("open")).to_contain_text("Use note().")
    expect(trainee.cells("open")).to_be_in_viewport()


def test_a_solution_that_fails_leaves_the_card_open_and_no_error_afterwards(trainee: Trainee, folder: Path) -> None:
    card = trainee.task(2)
    (folder / "broken").touch()
    for button in ("Show solution", "Run it for me"):
        card.get_by_role("button", name=button).click()
    with expected_traceback(trainee.page, "AssertionError"):
        expect(trainee.notebook).to_contain_text("AssertionError")
    (folder / "broken").unlink()
    trainee.finish(card, "Run it for me")
    expect(trainee.notebook).not_to_contain_text("AssertionError")
    assert notes(folder).endswith("command solved second")


def test_skipping_ahead_asks_for_confirmation_and_triggers_no_button(trainee: Trainee, folder: Path) -> None:
    trainee.stop("due", "Heal it").get_by_role("button", name="Read ahead").click()
    for choice in ("Go to the current step", "Skip them and run this cell"):
        trainee.stop("due", "Heal it")
        trainee.notebook.locator(".cm-content", has_text="note('last')").click()
        trainee.page.keyboard.press("Shift+Enter")
        trainee.choose(choice)
    expect(trainee.cells("due")).to_contain_text("Do more")
    assert notes(folder).endswith("solved second last")


def test_skipped_button_can_still_be_pressed(trainee: Trainee, folder: Path) -> None:
    trainee.finish(cell := trainee.stop("due"), "Skip")
    cell.get_by_role("button", name="Do more").click()
    expect(cell).to_contain_text("✓ Do more")
    assert notes(folder).endswith("last extra")


def test_one_click_saves_a_page_with_commands_and_outputs(trainee: Trainee) -> None:
    with trainee.page.expect_download() as download:
        trainee.notebook.get_by_text("Save as a page").click()
    assert download.value.suggested_filename == f"{NAME}.html"
    text = BeautifulSoup(download.value.path().read_text(encoding="utf-8"), "html.parser").get_text()
    assert "print(*range(90)" in text
    assert "It has recovered" in text


def test_the_chapter_can_be_started_again(trainee: Trainee) -> None:
    trainee.page.get_by_role("button", name="Start the chapter again").click()
    trainee.choose("Start the chapter again")
    trainee.stop("open", "How many?")
    expect(trainee.notebook.locator("h2", has_text="There are two")).to_be_hidden()


def test_run_all_asks_once_and_shows_the_running_cell(trainee: Trainee, folder: Path) -> None:
    for name in ("notes", "recovered"):
        (folder / name).unlink()
    for choice in ("Cancel", "Run and solve"):
        command(trainee.page, "notebook:run-all-cells")
        trainee.choose(choice)
    expect(trainee.notebook).to_contain_text("✓ Break it")
    expect(trainee.cells("running")).to_be_in_viewport()
    (folder / "recovered").touch()
    expect(trainee.cells("due", "open", "running", "later")).to_have_count(0)
    assert notes(folder) == "setup before first incident command solved second healed last extra"
    expect(trainee.notebook).not_to_contain_text("already loaded")
